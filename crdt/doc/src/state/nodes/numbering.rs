//! [`NodeNumber`]: lets the handle of another language keep a node between transactions.
//!
//! A table uses the number of a freed node again, and a rollback or a reload replaces the whole table. A number therefore
//! names the *epoch* in which it was given out. No two tables share an epoch, and freeing a map, list or text ends it.

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU32, Ordering};

use super::{NodeIdx, Nodes};
use crate::state::generation::Generation;
use crate::state::path::{ContainerType, Name};

// Together they fit into the 53 bits that JavaScript's numbers have. Beyond either limit, nodes get no numbers.
const NODE_BITS: u32 = 25;
const EPOCH_BITS: u32 = 28;

/// Names the node of a map, list or text, for as long as [`Doc::shown_node`](crate::Doc::shown_node) accepts it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NodeNumber(u64);

impl NodeNumber {
    /// No document accepts this number. Its bits are zero.
    pub const NONE: NodeNumber = NodeNumber(0);

    /// The reverse of [`to_bits`](Self::to_bits).
    pub fn from_bits(bits: u64) -> Self {
        NodeNumber(bits)
    }

    /// An integer below 2^53.
    pub fn to_bits(self) -> u64 {
        self.0
    }
}

/// A map, list or text that a document shows. It is valid until the next change of that document.
#[derive(Clone, Copy, Debug)]
pub struct ShownNode {
    node: NodeIdx,
    ty: ContainerType,
    depth: usize,
    length: usize,
}

impl ShownNode {
    /// The number of containers around it.
    pub fn depth(self) -> usize {
        self.depth
    }

    /// The length of a list, or that of a text in UTF-16 code units. It is zero for a map.
    pub fn length(self) -> usize {
        self.length
    }

    pub(crate) fn index(self) -> NodeIdx {
        self.node
    }

    pub(crate) fn of_type(self, ty: ContainerType) -> Option<NodeIdx> {
        (self.ty == ty).then_some(self.node)
    }
}

/// The epoch of a table. It starts when the first number is given out.
#[derive(Debug, Default)]
pub(super) struct Epoch(Option<NonZeroU32>);

/// A copy goes on to number its nodes differently.
impl Clone for Epoch {
    fn clone(&self) -> Self {
        Epoch(None)
    }
}

impl Epoch {
    pub(super) fn end(&mut self) {
        self.0 = None;
    }

    fn get_or_start(&mut self) -> Option<NonZeroU32> {
        static NEXT: AtomicU32 = AtomicU32::new(1);
        if self.0.is_none() && NEXT.load(Ordering::Relaxed) < 1 << EPOCH_BITS {
            self.0 = NonZeroU32::new(NEXT.fetch_add(1, Ordering::Relaxed));
        }
        self.0
    }
}

impl Nodes {
    pub(crate) fn give_out_number(&mut self, node: NodeIdx) -> NodeNumber {
        // A handle may have reached a moved record through its present key, and must stay there if the record goes home.
        let has_moved = self.has_moves() && self.table.upwards(node).any(|(node, _)| self.has_left(node));
        match self.epoch.get_or_start() {
            Some(epoch) if node.0 < 1 << NODE_BITS && !has_moved => {
                NodeNumber(u64::from(epoch.get()) << NODE_BITS | u64::from(node.0))
            }
            _ => NodeNumber::NONE,
        }
    }

    /// See [`Doc::shown_node`](crate::Doc::shown_node).
    pub(crate) fn shown_node(&self, NodeNumber(bits): NodeNumber) -> Option<ShownNode> {
        if bits >> NODE_BITS != u64::from(self.epoch.0?.get()) {
            return None;
        }
        let node = NodeIdx(bits as u32 % (1 << NODE_BITS));
        let ty = self.table.node_if_any(node)?.key.ty;
        let length = match ty {
            ContainerType::Text => self.text(node).len_utf16(),
            ContainerType::List => self.view(node).list_len(),
            _ => 0,
        };
        // A container that has content also makes all those around it visible.
        if length == 0 && node != NodeIdx::ROOT && !self.view(node).is_visible() {
            return None;
        }
        let mut depth = 0;
        for (child, parent) in self.table.upwards(node) {
            if !self.is_in_place(child, parent) {
                return None;
            }
            depth += 1;
        }
        Some(ShownNode { node, ty, depth, length })
    }

    /// Whether the name of a node certainly leads to that node.
    fn is_in_place(&self, node: NodeIdx, parent: NodeIdx) -> bool {
        let key = self.key(node);
        if !self.namesakes(node).before(key.ty).is_empty() {
            return false;
        }
        if self.has_moves() && (self.has_left(node) || self.guest(parent, &key.name).is_some()) {
            return false;
        }
        let above = self.get(parent);
        match &key.name {
            Name::Str(_) if !above.has_generations() => true,
            Name::Item(item) if above.ty() == ContainerType::Tree => {
                above.container().and_then(|tree| tree.tree()?.nodes().row_of(*item)).is_some()
            }
            Name::Item(element) => self.view(parent).index_of(*element).is_some(),
            name => {
                let own = name.generation();
                name.as_str()
                    .is_some_and(|key| Generation::current_and_greatest(Some(above), key) == (own, own))
            }
        }
    }
}
