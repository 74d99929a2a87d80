//! The schema field types that contain other fields: lists, maps and trees.

use std::marker::PhantomData;

use crdt_core::tree::{NodeId, Position};

use super::{Container, Element, Field, FieldMut, FieldRef, Kind, Plain, Register, Schema};
use crate::api::doc::Doc;
use crate::api::edit::{ListMut, TreeMut};
use crate::api::read::tree::TreeView;
use crate::state::path::{ContainerType, Key};

/// A list whose elements can move. Each is a struct, a text, a map, a list, or a plain value in a [`Register`].
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// use crdt::doc::schema::{List, Register, Schema};
/// #[derive(Schema)]
/// struct Board {
///     cards: List<Card>,
///     days: List<Register<String>>,
/// }
/// #[derive(Schema)]
/// struct Card {
///     what: Register<String>,
/// }
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| {
///     let mut board = tx.edit_as::<Board>();
///     board.cards().push().what().set("milk");
///     board.days().push("Monday");
/// });
/// let board = doc.read_as::<Board>();
/// assert_eq!(board.cards().at(0).unwrap().what().get().as_deref(), Some("milk"));
/// assert_eq!(board.days().iter().filter_map(|day| day.get()).collect::<Vec<_>>(), ["Monday"]);
/// assert!(board.cards().len() == 1 && !board.cards().is_empty());
/// ```
#[derive(Debug)]
pub struct List<T>(PhantomData<fn() -> T>);

/// A map from strings to fields of one type. A key exists as long as something is visible under it.
#[derive(Debug)]
pub struct Map<T>(PhantomData<fn() -> T>);

/// A tree whose nodes can move; each holds a struct or a map.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// use crdt::doc::schema::{Schema, Text, Tree};
/// use crdt::tree::Position;
/// #[derive(Schema)]
/// struct Book {
///     outline: Tree<Section>,
/// }
/// #[derive(Schema)]
/// struct Section {
///     title: Text,
/// }
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| {
///     let mut book = tx.edit_as::<Book>();
///     let mut outline = book.outline();
///     let one = outline.create(None, Position::Last);
///     outline.get(one).unwrap().title().insert(0, "One");
///     outline.create(Some(one), Position::Last);
/// });
/// let outline = doc.read_as::<Book>().outline();
/// let rows: Vec<_> = outline.walk().map(|(depth, _, section)| (depth, section.title().to_string())).collect();
/// assert_eq!(rows, [(0, "One".into()), (1, String::new())]);
/// ```
#[derive(Debug)]
pub struct Tree<T>(PhantomData<fn() -> T>);

field!([T: Element] List<T>: List);
field!([T: Field] Map<T>: Map);
field!([T: Schema] Tree<T>: Tree);

impl<T: Element> Element for List<T> {}
impl<T: Element> Container for List<T> {}
impl<T: Field> Element for Map<T> {}
impl<T: Field> Container for Map<T> {}
impl<T: Field> Schema for Map<T> {}

impl<'a, T: Element> FieldRef<'a, List<T>> {
    /// The number of elements.
    pub fn len(&self) -> usize {
        self.state.list_len(&self.path)
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The element at `index`; `None` if there is none. If it holds something other than a `T`, the reader finds
    /// nothing.
    pub fn at(&self, index: usize) -> Option<T::Ref<'a>> {
        let element = self.state.element(&self.path, index)?;
        Some(self.child::<T>(Key::item(element, T::KIND.0)))
    }

    /// The elements in order. `O(n)`.
    pub fn iter(&self) -> impl Iterator<Item = T::Ref<'a>> + use<'a, T> {
        let (list, elements) = (self.clone(), self.state.elements(&self.path));
        elements.into_iter().map(move |element| list.child::<T>(Key::item(element, T::KIND.0)))
    }
}

impl<T: Element> FieldMut<'_, List<T>> {
    pub(super) fn list(&mut self) -> ListMut<'_> {
        ListMut(self.place.here())
    }

    /// The element at `index`; `None` if there is none.
    pub fn at(&mut self, index: usize) -> Option<T::Mut<'_>> {
        self.reborrow().into_at(index)
    }

    /// Removes the element at `index`, with everything below it. Returns whether there was one.
    pub fn remove(&mut self, index: usize) -> bool {
        self.list().remove(index)
    }

    /// Like [`remove`](Self::remove), but the element stays deleted even if others concurrently move and edit it.
    /// See [`ListMut::delete`].
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// use crdt::doc::schema::{Counter, List, Map};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut root = tx.edit_as::<Map<List<Map<Counter>>>>();
    ///     root.entry("rounds").push().entry("ada").add(1);
    ///     assert!(root.entry("rounds").delete(0));
    /// });
    /// assert_eq!(doc.get("/rounds"), None);
    /// ```
    pub fn delete(&mut self, index: usize) -> bool {
        self.list().delete(index)
    }

    /// Moves the element at `from` to the index `to`; past the end, to the end. Returns whether there was one.
    pub fn move_to(&mut self, from: usize, to: usize) -> bool {
        self.list().move_to(from, to)
    }
}

impl<T: Container> FieldMut<'_, List<T>> {
    /// Inserts an empty element before the one at `index`; past the end, appends it.
    pub fn insert(&mut self, index: usize) -> T::Mut<'_> {
        self.reborrow().into_insert(index)
    }

    /// Appends an empty element.
    pub fn push(&mut self) -> T::Mut<'_> {
        self.insert(usize::MAX)
    }
}

impl<T: Plain> FieldMut<'_, List<Register<T>>> {
    /// Inserts a value before the element at `index`; past the end, appends it.
    pub fn insert(&mut self, index: usize, value: impl Into<T>) {
        self.list().insert(index, value.into().into_scalar());
    }

    /// Appends a value.
    pub fn push(&mut self, value: impl Into<T>) {
        self.insert(usize::MAX, value);
    }
}

impl<'a, T: Field> FieldRef<'a, Map<T>> {
    /// The field under a key; `None` if nothing is visible.
    pub fn get(&self, key: &str) -> Option<T::Ref<'a>> {
        let key = Key::new(key, T::KIND.0);
        self.state.exists(&self.state.child_path(&self.path, key.clone())).then(|| self.child::<T>(key))
    }

    /// The keys, in order.
    pub fn keys(&self) -> impl Iterator<Item = String> + use<'a, T> {
        let keys = self.state.keys_below(&self.path).into_iter();
        let keys = keys.filter(|key| [Some(T::KIND.0), T::KIND.0.placeholder()].contains(&Some(key.ty)));
        let keys = keys.filter(|key| {
            self.state.exists(&self.state.stored_path(&self.path, Key { ty: T::KIND.0, ..key.clone() }))
        });
        let mut names: Vec<String> = keys.filter_map(|key| Some(key.name.as_str()?.to_owned())).collect();
        names.sort_unstable(); // keys that were deleted and created again come last
        names.dedup();
        names.into_iter()
    }

    /// The entries, ordered by key.
    pub fn iter(&self) -> impl Iterator<Item = (String, T::Ref<'a>)> + use<'a, T> {
        let map = self.clone();
        self.keys().map(move |key| {
            let field = map.field::<T>(&key);
            (key, field)
        })
    }
}

impl<T: Field> FieldMut<'_, Map<T>> {
    /// The field under a key, which need not exist yet.
    pub fn entry(&mut self, key: &str) -> T::Mut<'_> {
        self.field::<T>(key)
    }

    /// The field under a key; `None` if nothing is visible.
    pub fn get(&mut self, key: &str) -> Option<T::Mut<'_>> {
        self.reborrow().into_get(key)
    }

    /// Removes the field under a key, with everything below it. Concurrent edits stay; so does a field of another
    /// type with this name.
    pub fn remove(&mut self, key: &str) {
        // Nothing can be deeper.
        if self.place.depth() < Doc::MAX_DEPTH {
            self.place.remove_container(key, T::KIND.0);
        }
    }

    /// Deletes a key, with all concurrent edits inside its value and with any field of another type under it. See
    /// [`MapMut::delete`](crate::MapMut::delete).
    pub fn delete(&mut self, key: &str) {
        if self.place.depth() < Doc::MAX_DEPTH {
            self.place.delete_key(key);
        }
    }
}

impl<'a, T: Schema> FieldRef<'a, Tree<T>> {
    /// The tree itself: its structure and its trash; `None` if there never was a node.
    pub fn view(&self) -> Option<TreeView<'a>> {
        TreeView::new(self.state, self.path.clone())
    }

    /// The content of a node; `None` if the node is not shown.
    pub fn get(&self, node: NodeId) -> Option<T::Ref<'a>> {
        self.view().filter(|tree| tree.contains(node))?;
        Some(self.child::<T>(Key::item(node, T::KIND.0)))
    }

    /// All nodes that are shown, each before those below it, with their depths and contents.
    pub fn walk(&self) -> impl Iterator<Item = (usize, NodeId, T::Ref<'a>)> + use<'a, T> {
        let tree = self.clone();
        let nodes = self.view().into_iter().flat_map(|view| view.walk());
        nodes.map(move |(depth, node)| (depth, node, tree.child::<T>(Key::item(node, T::KIND.0))))
    }
}

impl<T: Schema> FieldMut<'_, Tree<T>> {
    fn tree(&mut self) -> TreeMut<'_> {
        TreeMut(self.place.here())
    }

    /// Creates a node below another, or at the top for `None`. It is not shown if the parent does not exist.
    pub fn create(&mut self, parent: Option<NodeId>, position: Position) -> NodeId {
        self.tree().create(parent, position)
    }

    /// The content of a node; `None` if there is no such node. A removed node keeps its content.
    pub fn get(&mut self, node: NodeId) -> Option<T::Mut<'_>> {
        self.reborrow().into_get(node)
    }

    /// Moves a node, with everything below it, below another, or to the top for `None`; this also restores a removed
    /// node. Returns whether it did: not if there is no such node or parent, or if the parent is below the node.
    pub fn move_to(&mut self, node: NodeId, parent: Option<NodeId>, position: Position) -> bool {
        self.tree().move_to(node, parent, position)
    }

    /// Removes a node, with everything below it. Returns whether it was there. Moving it restores it, until
    /// [`purge`](TreeMut::purge).
    pub fn remove(&mut self, node: NodeId) -> bool {
        self.tree().remove(node)
    }

    /// Deletes removed nodes for good; see [`TreeMut::purge`].
    pub fn purge(&mut self) {
        self.tree().purge();
    }
}
