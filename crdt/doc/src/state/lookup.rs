//! Finds the containers, texts, list elements and keys at a path.

use crdt_core::Dot;
use crdt_core::tree::NodeId;

use super::State;
use super::container::Container;
use super::generation::deleted_among;
use super::list::List;
use super::marks::Index;
use super::nodes::{NodeRef, View};
use super::path::{ContainerType, Key, Name, Path, Types};
use super::tree::TreeState;

impl State {
    pub(crate) fn node_at(&self, path: &[Key]) -> Option<NodeRef<'_>> {
        self.root().descendant(path)
    }

    /// All that is at a path, including texts.
    pub(crate) fn view_at(&self, path: &Path) -> View<'_> {
        self.nodes.view_at(path)
    }

    /// The map, list or tree at a path, for reading its children. The empty path is the root.
    pub(crate) fn children(&self, path: &Path) -> Option<NodeRef<'_>> {
        self.node_at(path.keys())
    }

    /// The container at a path, if it has dots. That of a map, list or tree does not include its children.
    pub(crate) fn container(&self, path: &[Key]) -> Option<&Container> {
        self.node_at(path).filter(|_| !path.is_empty())?.container()
    }

    /// The marks of the text at a path, in the order of the text.
    pub(crate) fn marks_of(&self, path: &Path) -> Option<&Index> {
        let index = self.marks.get(path)?;
        let text = self.texts().get(path)?;
        Some(index.get_or_init(|| Index::new(self.root().marks_at(path), text)))
    }

    /// Like [`Key::all_named`] for a child of `parent`, but leaves out the types that have no content.
    pub(crate) fn keys_named<'a>(
        &self,
        parent: &Path,
        name: &'a Name,
    ) -> impl Iterator<Item = Key> + use<'a> {
        self.view_at(parent).keys_named(name)
    }

    pub(crate) fn list(&self, path: &Path) -> Option<&List> {
        // A list that shows only records from elsewhere has no dots, and so no container.
        let list = self.children(path)?;
        list.moves().or_else(|| list.container()?.list())
    }

    /// The elements of the list at a path, in order.
    pub(crate) fn elements(&self, path: &Path) -> Vec<Dot> {
        self.view_at(path).elements()
    }

    /// How many elements the list at a path has.
    pub(crate) fn list_len(&self, path: &Path) -> usize {
        self.view_at(path).list_len()
    }

    /// How many elements of a list precede an element, and whether it is there itself.
    pub(crate) fn place_of(&self, path: &Path, element: Dot) -> Option<(usize, bool)> {
        self.view_at(path).place_of(element)
    }

    /// The element at an index of the list at a path.
    pub(crate) fn element(&self, path: &Path, index: usize) -> Option<Dot> {
        self.view_at(path).element_at(index)
    }

    pub(crate) fn index(&self, path: &Path, element: Dot) -> Option<usize> {
        self.view_at(path).index_of(element)
    }

    /// The nearest occupied placeholder to the left of another one in the order of a list.
    pub(crate) fn left_of(&self, list: &Path, slot: Dot) -> Option<Dot> {
        let list = self.view_at(list);
        let order = list.text()?;
        let mut left = (0..order.place_of(slot)?.0).rev().filter_map(|pos| order.dot_at(pos));
        left.find(|left| list.moves().is_none_or(|moves| moves.element(*left).is_some()))
    }

    /// Whether an element of a list has been deleted, and not only removed.
    pub(crate) fn has_tombstone(&self, list: &Path, element: Dot) -> bool {
        self.children(list).is_some_and(|list| list.contains(&Key::item(element, ContainerType::Deleted)))
    }

    /// The kind of container that an element of a list was created with.
    pub(crate) fn container_kind(&self, list: &Path, element: Dot) -> Option<ContainerType> {
        View::of(self.children(list)?).container_kind(element)
    }

    /// The keys of the children at a path, including texts and lists that have only placeholders. Deleted
    /// generations of keys are left out.
    pub(crate) fn keys_below(&self, path: &Path) -> Vec<Key> {
        let parent = self.view_at(path);
        let mut is_deleted = deleted_among(parent.node());
        let keys = parent.children().map(|(key, _)| key.into_owned());
        keys.filter(|key| !is_deleted(key)).collect()
    }

    pub(super) fn tree_state(&self, path: &Path) -> Option<&TreeState> {
        self.container(path.keys())?.tree()
    }

    /// The node in a row. `O(log n)`.
    pub(crate) fn row(&self, path: &Path, segment: &str) -> Option<NodeId> {
        let n = segment.parse().ok()?;
        self.tree_state(path)?.nodes().at_row(n)
    }

    /// The row of a node. `O(log n)`.
    pub(crate) fn row_of(&self, path: &Path, node: NodeId) -> Option<usize> {
        self.tree_state(path)?.nodes().row_of(node)
    }
}

impl View<'_> {
    /// Like [`Key::all_named`] for a child, but leaves out the types that have no content.
    pub(crate) fn keys_named<'n>(&self, name: &'n Name) -> impl Iterator<Item = Key> + use<'n> {
        let types: Types = self.named(name).map(|child| child.ty()).collect();
        types.iter().filter(|ty| name.types().contains(ty)).map(|ty| Key::new(name.clone(), ty))
    }

    /// The elements of a list, in order.
    pub(crate) fn elements(&self) -> Vec<Dot> {
        match (self.moves(), self.text()) {
            (Some(moves), Some(order)) => moves.elements(order).collect(),
            (None, Some(order)) => order.dots().collect(),
            (_, None) => Vec::new(),
        }
    }

    /// How many elements a list has.
    #[inline]
    pub(crate) fn list_len(&self) -> usize {
        let Some(order) = self.text() else { return 0 };
        self.moves().map_or_else(|| order.len(), |moves| moves.len(order))
    }

    /// The position in the order of a list of the element at `index`; past the end, the end.
    #[inline]
    pub(crate) fn position_at(&self, index: usize) -> usize {
        let Some(order) = self.text() else { return 0 };
        self.moves().map_or_else(|| index.min(order.len()), |moves| moves.position(order, index))
    }

    /// The element at an index of a list.
    #[inline]
    pub(crate) fn element_at(&self, index: usize) -> Option<Dot> {
        let order = self.text()?;
        match self.moves() {
            Some(moves) => moves.element(order.dot_at(moves.position(order, index))?),
            None => order.dot_at(index),
        }
    }

    /// How many elements of a list precede an element, and whether it is there itself.
    #[inline]
    pub(crate) fn place_of(&self, element: Dot) -> Option<(usize, bool)> {
        let order = self.text()?;
        match self.moves() {
            Some(moves) => moves.place(order, element),
            None => order.place_of(element),
        }
    }

    #[inline]
    pub(crate) fn index_of(&self, element: Dot) -> Option<usize> {
        let order = self.text()?;
        let Some(moves) = self.moves() else { return order.position_of(element) };
        let slot = moves.slot(element);
        let position = order.position_of(slot)?;
        (moves.element(slot) == Some(element)).then(|| moves.before(order, position))
    }

    /// All placeholders of an element of a list that may still be visible.
    pub(crate) fn slots_of(&self, element: Dot) -> Vec<Dot> {
        self.moves().map_or_else(|| vec![element], |moves| moves.all_slots(element))
    }

    /// The kind of container that an element of a list was created with.
    pub(crate) fn container_kind(&self, element: Dot) -> Option<ContainerType> {
        let list = self.node()?;
        if let Some(Container::Present(kind)) = list.get(&Key::item(element, ContainerType::Present)) {
            return ContainerType::container(*kind.get()?);
        }
        // A removed element that was concurrently moved and edited is back without its marker, and may be empty again.
        list.moves()?.moves(element)?;
        let types = list.types_of(&Name::Item(element));
        let kinds = [ContainerType::Map, ContainerType::List];
        kinds.into_iter().find(|kind| types.contains(*kind) && !types.contains(ContainerType::Register))
    }
}
