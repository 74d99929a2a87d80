//! Checks that a value or a part of an excerpt fits the place that a path names, and hands it to the writer.

use std::collections::BTreeMap;

use super::part::Part;
use super::plan::{Pair, can_hold, element_type};
use super::pointer::{APPEND, Route, Slot, Target, follow, with_slot};
use super::shape::Shape;
use super::writer::{create, list, map};
use crate::api::doc::Doc;
use crate::api::edit::{ListMut, MapMut, Place};
use crate::state::path::{ContainerType, Name};
use crate::value::Value;
use crate::value::convert::node::{Absent, ListKind, MapKind, Node};
use crate::value::convert::{ValueError, ValueErrorKind};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Replace,
    Reconcile,
    /// Like `Replace`, but the element at an index stays.
    Insert,
}

/// Writes a node to which `shape` has been applied.
pub(super) fn write_node(
    map: &mut MapMut<'_>,
    keys: &[String],
    node: Node,
    shape: &Shape,
    mode: Mode,
) -> Result<(), ValueError> {
    let write = Write { node, shape, mode };
    follow(map, keys, Route::All, |target| match target {
        Target::Whole(map) => write.whole_map(map),
        Target::Slot(Slot::Entry(map, key)) => write.entry(map, key, &[]),
        Target::Missing(map, key, rest) => write.entry(map, key, rest),
        Target::Slot(Slot::Element(list, index)) | Target::End(list, index) => write.element(list, index),
    })
}

pub(super) fn write_part(map: &mut MapMut<'_>, keys: &[String], new: &Part) -> Result<(), ValueError> {
    let depth = map.0.depth() + keys.len();
    let check_depth = |is_element| {
        let fits = depth + new.height(is_element) <= Doc::MAX_DEPTH;
        if fits { Ok(()) } else { Err(ValueErrorKind::TooDeep { limit: Doc::MAX_DEPTH }) }
    };
    if keys.is_empty() {
        let Part::Map(_) = new else { return Err(ValueErrorKind::NotAMap.into()) };
        check_depth(false)?;
        map::edit_shown(map, Pair::Known(None, new));
        return Ok(());
    }
    with_slot(map, keys, Route::MapsAndLists, &mut |slot| {
        check_depth(matches!(slot, Slot::Element(..)))?;
        restore_slot(slot, new);
        Ok(())
    })
}

fn restore_slot(slot: Slot<'_, '_>, new: &Part) {
    match slot {
        Slot::Entry(map, key) => {
            let old = Part::named(map.0.state(), &map.0.path(), &Name::from(key));
            map::write_entry(map, key, Pair::Known(old.as_ref(), new));
        }
        Slot::Element(list, index) => {
            let name = list.element(index).map(Name::Item);
            match name.and_then(|name| Part::named(list.0.state(), &list.0.path(), &name)) {
                Some(old) if new.continues(&old) && old == *new => {}
                Some(old) if new.continues(&old) => list::update(list, index, Pair::Known(Some(&old), new)),
                _ => {
                    list.delete(index);
                    list::insert_part(list, index, new);
                }
            }
        }
    }
}

/// A write on the way to its path. Following the path changes nothing, and all checks precede the first edit.
struct Write<'a> {
    node: Node,
    shape: &'a Shape,
    mode: Mode,
}

impl Write<'_> {
    /// Enables moves if the shape asks for them, unless the write turns out to change nothing. All checks precede this.
    fn enable_moves(&self, place: &mut Place<'_>, old: &dyn Fn(&Place<'_>) -> Option<Value>) {
        let must_declare = self.shape.is_declared() && !place.state().is_declared();
        let is_needed = must_declare || self.shape.has_movables() && !place.state().nodes().has_moves();
        if is_needed
            && (self.mode != Mode::Reconcile || !old(place).is_some_and(|old| self.node.matches(&old)))
        {
            if must_declare {
                place.declare();
            } else {
                place.enable_moves();
            }
        }
    }

    fn whole_map(self, map: &mut MapMut<'_>) -> Result<(), ValueError> {
        let Node::Map(entries, ..) = &self.node else { return Err(ValueErrorKind::NotAMap.into()) };
        let state = map.0.state();
        let path = map.0.path();
        self.node.check_depth(map.0.depth())?;
        let old = if path.depth() == 0 { Some(state.value()) } else { state.value_of(&path) };
        self.enable_moves(&mut map.0, &|_| old.clone());
        let is_replaced = old.as_ref().is_some_and(|old| !self.node.matches(old) && self.node.replaces(old));
        let old = if let Some(Value::Map(old)) = old { old } else { BTreeMap::new() };
        if self.mode == Mode::Reconcile && !is_replaced {
            map::edit(map, Pair::Guessed(Some(&Value::Map(old)), &self.node));
            return Ok(());
        }
        for key in old.keys().filter(|key| !entries.contains_key(*key)) {
            map.delete(key);
        }
        for (key, new) in entries {
            create::replace(map, key, new);
        }
        Ok(())
    }

    /// Writes the entry `key`, with new containers for the keys in `missing` around the value.
    fn entry(self, map: &mut MapMut<'_>, key: &str, missing: &[String]) -> Result<(), ValueError> {
        let depth = map.0.depth() + 1 + missing.len();
        self.node
            .check_depth(depth)
            .map_err(|error| error.under_all(&missing[..missing.len().min(Doc::MAX_DEPTH)]))?;
        if missing.last().is_some_and(|last| last == APPEND) {
            self.shape.check_element(&self.node).map_err(|error| error.under_all(missing))?;
        }
        self.enable_moves(&mut map.0, &|map| map.view().entry_value(key));
        self.checked_entry(map, key, missing);
        Ok(())
    }

    /// The containers around the value are not replaced, so they merge with those that others create.
    fn checked_entry(self, map: &mut MapMut<'_>, key: &str, missing: &[String]) {
        match missing {
            [] if self.mode != Mode::Reconcile => create::replace(map, key, &self.node),
            [] => map::reconcile_entry(map, key, &self.node),
            [next, rest @ ..] if next != APPEND => self.checked_entry(&mut map.map(key), next, rest),
            _ => {
                let new = missing.iter().rev().fold(self.node, |inner, key| match key.as_str() {
                    APPEND => Node::List(vec![inner], ListKind::Sequence),
                    _ => Node::Map([(key.clone(), inner)].into(), Absent::Delete, MapKind::Record),
                });
                create::instead_of(map, key, None, &new, false);
            }
        }
    }

    /// Writes the element at `index`, or appends one if `index` is the length of the list.
    fn element(self, list: &mut ListMut<'_>, index: usize) -> Result<(), ValueError> {
        let new = &self.node;
        new.check_depth(list.0.depth() + 1)?;
        self.shape.check_element(new)?;
        self.enable_moves(&mut list.0, &|list| {
            Some(list.view().element_value(list.view().element_at(index)?))
        });
        if let Some(element) = list.element(index).filter(|_| self.mode != Mode::Insert) {
            let old = list.0.state().element_value(&list.0.path(), element);
            let reconciles = self.mode == Mode::Reconcile;
            if reconciles && new.matches(&old) {
                return Ok(());
            }
            let fits = can_hold(list.0.state(), &list.0.path(), element, &old, new);
            if fits && (reconciles || element_type(list, element) == Some(ContainerType::Register)) {
                list::update(list, index, Pair::Guessed(Some(&old), new));
                return Ok(());
            }
            list.delete(index);
        }
        list::insert_all(list, index, &[self.node]);
        Ok(())
    }
}
