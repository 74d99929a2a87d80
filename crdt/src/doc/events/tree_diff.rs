//! [`TreeDiff`]: computes what a transaction or merge changed in a tree.
//!
//! Siblings are sorted by order keys, and a node keeps its parent and key until it is moved. It is therefore
//! enough to record the old positions of the touched nodes, as [`ListDiff`](super::list_diff::ListDiff) does
//! for lists.

use std::collections::{BTreeMap, BTreeSet};

use crate::clock::id::Dot;
use crate::types::tree::{NodeId, OrderKey, Parent, Sibling, Tree};
use crate::util::sorted_map::collect_small;

use super::list_diff::Splice;
use super::recorder::common;
use crate::doc::{TreePatch, Value};

/// The positions of the touched nodes of a tree before a change.
#[derive(Clone, Debug)]
pub(in crate::doc) struct TreeDiff {
    /// Whether any node was shown.
    pub(in crate::doc) was_shown: bool,
    /// The old place of each touched node, if it existed. Nodes whose last move was ignored are here from the start,
    /// because any change may affect them; all others were where they had been put.
    at: BTreeMap<NodeId, Option<(Parent, OrderKey)>>,
}

impl TreeDiff {
    /// The state before a change of a tree, if there is one.
    pub(in crate::doc) fn new(tree: Option<&Tree<()>>) -> Self {
        let gave_way =
            |tree: &Tree<()>| collect_small(tree.gave_way().map(|node| (node, tree.standing(node))));
        TreeDiff {
            was_shown: tree.is_some_and(|tree| tree.child_count(None) > 0),
            at: tree.map(gave_way).unwrap_or_default(),
        }
    }

    /// Records where nodes are before they are moved; the first record of each counts.
    pub(in crate::doc) fn note(&mut self, tree: Option<&Tree<()>>, nodes: impl Iterator<Item = NodeId>) {
        for node in nodes {
            self.at.entry(node).or_insert_with(|| tree?.put_last(node));
        }
    }

    /// Where a node was.
    fn stood(&self, now: &Tree<()>, node: NodeId) -> Option<(Parent, OrderKey)> {
        self.at.get(&node).cloned().unwrap_or_else(|| now.put_last(node))
    }

    /// The patches from this state to the current tree; `came` collects the new nodes. Costs the touched and new
    /// nodes and those above them.
    pub(in crate::doc) fn patches(
        &self,
        now: &Tree<()>,
        came: &mut BTreeSet<Dot>,
        data: impl Fn(NodeId) -> Value,
    ) -> Vec<TreePatch> {
        let mut before = Depths::new(|node| Some(self.stood(now, node)?.0));
        let mut after = Depths::new(|node| now.stands_below(node));
        // The visible places, from the top down, with what was removed and inserted at each.
        let mut places: BTreeMap<(usize, Parent), Vec<(Sibling, bool)>> = BTreeMap::new();
        let mut removed = Vec::new();
        let gave_way = now.gave_way().filter(|node| !self.at.contains_key(node));
        for node in self.at.keys().copied().chain(gave_way) {
            let (stood, stands) = (self.stood(now, node), now.standing(node));
            if stood == stands {
                continue;
            }
            let stands = stands.and_then(|(parent, order)| Some(((after.of(parent)?, parent), order)));
            let stood = stood.filter(|(parent, _)| before.of(*parent).is_some());
            // What was below a removed node was removed with it.
            let stood = stood.and_then(|(parent, order)| Some(((after.of(parent)?, parent), order)));
            if stood.is_some() && stands.is_none() {
                removed.push(TreePatch::Remove { node });
            }
            for (at, has_come) in [(stood, false), (stands, true)] {
                if let Some((place, order)) = at {
                    places.entry(place).or_default().push(((order, node), has_come));
                }
            }
        }
        let (mut patches, mut moved) = (Vec::new(), BTreeSet::new());
        while let Some(((depth, place), mut changed)) = places.pop_first() {
            changed.sort_unstable();
            let parent = match place {
                Parent::Node(node) => Some(node),
                Parent::Root | Parent::Trash => None,
            };
            let mut splices = Vec::new();
            let ranks = now.ranks(place, changed.iter().map(|(sibling, _)| sibling));
            for (((_, node), has_come), index) in changed.iter().zip(ranks) {
                Splice::add(&mut splices, index, (!has_come).then_some(*node), has_come.then_some(*node));
            }
            // Nodes that are still to be removed, and precede the place of the next new one.
            let mut waiting = BTreeSet::new();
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
                    if before.of(Parent::Node(node)).is_some() {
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

/// The depths of places in a tree, where `above` gives the parent of a node.
struct Depths<F> {
    above: F,
    /// For each node, the depth of the place right below it; `None` if the way up does not end at the top.
    known: BTreeMap<NodeId, Option<usize>>,
}

impl<F: Fn(NodeId) -> Option<Parent>> Depths<F> {
    fn new(above: F) -> Self {
        Depths { above, known: BTreeMap::new() }
    }

    /// The depth of a place, if it is visible. Each node on the way up is visited once, however many places are asked
    /// for.
    fn of(&mut self, place: Parent) -> Option<usize> {
        let (mut way, mut place) = (Vec::new(), Some(place));
        let top = loop {
            match place {
                Some(Parent::Root) => break Some(0),
                Some(Parent::Trash) | None => break None,
                Some(Parent::Node(node)) => {
                    if let Some(known) = self.known.get(&node) {
                        break *known;
                    }
                    way.push(node);
                    place = (self.above)(node);
                }
            }
        };
        way.into_iter().rev().fold(top, |above, node| {
            let depth = above.map(|above| above + 1);
            self.known.insert(node, depth);
            depth
        })
    }
}
