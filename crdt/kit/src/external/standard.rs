//! The commands and views of the ready-made specifications, as JSON.

use std::sync::atomic::{AtomicBool, Ordering};

use crdt::testkit::Pick;
use crdt::testkit::internal::{Action, Palette, Shown};
use crdt::testkit::semantics::{ListCommand, MapCommand, Semantics, SetCommand, TextCommand};
use serde_json::{Value, json};

use super::json::{canonical, printable};
use super::process;
use super::program::Program;

static WRITES_ONLY_INTEGERS: AtomicBool = AtomicBool::new(false);

pub(super) fn write_only_integers() {
    WRITES_ONLY_INTEGERS.store(true, Ordering::Relaxed);
}

/// Replaces a palette whose values the type does not take.
pub(super) fn usable(palette: Palette) -> Palette {
    match palette {
        Palette::Strings | Palette::Booleans if WRITES_ONLY_INTEGERS.load(Ordering::Relaxed) => {
            Palette::Distinct
        }
        palette => palette,
    }
}

fn selected() -> Semantics {
    Program::get()
        .description()
        .semantics()
        .unwrap_or_else(|| process::abort("the type has no specification"))
}

/// Whether [`command`] needs the view.
pub(super) fn needs_view() -> bool {
    matches!(selected(), Semantics::List | Semantics::Text)
}

/// Chooses a command for a type that has no `command` of its own.
pub(super) fn command(pick: &mut Pick<'_>, view: Option<&str>) -> String {
    let len = || if let Some(Shown::Sequence(items)) = view.map(shown) { items.len() } else { 0 };
    let palette = pick.palette();
    let element = |index: u8| match (palette, index) {
        (Palette::Strings, 0) => String::new(),
        _ => char::from(b'a' + index).to_string(),
    };
    let value = |number: u32| match palette {
        Palette::Distinct | Palette::Numbers => json!(number),
        Palette::Strings => json!(element(number as u8)),
        Palette::Booleans => json!(number == 1),
    };
    let command = match selected() {
        Semantics::Counter if palette == Palette::Numbers => json!(pick.one_of(&[1, -1, 0])),
        Semantics::GrowOnlyCounter if palette == Palette::Numbers => json!(pick.one_of(&[1, 0])),
        Semantics::Counter => json!(pick.one_of(&[1, -1, 2, -3, 5])),
        Semantics::GrowOnlyCounter => json!(pick.one_of(&[1, 2, 5])),
        Semantics::GrowOnlySet => json!(["add", element(pick.below(8) as u8)]),
        Semantics::AddWinsSet | Semantics::RemoveWinsSet => match SetCommand::pick(pick) {
            SetCommand::Add(index) => json!(["add", element(index)]),
            SetCommand::Remove(index) => json!(["remove", element(index)]),
        },
        Semantics::Map => match MapCommand::pick(pick) {
            MapCommand::Set(key, number) => json!(["set", element(key), value(number)]),
            MapCommand::Remove(key) => json!(["remove", element(key)]),
        },
        Semantics::List => match ListCommand::pick(pick, len()) {
            ListCommand::Insert(at, value) => json!(["insert", at, value]),
            ListCommand::Delete(at) => json!(["delete", at, 1]),
        },
        Semantics::Text => match TextCommand::pick(pick, len()) {
            TextCommand::Insert(at, text) => json!(["insert", at, text]),
            TextCommand::Delete(at, count) => json!(["delete", at, count]),
        },
        _ if palette != Palette::Distinct => value(pick.below(3) as u32),
        // Values that are sometimes smaller than earlier ones expose a register that keeps the greatest.
        _ => json!(pick.unique() + if pick.flip() { 0 } else { 100_000 }),
    };
    command.to_string()
}

fn parse(json: &str) -> Value {
    let mut value = serde_json::from_str(json).unwrap_or(Value::Null);
    value.get_mut("$label").map(Value::take).unwrap_or(value)
}

fn integer(value: &Value) -> Option<i128> {
    canonical(value).parse().ok()
}

/// Keys are compared as the strings that they become in a JSON object.
fn key(value: &Value) -> String {
    canonical(&value.as_str().map_or_else(|| canonical(value), str::to_owned).into())
}

/// Translates a command for the specification. If it has another form, the program ends with an error.
pub(super) fn action(command: &str) -> Action {
    let (semantics, value) = (selected(), parse(command));
    let (verb, args) = match value.as_array().map(Vec::as_slice) {
        Some([Value::String(verb), args @ ..]) => (verb.to_lowercase(), args),
        _ => (String::new(), &[][..]),
    };
    let index = |value: &Value| usize::try_from(integer(value)?).ok();
    let add = |element| Action::Write(canonical(element), Some(String::new()));
    let write = |value| Action::Write(String::new(), Some(canonical(value)));
    let (action, form) = match semantics {
        Semantics::Counter | Semantics::GrowOnlyCounter => {
            let amount = match (verb.as_str(), args) {
                ("add" | "increment", [amount]) => integer(amount),
                ("subtract" | "decrement", [amount]) => integer(amount).map(|amount| -amount),
                _ => integer(&value),
            };
            (amount.map(Action::Count), r#"an integer, ["increment", n] or ["decrement", n]"#)
        }
        Semantics::GrowOnlySet => match (verb.as_str(), args) {
            ("add", [element]) => (Some(add(element)), ""),
            _ => ((!value.is_array()).then(|| add(&value)), r#"["add", element]"#),
        },
        Semantics::AddWinsSet | Semantics::RemoveWinsSet => match (verb.as_str(), args) {
            ("add", [element]) => (Some(add(element)), ""),
            ("remove" | "delete", [element]) => (Some(Action::Write(canonical(element), None)), ""),
            _ => (None, r#"["add", element] or ["remove", element]"#),
        },
        Semantics::Map => match (verb.as_str(), args) {
            ("set" | "put", [name, value]) => (Some(Action::Write(key(name), Some(canonical(value)))), ""),
            ("remove" | "delete", [name]) => (Some(Action::Write(key(name), None)), ""),
            _ => (None, r#"["set", key, value] or ["remove", key]"#),
        },
        Semantics::List | Semantics::Text => {
            let action = match (verb.as_str(), args) {
                ("insert", [at, Value::String(text)]) => {
                    index(at).map(|at| Action::Insert(at, characters(text)))
                }
                ("insert", [at, value]) => index(at).map(|at| Action::Insert(at, vec![canonical(value)])),
                ("delete", [at, count]) => {
                    index(at).zip(index(count)).map(|(at, count)| Action::Delete(at, count))
                }
                _ => None,
            };
            (action, r#"["insert", index, value] or ["delete", index, count]"#)
        }
        _ => match (verb.as_str(), args) {
            ("set" | "write", [value]) => (Some(write(value)), ""),
            _ => (Some(write(&value)), ""),
        },
    };
    action.unwrap_or_else(|| mismatch("command", form, &value))
}

fn characters(text: &str) -> Vec<String> {
    text.chars().map(|character| canonical(&character.to_string().into())).collect()
}

/// Translates a view for the specification. If it has another form, the program ends with an error.
pub(super) fn shown(view: &str) -> Shown {
    let value = serde_json::from_str(view).unwrap_or(Value::Null);
    let items = value.as_array().map(|items| items.iter().map(canonical));
    let (shown, form) = match selected() {
        Semantics::Counter | Semantics::GrowOnlyCounter => (integer(&value).map(Shown::Number), "an integer"),
        Semantics::LwwRegister => (Some(Shown::Entries(vec![(String::new(), canonical(&value))])), ""),
        Semantics::MvRegister => (
            items.map(|items| Shown::Entries(items.map(|item| (String::new(), item)).collect())),
            "a set or a list",
        ),
        Semantics::Map => {
            let entry = |(name, value): (&String, &Value)| (key(&name.as_str().into()), canonical(value));
            let pair = |pair: &Value| Some((key(pair.get(0)?), canonical(pair.get(1)?)));
            let object = value.as_object().map(|entries| entries.iter().map(entry).collect());
            (
                object.or_else(|| value.as_array()?.iter().map(pair).collect()).map(Shown::Entries),
                "a dictionary",
            )
        }
        Semantics::List => (items.map(|items| Shown::Sequence(items.collect())), "a list"),
        Semantics::Text => (value.as_str().map(|text| Shown::Sequence(characters(text))), "a string"),
        _ => (
            items.map(|items| Shown::Entries(items.map(|item| (item, String::new())).collect())),
            "a set or a list",
        ),
    };
    shown.unwrap_or_else(|| mismatch("view", form, &value))
}

fn mismatch(what: &str, form: &str, value: &Value) -> ! {
    let value = printable(&value.to_string());
    process::abort(&format!("for the specification {}, a {what} must be {form}, not {value}", selected()))
}
