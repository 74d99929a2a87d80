//! [`Records`]: which parts of a written value a shape calls records.

use std::cell::LazyCell;

use super::namesakes::Namesakes;
use crate::matching::ids::{IdScope, is_random, is_stored_by_id, record_id};
use crate::matching::relocated::{Found, Gone, Search, holds_loosely, is_opaque};
use crate::reconcile::shape::Shape;
use crate::state::State;
use crate::state::nodes::hash_of_id;
use crate::value::Value;
use crate::value::convert::node::Node;

pub(super) struct Records {
    /// The shape, with patterns that start at the value.
    shape: Shape,
    /// The key or index of the value itself.
    own_key: String,
    /// Whether the value is the whole document.
    is_root: bool,
}

/// The parts that a write creates and that the writer alone would get wrong, each by its keys. Outer ones come first.
#[derive(Default)]
pub(super) struct Created {
    pub(super) records: Vec<NewRecord>,
    pub(super) templates: Vec<Vec<String>>,
    /// The objects that take the places of ones with other ids, although they are no records that move.
    pub(super) strangers: Vec<(Vec<String>, &'static str)>,
}

pub(super) struct NewRecord {
    pub(super) keys: Vec<String>,
    /// Whether it is inside something else with an id that the write creates.
    pub(super) is_part: bool,
    /// Its id field, and the hash of its id.
    pub(super) id: Option<(String, u64)>,
}

/// What is around a new value.
#[derive(Clone, Copy)]
struct Around {
    /// Whether its parent is readable without it.
    is_loose: bool,
    has_new_id: bool,
}

impl Records {
    /// `path` leads from the root of the document to `node`.
    pub(super) fn new(shape: &Shape, node: &mut Node, path: &[String]) -> Self {
        Records {
            shape: shape.with_places_resolved(node, path),
            own_key: path.last().cloned().unwrap_or_default(),
            is_root: path.is_empty(),
        }
    }

    pub(super) fn shape(&self) -> &Shape {
        &self.shape
    }

    /// The field that identifies a record throughout the document, and the id.
    pub(super) fn id<'v>(&self, record: &'v Value) -> Option<(&str, &'v Value)> {
        if self.shape.has_movable_patterns() {
            return record_id(record, self.shape.id_fields());
        }
        // The key of a list, such as the article of an order line, may also occur in other lists.
        record_id(record, IdScope::Document.fields())
    }

    /// Whether no other record can have the id of this one: the app has said that it moves, or the id is random.
    pub(super) fn is_unique_in_document(&self, record: &Value) -> bool {
        let id = self.id(record).and_then(|(_, id)| id.as_str());
        self.shape.has_movable_patterns() || id.is_some_and(is_random)
    }

    /// `record` is the part at these keys, if that has an id.
    fn is_movable(&self, keys: &[String], record: Option<&Value>) -> bool {
        if self.shape.has_movable_patterns() {
            return self.shape.is_movable(keys, record.is_some());
        }
        let key = keys.last().unwrap_or(&self.own_key);
        record.and_then(|record| self.id(record)).is_some_and(|(_, id)| is_stored_by_id(key, id))
    }

    pub(super) fn is_record(&self, keys: &[String], value: &Value) -> bool {
        self.is_movable(keys, self.id(value).map(|_| value))
    }

    pub(super) fn has_record(&self, value: &Value) -> bool {
        has_part(&[], value, &Found::default(), &|keys, part| self.is_record(keys, part))
    }

    /// The keys of the first record with an id, in the value at some keys.
    pub(super) fn find(&self, keys: &[String], value: &Value, id: &Value) -> Option<Vec<String>> {
        if self.id(value).is_some_and(|(_, other)| other == id) && self.is_record(keys, value) {
            return Some(keys.to_vec());
        }
        children(keys, value).iter().find_map(|(keys, child)| self.find(keys, child, id))
    }

    /// The records that move, within the value or to the trash. The document still shows `old`.
    pub(super) fn search<'a>(&self, state: &State, old: &'a Value, new: &'a Node) -> Found<'a> {
        // Most writes move nothing, and need not read the document.
        let (document, whole) = (LazyCell::new(|| state.value()), LazyCell::new(|| new.to_value()));
        let shown = LazyCell::new(|| Namesakes::of(if self.is_root { old } else { &document }, self));
        let written = LazyCell::new(|| Namesakes::of(&whole, self));
        let is_ambiguous = |source: &Value, record: &Node| {
            let Some((_, id)) = self.id(source).filter(|_| self.shape.is_declared()) else { return false };
            shown.exceed(1, id, record) || written.exceed(1, id, record)
        };
        let is_movable = |keys: &[String], record: Option<&Value>| self.is_movable(keys, record);
        let mut found = Search::run(old, new, self.shape.id_fields(), &is_movable, &is_ambiguous);
        if self.shape.is_declared() {
            for gone in found.take_gone() {
                self.add_deletions(gone, &mut found);
            }
        }
        found
    }

    /// A removed column goes to the trash as a whole, so that its cards get no move that could beat a concurrent drag.
    pub(super) fn add_deletions<'a>(&self, gone: Gone<'a>, found: &mut Found<'a>) {
        if found.move_from(gone.value).is_some() {
            return;
        }
        let is_kept = |keys: &[String], part: &Value| {
            self.is_record(keys, part) || !self.shape.has_movable_patterns() && part.as_map().is_some()
        };
        let is_whole = if gone.is_removed {
            has_part(&gone.keys, gone.value, found, &is_kept)
        } else {
            self.is_record(&gone.keys, gone.value)
        };
        if is_whole && gone.is_loose {
            return found.add_deletion(gone);
        }
        let is_removed = gone.value.as_list().is_some();
        for (keys, value) in children(&gone.keys, gone.value) {
            self.add_deletions(Gone { keys, value, is_loose: true, is_removed }, found);
        }
    }

    pub(super) fn created(&self, state: &State, old: Option<&Value>, new: &Node) -> Created {
        let mut created = Created::default();
        let Some(old) = old else {
            let around = Around { is_loose: true, has_new_id: false };
            self.add_created(&[], (new, &new.to_value()), around, &Found::default(), &mut created);
            return created;
        };
        let found = self.search(state, old, new);
        if self.shape.is_declared() {
            created.strangers = found.strangers().to_vec();
        }
        for (keys, node, is_loose) in found.added() {
            let around = Around { is_loose: *is_loose, has_new_id: false };
            self.add_created(keys, (node, &node.to_value()), around, &found, &mut created);
        }
        created
    }

    fn add_created(
        &self,
        keys: &[String],
        (node, value): (&Node, &Value),
        around: Around,
        found: &Found<'_>,
        created: &mut Created,
    ) {
        if found.move_to(node).is_some() || is_opaque(node) {
            return;
        }
        if self.shape.is_template(keys) {
            return created.templates.push(keys.to_vec());
        }
        if around.is_loose && self.is_record(keys, value) {
            let id = self.id(value).map(|(field, id)| (field.to_owned(), hash_of_id(id)));
            created.records.push(NewRecord { keys: keys.to_vec(), is_part: around.has_new_id, id });
        }
        let has_new_id = around.has_new_id || self.id(value).is_some();
        let around = Around { is_loose: holds_loosely(node), has_new_id };
        for (keys, value) in children(keys, value) {
            if let Some(child) = node.below(&keys[keys.len() - 1..]) {
                self.add_created(&keys, (child, value), around, found, created);
            }
        }
    }
}

/// Whether a value or a part of it is wanted. Those that move elsewhere do not count.
fn has_part(
    keys: &[String],
    value: &Value,
    found: &Found<'_>,
    is_wanted: &dyn Fn(&[String], &Value) -> bool,
) -> bool {
    if found.move_from(value).is_some() {
        return false;
    }
    is_wanted(keys, value)
        || children(keys, value).iter().any(|(keys, child)| has_part(keys, child, found, is_wanted))
}

fn children<'v>(keys: &[String], value: &'v Value) -> Vec<(Vec<String>, &'v Value)> {
    let below = |key: String| [keys, &[key]].concat();
    match value {
        Value::Scalar(_) => Vec::new(),
        Value::List(items) => {
            items.iter().enumerate().map(|(index, item)| (below(index.to_string()), item)).collect()
        }
        Value::Map(entries) => entries.iter().map(|(key, entry)| (below(key.clone()), entry)).collect(),
    }
}
