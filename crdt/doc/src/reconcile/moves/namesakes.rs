//! [`Namesakes`]: tells whether an id names only one record.
//!
//! Ids repeat in ordinary documents, as when the answers of each room carry the ids of their questions. Such an id says
//! nothing about where a record has come from, so the record neither moves nor comes back by it.

use std::borrow::Cow;

use crdt_core::internal::sorted::SortedMap;
use smallvec::SmallVec;

use super::records::Records;
use crate::matching::ids::is_stored_by_id;
use crate::matching::relocated::is_alike;
use crate::value::convert::node::Node;
use crate::value::{Scalar, Value};

/// The records of a value by their ids.
pub(super) struct Namesakes<'v>(SortedMap<Cow<'v, Scalar>, SmallVec<&'v Value, 1>>);

/// An id that is a map or a list counts by its JSON.
fn key_of(id: &Value) -> Cow<'_, Scalar> {
    id.as_scalar().map_or_else(|| Cow::Owned(id.to_string().into()), Cow::Borrowed)
}

impl<'v> Namesakes<'v> {
    pub(super) fn of(value: &'v Value, records: &Records) -> Self {
        let mut namesakes = Namesakes(SortedMap::new());
        namesakes.add(value, None, records);
        namesakes
    }

    /// `key` is that of the value in its map. A field such as `assignee` only refers to a record.
    fn add(&mut self, value: &'v Value, key: Option<&str>, records: &Records) {
        if let Some((_, id)) = records.id(value)
            && key.is_none_or(|key| is_stored_by_id(key, id))
        {
            self.0.entry(key_of(id)).or_default().push(value);
        }
        match value {
            Value::Scalar(_) => {}
            Value::List(elements) => {
                for element in elements {
                    self.add(element, None, records);
                }
            }
            Value::Map(entries) => {
                for (key, entry) in entries {
                    self.add(entry, Some(key), records);
                }
            }
        }
    }

    /// The records that have an id and the type of `record`.
    pub(super) fn holders(&self, id: &Value, record: &Node) -> Vec<&'v Value> {
        self.with_id(id).iter().copied().filter(|holder| is_alike(holder, record)).collect()
    }

    /// Whether more than `limit` records have an id and the type of `record`. A column and a card may both have the id 1.
    pub(super) fn exceed(&self, limit: usize, id: &Value, record: &Node) -> bool {
        let holders = self.with_id(id);
        holders.len() > limit && holders.iter().filter(|holder| is_alike(holder, record)).nth(limit).is_some()
    }

    fn with_id(&self, id: &Value) -> &[&'v Value] {
        self.0.get(&*key_of(id)).map_or(&[], SmallVec::as_slice)
    }
}
