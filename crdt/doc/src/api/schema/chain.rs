//! The `into_` methods of [`FieldMut`], which consume a handle instead of borrowing it. The borrowing methods
//! call them.

use crdt_core::tree::NodeId;

use super::{Container, Element, Field, FieldMut, List, Map, Schema, Tree};
use crate::state::path::Key;

impl<'a, F: Schema> FieldMut<'a, F> {
    /// Like `field`, but consumes this handle, so that the result can outlive it.
    pub fn into_field<T: Field>(self, name: &str) -> T::Mut<'a> {
        self.into_child::<T>(Key::new(name, T::KIND.0))
    }
}

impl<'a, T: Element> FieldMut<'a, List<T>> {
    /// Like `at`, but consumes this handle, so that the result can outlive it.
    pub fn into_at(mut self, index: usize) -> Option<T::Mut<'a>> {
        let element = self.list().element_for(index, T::KIND.0)?;
        self.into_found::<T>(Key::item(element, T::KIND.0))
    }
}

impl<'a, T: Container> FieldMut<'a, List<T>> {
    /// Like `insert`, but consumes this handle, so that the result can outlive it.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// use crdt::doc::schema::{List, Map, Text};
    /// type Pages = Map<List<Text>>;
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut last = tx.edit_as::<Pages>().into_entry("home").into_push();
    ///     last.insert(0, "below");
    ///     let mut first = tx.edit_as::<Pages>().into_entry("home").into_insert(0);
    ///     first.insert(0, "above");
    ///     let mut last = tx.edit_as::<Pages>().into_get("home").unwrap().into_at(1).unwrap();
    ///     last.insert(5, "!");
    /// });
    /// assert_eq!(doc.get("/home").unwrap().to_string(), r#"["above","below!"]"#);
    /// ```
    pub fn into_insert(mut self, index: usize) -> T::Mut<'a> {
        let element = self.list().insert_container(index, T::KIND.0);
        self.into_child::<T>(Key::item(element, T::KIND.0))
    }

    /// Like `push`, but consumes this handle, so that the result can outlive it.
    pub fn into_push(self) -> T::Mut<'a> {
        self.into_insert(usize::MAX)
    }
}

impl<'a, T: Field> FieldMut<'a, Map<T>> {
    /// Like `entry`, but consumes this handle, so that the result can outlive it.
    pub fn into_entry(self, key: &str) -> T::Mut<'a> {
        self.into_field::<T>(key)
    }

    /// Like `get`, but consumes this handle, so that the result can outlive it.
    pub fn into_get(self, key: &str) -> Option<T::Mut<'a>> {
        self.read().get(key)?;
        self.into_found::<T>(Key::new(key, T::KIND.0))
    }
}

impl<'a, T: Schema> FieldMut<'a, Tree<T>> {
    /// Like `get`, but consumes this handle, so that the result can outlive it.
    pub fn into_get(self, node: NodeId) -> Option<T::Mut<'a>> {
        self.place.container()?.tree().filter(|tree| tree.has(node))?;
        self.into_found::<T>(Key::item(node, T::KIND.0))
    }
}
