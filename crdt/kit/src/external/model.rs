//! Implements the traits of the kit by calling the other process. A replica is the value that stands for its state.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use crdt::testkit::internal::Palette;
use crdt::testkit::{ByOps, Codec, Deltas, Event, History, Kit, Model, OpModel, Ops, Pick, Spec, Subject};
use serde_json::json;

use super::calls::{self, STANDARD_COMMAND, Value, call, try_call};
use super::connection::Target;
use super::description::{Description, Options};
use super::json::printable;
use super::{probe, process, standard};

static DESCRIPTION: OnceLock<Description> = OnceLock::new();
static TAKES_ONLY_INTEGERS: AtomicBool = AtomicBool::new(false);

fn has(function: &str) -> bool {
    DESCRIPTION.get().is_some_and(|description| description.has(function))
}

/// The kit for the type that a process has described.
pub(super) fn subject(target: &'static Target, description: Description) -> Subject {
    let description = DESCRIPTION.get_or_init(|| description);
    if probe::takes_only_integers(target, description) {
        TAKES_ONLY_INTEGERS.store(true, Ordering::Relaxed);
        eprintln!("note: {} fails on a string as a value, so it gets only integers", description.name());
    }
    if !description.has("merge") {
        return configure(Kit::<ByOps<OpBased>>::new().ops(), description);
    }
    // The traits take these three options as constants.
    let Options { causal, once, canonical, .. } = description.options();
    let subject = match (causal, once, canonical) {
        (false, false, false) => state_based::<false, false, false>,
        (false, false, true) => state_based::<false, false, true>,
        (false, true, false) => state_based::<false, true, false>,
        (false, true, true) => state_based::<false, true, true>,
        (true, false, false) => state_based::<true, false, false>,
        (true, false, true) => state_based::<true, false, true>,
        (true, true, false) => state_based::<true, true, false>,
        (true, true, true) => state_based::<true, true, true>,
    };
    subject(description)
}

fn state_based<const CAUSAL: bool, const ONCE: bool, const CANONICAL: bool>(
    description: &Description,
) -> Subject {
    let mut kit = Kit::<StateBased<CAUSAL, ONCE, CANONICAL>>::new();
    kit = if description.has("version") { kit.deltas() } else { kit };
    kit = if description.has("prepare") { kit.ops() } else { kit };
    kit = if description.has("encode") { kit.codec() } else { kit };
    kit = if description.has("spec") { kit.spec() } else { kit };
    configure(kit, description)
}

fn configure<T: Model<Command = Value, View = Value> + 'static>(
    mut kit: Kit<T>,
    description: &Description,
) -> Subject {
    let Options { replicas, steps, true_clocks, .. } = description.options();
    kit = kit.situations(description.situations());
    if let Some(semantics) = description.semantics() {
        // During a rehearsal the values have no text yet.
        kit = kit.semantics(
            semantics,
            |command| command.text().map(standard::action),
            |view| view.text().map(standard::shown),
        );
    }
    kit = if description.has("reborn") { kit.rollback() } else { kit };
    kit = if true_clocks { kit.true_clocks() } else { kit };
    // The kit looks into encoded states, so they cannot be placeholders.
    kit = if description.has("encode") { kit } else { kit.rehearse(calls::rehearse) };
    if let Some((least, most)) = replicas {
        kit = kit.replicas(least..=most);
    }
    if let Some(steps) = steps {
        kit = kit.steps(steps.into());
    }
    Subject::new(description.name().leak(), "a type in another process", kit)
}

fn command(state: &Value, pick: &mut Pick<'_>) -> Value {
    let choices = Value::of(format_args!("{:?}", [(); 5].map(|()| pick.byte())));
    if has("command") {
        return call("command", &[state, &choices]);
    }
    let palette = match pick.palette() {
        Palette::Strings | Palette::Booleans if TAKES_ONLY_INTEGERS.load(Ordering::Relaxed) => {
            Palette::Distinct
        }
        palette => palette,
    };
    let values = Value::of(json!([pick.unique(), palette as u8]));
    call(STANDARD_COMMAND, &[&choices, &values, &call("view", &[state])])
}

/// A failure to describe a state must not replace the failure that is being drawn.
fn internals(state: &Value) -> Option<String> {
    if !has("internals") {
        return Some(format!("{state:?}"));
    }
    let text = try_call("internals", &[state]).ok()?.text()?.to_owned();
    Some(printable(&serde_json::from_str(&text).unwrap_or(text)))
}

fn invariant(state: &Value) -> Result<(), String> {
    if !has("invariant") {
        return Ok(());
    }
    match try_call("invariant", &[state])?.text() {
        None | Some("null" | "true") => Ok(()),
        Some(other) => {
            Err(printable(&serde_json::from_str(other).unwrap_or_else(|_| format!("it returned {other}"))))
        }
    }
}

/// A type that can merge whole states.
#[derive(Clone)]
struct StateBased<const CAUSAL: bool, const ONCE: bool, const CANONICAL: bool>(Value);

impl<const CAUSAL: bool, const ONCE: bool, const CANONICAL: bool> Model
    for StateBased<CAUSAL, ONCE, CANONICAL>
{
    type Command = Value;
    type View = Value;

    fn new(me: u8) -> Self {
        StateBased(call("create", &[&Value::of(me)]))
    }

    fn command(&self, pick: &mut Pick<'_>) -> Value {
        command(&self.0, pick)
    }

    fn edit(&mut self, now: u64, command: &Value) {
        self.0 = call("edit", &[&self.0, &Value::of(now), command]);
    }

    fn fingerprint(&self) -> Option<String> {
        self.0.text().map(str::to_owned)
    }

    fn merge(&mut self, other: &Self) {
        self.0 = call("merge", &[&self.0, &other.0]);
    }

    fn view(&self) -> Value {
        call("view", &[&self.0])
    }

    fn invariant(&self) -> Result<(), String> {
        invariant(&self.0)
    }

    fn internals(&self) -> Option<String> {
        internals(&self.0)
    }

    fn reborn(&mut self, me: u8) {
        self.0 = call("reborn", &[&self.0, &Value::of(me)]);
    }
}

impl<const CAUSAL: bool, const ONCE: bool, const CANONICAL: bool> Deltas
    for StateBased<CAUSAL, ONCE, CANONICAL>
{
    type Version = Value;
    type Delta = Value;

    fn version(&self) -> Value {
        call("version", &[&self.0])
    }

    fn delta_since(&self, since: &Value) -> Value {
        call("delta_since", &[&self.0, since])
    }

    fn apply_delta(&mut self, delta: &Value) {
        self.0 = call("apply_delta", &[&self.0, delta]);
    }
}

impl<const CAUSAL: bool, const ONCE: bool, const CANONICAL: bool> Ops
    for StateBased<CAUSAL, ONCE, CANONICAL>
{
    type Op = Value;
    const CAUSAL: bool = CAUSAL;
    const ONCE: bool = ONCE;

    fn prepare(&mut self, now: u64, command: &Value) -> Value {
        let op = call("prepare", &[&self.0, &Value::of(now), command]);
        self.effect(&op);
        op
    }

    fn effect(&mut self, op: &Value) {
        self.0 = call("effect", &[&self.0, op]);
    }
}

impl<const CAUSAL: bool, const ONCE: bool, const CANONICAL: bool> Codec
    for StateBased<CAUSAL, ONCE, CANONICAL>
{
    const CANONICAL: bool = CANONICAL;

    fn to_bytes(&self) -> Vec<u8> {
        let bytes = call("encode", &[&self.0]);
        serde_json::from_str(bytes.text().unwrap_or_default()).unwrap_or_else(|_| {
            process::abort(&format!("`encode` must return a list of bytes, not {bytes:?}"))
        })
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        try_call("decode", &[&Value::of(me), &Value::of(format_args!("{bytes:?}"))]).map(StateBased)
    }
}

impl<const CAUSAL: bool, const ONCE: bool, const CANONICAL: bool> Spec
    for StateBased<CAUSAL, ONCE, CANONICAL>
{
    fn spec(history: &History<'_, Value>) -> Value {
        let encode = |event: &Event<Value>| {
            let saw = Vec::from_iter(
                history.events().zip(0..).filter(|(other, _)| event.saw(other)).map(|(_, n)| n),
            );
            let (me, now, command) = (event.me, event.now, event.command.text()?);
            Some(format!(r#"{{"replica":{me},"now":{now},"command":{command},"saw":{}}}"#, json!(saw)))
        };
        match history.events().map(encode).collect::<Option<Vec<_>>>() {
            Some(events) => call("spec", &[&Value::of(format_args!("[{}]", events.join(",")))]),
            // A rehearsal does not know the commands yet, and only needs a view that is equal to every other.
            None => Value::Placeholder(0),
        }
    }
}

/// A type that has operations only.
#[derive(Clone)]
struct OpBased(Value);

impl OpModel for OpBased {
    type Command = Value;
    type View = Value;
    type Op = Value;

    fn new(me: u8) -> Self {
        OpBased(call("create", &[&Value::of(me)]))
    }

    fn command(&self, pick: &mut Pick<'_>) -> Value {
        command(&self.0, pick)
    }

    fn prepare(&self, now: u64, command: &Value) -> Value {
        call("prepare", &[&self.0, &Value::of(now), command])
    }

    fn effect(&mut self, op: &Value) {
        self.0 = call("effect", &[&self.0, op]);
    }

    fn view(&self) -> Value {
        call("view", &[&self.0])
    }

    fn invariant(&self) -> Result<(), String> {
        invariant(&self.0)
    }

    fn internals(&self) -> Option<String> {
        internals(&self.0)
    }

    fn reborn(&mut self, me: u8) {
        self.0 = call("reborn", &[&self.0, &Value::of(me)]);
    }
}
