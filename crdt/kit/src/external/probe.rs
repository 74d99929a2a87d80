//! Finds out whether a map or register takes only integers, by writing one value before the run.

use crdt::testkit::semantics::Semantics;

use super::connection::{Connection, Target};
use super::description::Description;

/// Neither value is empty or zero, because a type that loses only those has a fault that the run must report.
const STRING: &str = r#""b""#;
const INTEGER: &str = "7";
const NOW: &str = "1000";

pub(super) fn takes_only_integers(target: &'static Target, description: &Description) -> bool {
    if description.has("command") {
        return false;
    }
    let is_map = match description.semantics() {
        Some(Semantics::Map) => true,
        Some(Semantics::LwwRegister | Semantics::MvRegister) => false,
        _ => return false,
    };
    let keeps = |value: &str| {
        let command = if is_map { format!(r#"["set","a",{value}]"#) } else { value.to_owned() };
        view_after(target, description, &command).is_some_and(|view| view.contains(value))
    };
    !keeps(STRING) && keeps(INTEGER)
}

/// What a replica shows after one command. Any function that handles the value may be the one that needs an
/// integer, so this calls them all, and returns `None` if one fails.
fn view_after(target: &'static Target, description: &Description, command: &str) -> Option<String> {
    // A program with static types may end when it cannot parse the command, so this takes a process of its own.
    let mut connection = Connection::open(target);
    let mut call = |function: &str, args: &[&str]| {
        let args = args.join(",");
        connection.try_request(format!(r#"{{"call":"{function}","args":[{args}]}}"#))
    };
    let writer = call("create", &["0"])?;
    let reader = call("create", &["1"])?;
    let mut state = writer.clone();
    if description.has("prepare") {
        let op = call("prepare", &[&writer, NOW, command])?;
        state = call("effect", &[&writer, &op])?;
    }
    if description.has("merge") {
        state = call("edit", &[&writer, NOW, command])?;
        call("merge", &[&reader, &state])?;
    }
    if description.has("version") {
        let version = call("version", &[&reader])?;
        let delta = call("delta_since", &[&state, &version])?;
        call("apply_delta", &[&reader, &delta])?;
    }
    if description.has("encode") {
        let bytes = call("encode", &[&state])?;
        state = call("decode", &["0", &bytes])?;
    }
    if description.has("invariant") {
        let verdict = call("invariant", &[&state])?;
        if !matches!(verdict.as_str(), "null" | "true") {
            return None;
        }
    }
    call("view", &[&state])
}
