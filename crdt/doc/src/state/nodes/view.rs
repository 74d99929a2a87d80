//! [`View`]: everything that is at one path of a document.
//!
//! Usually that is a node. In a document from an indexed file, the texts that no edit has named are still stored apart,
//! and a map that holds only such texts has no node yet. A view hides this difference from readers. It also shows
//! [moved records](super::moves::links) where they are, and not where they are stored.

use std::borrow::Cow;
use std::cmp::Ordering;

use super::Nodes;
use super::moves::guests::{ShownChildren, shows_stored};
use super::node::{Content, NodeIdx};
use super::node_ref::{Bounds, NodeRef};
use super::stored_texts::{Position, StoredTexts};
use crate::state::container::Container;
use crate::state::list::List;
use crate::state::path::{ContainerType, Key, Name, Path, Types};
use crate::text::Text;

#[derive(Clone, Copy, Debug)]
pub(crate) struct View<'a> {
    ty: ContainerType,
    node: Option<NodeRef<'a>>,
    stored: Option<Stored<'a>>,
    /// The nodes of the document, if that has moves.
    linked: Option<&'a Nodes>,
}

/// The stored texts at a path and below it, of which there is at least one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stored<'a> {
    texts: &'a StoredTexts,
    /// The first of them, and its path.
    start: Position,
    first: &'a Path,
    /// How many keys they share.
    depth: usize,
}

impl<'a> Stored<'a> {
    pub(super) fn at(texts: &'a StoredTexts, path: &[Key]) -> Option<Self> {
        let (start, first) = texts.seek(Position::default(), |other| other < path)?;
        first.keys().starts_with(path).then_some(Stored { texts, start, first, depth: path.len() })
    }

    /// The position of the text at this very path, if there is one.
    #[inline]
    pub(super) fn own(self) -> Option<Position> {
        (self.first.depth() == self.depth).then_some(self.start)
    }

    /// The last key of the path, which must not be that of the root.
    #[inline]
    pub(super) fn key(self) -> &'a Key {
        &self.first.keys()[self.depth - 1]
    }

    /// The first child from a position on for whose key `is_before` is false.
    #[inline]
    fn child_from(self, from: Position, is_before: impl Fn(&Key) -> bool) -> Option<Self> {
        let prefix = &self.first.keys()[..self.depth];
        let is_passed = |path: &[Key]| match path.strip_prefix(prefix) {
            Some(below) => below.first().is_none_or(&is_before),
            None => false,
        };
        let (start, first) = self.texts.seek(from, is_passed)?;
        first.keys().starts_with(prefix).then_some(Stored { start, first, depth: self.depth + 1, ..self })
    }

    /// The children within some bounds, in order.
    #[inline]
    pub(super) fn children_in(self, bounds: Bounds<'_>) -> impl Iterator<Item = Self> {
        let mut previous: Option<Self> = None;
        std::iter::from_fn(move || {
            let child = match previous {
                // Nothing is below a text, so the next stored text is under another key.
                Some(previous) if previous.key().is_text() => {
                    self.child_from(previous.start.next(), |_| false)
                }
                Some(previous) => self.child_from(previous.start.next(), |key| key <= previous.key()),
                None => self.child_from(self.start, |key| bounds.place(key).is_lt()),
            }?;
            previous = Some(child);
            bounds.place(child.key()).is_eq().then_some(child)
        })
        .fuse()
    }
}

impl Nodes {
    /// What is at a path.
    pub(crate) fn view_at(&self, path: &Path) -> View<'_> {
        let ty = path.keys().last().map_or(ContainerType::Map, |key| key.ty);
        let node = self.root().descendant(path.keys());
        let may_have_texts = ty.holds_texts() && node.is_none_or(may_have_stored_texts);
        let texts = self.stored_texts.as_deref().filter(|_| may_have_texts);
        let stored = texts.and_then(|texts| Stored::at(texts, path.keys()));
        View { ty, node, stored, linked: self.if_linked() }
    }

    #[inline]
    fn if_linked(&self) -> Option<&Nodes> {
        self.has_moves().then_some(self)
    }

    #[inline]
    pub(crate) fn view(&self, node: NodeIdx) -> View<'_> {
        let view = View { linked: self.if_linked(), ..View::of(self.get(node)) };
        match self.stored_texts.as_deref() {
            Some(texts) if view.node.is_some_and(may_have_stored_texts) => {
                View { stored: Stored::at(texts, self.path(node).keys()), ..view }
            }
            _ => view,
        }
    }
}

/// Whether a node may have stored texts that it does not know of.
#[inline]
fn may_have_stored_texts(node: NodeRef<'_>) -> bool {
    node.node.branch().is_some_and(|branch| branch.has_stored_texts || node.node.namesakes.is_empty())
}

impl<'a> View<'a> {
    /// A view of a node without any stored texts, and without the content of moved records.
    #[inline]
    pub(crate) fn of(node: NodeRef<'a>) -> Self {
        View { ty: node.ty(), node: Some(node), stored: None, linked: None }
    }

    /// A view of a child without any stored texts.
    #[inline]
    fn of_child(&self, child: NodeRef<'a>) -> Self {
        View { linked: self.linked, ..View::of(child) }
    }

    /// The nodes of the document and the number of this one, if the document has moves.
    #[inline]
    fn numbered(&self) -> Option<(&'a Nodes, NodeIdx)> {
        let nodes = self.linked?;
        Some((nodes, nodes.number_of(self.node?)?))
    }

    /// Like [`numbered`](Self::numbered), if records were moved into this container or out of it.
    #[inline]
    fn with_links(&self) -> Option<(&'a Nodes, NodeIdx)> {
        self.numbered().filter(|(nodes, node)| nodes.has_links_in(*node))
    }

    #[inline]
    pub(crate) fn has_links(&self) -> bool {
        self.with_links().is_some()
    }

    /// Whether it is a record that is not at its home. Such a record is shown even while it is empty.
    #[inline]
    pub(crate) fn is_away(&self) -> bool {
        self.numbered().is_some_and(|(nodes, node)| nodes.is_away(node))
    }

    #[inline]
    pub(crate) fn ty(&self) -> ContainerType {
        self.ty
    }

    #[inline]
    pub(crate) fn node(&self) -> Option<NodeRef<'a>> {
        self.node
    }

    /// Whether its parent may show another container under the same name.
    #[inline]
    pub(crate) fn may_have_namesakes(&self) -> bool {
        self.linked.is_some() || self.node.is_none_or(|node| node.node.namesakes != Types::of(self.ty))
    }

    /// Whether a value or a text is here or below, visible or not.
    #[inline]
    pub(crate) fn has_content(&self) -> bool {
        self.stored.is_some() || self.node.is_some_and(|node| node.has_dots() || node.node.has_texts())
    }

    /// See [`NodeRef::container`].
    #[inline]
    pub(crate) fn container(&self) -> Option<&'a Container> {
        self.node?.container()
    }

    /// The moves of a list; `None` if there never were any.
    #[inline]
    pub(crate) fn moves(&self) -> Option<&'a List> {
        self.node?.moves()
    }

    /// The text, or the order of a list; `None` if nothing was ever written.
    #[inline]
    pub(crate) fn text(&self) -> Option<&'a Text> {
        let own = self.node.and_then(|node| node.node.text()).map(|own| &own.text);
        own.filter(|text| text.is_written()).or_else(|| self.stored_text())
    }

    fn stored_text(&self) -> Option<&'a Text> {
        let stored = self.stored?;
        stored.texts.text_of(stored.texts.at(stored.own()?)?)
    }

    #[inline]
    pub(crate) fn has_stored_texts(&self) -> bool {
        self.stored.is_some()
    }

    /// This view without the stored texts. What it shows is there, and finding that out decodes no text.
    pub(crate) fn without_stored(&self) -> Option<View<'a>> {
        self.stored.map(|_| View { stored: None, ..*self })
    }

    /// The last child that has a node of its own, without any stored texts.
    pub(crate) fn last_child(&self) -> Option<(&'a Key, View<'a>)> {
        let parent = self.node.filter(|_| !self.has_links())?;
        let last = parent.table.get(parent.node.branch()?.children.last()?);
        last.node.last_key().is_none().then(|| (&last.node.key, self.of_child(last)))
    }

    /// Whether a pass over the children would visit roughly more than `most` containers or stored texts.
    pub(crate) fn has_more_than(&self, most: usize) -> bool {
        let in_nodes = self
            .node
            .into_iter()
            .flat_map(|parent| parent.child_nodes().map(move |child| parent.table.node(child).entries()));
        let stored = self
            .stored
            .into_iter()
            .flat_map(|stored| stored.texts.lengths_from(stored.start, &stored.first.keys()[..stored.depth]));
        let mut seen = 0_usize;
        in_nodes.chain(stored).any(|len| {
            seen = seen.saturating_add(len);
            seen > most
        })
    }

    pub(crate) fn child(&self, key: &Key) -> View<'a> {
        if let Some((nodes, parent)) = self.with_links() {
            if let Some(guest) = nodes.guest(parent, &key.name).filter(|guest| nodes.key(*guest).ty == key.ty)
            {
                return nodes.view(guest);
            }
            if !shows_stored(nodes, parent, key) {
                return View { ty: key.ty, node: None, stored: None, linked: None };
            }
        }
        self.stored_child(key)
    }

    /// What this container stores under a key, even if that is a record which has left.
    #[inline]
    pub(in crate::state::nodes) fn stored_child(&self, key: &Key) -> View<'a> {
        let node = self.node.and_then(|node| node.child(key));
        let stored = self.stored.filter(|_| key.ty.holds_texts());
        let stored = stored.and_then(|stored| stored.child_from(stored.start, |other| other < key));
        View { ty: key.ty, node, stored: stored.filter(|child| child.key() == key), linked: self.linked }
    }

    /// The children with one name that have content, in order of precedence.
    pub(crate) fn named<'k>(&self, name: &'k Name) -> impl Iterator<Item = View<'a>> + use<'a, 'k> {
        self.children_in(Bounds::Named(name)).map(|(_, child)| child)
    }

    /// The children that have content, in order. The blocks that it passes stay decoded.
    pub(crate) fn children(&self) -> impl Iterator<Item = (Cow<'a, Key>, View<'a>)> + use<'a> {
        self.children_in(Bounds::ALL)
    }

    fn children_in<'k>(
        &self,
        bounds: Bounds<'k>,
    ) -> impl Iterator<Item = (Cow<'a, Key>, View<'a>)> + use<'a, 'k> {
        let mut nodes = self.node.map(|node| node.children_in(bounds).peekable());
        let mut stored = self.stored.map(|stored| stored.children_in(bounds).peekable());
        let linked = self.linked;
        let next = move || {
            let next_node = nodes.as_mut().and_then(|nodes| nodes.peek().copied());
            let next_stored = stored.as_mut().and_then(|stored| stored.peek().copied());
            let (key, order) = match (next_node, next_stored) {
                (Some(node), Some(stored)) => match (*node.key()).cmp(stored.key()) {
                    Ordering::Less => (node.key(), Ordering::Less),
                    order => (Cow::Borrowed(stored.key()), order),
                },
                (Some(node), None) => (node.key(), Ordering::Less),
                (None, stored) => (Cow::Borrowed(stored?.key()), Ordering::Greater),
            };
            let node = nodes.as_mut().filter(|_| order.is_le()).and_then(Iterator::next);
            let stored = stored.as_mut().filter(|_| order.is_ge()).and_then(Iterator::next);
            let ty = key.ty;
            Some((key, View { ty, node, stored, linked }))
        };
        let mut own = std::iter::from_fn(next).filter(|(_, child)| child.has_content());
        let mut shown = self.with_links().map(|(nodes, parent)| ShownChildren::new(nodes, parent, bounds));
        std::iter::from_fn(move || match &mut shown {
            Some(shown) => shown.next(&mut own),
            None => own.next(),
        })
    }

    /// Calls `f` with all children in order, and keeps no block of containers that it decodes. A run of list elements is
    /// passed once, with its first key, unless the list [has links](Self::has_links). Some children may be vacant.
    #[inline]
    pub(crate) fn for_each_child(&self, f: &mut dyn FnMut(&Key, &View<'_>)) {
        if self.has_links() {
            return self.for_each_shown_child(f);
        }
        match (self.node, self.stored) {
            (Some(node), None) => node.for_each_node(&mut |child| f(&child.node.key, &self.of_child(child))),
            (_, Some(stored)) => self.for_each_child_with(stored, f),
            (None, None) => {}
        }
    }

    /// Like [`for_each_child`](Self::for_each_child). It takes more code, and saves two indirect calls for each field of a record.
    #[inline(always)]
    pub(crate) fn for_each_child_inline(&self, mut f: impl FnMut(&Key, &View<'_>)) {
        let is_simple = self.stored.is_none() && !self.has_links();
        let Some(node) = self.node.filter(|_| is_simple) else { return self.for_each_child(&mut f) };
        for child in node.child_nodes() {
            let child = node.table.get(child);
            match &child.node.content {
                Content::Closed(closed) => self.of_child(closed.decoded_once().root()).for_each_child(&mut f),
                _ => f(&child.node.key, &self.of_child(child)),
            }
        }
    }

    #[inline(never)]
    fn for_each_shown_child(&self, f: &mut dyn FnMut(&Key, &View<'_>)) {
        for (key, child) in self.children() {
            f(&key, &child);
        }
    }

    fn for_each_child_with(&self, stored: Stored<'a>, f: &mut dyn FnMut(&Key, &View<'_>)) {
        let only_stored =
            |stored: Stored<'a>| View { ty: stored.key().ty, node: None, stored: Some(stored), linked: None };
        let mut all_stored = stored.children_in(Bounds::ALL).peekable();
        if let Some(node) = self.node {
            node.for_each_node(&mut |child| {
                let key = &child.node.key;
                while let Some(earlier) = all_stored.next_if(|stored| stored.key() < key) {
                    f(earlier.key(), &only_stored(earlier));
                }
                let stored = all_stored.next_if(|stored| stored.key() == key);
                f(key, &View { stored, ..self.of_child(child) });
            });
        }
        for later in all_stored {
            f(later.key(), &only_stored(later));
        }
    }
}
