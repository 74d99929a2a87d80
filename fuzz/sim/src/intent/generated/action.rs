//! [`Action`]: one edit of an app, and what it does to plain JSON. Nothing here knows a document.

use serde_json::Value;

pub(super) type Path = Vec<String>;

/// The call through which an app makes an edit.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Way {
    /// The call that is meant for this one edit, such as `move_value`.
    Direct,
    /// `put` of a plain string, which has no shape.
    Handle,
    /// Reconciles the value that is so many keys below the root.
    Reconcile(usize),
    /// Updates the value that is so many keys below the root.
    Update(usize),
}

#[derive(Clone, Debug)]
pub(super) struct Action {
    pub(super) path: Path,
    pub(super) edit: Edit,
    pub(super) way: Way,
}

#[derive(Clone, Debug)]
pub(super) enum Edit {
    /// Writes a new value in place of an entry or element.
    Set(Value),
    /// Writes a new value before an element, or under a key.
    Insert(Value),
    /// Removes an entry or element, and puts it on the clipboard.
    Cut,
    /// Inserts what is on the clipboard.
    Paste,
    /// Adds to a text, a set or a counter.
    Add(Value),
    /// Removes the first character of a text, or the first member of a set.
    Take,
    /// Changes a union to a variant, whose own field gets a value.
    Convert(&'static str, Value),
    /// Inserts the value from another path, and removes it there.
    Move(Path),
    /// Inserts the value from another path as it is, like the first half of a drag.
    Repeat(Path),
    /// Inserts the value from another path, and appends this to the ids of its records.
    Copy(Path, String),
}

/// A value that has been cut, and its path at that time.
pub(super) type Clipboard = Option<(Path, Value)>;

pub(super) fn pointer(path: &[String]) -> String {
    path.iter().map(|key| format!("/{key}")).collect()
}

impl Action {
    /// Reconciling a record at its own path edits that record, even if that changes its id.
    pub(super) fn edits_in_place(&self) -> bool {
        let depth = self.path.len();
        matches!(self.edit, Edit::Set(Value::Object(_)))
            && [Way::Reconcile(depth), Way::Update(depth)].contains(&self.way)
    }

    /// Returns the value after this action, and the path of what it has written. A script that is being shrunk has
    /// actions that no longer fit, for which this returns `None`.
    pub(super) fn apply(&self, before: &Value, clipboard: &mut Clipboard) -> Option<(Value, Path)> {
        let mut after = before.clone();
        let mut path = self.path.clone();
        let source = |from: &Path| before.pointer(&pointer(from)).cloned();
        match &self.edit {
            Edit::Set(value) => *after.pointer_mut(&pointer(&path))? = value.clone(),
            Edit::Insert(value) => insert(&mut after, &path, value.clone())?,
            Edit::Cut => *clipboard = Some((path.clone(), remove(&mut after, &path)?)),
            Edit::Paste => insert(&mut after, &path, clipboard.clone()?.1)?,
            Edit::Add(more) => add(after.pointer_mut(&pointer(&path))?, more)?,
            Edit::Take => take(after.pointer_mut(&pointer(&path))?)?,
            Edit::Convert(variant, value) => {
                let union = after.pointer_mut(&pointer(&path))?.as_object_mut()?;
                let old = union.insert("kind".into(), (*variant).into())?;
                union.remove(old.as_str()?);
                union.insert((*variant).into(), value.clone());
            }
            Edit::Move(from) => {
                // A value cannot move into itself, or in place of what holds it.
                let is_nested = path.starts_with(from) || from.starts_with(&path);
                let value = remove(&mut after, from).filter(|_| !is_nested)?;
                close_gap(&mut path, from);
                insert(&mut after, &path, value)?;
            }
            Edit::Repeat(from) => insert(&mut after, &path, source(from)?)?,
            Edit::Copy(from, suffix) => {
                let mut copy = source(from)?;
                let key = path.last_mut()?;
                let is_under_id = copy["id"] == key.as_str();
                renew_ids(&mut copy, true, suffix);
                if is_under_id {
                    key.push_str(suffix);
                }
                insert(&mut after, &path, copy)?;
            }
        }
        Some((after, path))
    }
}

fn insert(root: &mut Value, path: &[String], value: Value) -> Option<()> {
    let (key, above) = path.split_last()?;
    match root.pointer_mut(&pointer(above))? {
        Value::Array(list) => list.insert(key.parse().ok().filter(|index| *index <= list.len())?, value),
        Value::Object(map) => _ = map.insert(key.clone(), value),
        _ => return None,
    }
    Some(())
}

pub(super) fn remove(root: &mut Value, path: &[String]) -> Option<Value> {
    let (key, above) = path.split_last()?;
    match root.pointer_mut(&pointer(above))? {
        Value::Array(list) => Some(list.remove(key.parse().ok().filter(|index| *index < list.len())?)),
        Value::Object(map) => map.remove(key),
        _ => None,
    }
}

/// Corrects a path that leads through a later element of the list from which one has been removed.
fn close_gap(path: &mut Path, removed: &[String]) {
    let Some((gap, list)) = removed.split_last() else { return };
    if path.len() > removed.len()
        && path.starts_with(list)
        && let (Ok(gap), Ok(index)) = (gap.parse::<usize>(), path[list.len()].parse::<usize>())
        && index > gap
    {
        path[list.len()] = (index - 1).to_string();
    }
}

fn add(leaf: &mut Value, more: &Value) -> Option<()> {
    match leaf {
        Value::String(text) => text.push_str(more.as_str()?),
        // A new character sorts after all others.
        Value::Array(members) => members.push(more.clone()),
        count => *count = count.as_i64()?.checked_add(more.as_i64()?)?.into(),
    }
    Some(())
}

fn take(leaf: &mut Value) -> Option<()> {
    match leaf {
        Value::String(text) if !text.is_empty() => _ = text.remove(0),
        Value::Array(members) if !members.is_empty() => _ = members.remove(0),
        _ => return None,
    }
    Some(())
}

/// The records of a copy are the copy itself, list elements, and entries under their id.
fn renew_ids(value: &mut Value, is_record: bool, suffix: &str) {
    match value {
        Value::Array(elements) => {
            for element in elements {
                renew_ids(element, true, suffix);
            }
        }
        Value::Object(entries) => {
            for (mut key, mut entry) in std::mem::take(entries) {
                let is_under_id = entry["id"] == key.as_str();
                renew_ids(&mut entry, is_under_id, suffix);
                if is_under_id {
                    key.push_str(suffix);
                }
                entries.insert(key, entry);
            }
            if is_record && let Some(Value::String(id)) = entries.get_mut("id") {
                id.push_str(suffix);
            }
        }
        _ => {}
    }
}

/// All parts of a value with their paths, outer ones first.
pub(super) fn parts(value: &Value) -> Vec<(Path, &Value)> {
    let mut found = vec![(Path::new(), value)];
    let mut next = 0;
    while let Some((path, part)) = found.get(next).cloned() {
        let below = |key: String| [&path[..], &[key]].concat();
        match part {
            Value::Array(list) => {
                found.extend(
                    list.iter().enumerate().map(|(index, element)| (below(index.to_string()), element)),
                );
            }
            Value::Object(map) => found.extend(map.iter().map(|(key, entry)| (below(key.clone()), entry))),
            _ => {}
        }
        next += 1;
    }
    found
}
