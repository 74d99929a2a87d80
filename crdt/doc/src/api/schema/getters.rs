//! Shortcuts on [`FieldMut`] for the most common methods of its reader, [`FieldMut::read`].

use super::{Element, Field, FieldMut, List, Map, Plain, Register};

impl<T: Plain> FieldMut<'_, Register<T>> {
    /// The value; `None` if none was written, or one that is not a `T`.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// use crdt::doc::schema::{Counter, List, Map, Register, Schema, Set};
    /// #[derive(Schema)]
    /// struct Shop {
    ///     open: Register<bool>,
    ///     tags: Set<String>,
    ///     orders: List<Register<String>>,
    ///     stock: Map<Counter>,
    /// }
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut shop = tx.edit_as::<Shop>();
    ///     shop.open().set(true);
    ///     shop.stock().entry("tent").add(2);
    ///     assert_eq!((shop.open().get(), shop.stock().entry("tent").get()), (Some(true), 2));
    ///     assert!(shop.stock().keys().eq(["tent"]) && !shop.tags().contains("new"));
    ///     assert!(shop.orders().len() == 0 && shop.orders().is_empty());
    /// });
    /// ```
    pub fn get(&self) -> Option<T> {
        self.read().get()
    }
}

impl<T: Element> FieldMut<'_, List<T>> {
    /// The number of elements.
    pub fn len(&self) -> usize {
        self.read().len()
    }

    /// Whether the list has no elements.
    pub fn is_empty(&self) -> bool {
        self.read().is_empty()
    }
}

impl<T: Field> FieldMut<'_, Map<T>> {
    /// The keys, in order. The iterator does not borrow the map, so you can edit the map in a loop over its
    /// keys.
    pub fn keys(&self) -> impl Iterator<Item = String> + use<T> {
        self.read().keys().collect::<Vec<_>>().into_iter()
    }
}
