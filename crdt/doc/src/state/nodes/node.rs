//! [`Node`]: one entry of the table.

use std::sync::OnceLock;

use super::children::Children;
use super::closed::Closed;
use super::elements::Elements;
use crate::compress::file_block::FileBlock;
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key, Name, Types};
use crate::text::Text;
use crdt_core::dots::DotStore;

/// The number of a node in its table. It stays the same for as long as the node has any content.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct NodeIdx(pub(super) u32);

impl NodeIdx {
    pub(crate) const ROOT: NodeIdx = NodeIdx(0);
}

#[derive(Clone, Debug)]
pub(super) struct Node {
    /// Its key in its parent. A node that stands for several containers has the least of their keys.
    pub(super) key: Key,
    pub(super) parent: NodeIdx,
    /// The types of all nodes with this name. It is empty until an edit or a merge has
    /// [resolved](super::Nodes::child) the name.
    pub(super) namesakes: Types,
    pub(super) content: Content,
}

// A record of six fields is seven nodes, so this size decides the memory of most documents.
const _: () = assert!(size_of::<Node>() <= 120);

#[derive(Clone, Debug)]
pub(super) enum Content {
    /// A register, set, counter or other container without children.
    Leaf(Container),
    Text(NodeText),
    /// A map, list or tree.
    Branch(Branch),
    /// Plain list elements with adjacent keys.
    Elements(Box<Elements>),
    /// The entries of one block of a file.
    Closed(Box<Closed>),
    /// The number is not in use.
    Free,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Branch {
    pub(super) children: Children,
    /// The child that an edit named last, which the next one is likely to name again. It may have been freed since.
    pub(super) latest: NodeIdx,
    /// How many children have dots.
    pub(super) filled: u32,
    /// Whether a text has been written here or below.
    pub(super) has_texts: bool,
    /// Whether the file has texts below this node, which may not be in their nodes yet.
    pub(super) has_stored_texts: bool,
    /// Whether a key may have a plain value in a generation after the first.
    pub(super) has_renewed_registers: bool,
    pub(super) own: Option<Box<Own>>,
}

/// What a list or tree holds besides its children.
#[derive(Clone, Debug, Default)]
pub(super) struct Own {
    /// The moves of a list, or the positions of the nodes of a tree. It is `Empty` until there are any.
    pub(super) container: Container,
    /// The placeholders that give a list its order.
    pub(super) order: NodeText,
}

#[derive(Clone, Debug, Default)]
pub(super) struct NodeText {
    pub(super) text: Text,
    /// The encoding of a long text, if it has not changed since it was loaded or saved.
    pub(super) block: OnceLock<FileBlock>,
}

impl NodeText {
    pub(super) fn replace(&mut self, text: Text) {
        *self = NodeText { text, block: OnceLock::new() };
    }
}

impl Content {
    /// The content of a new node with a key of this type.
    #[inline]
    pub(super) fn vacant(ty: ContainerType) -> Content {
        match ty {
            ContainerType::Text => Content::Text(NodeText::default()),
            _ if ty.nests() => Content::Branch(Branch::default()),
            _ => Content::Leaf(Container::Empty),
        }
    }
}

impl Node {
    #[inline]
    pub(super) fn new(parent: NodeIdx, key: Key, content: Content) -> Node {
        Node { key, parent, namesakes: Types::NONE, content }
    }

    #[inline]
    pub(super) fn branch(&self) -> Option<&Branch> {
        if let Content::Branch(branch) = &self.content { Some(branch) } else { None }
    }

    /// The text of a text node, or the order of a list.
    #[inline]
    pub(super) fn text(&self) -> Option<&NodeText> {
        match &self.content {
            Content::Text(text) => Some(text),
            Content::Branch(branch) => Some(&branch.own.as_ref()?.order),
            _ => None,
        }
    }

    /// The container of a leaf, or what a list or tree holds besides its children.
    #[inline]
    pub(super) fn own_container(&self) -> Option<&Container> {
        match &self.content {
            Content::Leaf(container) => Some(container),
            Content::Branch(branch) => Some(&branch.own.as_ref()?.container),
            _ => None,
        }
    }

    /// Whether it or a node below it holds a value. Texts do not count, because they have no dots.
    #[inline]
    pub(super) fn has_dots(&self) -> bool {
        match &self.content {
            Content::Leaf(container) => !container.is_bottom(),
            Content::Branch(branch) => {
                branch.filled > 0 || branch.own.as_ref().is_some_and(|own| !own.container.is_bottom())
            }
            Content::Elements(_) | Content::Closed(_) => true,
            Content::Text(_) | Content::Free => false,
        }
    }

    /// Whether a text has been written here or below.
    #[inline]
    pub(super) fn has_texts(&self) -> bool {
        match &self.content {
            Content::Text(text) => text.text.is_written(),
            Content::Branch(branch) => branch.has_texts,
            _ => false,
        }
    }

    /// Whether the node can be freed.
    pub(super) fn is_vacant(&self) -> bool {
        match &self.content {
            Content::Leaf(container) => container.is_bottom(),
            Content::Text(text) => !text.text.is_written(),
            Content::Branch(branch) => branch.children.is_empty() && !branch.has_texts && !self.has_dots(),
            Content::Elements(_) | Content::Closed(_) | Content::Free => false,
        }
    }

    /// How many containers it stands for.
    #[inline]
    pub(super) fn entries(&self) -> usize {
        match &self.content {
            Content::Elements(run) => run.len(),
            Content::Closed(closed) => closed.saved().len,
            _ => 1,
        }
    }

    /// Whether it stands for several containers, whose names go on at least up to this one.
    #[inline]
    pub(super) fn reaches(&self, name: &Name) -> bool {
        match &self.content {
            Content::Elements(run) => {
                name.is_before_item(run.last_id()) || *name == Name::Item(run.last_id())
            }
            Content::Closed(closed) => closed.saved().last.name >= *name,
            _ => false,
        }
    }

    /// The greatest key of a node that stands for several containers.
    #[inline]
    pub(super) fn last_key(&self) -> Option<Key> {
        match &self.content {
            Content::Elements(elements) => Some(elements.key(elements.len() - 1)),
            Content::Closed(closed) => Some(closed.saved().last.clone()),
            _ => None,
        }
    }
}
