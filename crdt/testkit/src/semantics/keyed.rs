//! The specifications of sets, registers and maps. All of them are writes and removals of keys.

use super::{Action, Record, Semantics, Shown, Violation};

struct Write<'a> {
    edit: &'a Record,
    key: &'a str,
    /// `None` for a removal.
    value: Option<&'a str>,
    is_optional: bool,
}

impl<'a> Write<'a> {
    fn of(edit: &'a Record) -> Option<Self> {
        let (Action::Write(key, value), Shown::Entries(before)) = (&edit.action, &edit.before) else {
            return None;
        };
        // Many types ignore the removal of something that is not there.
        let removes_nothing = value.is_none() && before.iter().all(|(shown, _)| shown != key);
        Some(Write { edit, key, value: value.as_deref(), is_optional: edit.is_optional || removes_nothing })
    }

    fn saw(&self, other: &Write<'_>) -> bool {
        self.edit.saw.contains(other.edit.id)
    }

    fn may_have_seen(&self, other: &Write<'_>) -> bool {
        self.edit.may_have_seen.contains(other.edit.id)
    }
}

pub(super) fn check(
    semantics: Semantics,
    edits: &[&Record],
    shown: &[(String, String)],
) -> Result<(), Violation> {
    let mut writes = Vec::from_iter(edits.iter().filter_map(|edit| Write::of(edit)));
    // A register can have any value before its first write.
    if semantics == Semantics::LwwRegister && writes.iter().all(|write| write.is_optional) {
        return Ok(());
    }
    writes.sort_by_key(|write| write.key);
    let keys = Vec::from_iter(writes.chunk_by(|a, b| a.key == b.key));
    for (index, (key, value)) in shown.iter().enumerate() {
        let of_key = keys.iter().copied().find(|writes| writes[0].key == key).unwrap_or_default();
        let is_repeated = |(other_key, _): &(String, String)| other_key == key;
        if semantics != Semantics::MvRegister && shown[..index].iter().any(is_repeated) {
            return Err(Violation(format!("{key} is there twice")));
        }
        check_present(semantics, of_key, key, value)?;
    }
    for writes in keys {
        let is_shown = |write: &Write<'_>| {
            let holds_one = matches!(semantics, Semantics::LwwRegister | Semantics::Map);
            shown.iter().any(|(key, value)| key == write.key && (holds_one || Some(&**value) == write.value))
        };
        let missing = writes.iter().rfind(|write| !is_shown(write) && must_show(semantics, writes, write));
        if let Some(Write { edit, key, value, .. }) = missing {
            let entry = entry(key, value.unwrap_or_default());
            return Err(Violation(format!("{entry} from edit {} is missing", edit.number())));
        }
    }
    Ok(())
}

/// Checks that the writes of a key explain a value that is shown.
fn check_present(
    semantics: Semantics,
    writes: &[Write<'_>],
    key: &str,
    value: &str,
) -> Result<(), Violation> {
    let entry = entry(key, value);
    let sources = Vec::from_iter(writes.iter().filter(|write| write.value == Some(value)));
    let Some(last) = sources.last() else { return Err(Violation(format!("no edit has written {entry}"))) };
    let mut undone_by = None;
    if sources.iter().all(|source| overwriter(writes, source).is_some()) {
        undone_by = overwriter(writes, last);
    } else if semantics == Semantics::RemoveWinsSet {
        let is_final = |write: &&Write<'_>| !sources.iter().any(|source| source.may_have_seen(write));
        undone_by = writes.iter().filter(|write| write.value.is_none() && !write.is_optional).find(is_final);
    }
    undone_by.map_or(Ok(()), |write| {
        let verb = if write.value.is_some() { "replaced" } else { "removed" };
        Err(Violation(format!("{entry} is still there, although edit {} has {verb} it", write.edit.number())))
    })
}

/// Finds a write that has certainly replaced another.
fn overwriter<'a>(writes: &'a [Write<'a>], earlier: &Write<'_>) -> Option<&'a Write<'a>> {
    writes.iter().rfind(|write| !write.is_optional && write.saw(earlier))
}

/// Whether a write must be visible. For a map or a last-writer-wins register, any value of its key counts.
fn must_show(semantics: Semantics, writes: &[Write<'_>], write: &Write<'_>) -> bool {
    if write.is_optional || write.value.is_none() {
        return false;
    }
    let mut others = writes.iter().filter(|other| other.value != write.value);
    match semantics {
        Semantics::RemoveWinsSet => others.all(|removal| write.saw(removal)),
        Semantics::LwwRegister | Semantics::Map => {
            others.all(|other| other.value.is_some() || overwriter(writes, other).is_some())
        }
        _ => !others.any(|other| other.may_have_seen(write)),
    }
}

fn entry(key: &str, value: &str) -> String {
    if key.is_empty() || value.is_empty() { format!("{key}{value}") } else { format!("{key}: {value}") }
}
