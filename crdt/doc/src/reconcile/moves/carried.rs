//! Gives the records that an update has moved their texts, counters, other containers and formatting.
//!
//! A moved record is written as plain data like any new one. Each field that was more than that is then restored
//! from a copy of the old record, and gets the user's changes again.

use std::ptr;

use crdt_core::internal::sorted::SortedMap;

use crate::api::edit::MapMut;
use crate::reconcile::part::{Part, path_below};
use crate::reconcile::shape::Shape;
use crate::reconcile::write::{Mode, write_node, write_part};
use crate::state::path::ContainerType;
use crate::value::Value;
use crate::value::convert::ValueError;
use crate::value::convert::node::{Absent, Node};

/// The fields that are more than plain data, for each record in a stored value that has any, or has a list.
#[derive(Debug, Default)]
pub(crate) struct Containers(SortedMap<*const Value, Vec<(String, Part)>>);

impl Containers {
    /// `stored` is the value at `keys`.
    pub(crate) fn of(map: &MapMut<'_>, keys: &[String], stored: Option<&Value>) -> Self {
        let mut containers = Containers::default();
        if let Some((stored, path)) = stored.zip(path_below(map.0.state(), map.0.path(), keys)) {
            containers.add(stored, &Part::at(map.0.state(), &path));
        }
        containers
    }

    /// Returns whether the value is more than plain data.
    fn add(&mut self, stored: &Value, part: &Part) -> bool {
        match (stored, part) {
            (Value::Map(values), Part::Map(parts)) => {
                let is_more = |(key, part): &(&String, &Part)| {
                    values.get(*key).is_some_and(|value| self.add(value, part))
                };
                let fields: Vec<_> =
                    parts.iter().filter(is_more).map(|(key, part)| (key.clone(), part.clone())).collect();
                let (is_more, has_list) =
                    (!fields.is_empty(), values.values().any(|value| value.as_list().is_some()));
                self.0.extend((is_more || has_list).then_some((ptr::from_ref(stored), fields)));
                is_more
            }
            (Value::List(values), Part::List(parts)) => {
                values.iter().zip(parts).fold(false, |any, (value, (_, part))| self.add(value, part) | any)
            }
            _ => part.ty() != ContainerType::Register,
        }
    }

    pub(crate) fn has(&self, record: &Value) -> bool {
        self.0.contains_key(&ptr::from_ref(record))
    }
}

/// A field of a moved record.
#[derive(Debug)]
pub(crate) struct Carried {
    keys: Vec<String>,
    old: Part,
    new: Node,
}

impl Carried {
    /// Finds the fields in a value that is about to be written at `keys`, outer ones first.
    pub(crate) fn find(
        new: &Node,
        keys: &mut Vec<String>,
        moved: (&[&Value], &Containers),
        found: &mut Vec<Carried>,
    ) {
        let children: Vec<(String, &Node)> = match new {
            Node::Scalar(..) => return,
            Node::List(items, _) => {
                items.iter().enumerate().map(|(index, item)| (index.to_string(), item)).collect()
            }
            Node::Map(entries, ..) => entries.iter().map(|(key, entry)| (key.clone(), entry)).collect(),
        };
        if let Node::Map(entries, Absent::Known(intent), _) = new
            && let Some(fields) = intent.moved.and_then(|index| moved.1.0.get(&ptr::from_ref(moved.0[index])))
        {
            found.extend(fields.iter().filter_map(|(key, old)| {
                let keys = [&keys[..], std::slice::from_ref(key)].concat();
                Some(Carried { keys, old: old.clone(), new: entries.get(key)?.clone() })
            }));
        }
        for (key, child) in children {
            keys.push(key);
            Carried::find(child, keys, moved, found);
            keys.pop();
        }
    }

    /// The keys that lead to the field.
    pub(crate) fn keys(&self) -> &[String] {
        &self.keys
    }

    pub(crate) fn write(self, map: &mut MapMut<'_>, shape: &Shape) -> Result<(), ValueError> {
        let path: String =
            self.keys.iter().map(|key| format!("/{}", key.replace('~', "~0").replace('/', "~1"))).collect();
        // The members of a set are stored in another order, so the path may lead elsewhere.
        if !map.find(&path).is_some_and(|written| self.new.matches(&written))
            || write_part(map, &self.keys, &self.old).is_err()
        {
            return Ok(());
        }
        write_node(map, &self.keys, self.new, shape, Mode::Reconcile)
    }
}
