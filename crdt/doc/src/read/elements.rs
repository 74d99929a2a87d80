//! The ids of list elements, which stay the same when an element moves or others are inserted before it.

use crdt_core::Dot;

use crate::Doc;

impl Doc {
    /// The id of the element at an index of the list at `pointer`. `O(log n)`.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.list("todo").push("tea"));
    /// let tea = doc.element_id("/todo", 0).unwrap();
    /// doc.transact(0, |tx| tx.list("todo").insert(0, "milk"));
    /// assert_eq!(doc.element_index("/todo", tea), Some(1));
    /// doc.transact(0, |tx| tx.list("todo").delete(1));
    /// assert_eq!(doc.element_index("/todo", tea), None);
    /// ```
    pub fn element_id(&self, pointer: &str, index: usize) -> Option<Dot> {
        let (path, _) = self.list_path(pointer).filter(|(_, len)| index < *len)?;
        self.element(&path, index)
    }

    /// The index of an element in the list at `pointer`; `None` if it is not there. `O(log n)`.
    pub fn element_index(&self, pointer: &str, element: Dot) -> Option<usize> {
        self.index(&self.list_path(pointer)?.0, element)
    }
}
