//! [`Namesakes`]: tells whether an id names only one record.
//!
//! Ids repeat in ordinary documents, as when the answers of each room carry the ids of their questions. Such an id says
//! nothing about where a record has come from, so the record neither moves nor comes back by it.

use crdt_core::internal::sorted::SortedMap;

use super::records::Records;
use crate::matching::ids::is_stored_by_id;
use crate::matching::relocated::is_alike;
use crate::value::Value;
use crate::value::convert::node::Node;

/// The records of a value by their ids, as JSON.
pub(super) struct Namesakes<'v>(SortedMap<String, Vec<&'v Value>>);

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
            self.0.entry(id.to_string()).or_default().push(value);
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

    /// The record that has an id and the type of `record`, unless there are several.
    pub(super) fn only(&self, id: &Value, record: &Node) -> Option<&'v Value> {
        let mut holders = self.0.get(&id.to_string())?.iter().filter(|holder| is_alike(holder, record));
        let first = holders.next()?;
        holders.next().is_none().then_some(*first)
    }

    /// Whether more than `limit` records have an id and the type of `record`. A column and a card may both have the id 1.
    pub(super) fn exceed(&self, limit: usize, id: &Value, record: &Node) -> bool {
        let holders = self.0.get(&id.to_string()).filter(|holders| holders.len() > limit);
        holders.into_iter().flatten().filter(|holder| is_alike(holder, record)).nth(limit).is_some()
    }
}
