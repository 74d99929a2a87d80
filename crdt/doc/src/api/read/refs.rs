//! [`Ref`]: reads a document step by step, with typed steps and typed values.

use crdt_core::log::Log;

use super::tree::TreeView;
use crate::graph::derived::hash;
use crate::state::State;
use crate::state::path::ContainerType;
use crate::state::pointers::Found;
use crate::state::values::lazy::LazyValue;
use crate::text::Text;
use crate::value::pointer::point;
use crate::value::{Scalar, Value};

/// A step of a path: a name in a map, or an index in a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Segment<'a> {
    /// The name of an entry of a map.
    Name(&'a str),
    /// The index of an element of a list, or of a row of a tree, from 0.
    Index(usize),
}

impl<'a> From<&'a str> for Segment<'a> {
    fn from(name: &'a str) -> Self {
        Segment::Name(name)
    }
}

impl From<usize> for Segment<'_> {
    fn from(index: usize) -> Self {
        Segment::Index(index)
    }
}

/// A path into a document, made of typed steps; names need no escaping. Whether anything is there is found out when
/// it is read: only reading has costs, stepping has none.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(1_000, |tx| {
///     let mut items = tx.list("items");
///     items.push_map().put("what", "milk");
///     items.push_map().put("what", "tea");
///     tx.counter("votes").add(2);
/// });
/// let items = doc.root("items");
/// assert_eq!(items.at(1).at("what").read::<String>().as_deref(), Some("tea"));
/// assert_eq!(doc.root("votes").read::<i64>(), Some(2));
/// assert_eq!(doc.root("votes").read::<bool>(), None); // there is a value of another type
/// assert_eq!(items.at(7).at("what").value(), None); // there is nothing
/// ```
#[derive(Clone, Debug)]
pub struct Ref<'a> {
    state: &'a State,
    pointer: String,
}

impl<'a> Ref<'a> {
    pub(crate) fn new(state: &'a State, pointer: &str) -> Self {
        Ref { state, pointer: pointer.to_owned() }
    }

    /// The place one step below.
    #[must_use]
    pub fn at<'s>(&self, step: impl Into<Segment<'s>>) -> Ref<'a> {
        let mut pointer = self.pointer.clone();
        match step.into() {
            Segment::Name(name) => point(&mut pointer, name),
            Segment::Index(index) => point(&mut pointer, &index.to_string()),
        }
        Ref { state: self.state, pointer }
    }

    /// The path as a JSON pointer, as in [`Doc::get`](crate::Doc::get), patches and conflicts.
    pub fn pointer(&self) -> &str {
        &self.pointer
    }

    /// The value there, as plain data.
    pub fn value(&self) -> Option<Value> {
        self.state.get(&self.pointer)
    }

    /// Passes the value to `read`, which returns whether it exists, and may otherwise get another. Returns its last answer.
    #[doc(hidden)]
    pub fn read_lazily(&self, read: &mut dyn FnMut(LazyValue<'_>) -> bool) -> bool {
        self.state.read_lazily(&self.pointer, read)
    }

    /// Whether there is a value. Unlike [`value`](Self::value), this does not copy it.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.map("form").put("name", "Ada"));
    /// assert!(doc.root("form").exists() && !doc.root("form").at("age").exists());
    /// ```
    pub fn exists(&self) -> bool {
        self.state.resolve(&self.pointer).is_some()
    }

    /// Whether the value there is a map. Unlike [`value`](Self::value), this does not copy its entries.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.map("form").put("name", "Ada"));
    /// assert!(doc.root("form").is_map() && !doc.root("form").at("name").is_map());
    /// ```
    pub fn is_map(&self) -> bool {
        match self.state.resolve(&self.pointer) {
            Some(Found::Whole | Found::Below(Value::Map(_))) => true,
            Some(Found::At(path)) => path.parent().is_some_and(|(_, key)| key.ty == ContainerType::Map),
            Some(Found::Below(_)) | None => false,
        }
    }

    /// Whether the value there is a counter.
    #[doc(hidden)]
    pub fn is_counter(&self) -> bool {
        let Some(Found::At(path)) = self.state.resolve(&self.pointer) else { return false };
        path.parent().is_some_and(|(_, key)| key.ty == ContainerType::Counter)
    }

    /// A number that changes when the map there, or one around it, is deleted or replaced. The npm package uses it to
    /// tell a deleted record from one that has become empty.
    #[doc(hidden)]
    pub fn map_generation(&self) -> Option<u64> {
        Some(hash(&self.state.map_path(&self.pointer)?.to_bytes()))
    }

    /// The number of elements, if the value there is a list. Sets, logs and trees are not lists.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.list("items").push("tea"));
    /// assert_eq!((doc.root("items").list_len(), doc.root("items").at(0).list_len()), (Some(1), None));
    /// ```
    pub fn list_len(&self) -> Option<usize> {
        match self.state.resolve(&self.pointer)? {
            Found::At(path) if path.is_list() => Some(self.state.list_len(&path)),
            _ => None,
        }
    }

    /// The value there, as a `bool`, `i64`, `f64`, `String`, `Vec<u8>`, `Vec<Value>`, map, or a type of yours that
    /// can be made from a [`Value`]; `None` if there is nothing, or a value of another type.
    pub fn read<T: TryFrom<Value>>(&self) -> Option<T> {
        self.value()?.try_into().ok()
    }

    /// The plain string there, unless it is empty. The npm package shows it through the handle of a text.
    #[doc(hidden)]
    pub fn plain_string(&self) -> Option<&'a str> {
        self.state.plain_string(&self.state.text_path(&self.pointer)?)
    }

    /// The text there.
    pub fn text(&self) -> Option<&'a Text> {
        self.state.text(&self.pointer)
    }

    /// The log there.
    pub fn log(&self) -> Option<&'a Log<Scalar>> {
        self.state.log(&self.pointer)
    }

    /// The tree there.
    pub fn tree(&self) -> Option<TreeView<'a>> {
        TreeView::at_pointer(self.state, &self.pointer)
    }
}

#[cfg(test)]
mod tests {
    use crdt_core::ReplicaId;
    use crdt_core::tree::Position;

    use crate::Doc;

    #[test]
    fn a_path_leads_to_texts_logs_and_trees() {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        let (top, below) = doc.transact(0, |tx| {
            let mut map = tx.map("a/b");
            map.text("note").insert(0, "hi");
            map.log("chat").append("hello");
            let top = map.tree("outline").create(None, Position::Last);
            (top, map.tree("outline").create(Some(top), Position::Last))
        });
        let map = doc.root("a/b");
        assert_eq!(map.at("note").pointer(), "/a~1b/note");
        assert_eq!(map.at("note").text().unwrap().to_string(), "hi");
        assert_eq!(map.at("chat").log().unwrap().len(), 1);
        assert_eq!(map.at("outline").tree().unwrap().parent(below), Some(top));
    }
}
