//! [`Movable`]: recognizes a record that an update has moved to another list or key, so that it keeps the keys that the
//! user's type does not know.

use std::collections::BTreeMap;

use super::changes::is_read_from;
use super::identity::{ID_FIELDS, hash, hash_scalar};
use crate::convert::node::Node;
use crate::value::Value;

/// The records with unknown keys, as they are stored and as they were read. It is `None` where several look alike.
#[derive(Default)]
pub(super) struct Movable<'a>(BTreeMap<u64, Option<(&'a Value, &'a Node)>>);

impl<'a> Movable<'a> {
    pub(super) fn of(stored: Option<&'a Value>, read: &'a Node) -> Self {
        let mut movable = Movable::default();
        stored.into_iter().for_each(|stored| _ = movable.add(stored, read));
        movable
    }

    /// Returns whether the stored value has an unknown key at any depth.
    fn add(&mut self, stored: &'a Value, read: &'a Node) -> bool {
        let mut has_unknown = false;
        match (stored, read) {
            (Value::Map(entries), Node::Map(known, ..)) => {
                for (key, entry) in entries {
                    has_unknown |= known.get(key).is_none_or(|read| self.add(entry, read));
                }
                if let Some(fingerprint) = has_unknown.then(|| fingerprint(read)).flatten() {
                    self.0
                        .entry(fingerprint)
                        .and_modify(|other| *other = None)
                        .or_insert(Some((stored, read)));
                }
            }
            (Value::List(elements), Node::List(items, _)) => {
                for (element, read) in
                    elements.iter().zip(items).filter(|(element, read)| is_read_from(read, element))
                {
                    has_unknown |= self.add(element, read);
                }
            }
            _ => {}
        }
        has_unknown
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The record that a new one continues.
    pub(super) fn source(&self, new: &Node) -> Option<(&'a Value, &'a Node)> {
        *self.0.get(&fingerprint(new)?)?
    }
}

/// Hashes the id of a record and the names of its fields, or all of a record without an id.
fn fingerprint(record: &Node) -> Option<u64> {
    let Node::Map(entries, ..) = record else { return None };
    match ID_FIELDS.iter().find_map(|field| entries.get(*field)?.as_scalar()) {
        Some(id) => Some(hash((hash_scalar(id), Vec::from_iter(entries.keys())))),
        None => (!entries.is_empty()).then(|| hash(record.to_value().to_string())),
    }
}
