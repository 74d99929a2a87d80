//! Resolves each node's replicated position into the visible tree. The resulting [`ResolvedTree`] is a pure
//! function of those positions, and is updated incrementally.

use alloc::vec::Vec;

use smallvec::SmallVec;

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotMap, DotStore, ImplicitKey};
use crate::hlc::Hlc;
use crate::id::{Dot, ReplicaId};
use crate::types::register::LwwRegister;
use crate::util::ranked_set::RankedSet;
use crate::util::sort::LeanSort;
use crate::util::sorted::SortedMap;

use super::fractional_index::OrderKey;
use super::tour::{Bracket, Tour, TourPosition};
use super::{NodeId, Parent, Place, Sibling, count_step};

/// Each node's position and value.
pub(super) type Nodes<V> = DotMap<NodeId, Node<V>>;

/// A node's id is the dot of the event that first placed it, so the index needs only later events.
pub(super) const IMPLICIT_KEY: ImplicitKey<NodeId> = |event| event;

/// A node's position and value.
#[derive(Clone, Debug, Default)]
pub(super) struct Node<V> {
    pub(super) place: LwwRegister<Place>,
    pub(super) value: V,
    slot: Slot,
}

/// The index of a node in the vectors of its [`ResolvedTree`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Slot(u32);

impl Slot {
    /// The parent of the top-level nodes.
    const ROOT: Slot = Slot(0);
    /// No node. It is the parent slot of nodes in the trash or under a missing node.
    const NONE: Slot = Slot(u32::MAX);
}

impl Default for Slot {
    fn default() -> Self {
        Slot::NONE
    }
}

impl<V: PartialEq> PartialEq for Node<V> {
    fn eq(&self, other: &Self) -> bool {
        self.place == other.place && self.value == other.value
    }
}

impl<V: DotStore> DotStore for Node<V> {
    fn is_bottom(&self) -> bool {
        self.place.is_bottom() && self.value.is_bottom()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.place.for_each_dot(f);
        self.value.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        self.place.join(ours, &other.place, theirs, changes);
        self.value.join(ours, &other.value, theirs, changes);
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        Node { place: self.place.part(wanted), value: self.value.part(wanted), slot: Slot::NONE }
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        self.place.end(cx) | self.value.end(cx)
    }

    fn expire(&mut self, since: &VersionVector, stable: &VersionVector, cx: &mut Cx) {
        // A node without a position could disappear here, which would leave a stale slot.
        if !self.place.is_bottom() {
            self.value.expire(since, stable, cx);
        }
    }
}

impl<V: Encode> Encode for Node<V> {
    fn encode(&self, w: &mut Writer) {
        self.place.encode(w);
        self.value.encode(w);
    }
}

impl<V: Decode> Decode for Node<V> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (place, value) = Decode::decode(r)?;
        Ok(Node { place, value, slot: Slot::NONE })
    }
}

/// Returns the timestamp and event of a node's latest move, and the position it moved to.
fn latest_move<V: DotStore>(nodes: &Nodes<V>, node: NodeId) -> Option<((Hlc, Dot), &Place)> {
    let (dot, stamp, place) = nodes.get(&node)?.place.latest()?;
    Some(((stamp, dot), place))
}

/// The visible tree.
///
/// Each node is a child of the parent that its latest move names. If that forms a cycle, the latest move in
/// the cycle is reverted: its node returns to its previous position or, if that forms a cycle too, to the
/// root. Cycles are disjoint, and each lasts until one of its own moves is reverted. The order in which they
/// are broken therefore does not matter, and the result depends only on the positions. The rest of a cycle
/// stays below the reverted node, because that node is on any later cycle through them, and moved after them.
///
/// The tree is updated incrementally. A new cycle must pass through a node that moved or was reverted,
/// because all other nodes keep the positions they had when there was no cycle.
///
/// Each node has a slot, which numbers it in the vectors and in the [`Tour`].
#[derive(Clone, Debug, Default)]
pub(super) struct ResolvedTree {
    /// For each slot, the node's id.
    ids: Vec<NodeId>,
    /// For each slot, the node's children.
    below: Vec<Siblings>,
    /// The slots of removed nodes, for reuse.
    free: Vec<Slot>,
    /// The root and its descendants form one tree in it. So does each node whose parent has no slot.
    tour: Tour,
    trash: Siblings,
    /// The children of nodes that are missing. No entry is empty.
    orphans: SortedMap<NodeId, Siblings>,
    /// How often a node's move was reverted to break a cycle: once means its previous position, twice the
    /// root.
    reverted: SortedMap<NodeId, u8>,
}

/// Nodes that were detached from the tree, with their slots.
pub(super) struct Lifted(SmallVec<(NodeId, Slot), 1>);

type Siblings = RankedSet<Sibling>;

static NO_SIBLINGS: Siblings = Siblings::Leaf(Vec::new());

/// Fills the root's place in the vector of ids.
const NO_ID: NodeId = Dot { replica: ReplicaId::from_u128(0), seq: 0 };

impl ResolvedTree {
    /// Builds the tree from the nodes' positions, in `O(n log n)` time.
    pub(super) fn of<V: DotStore>(nodes: &mut Nodes<V>) -> ResolvedTree {
        let mut shape = ResolvedTree { ids: Vec::with_capacity(nodes.len() + 1), ..ResolvedTree::default() };
        shape.ids.push(NO_ID);
        let (mut placed, mut tops) = (Vec::with_capacity(nodes.len()), alloc::vec![Slot::ROOT]);
        nodes.each_mut(|id, node| {
            node.slot = Slot(shape.ids.len() as u32);
            shape.ids.push(*id);
            match node.place.latest() {
                Some((_, _, place)) => placed.push((place.parent, place.order.clone(), *id, node.slot.0)),
                None => tops.push(node.slot),
            }
        });
        placed.lean_sort_unstable();
        shape.below.resize_with(shape.ids.len(), Siblings::default);
        for children in placed.chunk_by_mut(|a, b| a.0 == b.0) {
            let (parent, above) = (children[0].0, slot_of(nodes, children[0].0));
            if above == Slot::NONE {
                tops.extend(children.iter().map(|(.., slot)| Slot(*slot)));
            }
            let children = children.iter_mut().map(|(_, order, node, _)| (core::mem::take(order), *node));
            *shape.siblings_mut(parent, above) = Siblings::from_sorted(children);
        }
        let mut cyclic = SmallVec::new();
        for slot in shape.build_tour(nodes, tops) {
            shape.below[slot as usize] = Siblings::default();
            shape.tour.build(&[Bracket::open(slot), Bracket::close(slot)]);
            cyclic.push(shape.ids[slot as usize]);
        }
        shape.attach_all(nodes, cyclic);
        shape
    }

    /// Builds the tours of the trees with these tops. Returns the other slots, which are on or below a cycle.
    fn build_tour<V: DotStore>(&mut self, nodes: &Nodes<V>, tops: Vec<Slot>) -> Vec<u32> {
        self.tour.resize(self.ids.len());
        let mut reached = alloc::vec![false; self.ids.len()];
        let (mut brackets, mut stack) = (Vec::new(), Vec::new());
        for top in tops {
            stack.push(top);
            while let Some(Slot(slot)) = stack.pop() {
                if core::mem::replace(&mut reached[slot as usize], true) {
                    brackets.push(Bracket::close(slot));
                    continue;
                }
                brackets.push(Bracket::open(slot));
                stack.push(Slot(slot));
                let children = self.below[slot as usize].iter().rev();
                stack.extend(children.map(|(_, child)| slot_of(nodes, Parent::Node(*child))));
            }
            self.tour.build(&brackets);
            brackets.clear();
        }
        (0..).zip(reached).filter(|(_, reached)| !reached).map(|(slot, _)| slot).collect()
    }

    /// Whether the tree was not built for these nodes, as in a delta, which is joined but never read.
    pub(super) fn is_of_part<V: DotStore>(&self, nodes: &Nodes<V>) -> bool {
        self.ids.len().saturating_sub(1) < nodes.len()
    }

    /// Detaches the nodes that are about to move, and all reverted nodes.
    pub(super) fn lift<V: DotStore>(&mut self, nodes: &mut Nodes<V>, touched: &[NodeId]) -> Lifted {
        let mut lifted: SmallVec<NodeId, 1> = touched.iter().chain(self.reverted.keys()).copied().collect();
        lifted.lean_sort_unstable();
        lifted.dedup();
        let lifted = lifted.into_iter().map(|node| (node, self.detach(nodes, node))).collect();
        self.reverted.clear();
        Lifted(lifted)
    }

    /// Attaches the detached nodes that still exist at their new positions. This takes `O(log n)` time for each,
    /// plus the length of each cycle that it breaks.
    pub(super) fn settle<V: DotStore>(&mut self, nodes: &mut Nodes<V>, lifted: Lifted) {
        for (id, slot) in lifted.0.iter().copied() {
            match nodes.get_mut(&id) {
                Some(node) if slot == Slot::NONE => {
                    let slot = self.new_slot(id);
                    node.slot = slot;
                    self.adopt_orphans(nodes, id, slot);
                }
                None if slot != Slot::NONE => self.free_slot(nodes, id, slot),
                _ => {}
            }
        }
        self.attach_all(nodes, lifted.0.into_iter().map(|(node, _)| node).collect());
    }

    fn new_slot(&mut self, id: NodeId) -> Slot {
        if self.ids.is_empty() {
            self.push_slot(); // the root
        }
        let slot = self.free.pop().unwrap_or_else(|| self.push_slot());
        self.ids[slot.0 as usize] = id;
        slot
    }

    fn push_slot(&mut self) -> Slot {
        let slot = self.ids.len() as u32;
        self.ids.push(NO_ID);
        self.below.push(Siblings::default());
        self.tour.resize(self.ids.len());
        self.tour.build(&[Bracket::open(slot), Bracket::close(slot)]);
        Slot(slot)
    }

    /// Gives a new node the children that arrived before it.
    fn adopt_orphans<V: DotStore>(&mut self, nodes: &Nodes<V>, id: NodeId, Slot(slot): Slot) {
        let children = self.orphans.remove(&id).unwrap_or_default();
        for (_, child) in children.iter().rev() {
            self.tour.paste(slot_of(nodes, Parent::Node(*child)).0, Bracket::open(slot));
        }
        self.below[slot as usize] = children;
    }

    /// Releases the slot of a node that no longer exists. Its children become orphans.
    fn free_slot<V: DotStore>(&mut self, nodes: &Nodes<V>, id: NodeId, slot: Slot) {
        let children = core::mem::take(&mut self.below[slot.0 as usize]);
        for (_, child) in children.iter() {
            self.tour.cut(slot_of(nodes, Parent::Node(*child)).0);
        }
        if !children.is_empty() {
            self.orphans.insert(id, children);
        }
        self.free.push(slot);
    }

    /// Attaches detached nodes, and reverts the latest move in each cycle that this would close.
    fn attach_all<V: DotStore>(&mut self, nodes: &Nodes<V>, mut detached: SmallVec<NodeId, 1>) {
        while let Some(node) = detached.pop() {
            let Some((slot, parent, order)) = self.stand(nodes, node) else { continue };
            let above = slot_of(nodes, parent);
            if above == Slot::NONE || !self.position(above).is_in_tree_of(self.position(slot)) {
                self.attach(nodes, (order, node), slot, (parent, above));
                continue;
            }
            let cycle = self.ancestors(nodes, node).skip(1).take_while(|above| *above != node).chain([node]);
            let stamp = |node: &NodeId| latest_move(nodes, *node).map(|(stamp, _)| stamp);
            let last = cycle.max_by_key(stamp).unwrap_or(node);
            if last != node {
                self.detach(nodes, last);
                detached.push(node);
            }
            *self.reverted.entry(last).or_default() += 1;
            detached.push(last);
        }
    }

    fn position(&self, slot: Slot) -> TourPosition {
        self.tour.position(Bracket::open(slot.0))
    }

    /// Returns the slot of a node, if it exists.
    fn slot<V: DotStore>(&self, nodes: &Nodes<V>, node: NodeId) -> Option<Slot> {
        Some(slot_of(nodes, Parent::Node(node))).filter(|slot| *slot != Slot::NONE)
    }

    /// Returns where a node's subtree starts and ends in the tour.
    pub(super) fn extent<V: DotStore>(&self, nodes: &Nodes<V>, node: NodeId) -> Option<[TourPosition; 2]> {
        let Slot(slot) = self.slot(nodes, node)?;
        Some([Bracket::open(slot), Bracket::close(slot)].map(|bracket| self.tour.position(bracket)))
    }

    /// Whether `node` is `above` or one of its descendants.
    pub(super) fn is_below<V: DotStore>(&self, nodes: &Nodes<V>, node: NodeId, above: NodeId) -> bool {
        let found = self.slot(nodes, node).zip(self.extent(nodes, above));
        found.is_some_and(|(slot, [start, end])| (start..end).contains(&self.position(slot)))
    }

    /// Returns where a node is in the tour, if it is a descendant of the root.
    pub(super) fn visible_position<V: DotStore>(
        &self,
        nodes: &Nodes<V>,
        node: NodeId,
    ) -> Option<TourPosition> {
        let position = self.position(self.slot(nodes, node)?);
        position.is_in_tree_of(self.position(Slot::ROOT)).then_some(position)
    }

    /// Returns the visible node with this index in depth-first order.
    pub(super) fn at_row(&self, row: usize) -> Option<NodeId> {
        self.ids.get(self.tour.at_row(Slot::ROOT.0, row.checked_add(1)?)? as usize).copied()
    }

    /// Returns the top of the tree that a node is in, unless that is the root.
    pub(super) fn hidden_top<V: DotStore>(&self, nodes: &Nodes<V>, node: NodeId) -> Option<NodeId> {
        let top = self.tour.at_row(self.slot(nodes, node)?.0, 0)?;
        (Slot(top) != Slot::ROOT).then(|| self.ids[top as usize])
    }

    /// Returns the children of a parent.
    pub(super) fn siblings<V: DotStore>(&self, nodes: &Nodes<V>, parent: Parent) -> &Siblings {
        let siblings = match (parent, slot_of(nodes, parent)) {
            (Parent::Trash, _) => Some(&self.trash),
            (Parent::Node(node), Slot::NONE) => self.orphans.get(&node),
            (_, Slot(slot)) => self.below.get(slot as usize),
        };
        siblings.unwrap_or(&NO_SIBLINGS)
    }

    /// Returns the children of the parent in `slot`.
    fn siblings_mut(&mut self, parent: Parent, slot: Slot) -> &mut Siblings {
        match (parent, slot) {
            (Parent::Trash, _) => &mut self.trash,
            (Parent::Node(node), Slot::NONE) => self.orphans.entry(node).or_default(),
            (_, Slot(slot)) => &mut self.below[slot as usize],
        }
    }

    /// Returns the children of a parent, in order.
    pub(super) fn children<'a, V: DotStore>(
        &'a self,
        nodes: &'a Nodes<V>,
        parent: Parent,
    ) -> impl DoubleEndedIterator<Item = (&'a OrderKey, NodeId)> + use<'a, V> {
        self.siblings(nodes, parent).iter().inspect(|_| count_step()).map(|(order, node)| (order, *node))
    }

    /// Returns a child and the siblings after it. Finding it takes `O(log n)` time.
    pub(super) fn onward<'a, V: DotStore>(
        &'a self,
        nodes: &'a Nodes<V>,
        parent: Parent,
        child: &Sibling,
    ) -> impl Iterator<Item = (&'a OrderKey, NodeId)> + use<'a, V> {
        let siblings = self.siblings(nodes, parent);
        let onward = siblings.iter().skip(siblings.rank(child));
        onward.inspect(|_| count_step()).map(|(order, node)| (order, *node))
    }

    /// Returns the siblings before a child, nearest first. Finding it takes `O(log n)` time.
    pub(super) fn back<'a, V: DotStore>(
        &'a self,
        nodes: &'a Nodes<V>,
        parent: Parent,
        child: Sibling,
    ) -> impl Iterator<Item = NodeId> + use<'a, V> {
        let siblings = self.siblings(nodes, parent);
        let back = siblings.iter().rev().skip(siblings.len() - siblings.rank(&child));
        back.inspect(|_| count_step()).map(|(_, node)| *node)
    }

    /// Returns a node's visible position, or `None` if the node does not exist.
    pub(super) fn standing<V: DotStore>(&self, nodes: &Nodes<V>, node: NodeId) -> Option<(Parent, OrderKey)> {
        self.stand(nodes, node).map(|(_, parent, order)| (parent, order))
    }

    fn stand<V: DotStore>(&self, nodes: &Nodes<V>, id: NodeId) -> Option<(Slot, Parent, OrderKey)> {
        let node = nodes.get(&id)?;
        let (_, _, place) = node.place.latest()?;
        Some(match (self.reverted(id), &place.before) {
            (0, _) => (node.slot, place.parent, place.order.clone()),
            (1, Some(before)) => (node.slot, before.0, before.1.clone()),
            _ => (node.slot, Parent::Root, place.order.clone()),
        })
    }

    pub(super) fn parent<V: DotStore>(&self, nodes: &Nodes<V>, node: NodeId) -> Option<Parent> {
        count_step();
        let (_, place) = latest_move(nodes, node)?;
        Some(match (self.reverted(node), &place.before) {
            (0, _) => place.parent,
            (1, Some(before)) => before.0,
            _ => Parent::Root,
        })
    }

    /// Returns the nodes whose moves were reverted to break a cycle.
    pub(super) fn gave_way(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.reverted.keys().copied()
    }

    /// Returns the reverted ancestors of a node, outermost first.
    pub(super) fn gave_way_above<V: DotStore>(&self, nodes: &Nodes<V>, node: NodeId) -> Vec<NodeId> {
        let above =
            self.reverted.keys().filter(|above| **above != node && self.is_below(nodes, node, **above));
        let mut by_position = SortedMap::new();
        by_position.extend(above.map(|above| (self.extent(nodes, *above), *above)));
        by_position.into_values().collect()
    }

    fn reverted(&self, node: NodeId) -> u8 {
        self.reverted.get(&node).copied().unwrap_or(0)
    }

    /// Iterates over a node and its ancestors. On a cycle, it never ends.
    fn ancestors<V: DotStore>(&self, nodes: &Nodes<V>, node: NodeId) -> impl Iterator<Item = NodeId> {
        core::iter::successors(Some(node), |node| match self.parent(nodes, *node) {
            Some(Parent::Node(parent)) => Some(parent),
            _ => None,
        })
    }

    /// Attaches a node that is in `slot` under the parent that is in `above`.
    fn attach<V: DotStore>(
        &mut self,
        nodes: &Nodes<V>,
        node: Sibling,
        slot: Slot,
        (parent, above): (Parent, Slot),
    ) {
        let siblings = self.siblings_mut(parent, above);
        let left = siblings.rank(&node).checked_sub(1).and_then(|index| siblings.get(index));
        let left = left.map(|(_, left)| slot_of(nodes, Parent::Node(*left)));
        siblings.insert(node);
        if above != Slot::NONE {
            self.tour.paste(slot.0, left.map_or(Bracket::open(above.0), |left| Bracket::close(left.0)));
        }
    }

    /// Detaches a node together with its subtree, and returns its slot.
    fn detach<V: DotStore>(&mut self, nodes: &Nodes<V>, id: NodeId) -> Slot {
        let Some((slot, parent, order)) = self.stand(nodes, id) else {
            return slot_of(nodes, Parent::Node(id));
        };
        let above = slot_of(nodes, parent);
        let siblings = self.siblings_mut(parent, above);
        siblings.remove(&(order, id));
        let is_empty = siblings.is_empty();
        match (parent, above) {
            (Parent::Node(parent), Slot::NONE) if is_empty => drop(self.orphans.remove(&parent)),
            (_, Slot::NONE) => {}
            _ => self.tour.cut(slot.0),
        }
        slot
    }
}

/// Returns the slot of a parent, or `Slot::NONE` if it is the trash or a missing node.
fn slot_of<V: DotStore>(nodes: &Nodes<V>, parent: Parent) -> Slot {
    match parent {
        Parent::Node(node) => nodes.get(&node).map_or(Slot::NONE, |node| node.slot),
        Parent::Root => Slot::ROOT,
        Parent::Trash => Slot::NONE,
    }
}
