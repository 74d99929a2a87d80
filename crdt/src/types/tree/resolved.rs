//! Resolves each node's replicated position into the visible tree. The resulting [`ResolvedTree`] is a pure
//! function of those positions, and is updated incrementally.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use smallvec::{SmallVec, smallvec};

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::hlc::Hlc;
use crate::clock::id::Dot;
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotMap, DotStore, ImplicitKey};
use crate::types::register::LwwRegister;
use crate::util::sorted_map::SortedMap;

use super::fractional_index::OrderKey;
use super::{NodeId, Parent, Place, Sibling};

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
    /// No node. It is the parent slot of nodes at the root, in the trash, or under a missing node.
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
/// Each node has a slot, so that walking up or down needs no search.
#[derive(Clone, Debug, Default)]
pub(super) struct ResolvedTree {
    /// For each slot, the slot of the node's parent.
    above: Vec<Slot>,
    /// For each slot, the node's children.
    below: Vec<Siblings>,
    /// The slots of removed nodes, for reuse.
    free: Vec<Slot>,
    root: Siblings,
    trash: Siblings,
    /// The children of nodes that are missing. No entry is empty.
    orphans: BTreeMap<NodeId, Siblings>,
    /// How often a node's move was reverted to break a cycle: once means its previous position, twice the
    /// root.
    reverted: BTreeMap<NodeId, u8>,
}

/// Nodes that were detached from the tree, with their slots.
pub(super) struct Lifted(SmallVec<[(NodeId, Slot); 1]>);

/// The number of ancestors to walk before trying the slower checks for a cycle.
const NEAR: usize = 64;

/// The largest subtree that is counted, as a shortcut, before walking to the root.
const FEW_BELOW: usize = 8;

type Siblings = SortedMap<Sibling, ()>;

impl ResolvedTree {
    /// Builds the tree from the nodes' positions, in `O(n log n)` time.
    pub(super) fn of<V: DotStore>(nodes: &mut Nodes<V>) -> ResolvedTree {
        let (mut all, mut slots) = (Vec::with_capacity(nodes.len()), 0);
        nodes.each_mut(|id, node| {
            node.slot = Slot(slots);
            slots += 1;
            let place = node.place.latest().map(|(_, _, place)| place);
            all.extend(place.map(|place| (place.parent, place.order.clone(), *id, node.slot.0)));
        });
        all.sort_unstable();
        let (above, below) = (alloc::vec![Slot::NONE; nodes.len()], Vec::new());
        let mut shape = ResolvedTree { above, below, ..ResolvedTree::default() };
        shape.below.resize_with(nodes.len(), Siblings::default);
        for stand in all.chunk_by_mut(|a, b| a.0 == b.0) {
            let above = slot_of(nodes, stand[0].0);
            let below = stand.iter_mut().map(|(_, order, node, _)| ((core::mem::take(order), *node), ()));
            *shape.siblings_mut(stand[0].0, above) = Siblings::from_sorted(below.collect());
            stand.iter().for_each(|(.., slot)| shape.above[*slot as usize] = above);
        }
        let candidates = shape.cyclic_nodes(nodes);
        shape.break_cycles(nodes, candidates);
        shape
    }

    /// Whether the tree was not built for these nodes, as in a delta, which is joined but never read.
    pub(super) fn is_of_part<V: DotStore>(&self, nodes: &Nodes<V>) -> bool {
        self.above.len() < nodes.len()
    }

    /// Returns the nodes that are on or below a cycle, with their slots.
    fn cyclic_nodes<V: DotStore>(&self, nodes: &Nodes<V>) -> Vec<(NodeId, Slot)> {
        let without_place = nodes.iter().filter(|(_, node)| node.place.is_bottom()).map(|(node, _)| node);
        let tops = self.orphans.keys().chain(without_place).map(|node| Parent::Node(*node));
        let mut open: Vec<Parent> = tops.chain([Parent::Root, Parent::Trash]).collect();
        let mut reached = Vec::with_capacity(nodes.len());
        while let Some(parent) = open.pop() {
            for (_, node) in self.children(nodes, parent) {
                reached.push(node);
                open.push(Parent::Node(node));
            }
        }
        if reached.len() == nodes.len() {
            return Vec::new();
        }
        reached.sort_unstable();
        let on_cycle = |(node, _): &(NodeId, Slot)| reached.binary_search(node).is_err();
        nodes.iter().map(|(id, node)| (*id, node.slot)).filter(on_cycle).collect()
    }

    /// Detaches the nodes that are about to move, and all reverted nodes.
    pub(super) fn lift<V: DotStore>(&mut self, nodes: &mut Nodes<V>, touched: &[NodeId]) -> Lifted {
        let mut lifted: SmallVec<[NodeId; 1]> = touched.iter().chain(self.reverted.keys()).copied().collect();
        lifted.sort_unstable();
        lifted.dedup();
        let lifted = lifted.into_iter().map(|node| (node, self.detach(nodes, node))).collect();
        self.reverted.clear();
        Lifted(lifted)
    }

    /// Attaches the detached nodes that still exist at their new positions. `O(nodes · (depth + log n))`.
    pub(super) fn settle<V: DotStore>(&mut self, nodes: &mut Nodes<V>, mut lifted: Lifted) {
        for (id, slot) in &mut lifted.0 {
            match nodes.get_mut(id) {
                Some(node) if *slot == Slot::NONE => {
                    let below = self.orphans.remove(id).unwrap_or_default();
                    *slot = self.new_slot();
                    node.slot = *slot;
                    self.set_parent_slots(nodes, &below, *slot);
                    self.below[slot.0 as usize] = below;
                }
                None if *slot != Slot::NONE => {
                    let went = core::mem::take(slot);
                    let below = core::mem::take(&mut self.below[went.0 as usize]);
                    self.free.push(went);
                    self.set_parent_slots(nodes, &below, Slot::NONE);
                    if !below.is_empty() {
                        self.orphans.insert(*id, below);
                    }
                }
                _ => {}
            }
        }
        lifted.0.iter().for_each(|(node, _)| self.attach(nodes, *node));
        // A leaf cannot be on a cycle.
        let has_below = |slot: Slot| self.below.get(slot.0 as usize).is_some_and(|below| !below.is_empty());
        let candidates = lifted.0.into_iter().filter(|(_, slot)| has_below(*slot)).collect();
        self.break_cycles(nodes, candidates);
    }

    fn new_slot(&mut self) -> Slot {
        self.free.pop().unwrap_or_else(|| {
            self.above.push(Slot::NONE);
            self.below.push(Siblings::default());
            Slot(self.above.len() as u32 - 1)
        })
    }

    /// Sets the parent slot of these children.
    fn set_parent_slots<V: DotStore>(&mut self, nodes: &Nodes<V>, below: &Siblings, above: Slot) {
        for child in below.keys().filter_map(|(_, child)| nodes.get(child)) {
            self.above[child.slot.0 as usize] = above;
        }
    }

    /// Whether a root is only a few steps above the node, which is the common case.
    fn is_near_root(&self, slot: Slot) -> bool {
        let above = |slot: &Slot| self.above.get(slot.0 as usize).copied();
        core::iter::successors(Some(slot), above).take(NEAR).last() == Some(Slot::NONE)
    }

    fn break_cycles<V: DotStore>(&mut self, nodes: &Nodes<V>, mut candidates: Vec<(NodeId, Slot)>) {
        // Nodes that are known to reach a root, so that each path is walked only once.
        let mut safe = BTreeSet::new();
        while let Some((node, slot)) = candidates.pop() {
            if self.is_near_root(slot) || self.has_small_subtree(nodes, node) {
                continue;
            }
            if let Some(last) = self.last_on_cycle(nodes, node, &safe) {
                let its_slot = self.detach(nodes, last);
                *self.reverted.entry(last).or_default() += 1;
                self.attach(nodes, last);
                candidates.extend([(node, slot), (last, its_slot)]);
            } else if !candidates.is_empty() {
                let way: Vec<NodeId> =
                    self.ancestors(nodes, node).take_while(|node| !safe.contains(node)).collect();
                safe.extend(way);
            }
        }
    }

    /// Whether a node's subtree is small, which proves that it is not on a cycle. Most subtrees are, and
    /// counting one is cheaper than walking to the root.
    fn has_small_subtree<V: DotStore>(&self, nodes: &Nodes<V>, node: NodeId) -> bool {
        let mut below: SmallVec<[NodeId; FEW_BELOW]> = smallvec![node];
        let mut seen = 0;
        while let Some(node) = below.get(seen) {
            let children = self.children(nodes, Parent::Node(*node));
            below.extend(children.take(FEW_BELOW + 1).map(|(_, child)| child));
            if below.len() > FEW_BELOW {
                return false;
            }
            seen += 1;
        }
        true
    }

    /// Returns the children of a parent, if it can have any.
    fn siblings<V: DotStore>(&self, nodes: &Nodes<V>, parent: Parent) -> Option<&Siblings> {
        match (parent, slot_of(nodes, parent)) {
            (Parent::Root, _) => Some(&self.root),
            (Parent::Trash, _) => Some(&self.trash),
            (Parent::Node(node), Slot::NONE) => self.orphans.get(&node),
            (_, Slot(slot)) => self.below.get(slot as usize),
        }
    }

    /// Returns the children of the parent in `slot`.
    fn siblings_mut(&mut self, parent: Parent, slot: Slot) -> &mut Siblings {
        match (parent, slot) {
            (Parent::Root, _) => &mut self.root,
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
        let siblings = self.siblings(nodes, parent).into_iter().flat_map(SortedMap::keys);
        siblings.inspect(|_| count_passed()).map(|(order, node)| (order, *node))
    }

    /// Returns a child and the siblings after it. Finding it takes `O(log n)` time.
    pub(super) fn onward<'a, V: DotStore>(
        &'a self,
        nodes: &'a Nodes<V>,
        parent: Parent,
        child: &Sibling,
    ) -> impl Iterator<Item = (&'a OrderKey, NodeId)> + use<'a, V> {
        let siblings = self.siblings(nodes, parent).map(|siblings| siblings.onward(child));
        siblings.into_iter().flatten().inspect(|_| count_passed()).map(|((order, node), ())| (order, *node))
    }

    #[cfg(feature = "doc")]
    /// Returns the siblings before a child, nearest first. Finding it takes `O(log n)` time.
    pub(super) fn back<'a, V: DotStore>(
        &'a self,
        nodes: &'a Nodes<V>,
        parent: Parent,
        child: Sibling,
    ) -> impl Iterator<Item = NodeId> + use<'a, V> {
        let siblings =
            self.siblings(nodes, parent).and_then(|siblings| Some((siblings.keys().next()?, siblings)));
        let up_to = siblings.map(|(first, siblings)| siblings.range(first.clone()..=child).rev());
        up_to.into_iter().flatten().skip(1).inspect(|_| count_passed()).map(|((_, node), ())| *node)
    }

    #[cfg(feature = "doc")]
    /// Returns the index of each of the sorted `children` among its siblings.
    pub(super) fn ranks<'a, V: DotStore>(
        &'a self,
        nodes: &'a Nodes<V>,
        parent: Parent,
        children: impl Iterator<Item = &'a Sibling> + 'a,
    ) -> impl Iterator<Item = usize> + 'a {
        self.siblings(nodes, parent).map(|siblings| siblings.ranks(children)).into_iter().flatten()
    }

    pub(super) fn child_count<V: DotStore>(&self, nodes: &Nodes<V>, parent: Parent) -> usize {
        self.siblings(nodes, parent).map_or(0, SortedMap::len)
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
        let (_, place) = latest_move(nodes, node)?;
        Some(match (self.reverted(node), &place.before) {
            (0, _) => place.parent,
            (1, Some(before)) => before.0,
            _ => Parent::Root,
        })
    }

    #[cfg(feature = "doc")]
    /// Returns the nodes whose moves were reverted to break a cycle.
    pub(super) fn gave_way(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.reverted.keys().copied()
    }

    /// Returns the reverted ancestors of a node, nearest first. Takes `O(depth)` time if any node was
    /// reverted.
    pub(super) fn gave_way_above<V: DotStore>(
        &self,
        nodes: &Nodes<V>,
        node: NodeId,
    ) -> impl Iterator<Item = NodeId> {
        let above = self.ancestors(nodes, node).skip(1).filter(|above| self.reverted(*above) > 0);
        above.take(self.reverted.len())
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

    /// Returns the most recently moved node on the cycle at or above `node`, or `None` if there is no cycle.
    /// Source: R. Brent, "An improved Monte Carlo factorization algorithm", 1980.
    fn last_on_cycle<V: DotStore>(
        &self,
        nodes: &Nodes<V>,
        node: NodeId,
        safe: &BTreeSet<NodeId>,
    ) -> Option<NodeId> {
        // On a cycle, the remembered node recurs once the doubling interval reaches the cycle's length.
        let (mut remembered, mut power, mut steps) = (node, 1, 0);
        for at in self.ancestors(nodes, node).skip(1).take_while(|at| !safe.contains(at)) {
            steps += 1;
            if at == remembered {
                let cycle = self.ancestors(nodes, at).take(steps);
                return cycle.max_by_key(|node| latest_move(nodes, *node).map(|(stamp, _)| stamp));
            }
            if steps == power {
                (remembered, power, steps) = (at, power * 2, 0);
            }
        }
        None
    }

    fn attach<V: DotStore>(&mut self, nodes: &Nodes<V>, node: NodeId) {
        let Some((slot, parent, order)) = self.stand(nodes, node) else { return };
        let above = slot_of(nodes, parent);
        self.above[slot.0 as usize] = above;
        self.siblings_mut(parent, above).insert((order, node), ());
    }

    /// Detaches a node together with its subtree, and returns its slot.
    fn detach<V: DotStore>(&mut self, nodes: &Nodes<V>, id: NodeId) -> Slot {
        let Some((slot, parent, order)) = self.stand(nodes, id) else {
            return slot_of(nodes, Parent::Node(id));
        };
        let above = core::mem::replace(&mut self.above[slot.0 as usize], Slot::NONE);
        let siblings = self.siblings_mut(parent, above);
        siblings.remove(&(order, id));
        if siblings.is_empty() {
            *siblings = Siblings::default(); // frees its memory
            if let (Parent::Node(parent), Slot::NONE) = (parent, above) {
                self.orphans.remove(&parent);
            }
        }
        slot
    }
}

/// Counts a visited sibling, so that tests can check the cost of an operation.
fn count_passed() {
    #[cfg(all(test, feature = "doc"))]
    PASSED.set(PASSED.get() + 1);
}

#[cfg(all(test, feature = "doc"))]
std::thread_local! {
    pub(crate) static PASSED: core::cell::Cell<u64> = const { core::cell::Cell::new(0) };
}

/// Returns the slot of a parent, or `Slot::NONE` if it is not an existing node.
fn slot_of<V: DotStore>(nodes: &Nodes<V>, parent: Parent) -> Slot {
    match parent {
        Parent::Node(node) => nodes.get(&node).map_or(Slot::NONE, |node| node.slot),
        Parent::Root | Parent::Trash => Slot::NONE,
    }
}
