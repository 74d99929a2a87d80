//! [`Closed`]: a block of a file, as one node that stands for all containers in it.
//!
//! A reader decodes the block into a small table of its own. An edit moves the nodes of that table into the document's.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use crdt_core::Span;

use super::events::LoadedNodes;
use super::indexed::Opening;
use super::node::{Content, NodeIdx};
use super::saved::Saved;
use super::table::Table;
use crate::compress::file::File;
use crate::state::path::{ContainerType, Key};

/// The file from which some entries come, and their place in the document.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin<'a> {
    file: &'a Arc<File>,
    /// The type of their parent; `None` for the root.
    pub(super) above: Option<ContainerType>,
    pub(super) depth: usize,
}

impl<'a> Origin<'a> {
    pub(crate) fn root(file: &'a Arc<File>) -> Self {
        Origin { file, above: None, depth: 0 }
    }

    /// The origin of the entries of a child of this type.
    pub(super) fn below(self, ty: ContainerType) -> Self {
        Origin { above: Some(ty), depth: self.depth + 1, ..self }
    }

    pub(super) fn file(self) -> &'a Arc<File> {
        self.file
    }
}

#[derive(Clone, Debug)]
pub(super) struct Closed {
    saved: Arc<Saved<Key>>,
    file: Arc<File>,
    above: Option<ContainerType>,
    depth: u8,
    decoded: OnceLock<Box<Decoded>>,
    /// The nodes that the block has become in the document's table. This node is then no child of its parent any more,
    /// and only remains because an index of events refers to it.
    adopted: Option<Box<LoadedNodes>>,
}

/// The containers of a block that is only read.
#[derive(Clone, Debug)]
pub(super) struct Decoded {
    pub(super) table: Table,
    pub(super) nodes: LoadedNodes,
}

impl Closed {
    pub(super) fn new(saved: Arc<Saved<Key>>, origin: &Origin<'_>) -> Closed {
        Closed {
            saved,
            file: Arc::clone(origin.file),
            above: origin.above,
            depth: origin.depth as u8,
            decoded: OnceLock::new(),
            adopted: None,
        }
    }

    pub(super) fn saved(&self) -> &Saved<Key> {
        &self.saved
    }

    pub(super) fn adopted(&self) -> Option<&LoadedNodes> {
        self.adopted.as_deref()
    }

    /// Calls `f` with the events of all values in the block. Only a row has to be decoded for that.
    pub(super) fn for_each_span(&self, f: &mut dyn FnMut(Span)) {
        if self.saved.block.is_row() {
            return self.decoded_once().root().for_each_dot(&mut |event| f(event.into()));
        }
        self.saved.block.for_each_span(true, Some(self.file.damage()), f);
    }

    fn decode(&self, opening: Opening) -> Table {
        let origin = Origin { file: &self.file, above: self.above, depth: self.depth.into() };
        self.file.or_empty(Table::read_block(&self.saved, &origin, opening), &self.saved.block)
    }

    /// The containers of the block, which stay decoded.
    pub(super) fn decoded(&self) -> &Decoded {
        self.decoded.get_or_init(|| {
            let mut table = self.decode(Opening::Containers);
            table.shrink_to_fit();
            Box::new(Decoded { nodes: LoadedNodes::new(table.numbers()), table })
        })
    }

    /// Like [`decoded`](Self::decoded), for a pass over a whole document, which should not keep all of it.
    pub(super) fn decoded_once(&self) -> Cow<'_, Table> {
        match self.decoded.get() {
            Some(decoded) => Cow::Borrowed(&decoded.table),
            None => Cow::Owned(self.decode(Opening::Containers)),
        }
    }
}

impl Table {
    /// Replaces a closed block by its closed rows or by the nodes of its containers, and returns their numbers.
    pub(super) fn adopt(&mut self, node: NodeIdx) -> Range<u32> {
        let closed = self.closed_mut(node);
        let table = match closed.decoded.take() {
            Some(decoded) => decoded.table,
            None => closed.decode(Opening::Rows),
        };
        let is_malformed = !table.has_dots();

        let parent = self.node(node).parent;
        let position = self.position_of(node);
        let gap = self.branch_mut(parent).children.remove(position);
        let nodes = self.graft(parent, gap, table);
        self.closed_mut(node).adopted = Some(Box::new(LoadedNodes::new(nodes.clone())));
        // The block no longer counts as a child with dots. If it was malformed, nothing has taken its place.
        if is_malformed {
            self.note_change(node);
            self.note_dots(node, false);
        } else {
            self.branch_mut(parent).filled -= 1;
        }
        nodes
    }

    fn closed_mut(&mut self, node: NodeIdx) -> &mut Closed {
        match &mut self.node_mut(node).content {
            Content::Closed(closed) => closed,
            _ => unreachable!("the node is a block"),
        }
    }
}
