//! `put_value`, `reconcile` and their variants.

use serde::Serialize;

use crate::api::edit::MapMut;
use crate::reconcile::moves::unread::Reader;
use crate::reconcile::moves::{declared, relocation};
use crate::reconcile::shape::Shape;
use crate::reconcile::write::{Mode, write_node};
use crate::value::convert::ValueError;
use crate::value::convert::node::Node;
use crate::value::convert::serialize::to_node;
use crate::value::pointer::keys_of;

impl MapMut<'_> {
    /// Writes a [`Value`](crate::Value), a `serde_json::Value` or any other `Serialize` type at a path, in place of what was
    /// there. Concurrent edits inside the old value are lost. Of concurrent writes to one key, the latest wins as a
    /// whole, and [`Doc::conflicts`](crate::Doc::conflicts) lists the others. To change a value that others may be editing, use
    /// [`reconcile`](Self::reconcile).
    ///
    /// The path is a JSON pointer that starts at this map, or one key without a leading slash. The empty path is
    /// the map itself. Missing maps on the way are created, and the index `-` appends to a list.
    ///
    /// # Errors
    /// Nothing is written if an integer is out of range, if the document would be nested more than
    /// [`Doc::MAX_DEPTH`](crate::Doc::MAX_DEPTH) levels deep, if the path leads into a plain value or past the end of a list, or if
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
        write(self, path, to_node(value), shape, Mode::Replace, None)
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
        write(self, path, to_node(value), shape, Mode::Insert, None)
    }

    /// Makes only the edits that turn the content at a path into `value`, so that concurrent edits of the other
    /// parts survive. An equal value writes nothing. The path is as for [`put_value`](Self::put_value).
    ///
    /// - A text, counter, flag, set or other container stays what it is if the new value fits it. Texts are
    ///   diffed, and a counter gets the difference. Setting it to zero [resets](crate::CounterMut::reset) it, in a
    ///   [declared](Shape::declared) document only if it is [resettable](Shape::resettable).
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
        write(self, path, to_node(value), shape, Mode::Reconcile, None)
    }
}

/// The part of a write that does not depend on the type of the value.
pub(super) fn write(
    map: &mut MapMut<'_>,
    path: &str,
    node: Result<Node, ValueError>,
    shape: &Shape,
    mode: Mode,
    reader: Option<Reader<'_>>,
) -> Result<(), ValueError> {
    let keys = keys_of(path);
    let shaped = node.and_then(|mut node| shape.apply_at(&mut node, &|| map.keys_to(path)).map(|()| node));
    let node = shaped.map_err(|error| error.under_all(&keys))?;
    if shape.is_declared() && mode == Mode::Reconcile && keys.is_empty() && map.0.depth() == 0 {
        shape.check_structs(&node, &|| map.find(path))?;
    }
    if shape.declares_anything() {
        return declared::write(map, &keys, (map.find(path).as_ref(), node), shape, mode, reader).map(drop);
    }
    if mode == Mode::Reconcile && shape.has_movables() {
        return relocation::reconcile(map, &keys, (map.find(path).as_ref(), node), shape).map(drop);
    }
    write_node(map, &keys, node, shape, mode)
}
