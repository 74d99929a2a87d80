//! Finds the containers, texts, list elements and keys at a path.

use std::borrow::Cow;

use crdt_core::Dot;
use crdt_core::tree::NodeId;
use crdt_core::util::sort::LeanSort;
use smallvec::SmallVec;

use super::State;
use super::container::{Children, Container};
use super::generation::deleted_among;
use super::list::List;
use super::marks::Index;
use super::path::{ContainerType, Key, Name, Path};
use super::tree::TreeState;

impl State {
    /// The children of the container at a path, or of the root for the empty path.
    pub(crate) fn children(&self, path: &Path) -> Option<&Children> {
        if path.depth() == 0 { Some(&self.root) } else { self.container(path.keys())?.children() }
    }

    pub(crate) fn container(&self, path: &[Key]) -> Option<&Container> {
        self.root.container_at(path)
    }

    /// Like [`container`](Self::container), but does not cache the container if it is packed.
    pub(super) fn peek(&self, path: &Path) -> Option<Cow<'_, Container>> {
        let (above, key) = path.parent()?;
        let children = if above.is_empty() { &self.root } else { self.container(above)?.children()? };
        children.peek(key)
    }

    /// The marks of the text at a path, in the order of the text.
    pub(crate) fn marks_of(&self, path: &Path) -> Option<&Index> {
        let text = self.texts.get(path)?;
        Some(self.marks.get(path)?.get_or_init(|| Index::new(self.root.marks_at(path), text)))
    }

    /// Like [`Key::all_named`] for a child of `parent`, but leaves out types that cannot have content.
    pub(crate) fn keys_named<'a>(
        &self,
        parent: &Path,
        name: &'a Name,
    ) -> impl Iterator<Item = Key> + use<'a> {
        let stored: SmallVec<[ContainerType; 4]> =
            self.children(parent).into_iter().flat_map(|children| children.types_of(name)).collect();
        let first = parent.child(Key::new(name.clone(), ContainerType::FIRST));
        let text =
            self.texts.paths_from(&first).next().and_then(|text| text.keys().strip_prefix(parent.keys()));
        let has_texts = text.and_then(<[Key]>::first).is_some_and(|key| key.name == *name);
        let may_exist = move |ty: &ContainerType| {
            stored.contains(ty) || has_texts && (*ty == ContainerType::Text || ty.nests())
        };
        name.types().iter().copied().filter(may_exist).map(move |ty| Key::new(name.clone(), ty))
    }

    pub(crate) fn list(&self, path: &Path) -> Option<&List> {
        self.container(path.keys())?.list()
    }

    /// The elements of the list at a path, in order.
    pub(crate) fn elements(&self, path: &Path) -> Vec<Dot> {
        match (self.list(path), self.texts.get(path)) {
            (Some(list), Some(order)) => list.elements(order).collect(),
            (None, Some(order)) => order.dots().collect(),
            (_, None) => Vec::new(),
        }
    }

    /// How many elements the list at a path has.
    pub(crate) fn list_len(&self, path: &Path) -> usize {
        let Some(order) = self.texts.get(path) else { return 0 };
        self.list(path).map_or(order.len(), |list| list.len(order))
    }

    /// How many elements of a list precede an element, and whether it is there itself.
    pub(crate) fn place_of(&self, path: &Path, element: Dot) -> Option<(usize, bool)> {
        let order = self.texts.get(path)?;
        match self.list(path) {
            Some(list) => list.place(order, element),
            None => order.place_of(element),
        }
    }

    /// The element at an index of the list at a path.
    pub(crate) fn element(&self, path: &Path, index: usize) -> Option<Dot> {
        let order = self.texts.get(path)?;
        match self.list(path) {
            Some(list) => list.element(order.dot_at(list.position(order, index))?),
            None => order.dot_at(index),
        }
    }

    pub(crate) fn index(&self, path: &Path, element: Dot) -> Option<usize> {
        self.place_of(path, element).filter(|(_, here)| *here).map(|(index, _)| index)
    }

    /// The nearest occupied placeholder to the left of another one in the order of a list.
    pub(crate) fn left_of(&self, list: &Path, slot: Dot) -> Option<Dot> {
        let (order, list) = (self.texts.get(list)?, self.list(list));
        let left = (0..order.place_of(slot)?.0).rev().filter_map(|pos| order.dot_at(pos));
        let mut taken = left.filter(|left| list.is_none_or(|list| list.element(*left).is_some()));
        taken.next()
    }

    /// The kind of container that an element of a list was created with.
    pub(crate) fn container_kind(&self, list: &Path, element: Dot) -> Option<ContainerType> {
        match &*self.children(list)?.peek(&Key::item(element, ContainerType::Present))? {
            Container::Present(kind) => ContainerType::container(*kind.get()?),
            _ => None,
        }
    }

    /// The paths of the texts and lists at a path and below it.
    pub(crate) fn texts_below<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = &'a Path> {
        let from = self.texts.paths_from(path);
        from.take_while(|text| text.keys().starts_with(path.keys()))
    }

    /// The keys of the children at a path, including texts and lists that have only placeholders. Deleted
    /// generations of keys are left out.
    pub(crate) fn keys_below(&self, path: &Path, children: Option<&Children>) -> Vec<Key> {
        let mut keys: Vec<Key> = children.into_iter().flat_map(Children::keys).collect();
        keys.extend(self.keys_with_texts(path).cloned());
        keys.lean_sort_unstable();
        keys.dedup();
        let mut is_deleted = deleted_among(children);
        keys.retain(|key| !is_deleted(key));
        keys
    }

    /// Like [`keys_below`](Self::keys_below), but lazily, in no particular order, and with deleted generations.
    pub(crate) fn child_keys<'a>(
        &'a self,
        path: &'a Path,
        children: Option<&'a Children>,
    ) -> impl Iterator<Item = &'a Key> {
        let containers = children.into_iter().flat_map(|children| children.iter().map(|(key, _)| key));
        let has_no_container = move |key: &&Key| children.is_none_or(|children| !children.contains(key));
        containers.chain(self.keys_with_texts(path).filter(has_no_container))
    }

    /// The keys of the children at a path that are or contain texts, in order and with deleted generations.
    pub(super) fn keys_with_texts<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = &'a Key> {
        let texts = self.texts_below(path).filter_map(|text| text.keys().get(path.depth()));
        // The texts below one child are adjacent.
        let mut last = None;
        texts.filter(move |key| last.replace(*key) != Some(*key))
    }

    /// Calls `f` with each child at a path in order of their keys, including those that hold only texts.
    pub(super) fn for_each_child(
        &self,
        path: &Path,
        children: Option<&Children>,
        f: &mut dyn FnMut(&Key, Option<&Container>),
    ) {
        let mut texts = self.keys_with_texts(path).peekable();
        if let Some(children) = children {
            children.for_each(&mut |key, container| {
                while let Some(text) = texts.next_if(|text| *text <= key) {
                    if text != key {
                        f(text, None);
                    }
                }
                f(key, Some(container));
            });
        }
        texts.for_each(|text| f(text, None));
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
