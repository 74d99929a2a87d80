//! Gives the records that an update has moved their texts, counters, other containers and formatting.
//!
//! A moved record is written as plain data like any new one. Each field that was more than that is then restored
//! from a copy of the old record, and gets the user's changes again.

use std::cell::RefCell;
use std::ptr;

use crate::value::pointer::escape_key;
use crdt_core::internal::sorted::SortedMap;

use crate::api::edit::MapMut;
use crate::reconcile::part::{Part, path_below};
use crate::reconcile::shape::Shape;
use crate::reconcile::write::{Mode, write_node, write_part};
use crate::state::State;
use crate::state::path::{ContainerType, Path};
use crate::value::Value;
use crate::value::convert::ValueError;
use crate::value::convert::node::{Absent, Node};

/// Tells which records of a stored value are more than plain data. It reads only those that it is asked about.
pub(crate) struct Containers<'s> {
    state: &'s State,
    /// The path of the value.
    top: Option<Path>,
    /// The keys that lead from there to each map.
    keys: SortedMap<*const Value, Vec<String>>,
    read: RefCell<Fields>,
}

/// The fields that are more than plain data, for each record that has any, or has a list.
#[derive(Default)]
struct Fields(SortedMap<*const Value, Vec<(String, Part)>>);

impl<'s> Containers<'s> {
    /// `stored` is the value at `keys`.
    pub(crate) fn of(map: &'s MapMut<'_>, keys: &[String], stored: Option<&Value>) -> Self {
        let state = map.0.state();
        let top = path_below(state, map.0.path(), keys);
        let mut containers = Containers { state, top, keys: SortedMap::new(), read: RefCell::default() };
        if let Some(stored) = stored {
            containers.note_maps(stored, &mut Vec::new());
        }
        containers
    }

    fn note_maps(&mut self, value: &Value, keys: &mut Vec<String>) {
        if value.as_map().is_some() {
            self.keys.insert(ptr::from_ref(value), keys.clone());
        }
        let is_nested = |child: &Value| child.as_scalar().is_none();
        let entries = value.as_map().into_iter().flatten().filter(|(_, entry)| is_nested(entry));
        let elements = value.as_list().into_iter().flatten().enumerate().filter(|(_, it)| is_nested(it));
        let entries = entries.map(|(key, entry)| (key.clone(), entry));
        for (key, child) in entries.chain(elements.map(|(index, element)| (index.to_string(), element))) {
            keys.push(key);
            self.note_maps(child, keys);
            keys.pop();
        }
    }

    pub(crate) fn has(&self, record: &Value) -> bool {
        let (address, mut read) = (ptr::from_ref(record), self.read.borrow_mut());
        if !read.0.contains_key(&address)
            && let Some((top, keys)) = self.top.clone().zip(self.keys.get(&address))
            && let Some(path) = path_below(self.state, top, keys)
        {
            read.add(record, &Part::at(self.state, &path));
        }
        read.0.contains_key(&address)
    }
}

impl Fields {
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
        moved: (&[&Value], &Containers<'_>),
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
            && let Some(record) = intent.moved.map(|index| moved.0[index])
            && let Some(fields) = moved.1.read.borrow().0.get(&ptr::from_ref(record))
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
        let path: String = self.keys.iter().map(|key| format!("/{}", escape_key(key))).collect();
        // The members of a set are stored in another order, so the path may lead elsewhere.
        if !map.find(&path).is_some_and(|written| self.new.matches(&written))
            || write_part(map, &self.keys, &self.old).is_err()
        {
            return Ok(());
        }
        write_node(map, &self.keys, self.new, shape, Mode::Reconcile)
    }
}
