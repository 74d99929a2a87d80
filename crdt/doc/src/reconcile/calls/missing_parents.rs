//! Refuses a write below a record that is gone, if that would leave half a record.
//!
//! A write creates the maps on its path. So after task `t1` was deleted, setting `/t1/due` gives `{t1: {due: 17}}`, which
//! no device can read as a task.

use crate::api::edit::MapMut;
use crate::reconcile::pointer::APPEND;
use crate::reconcile::shape::ReadWhole;
use crate::value::convert::node::{Absent, MapKind, Node};
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::pointer::point;

/// `map` is the whole document, and has no value at `keys`, where `new` is about to be written.
pub(super) fn check(
    map: &MapMut<'_>,
    keys: &[String],
    new: &Node,
    read: ReadWhole,
) -> Result<(), ValueError> {
    // Most new values are entries of a map that exists, and need not read the document.
    let Some(depth) = (1..keys.len()).find(|len| map.container_at(&keys[..*len]).is_none()) else {
        return Ok(());
    };
    let (existing, key) = (&keys[..depth - 1], &keys[depth - 1]);
    let mut parent = new.clone();
    for key in keys[depth..].iter().rev() {
        parent = Node::Map([(key.clone(), parent)].into(), Absent::Delete, MapKind::Record);
    }

    let mut document = Node::of_value(&map.value());
    let key = match document.below_mut(existing) {
        Some(Node::Map(entries, ..)) if !entries.contains_key(key) => {
            entries.insert(key.clone(), parent);
            key.clone()
        }
        Some(Node::List(elements, _)) if key == APPEND => {
            elements.push(parent);
            (elements.len() - 1).to_string()
        }
        // The write has an error of its own for such a path.
        _ => return Ok(()),
    };
    let mut pointer = String::new();
    for key in existing.iter().chain([&key]) {
        point(&mut pointer, key);
    }

    let is_in_parent = |path: &str| format!("{path}/").starts_with(&format!("{pointer}/"));
    let is_unfit = match read(&document.to_value()) {
        Ok(hidden) => hidden.iter().any(|part| is_in_parent(&part.path)),
        Err(error) => is_in_parent(error.path()),
    };
    if is_unfit { Err(ValueError::from(ValueErrorKind::NotFound).under_all(&keys[..depth])) } else { Ok(()) }
}
