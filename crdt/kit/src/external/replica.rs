//! [`Replica`] implements the traits of the kit by calling the other process.

use crdt::testkit::{
    Codec, CombineDeltas, CombineOps, Deltas, Event, History, Model, OpModel, Ops, Pick, Reload, Replayed,
    Spec,
};
use serde_json::json;

use super::json::printable;
use super::program::{Program, SecondBuild, current_build, has, is_running};
use super::pure::{STANDARD_COMMAND, Term};
use super::value::{Value, call, call_in, try_call, try_call_in};
use super::{process, standard};

#[derive(Clone)]
pub(super) enum Replica {
    /// The state itself, which each change replaces.
    Pure(Value),
    /// A reference to an object that the process changes in place.
    Running(Replayed<Value>),
}

fn are_builds_mixed() -> bool {
    Program::get().second() == Some(SecondBuild::Mixed)
}

fn build_of(me: u8) -> usize {
    if are_builds_mixed() { usize::from(me) % 2 } else { current_build() }
}

impl Replica {
    fn made_by(create: impl Fn() -> Value + 'static) -> Self {
        if is_running() { Replica::Running(Replayed::new(create)) } else { Replica::Pure(create()) }
    }

    fn change(&mut self, change: impl Fn(&Value) -> Value + 'static) {
        match self {
            Replica::Pure(state) => *state = change(state),
            Replica::Running(replica) => _ = replica.change(move |replica| change(replica)),
        }
    }

    fn receive(&mut self, function: &'static str, message: Value) {
        self.change(move |replica| call(function, &[replica, &message]));
    }

    fn read<R>(&self, read: impl Fn(&Value) -> R + 'static) -> R {
        match self {
            Replica::Pure(state) => read(state),
            Replica::Running(replica) => replica.read(move |replica| read(replica)),
        }
    }

    /// The argument for a call that copies need not repeat.
    fn value(&self) -> Value {
        match self {
            Replica::Pure(state) => state.clone(),
            Replica::Running(replica) => replica.peek(Value::clone),
        }
    }

    /// Returns the operation for a command, which the author has yet to receive.
    fn operation(&self, now: u64, command: &Value) -> Value {
        let command = command.clone();
        self.read(move |replica| call("prepare", &[replica, &Value::of(now), &command]))
    }

    fn combine(&self, function: &'static str, messages: &[Value]) -> Value {
        let receiver = self.value();
        call(function, &Vec::from_iter([&receiver].into_iter().chain(messages)))
    }
}

impl Model for Replica {
    type Command = Value;
    type View = Value;

    fn new(me: u8) -> Self {
        Replica::made_by(move || call_in(build_of(me), "create", &[&Value::of(me)]))
    }

    fn command(&self, pick: &mut Pick<'_>) -> Value {
        let bytes = [(); 5].map(|()| pick.byte());
        let choices = Value::of(format_args!("{bytes:?}"));
        if has("command") {
            return self.read(move |replica| call("command", &[replica, &choices]));
        }
        let palette = standard::usable(pick.palette());
        if is_running() {
            let view = standard::needs_view().then(|| self.view());
            let mut pick = Pick::unlimited(&bytes).for_edit(pick.unique()).with_palette(palette);
            return Value::of(standard::command(&mut pick, view.as_ref().and_then(Value::text)));
        }
        let values = Value::of(json!([pick.unique(), palette as u8]));
        call(STANDARD_COMMAND, &[&choices, &values, &self.view()])
    }

    fn edit(&mut self, now: u64, command: &Value) {
        let command = command.clone();
        self.change(move |replica| call("edit", &[replica, &Value::of(now), &command]));
    }

    fn merge(&mut self, other: &Self) {
        // A replica itself cannot be handed to the process of another build.
        if !has("merge") || are_builds_mixed() {
            let state = other.read(|replica| call("export_state", &[replica]));
            return self.receive("merge_state", state);
        }
        if let (Replica::Running(replica), Replica::Running(other)) = (&mut *self, other) {
            replica.change_with(other, |replica, other| call("merge", &[replica, other]));
        } else {
            self.receive("merge", other.value());
        }
    }

    fn view(&self) -> Value {
        self.read(|replica| call("view", &[replica]))
    }

    fn invariant(&self) -> Result<(), String> {
        if !has("invariant") {
            return Ok(());
        }
        match try_call("invariant", &[&self.value()])?.text() {
            None | Some("null" | "true") => Ok(()),
            Some(other) => Err(printable(
                &serde_json::from_str(other).unwrap_or_else(|_| format!("it returned {other}")),
            )),
        }
    }

    fn internals(&self) -> Option<String> {
        if !has("internals") {
            return (!is_running()).then(|| format!("{:?}", self.value()));
        }
        // A failure to describe a state must not replace the failure that is being drawn.
        let text = try_call("internals", &[&self.value()]).ok()?.text()?.to_owned();
        Some(printable(&serde_json::from_str(&text).unwrap_or(text)))
    }

    fn fingerprint(&self) -> Option<String> {
        if let Replica::Pure(state) = self {
            return state.text().map(str::to_owned);
        }
        let fingerprint = has("fingerprint").then(|| call("fingerprint", &[&self.value()]))?;
        fingerprint.text().filter(|text| *text != "null").map(str::to_owned)
    }

    fn reborn(&mut self, me: u8) {
        self.receive("reborn", Value::of(me));
    }
}

impl Deltas for Replica {
    type Version = Value;
    type Delta = Value;

    fn version(&self) -> Value {
        self.read(|replica| call("version", &[replica]))
    }

    fn delta_since(&self, since: &Value) -> Value {
        let since = since.clone();
        self.read(move |replica| call("delta_since", &[replica, &since]))
    }

    fn apply_delta(&mut self, delta: &Value) {
        self.receive("apply_delta", delta.clone());
    }
}

impl CombineDeltas for Replica {
    fn combine_deltas(&self, deltas: Vec<Value>) -> Value {
        self.combine("combine_deltas", &deltas)
    }
}

impl Ops for Replica {
    type Op = Value;

    fn prepare(&mut self, now: u64, command: &Value) -> Value {
        let op = self.operation(now, command);
        self.effect(&op);
        op
    }

    fn effect(&mut self, op: &Value) {
        self.receive("effect", op.clone());
    }
}

impl CombineOps for Replica {
    fn combine_ops(&self, ops: Vec<Value>) -> Value {
        self.combine("combine_ops", &ops)
    }
}

impl Reload for Replica {
    /// If the builds are mixed, the first does all loading. So a replica of the second build is upgraded when it restarts.
    fn reload(&self) -> Self {
        let saved = self.read(|replica| call("save", &[replica]));
        Replica::made_by(move || call_in(current_build(), "load", &[&saved]))
    }
}

impl Codec for Replica {
    fn to_bytes(&self) -> Vec<u8> {
        let bytes = self.read(|replica| call("encode", &[replica]));
        serde_json::from_str(bytes.text().unwrap_or_default()).unwrap_or_else(|_| {
            process::abort(&format!("`encode` must return a list of bytes, not {bytes:?}"))
        })
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        let bytes = Value::of(format_args!("{bytes:?}"));
        try_call_in(build_of(me), "decode", &[&Value::of(me), &bytes])?;
        Ok(Replica::made_by(move || call_in(build_of(me), "decode", &[&Value::of(me), &bytes])))
    }
}

impl Spec for Replica {
    fn spec(history: &History<'_, Value>) -> Value {
        let encode = |event: &Event<Value>| {
            let earlier = history.events().zip(0_usize..).filter(|(other, _)| event.saw(other));
            let saw = Vec::from_iter(earlier.map(|(_, index)| index));
            let (me, now, command) = (event.me, event.now, event.command.argument(current_build())?);
            Some(format!(r#"{{"replica":{me},"now":{now},"command":{command},"saw":{saw:?}}}"#))
        };
        match history.events().map(encode).collect::<Option<Vec<_>>>() {
            Some(events) => {
                call_in(current_build(), "spec", &[&Value::of(format_args!("[{}]", events.join(",")))])
            }
            // A rehearsal does not know the commands yet, and only needs a view that is equal to every other.
            None => Value::Term(Term::Placeholder(0)),
        }
    }
}

/// A type that has operations only.
#[derive(Clone)]
pub(super) struct OpBased(Replica);

impl OpModel for OpBased {
    type Command = Value;
    type View = Value;
    type Op = Value;

    fn new(me: u8) -> Self {
        OpBased(Replica::new(me))
    }

    fn command(&self, pick: &mut Pick<'_>) -> Value {
        self.0.command(pick)
    }

    fn prepare(&self, now: u64, command: &Value) -> Value {
        self.0.operation(now, command)
    }

    fn effect(&mut self, op: &Value) {
        self.0.effect(op);
    }

    fn view(&self) -> Value {
        self.0.view()
    }

    fn invariant(&self) -> Result<(), String> {
        self.0.invariant()
    }

    fn internals(&self) -> Option<String> {
        self.0.internals()
    }

    fn reborn(&mut self, me: u8) {
        self.0.reborn(me);
    }
}

impl Reload for OpBased {
    fn reload(&self) -> Self {
        OpBased(self.0.reload())
    }
}
