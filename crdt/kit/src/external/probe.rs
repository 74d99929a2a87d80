//! Finds out whether a map or register takes only integers, by trying a few commands before the run.

use crdt::testkit::semantics::Semantics;

use super::connection::{Connection, Target};
use super::description::Description;

/// No value is empty or zero, because a type that fails only on those has a fault that the run must report.
const STRINGS: [&str; 2] = [r#""b""#, r#""c""#];
const INTEGERS: [&str; 2] = ["7", "8"];
/// All edits have the same time, so that concurrent ones tie.
const NOW: &str = "1000";

/// Only an error or an exit counts as a refusal. A type that silently loses strings has a fault.
pub(super) fn takes_only_integers(target: &'static Target, description: &Description) -> bool {
    if description.has("command") {
        return false;
    }
    let is_map = match description.semantics() {
        Some(Semantics::Map) => true,
        Some(Semantics::LwwRegister | Semantics::MvRegister) => false,
        _ => return false,
    };
    let takes = |values: [&str; 2]| {
        let write = |value: &str| if is_map { format!(r#"["set","a",{value}]"#) } else { value.to_owned() };
        let [first, second] = values.map(write);
        let mut others = vec![second];
        if is_map {
            others.push(r#"["remove","a"]"#.to_owned());
        }
        // A program with static types may end when it cannot parse a command, so this takes a process of its own.
        let mut probe = Probe { connection: Connection::open(target), description };
        others.iter().all(|other| probe.try_pair(&first, other).is_some())
    };
    !takes(STRINGS) && takes(INTEGERS)
}

/// Any function that handles a value may be the one that needs an integer, so this calls them all. Each method
/// returns `None` if a call fails.
struct Probe<'a> {
    connection: Connection,
    description: &'a Description,
}

impl Probe<'_> {
    fn call(&mut self, function: &str, args: &[&str]) -> Option<String> {
        let args = args.join(",");
        self.connection.try_request(format!(r#"{{"call":"{function}","args":[{args}]}}"#))
    }

    /// Gives the second command both concurrently with the first and after it.
    fn try_pair(&mut self, first: &str, second: &str) -> Option<()> {
        let empty_a = self.call("create", &["0"])?;
        let empty_b = self.call("create", &["1"])?;
        let (a, b) = self.edit_and_send(&empty_a, first, &empty_b)?;
        self.inspect(&a)?;
        for writer in [&empty_b, &b] {
            let (_, merged) = self.edit_and_send(writer, second, &a)?;
            self.inspect(&merged)?;
        }
        Some(())
    }

    /// The states of the writer and the reader once both have the edit.
    fn edit_and_send(&mut self, writer: &str, command: &str, reader: &str) -> Option<(String, String)> {
        if self.description.has("prepare") {
            let op = self.call("prepare", &[writer, NOW, command])?;
            let edited = self.call("effect", &[writer, &op])?;
            let received = self.call("effect", &[reader, &op])?;
            if !self.description.has("merge") {
                return Some((edited, received));
            }
        }
        let edited = self.call("edit", &[writer, NOW, command])?;
        if self.description.has("version") {
            let version = self.call("version", &[reader])?;
            let delta = self.call("delta_since", &[&edited, &version])?;
            self.call("apply_delta", &[reader, &delta])?;
        }
        let received = self.call("merge", &[reader, &edited])?;
        Some((edited, received))
    }

    /// Calls the functions that read a state of replica 0.
    fn inspect(&mut self, state: &str) -> Option<()> {
        if self.description.has("encode") {
            let bytes = self.call("encode", &[state])?;
            self.call("decode", &["0", &bytes])?;
        }
        if self.description.has("invariant") {
            self.call("invariant", &[state])?;
        }
        self.call("view", &[state])?;
        Some(())
    }
}
