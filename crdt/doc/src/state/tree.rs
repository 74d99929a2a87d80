//! [`TreeState`]: the replicated state of a movable tree. `api/edit/tree.rs` edits it, and `read/tree.rs` reads it.

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::dots::{Changes, Cx, DotStore};
use crdt_core::tree::{NodeId, Parent, Position, Tree};
use crdt_core::{Dot, Hlc, VersionVector};

use super::container::{Children, Container, decode_children};
use super::path::{ContainerType, Key};

/// The parent and position of each node, and the map of data that it holds.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct TreeState {
    nodes: Tree<()>,
    items: Children,
}

/// The position of a node: its parent, and its previous sibling if it has one.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Spot {
    pub(crate) parent: Option<NodeId>,
    pub(crate) left: Option<NodeId>,
}

impl Spot {
    pub(crate) fn position(self) -> Position {
        self.left.map_or(Position::First, Position::After)
    }
}

impl TreeState {
    pub(super) fn new(nodes: Tree<()>, items: Children) -> Self {
        TreeState { nodes, items }
    }

    pub(crate) fn nodes(&self) -> &Tree<()> {
        &self.nodes
    }

    pub(crate) fn nodes_mut(&mut self) -> &mut Tree<()> {
        &mut self.nodes
    }

    /// Empties the trash with a single event. `trashed` must be all nodes in it.
    pub(crate) fn purge(&mut self, trashed: &[NodeId], cx: &mut Cx) {
        let mut any = false;
        for key in trashed.iter().map(|node| Key::item(*node, ContainerType::Map)) {
            any |= self.items.get(&key).is_some() && self.items.update(key, cx, Container::end);
        }
        any |= self.nodes.end_trash(cx);
        if any {
            cx.event();
        }
    }

    pub(crate) fn items(&self) -> &Children {
        &self.items
    }

    pub(crate) fn items_mut(&mut self) -> &mut Children {
        &mut self.items
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.nodes.child_count(None) == 0
    }

    pub(crate) fn walk(&self) -> impl Iterator<Item = (usize, NodeId)> {
        self.nodes.walk()
    }

    /// The ids of all nodes that this state refers to. The document must have these events.
    pub(crate) fn named(&self) -> Vec<Dot> {
        self.items.iter().filter_map(|(key, _)| key.item_name()).chain(self.nodes.named()).collect()
    }

    /// All nodes, each before those below it; the trash comes last.
    pub(crate) fn all(&self) -> impl Iterator<Item = NodeId> {
        self.walk().map(|(_, node)| node).chain(self.nodes.all_trash())
    }

    /// The nodes that were removed, without those below them.
    pub(crate) fn trash(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.trash()
    }

    pub(crate) fn spot(&self, node: NodeId) -> Spot {
        let parent = self.nodes.parent(node);
        // A node in the trash comes last, until it is put there again.
        let is_placed = self.nodes.stands(node);
        let left =
            if is_placed { self.nodes.before(node).next() } else { self.nodes.children(None).next_back() };
        Spot { parent, left }
    }

    /// The nodes that this state, which may be a fragment, creates or moves.
    pub(crate) fn placed(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.nodes.placed()
    }

    /// The concurrent moves of a node, the winner first; `None` if there are none.
    pub(crate) fn moves(&self, node: NodeId) -> Option<Vec<(Dot, Hlc, Parent)>> {
        Some(self.nodes.moves(node)?.collect())
    }

    /// Calls `f` with the event and the stamp of each move.
    pub(crate) fn each_stamp(&self, f: &mut dyn FnMut(Dot, Hlc)) {
        self.nodes.each_stamp(f);
    }

    /// The nodes whose last move is ignored, because it would have formed a cycle.
    pub(crate) fn gave_way(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.nodes.gave_way()
    }

    /// The parent of a node, also in the trash.
    pub(crate) fn parent_of(&self, node: NodeId) -> Option<Parent> {
        self.nodes.stands_below(node)
    }

    /// A node and its ancestors, innermost first.
    pub(crate) fn path_to_top(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        core::iter::once(node).chain(self.nodes.ancestors(node))
    }

    /// Whether there is such a node, shown or removed.
    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.nodes.get(node).is_some()
    }

    /// Whether a node is shown.
    pub(crate) fn shows(&self, node: NodeId) -> bool {
        self.nodes.contains(node)
    }

    pub(crate) fn children(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        self.nodes.children(Some(node))
    }

    /// The nearest preceding sibling of a node for which `known` holds.
    pub(crate) fn known_before(&self, node: NodeId, known: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        self.nodes.before(node).find(|sibling| known(*sibling))
    }
}

impl DotStore for TreeState {
    fn is_bottom(&self) -> bool {
        self.nodes.is_bottom() && self.items.is_bottom()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.nodes.for_each_dot(f);
        self.items.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        self.nodes.join(ours, &other.nodes, theirs, changes);
        self.items.join(ours, &other.items, theirs, changes);
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        TreeState { nodes: self.nodes.part(wanted), items: self.items.part(wanted) }
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        self.nodes.end(cx) | self.items.end(cx)
    }

    fn expire(&mut self, since: &VersionVector, stable: &VersionVector, cx: &mut Cx) {
        self.items.expire(since, stable, cx);
    }
}

impl Encode for TreeState {
    fn encode(&self, w: &mut Writer) {
        self.nodes.encode(w);
        self.items.encode(w);
    }
}

impl Decode for TreeState {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(TreeState { nodes: Decode::decode(r)?, items: decode_children(Some(ContainerType::Tree), r)? })
    }
}
