//! Finds out whether a map or register takes only integers, by trying a few commands before the run.

use crdt::testkit::semantics::Semantics;
use crdt::testkit::{Codec, Deltas, Model, Ops, Reload};

use super::description::Description;
use super::program::has;
use super::replica::Replica;
use super::value::Value;
use super::{crash, running};

/// No value is empty or zero, because a type that fails only on those has a fault that the run must report.
const STRINGS: [&str; 2] = [r#""b""#, r#""c""#];
const INTEGERS: [&str; 2] = ["7", "8"];
/// All edits have the same time, so that concurrent ones tie.
const NOW: u64 = 1_000;

/// Only an error or an exit counts as a refusal. A type that silently loses strings has a fault.
pub(super) fn takes_only_integers(description: &Description) -> bool {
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
        // A thread has processes of its own, and ends if a call fails.
        let probe = std::thread::spawn(move || others.iter().try_for_each(|other| try_pair(&first, other)));
        matches!(probe.join(), Ok(Ok(())))
    };
    let takes_only_integers = !takes(STRINGS) && takes(INTEGERS);
    // A program with static types may end when it cannot parse a command, which is no finding.
    crash::take_last();
    takes_only_integers
}

/// Gives the second command both concurrently with the first and after it. Any function that handles a value may be the
/// one that needs an integer, so this calls them all.
fn try_pair(first: &str, second: &str) -> Result<(), String> {
    let mut a = Replica::new(0);
    let mut b = Replica::new(1);
    edit_and_send(&mut a, first, &mut b);
    inspect(&a)?;
    for mut writer in [Replica::new(1), b] {
        let mut reader = a.clone();
        edit_and_send(&mut writer, second, &mut reader);
        inspect(&reader)?;
    }
    Ok(())
}

fn edit_and_send(writer: &mut Replica, command: &str, reader: &mut Replica) {
    let command = Value::of(command);
    if !has("edit") {
        return reader.effect(&writer.prepare(NOW, &command));
    }
    if has("prepare") {
        let op = writer.clone().prepare(NOW, &command);
        reader.clone().effect(&op);
    }
    writer.edit(NOW, &command);
    if has("version") {
        let delta = writer.delta_since(&reader.version());
        reader.clone().apply_delta(&delta);
    }
    reader.merge(writer);
}

/// Calls the functions that read a state of replica 0.
fn inspect(replica: &Replica) -> Result<(), String> {
    if has("encode") {
        Replica::from_bytes(0, &replica.to_bytes())?;
    }
    if has("save") {
        replica.reload();
    }
    replica.view();
    running::flush();
    replica.invariant()
}
