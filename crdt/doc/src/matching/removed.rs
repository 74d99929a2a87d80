//! [`Removed`]: recognizes a record that an update has moved to another list or key, so that it keeps what the
//! user's type does not know: other keys and variants, the types of its containers, and formatting.

use std::cmp::Reverse;
use std::collections::VecDeque;

use crdt_core::internal::sorted::SortedMap;

use super::elements::origins;
use super::identity::{hash, hash_scalar, is_read_from};
use super::ids::id_of;
use super::likeness::MAX_CANDIDATES;
use crate::value::convert::node::Node;
use crate::value::{Scalar, Value};

/// What an equal string and another equal value weigh. The sum has to exceed the number of fields, so a task
/// `{title, done}` is recognized by its title alone, but not by `done`.
const STRING_WEIGHT: usize = 3;
const VALUE_WEIGHT: usize = 2;

/// A value that an update has taken from its place.
#[derive(Clone, Copy)]
pub(crate) struct Taken<'a> {
    pub(crate) stored: &'a Value,
    pub(crate) read: &'a Node,
    /// Its key, unless it was an element of a list.
    pub(crate) key: Option<&'a str>,
}

/// The removed records that hold more or less than was read from them.
#[derive(Clone, Default)]
pub(crate) struct Removed<'a> {
    /// A record is `None` once a new one has continued it.
    records: Vec<Option<Taken<'a>>>,
    /// The indices of the records, by the hash of each of their plain fields.
    by_field: SortedMap<u64, VecDeque<usize>>,
}

impl<'a> Removed<'a> {
    pub(crate) fn new(values: &[Taken<'a>], has_more: &dyn Fn(&Value) -> bool) -> Self {
        let mut removed = Removed::default();
        for taken in values {
            removed.add(*taken, has_more);
        }
        removed
    }

    /// Adds the records in a value. Returns whether it differs from what was read, at any depth.
    fn add(&mut self, taken: Taken<'a>, has_more: &dyn Fn(&Value) -> bool) -> bool {
        let mut has_unknown = false;
        match (taken.stored, taken.read) {
            (Value::Map(entries), Node::Map(known, ..)) => {
                for (key, stored) in entries {
                    has_unknown |= known
                        .get(key)
                        .is_none_or(|read| self.add(Taken { stored, read, key: Some(key) }, has_more));
                }
                // The defaults that reading has added must not be written either.
                has_unknown |= known.keys().any(|key| !entries.contains_key(key));
                has_unknown |= has_more(taken.stored);
                if has_unknown {
                    for (field, _) in identifying_fields(taken.read) {
                        self.by_field.entry(field).or_default().push_back(self.records.len());
                    }
                    self.records.push(Some(taken));
                }
            }
            (Value::List(elements), Node::List(items, kind)) => {
                has_unknown = elements.len() != items.len();
                for (from, read) in origins(elements, items, kind).into_iter().flatten().zip(items) {
                    has_unknown |= self.add(Taken { stored: &elements[from], read, key: None }, has_more);
                }
            }
            // A variant that the type does not know is read as another one.
            (stored, read) => has_unknown = !is_read_from(read, stored),
        }
        has_unknown
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Takes the record that a new one continues: the one with its id, or else the one that it resembles most.
    pub(crate) fn take_source(&mut self, new: &Node, key: Option<&str>) -> Option<Taken<'a>> {
        let fields = identifying_fields(new);
        // Without an id, a record under another key is about something else, such as the role of another user, unless
        // it has several fields and all are equal.
        let is_renamed =
            |old: &Taken<'_>| matches!(new, Node::Map(all, ..) if all.len() > 1) && old.read.equals(new);
        let fits = |old: &Taken<'_>| match id_of(new) {
            // A column and a card may both have the id 1, but one card may gain an optional field on its way.
            Some(_) => has_fields_of(old.read, new) || has_fields_of(new, old.read),
            None => old.key.zip(key).is_none_or(|(old, new)| old == new) || is_renamed(old),
        };
        let mut shared = SortedMap::<usize, usize>::new();
        for (field, value) in &fields {
            let Some(indices) = self.by_field.get_mut(field) else { continue };
            while indices.front().is_some_and(|index| self.records[*index].is_none()) {
                indices.pop_front();
            }
            let is_string = matches!(value, Scalar::Str(string) if !string.is_empty());
            let weight = if is_string { STRING_WEIGHT } else { VALUE_WEIGHT };
            let candidates = indices.iter().take(MAX_CANDIDATES);
            for index in candidates.filter(|index| self.records[**index].as_ref().is_some_and(fits)) {
                *shared.entry(*index).or_default() += weight;
            }
        }
        let (index, weight) = shared.into_iter().max_by_key(|(index, weight)| (*weight, Reverse(*index)))?;
        self.records[index].take_if(|_| weight > fields.len())
    }
}

fn has_fields_of(record: &Node, other: &Node) -> bool {
    let (Node::Map(fields, ..), Node::Map(others, ..)) = (record, other) else { return false };
    others.keys().all(|key| fields.contains_key(key))
}

/// The id of a record, or else all its plain fields. Without an id, only records of one type share their hashes.
fn identifying_fields(record: &Node) -> Vec<(u64, &Scalar)> {
    let Node::Map(entries, ..) = record else { return Vec::new() };
    let id = id_of(record);
    let names = id.is_none().then(|| hash(Vec::from_iter(entries.keys())));
    let fields = entries.iter().filter(|(name, _)| id.is_none_or(|(id, _)| id == *name));
    let plain = fields.filter_map(|(name, field)| Some((name, field.as_scalar()?)));
    plain.map(|(name, value)| (hash((names, name, hash_scalar(value))), value)).collect()
}
