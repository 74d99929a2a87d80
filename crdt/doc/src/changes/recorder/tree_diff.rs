//! [`TreeDiff`]: computes what a transaction or merge changed in a tree.
//!
//! Siblings are sorted by order keys, and a node keeps its parent and key until it is moved. It is therefore
//! enough to record the old positions of the touched nodes, as [`ListDiff`](super::list_diff::ListDiff) does
//! for lists.

use crdt_core::Dot;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::internal::{OrderKey, Parent, Sibling};
use crdt_core::tree::{NodeId, Tree};

use super::common;
use super::list_diff::Splice;
use crate::changes::change::TreePatch;
use crate::value::Value;

/// The positions of the touched nodes of a tree before a change.
#[derive(Clone, Debug)]
pub(super) struct TreeDiff {
    /// Whether any node was shown.
    pub(super) was_shown: bool,
    /// The old place of each touched node, if it existed. Nodes whose last move was ignored are here from the start,
    /// because any change may affect them; all others were where they had been put.
    at: SortedMap<NodeId, Option<(Parent, OrderKey)>>,
}

impl TreeDiff {
    /// The state before a change of a tree, if there is one.
    pub(super) fn new(tree: Option<&Tree<()>>) -> Self {
        let gave_way = |tree: &Tree<()>| tree.gave_way().map(|node| (node, tree.standing(node))).collect();
        TreeDiff {
            was_shown: tree.is_some_and(|tree| tree.child_count(None) > 0),
            at: tree.map(gave_way).unwrap_or_default(),
        }
    }

    /// Records where nodes are before they are moved; the first record of each counts.
    pub(super) fn note(&mut self, tree: Option<&Tree<()>>, nodes: impl Iterator<Item = NodeId>) {
        for node in nodes {
            self.at.entry(node).or_insert_with(|| tree?.put_last(node));
        }
    }

    /// Where a node was.
    fn stood(&self, now: &Tree<()>, node: NodeId) -> Option<(Parent, OrderKey)> {
        self.at.get(&node).cloned().unwrap_or_else(|| now.put_last(node))
    }

    /// The patches from this state to the current tree; `came` collects the new nodes. Takes `O(log n)` time
    /// for each touched or new node.
    pub(super) fn patches(
        &self,
        now: &Tree<()>,
        came: &mut SortedSet<Dot>,
        data: impl Fn(NodeId) -> Value,
    ) -> Vec<TreePatch> {
        let gave_way = || now.gave_way().filter(|node| !self.at.contains_key(node));
        let touched = || self.at.keys().copied().chain(gave_way());
        let mut before =
            OldTree { diff: self, now, nearest_touched: now.nearest_of(touched()), shown: SortedMap::new() };
        let depth = |place: Parent| match place {
            Parent::Root => Some(0),
            Parent::Trash => None,
            Parent::Node(node) => Some(now.depth(node)? + 1),
        };
        // The visible places, from the top down, with what was removed and inserted at each.
        let mut places: SortedMap<(usize, Parent), Vec<(Sibling, bool)>> = SortedMap::new();
        let mut removed = Vec::new();
        for node in touched() {
            let (stood, stands) = (self.stood(now, node), now.standing(node));
            if stood == stands {
                continue;
            }
            let stands = stands.and_then(|(parent, order)| Some(((depth(parent)?, parent), order)));
            let stood = stood.filter(|(parent, _)| before.shows(*parent));
            // What was below a removed node was removed with it.
            let stood = stood.and_then(|(parent, order)| Some(((depth(parent)?, parent), order)));
            if stood.is_some() && stands.is_none() {
                removed.push(TreePatch::Remove { node });
            }
            for (at, has_come) in [(stood, false), (stands, true)] {
                if let Some((place, order)) = at {
                    places.entry(place).or_default().push(((order, node), has_come));
                }
            }
        }
        let (mut patches, mut moved) = (Vec::new(), SortedSet::new());
        while let Some(((depth, place), mut changed)) = places.pop_first() {
            changed.lean_sort_unstable();
            let parent = match place {
                Parent::Node(node) => Some(node),
                Parent::Root | Parent::Trash => None,
            };
            let mut splices = Vec::new();
            for (sibling @ (_, node), has_come) in &changed {
                let index = now.rank(place, sibling);
                Splice::add(&mut splices, index, (!has_come).then_some(*node), has_come.then_some(*node));
            }
            // Nodes that are still to be removed, and precede the place of the next new one.
            let mut waiting = SortedSet::new();
            for Splice { index, gone, come } in splices {
                let mut stays = common(&gone, &come).into_iter().peekable();
                let mut gone = gone.into_iter();
                for (index, node) in (index..).zip(come) {
                    if stays.next_if_eq(&node).is_some() {
                        let passed = gone.by_ref().take_while(|other| *other != node);
                        waiting.extend(passed.filter(|other| !moved.contains(other)));
                        continue;
                    }
                    waiting.remove(&node);
                    let index = index + waiting.len();
                    if before.shows(Parent::Node(node)) {
                        moved.insert(node);
                        patches.push(TreePatch::Move { node, parent, index });
                    } else {
                        came.insert(node);
                        patches.push(TreePatch::Create { node, parent, index, data: data(node) });
                        // Everything below it is created with it.
                        let below = Parent::Node(node);
                        let come = now.siblings(below).map(|sibling| (sibling, true));
                        places.insert((depth + 1, below), come.collect());
                    }
                }
                waiting.extend(gone.filter(|other| !moved.contains(other)));
            }
        }
        patches.extend(removed);
        patches
    }
}

/// The tree before a change. It equals the current tree, except for the positions of the touched nodes.
struct OldTree<'a, F> {
    diff: &'a TreeDiff,
    now: &'a Tree<()>,
    /// Finds the nearest touched node at or above a node of the current tree.
    nearest_touched: F,
    /// The answers so far.
    shown: SortedMap<NodeId, bool>,
}

impl<F: Fn(NodeId) -> Option<NodeId>> OldTree<'_, F> {
    /// Whether a place was visible. The way up skips the nodes that have not moved.
    fn shows(&mut self, mut place: Parent) -> bool {
        let mut way = Vec::new();
        let was_shown = loop {
            let Parent::Node(node) = place else { break place == Parent::Root };
            if let Some(known) = self.shown.get(&node) {
                break *known;
            }
            way.push(node);
            let next = match (self.nearest_touched)(node) {
                Some(touched) => touched,
                None if self.now.contains(node) => break true,
                None => self.now.hidden_top(node).unwrap_or(node),
            };
            let Some((parent, _)) = self.diff.stood(self.now, next) else { break false };
            place = parent;
        };
        self.shown.extend(way.into_iter().map(|node| (node, was_shown)));
        was_shown
    }
}
