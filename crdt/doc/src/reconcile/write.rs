//! The methods that write a whole value, and how they follow its path.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Shape, list, map, relocation};
use crate::api::doc::Doc;
use crate::api::edit::{ListMut, MapMut, Place, TreeMut};
use crate::api::read::tree::TreeView;
use crate::state::path::ContainerType;
use crate::value::Value;
use crate::value::convert::node::{Absent, ListKind, MapKind, Node};
use crate::value::convert::serialize::to_node;
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::pointer::keys_of;

/// The last key of a JSON pointer that appends to a list.
const APPEND: &str = "-";

impl MapMut<'_> {
    /// Writes a [`Value`], a `serde_json::Value` or any other `Serialize` type at a path, in place of what was
    /// there. Concurrent edits inside the old value are lost. Of concurrent writes to one key, the latest wins as a
    /// whole, and [`Doc::conflicts`] lists the others. To change a value that others may be editing, use
    /// [`reconcile`](Self::reconcile).
    ///
    /// The path is a JSON pointer that starts at this map, or one key without a leading slash. The empty path is
    /// the map itself. Missing maps on the way are created, and the index `-` appends to a list.
    ///
    /// # Errors
    /// Nothing is written if an integer is out of range, if the document would be nested more than
    /// [`Doc::MAX_DEPTH`] levels deep, if the path leads into a plain value or past the end of a list, or if
    /// the value fails to serialize.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// use serde_json::json;
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.put_value("/trip", &json!({"stops": ["Lund"], "leader": null}))?;
    ///     tx.put_value("/trip/stops/-", "Oslo")
    /// })?;
    /// assert_eq!(doc.to_string(), r#"{"trip":{"leader":null,"stops":["Lund","Oslo"]}}"#);
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    pub fn put_value<T: Serialize + ?Sized>(&mut self, path: &str, value: &T) -> Result<(), ValueError> {
        self.put_value_with(path, value, &Shape::new())
    }

    /// Like [`put_value`](Self::put_value), but creates the texts, counters, flags and sets that `shape` names.
    ///
    /// # Errors
    /// Those of [`reconcile_with`](Self::reconcile_with).
    pub fn put_value_with<T: Serialize + ?Sized>(
        &mut self,
        path: &str,
        value: &T,
        shape: &Shape,
    ) -> Result<(), ValueError> {
        write(self, path, to_node(value), shape, Mode::Replace)
    }

    /// Like [`put_value_with`](Self::put_value_with), but a path that ends at an index of a list inserts a new
    /// element there, before the one that has this index.
    ///
    /// # Errors
    /// Those of [`put_value_with`](Self::put_value_with).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Shape};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.put_value("/stops", &vec!["Lund", "Oslo"]))?;
    /// doc.transact(1, |tx| tx.insert_value_with("/stops/1", "Moss", &Shape::new()))?;
    /// assert_eq!(doc.to_string(), r#"{"stops":["Lund","Moss","Oslo"]}"#);
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    pub fn insert_value_with<T: Serialize + ?Sized>(
        &mut self,
        path: &str,
        value: &T,
        shape: &Shape,
    ) -> Result<(), ValueError> {
        write(self, path, to_node(value), shape, Mode::Insert)
    }

    /// Makes only the edits that turn the content at a path into `value`, so that concurrent edits of the other
    /// parts survive. An equal value writes nothing. The path is as for [`put_value`](Self::put_value).
    ///
    /// - A text, counter, flag, set or other container stays what it is if the new value fits it. Texts are
    ///   diffed, and a counter gets the difference. Setting it to zero [resets](crate::CounterMut::reset) it.
    /// - List elements are matched by a field such as `id`, and otherwise by their content. As few as possible are
    ///   moved. A plain value or a renamed record that takes the place of an old element is an edit of that.
    /// - Missing map keys and list elements are [deleted](Self::delete), which wins over concurrent edits inside
    ///   them. A struct keeps the keys that it does not know.
    /// - A field that the document lacks loses against concurrent writes if it is null, false, zero or empty.
    /// - Another variant of an enum, or a value of another type, replaces the old value as `put_value` does. Enums
    ///   with `#[serde(tag = "..")]` need [`Shape::tag`] for this, and untagged ones need [`Shape::atomic`].
    ///
    /// The value is compared with the document as it is now. If the document has merged remote edits since you
    /// read the value, this call reverts them. It also cannot tell other defaults from your changes. To change a
    /// value that is in the document, use [`update`](Self::update).
    ///
    /// The call reads everything at the path, so its time grows with the size of the value.
    ///
    /// # Errors
    /// Those of [`put_value`](Self::put_value). Nothing is written then.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// use serde_json::json;
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// alice.transact(0, |tx| tx.reconcile("/trip", &json!({"to": "Lund", "days": 2})))?;
    /// let mut bob = alice.fork(ReplicaId::from_u128(2));
    /// alice.transact(1, |tx| tx.reconcile("/trip", &json!({"to": "Oslo", "days": 2})))?;
    /// bob.transact(2, |tx| tx.reconcile("/trip", &json!({"to": "Lund", "days": 5})))?;
    /// alice.apply(&bob.delta_since(alice.version()))?;
    /// assert_eq!(alice.to_string(), r#"{"trip":{"days":5,"to":"Oslo"}}"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn reconcile<T: Serialize + ?Sized>(&mut self, path: &str, value: &T) -> Result<(), ValueError> {
        self.reconcile_with(path, value, &Shape::new())
    }

    /// Like [`reconcile`](Self::reconcile), with a [`Shape`] that names texts, counters, flags, sets and the
    /// keys of lists.
    ///
    /// # Errors
    /// Those of [`put_value`](Self::put_value), a list element that lacks the key that `shape` names, and a rule
    /// that cannot apply. Nothing is written then.
    pub fn reconcile_with<T: Serialize + ?Sized>(
        &mut self,
        path: &str,
        value: &T,
        shape: &Shape,
    ) -> Result<(), ValueError> {
        write(self, path, to_node(value), shape, Mode::Reconcile)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Replace,
    Reconcile,
    /// Like `Replace`, but the element at an index stays.
    Insert,
}

/// The part of a write that does not depend on the type of the value.
fn write(
    map: &mut MapMut<'_>,
    path: &str,
    node: Result<Node, ValueError>,
    shape: &Shape,
    mode: Mode,
) -> Result<(), ValueError> {
    let keys = keys_of(path);
    let shaped = node.and_then(|mut node| shape.apply_at(&mut node, &|| map.keys_to(path)).map(|()| node));
    let node = shaped.map_err(|error| error.under_all(&keys))?;
    if mode == Mode::Reconcile && shape.has_movables() {
        return relocation::reconcile(map, &keys, (map.find(path).as_ref(), node), shape).map(drop);
    }
    Write { node, shape, mode }.in_map(map, &keys)
}

/// Reconciles a node to which `shape` has been applied.
pub(super) fn reconcile_node(
    map: &mut MapMut<'_>,
    keys: &[String],
    node: Node,
    shape: &Shape,
) -> Result<(), ValueError> {
    Write { node, shape, mode: Mode::Reconcile }.in_map(map, keys)
}

/// A write on the way to its path. Following the path changes nothing, and all checks precede the first edit.
struct Write<'a> {
    node: Node,
    shape: &'a Shape,
    mode: Mode,
}

impl Write<'_> {
    fn in_map(self, map: &mut MapMut<'_>, keys: &[String]) -> Result<(), ValueError> {
        map.0.state().check()?;
        let result = self.in_intact_map(map, keys);
        map.0.state().check()?;
        result
    }

    fn in_intact_map(self, map: &mut MapMut<'_>, keys: &[String]) -> Result<(), ValueError> {
        let Some((key, rest)) = keys.split_first() else { return self.whole_map(map) };
        let on_the_way = if rest.is_empty() { None } else { map::shown_type(map, key) };
        let result = match on_the_way {
            None => self.entry(map, key, rest),
            Some(ContainerType::Map) => self.in_map(&mut map.map(key), rest),
            Some(ContainerType::List) => self.in_list(&mut map.list(key), rest),
            Some(ContainerType::Tree) => self.in_tree(&mut map.tree(key), rest),
            Some(_) => Err(ValueErrorKind::NotAContainer.into()),
        };
        result.map_err(|error| error.under(key))
    }

    /// Enables moves if the shape asks for them, unless the write turns out to change nothing. All checks precede this.
    fn enable_moves(&self, place: &mut Place<'_>, old: &dyn Fn(&Place<'_>) -> Option<Value>) {
        let is_needed = self.shape.has_movables() && !place.state().nodes().has_moves();
        if is_needed
            && (self.mode != Mode::Reconcile || !old(place).is_some_and(|old| self.node.matches(&old)))
        {
            place.enable_moves();
        }
    }

    fn whole_map(self, map: &mut MapMut<'_>) -> Result<(), ValueError> {
        let Node::Map(entries, absent, _) = &self.node else { return Err(ValueErrorKind::NotAMap.into()) };
        let (state, path) = (map.0.state(), map.0.path());
        self.node.check_depth(map.0.depth())?;
        let old = if path.depth() == 0 { Some(state.value()) } else { state.value_of(&path) };
        self.enable_moves(&mut map.0, &|_| old.clone());
        let is_replaced = old.as_ref().is_some_and(|old| !self.node.matches(old) && self.node.replaces(old));
        let old = if let Some(Value::Map(old)) = old { old } else { BTreeMap::new() };
        if self.mode == Mode::Reconcile && !is_replaced {
            map::reconcile(map, &old, entries, absent);
            return Ok(());
        }
        for key in map::stale_keys(&old, entries, &Absent::Delete) {
            map.delete(key);
        }
        for (key, new) in entries {
            map::replace(map, key, new);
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
            [] if self.mode != Mode::Reconcile => map::replace(map, key, &self.node),
            [] => map::reconcile_entry(map, key, map.get(key).as_ref(), &self.node),
            [next, rest @ ..] if next != APPEND => self.checked_entry(&mut map.map(key), next, rest),
            _ => {
                let new = missing.iter().rev().fold(self.node, |inner, key| match key.as_str() {
                    APPEND => Node::List(vec![inner], ListKind::Sequence),
                    _ => Node::Map([(key.clone(), inner)].into(), Absent::Delete, MapKind::Record),
                });
                map::create_shared(map, key, &new);
            }
        }
    }

    fn in_list(self, list: &mut ListMut<'_>, keys: &[String]) -> Result<(), ValueError> {
        let Some((key, rest)) = keys.split_first() else { return Err(ValueErrorKind::NotAContainer.into()) };
        let len = list.len();
        let index = if key == APPEND { Some(len) } else { key.parse().ok() };
        let result = match index {
            Some(index) if rest.is_empty() && index <= len => self.element(list, index),
            Some(index) if index < len => self.in_element(list, index, rest),
            _ => Err(ValueErrorKind::NoSuchElement { len }.into()),
        };
        result.map_err(|error| error.under(key))
    }

    fn in_element(self, list: &mut ListMut<'_>, index: usize, keys: &[String]) -> Result<(), ValueError> {
        let result = match list.element(index).and_then(|element| list::element_type(list, element)) {
            Some(ContainerType::Map) => list.map(index).map(|mut map| self.in_map(&mut map, keys)),
            Some(ContainerType::List) => list.list(index).map(|mut list| self.in_list(&mut list, keys)),
            _ => None,
        };
        result.unwrap_or(Err(ValueErrorKind::NotAContainer.into()))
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
            let (old, ty) =
                (list.0.state().element_value(&list.0.path(), element), list::element_type(list, element));
            let reconciles = self.mode == Mode::Reconcile;
            if reconciles && new.matches(&old) {
                return Ok(());
            }
            let fits = list::can_hold(list.0.state(), &list.0.path(), element, &old, new);
            if fits && (reconciles || ty == Some(ContainerType::Register)) {
                list::update(list, index, &old, new);
                return Ok(());
            }
            list.delete(index);
        }
        list::insert(list, index, new);
        Ok(())
    }

    /// Follows a path of the form `/<row>/data/..` into the data of a node.
    fn in_tree(self, tree: &mut TreeMut<'_>, keys: &[String]) -> Result<(), ValueError> {
        let (row, rest) = match keys {
            [row, data, rest @ ..] if data == "data" => (row, rest),
            _ => return Err(ValueErrorKind::NotAContainer.into()),
        };
        let (state, path) = (tree.0.state(), tree.0.path());
        let len = TreeView::new(state, path.clone()).map_or(0, |view| view.walk().count());
        // A tree at the deepest level has no room for the data of its nodes.
        let node = state.row(&path, row).filter(|_| tree.0.depth() < Doc::MAX_DEPTH);
        match node.and_then(|node| tree.data(node)) {
            Some(mut data) => self.in_map(&mut data, rest).map_err(|error| error.under_all(&keys[..2])),
            None => Err(ValueError::from(ValueErrorKind::NoSuchElement { len }).under(row)),
        }
    }
}
