//! Finds edits inside a tree node or list element that another replica removed concurrently.
//!
//! Such edits disappear with their parent, so their authors should be told. The edits are still stored: a
//! node in the trash keeps all its content, and a removed element keeps the content that its removal had not
//! seen.

use crdt_core::context::DotRanges;
use crdt_core::dots::DotStore;
use crdt_core::internal::Parent;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::tree::NodeId;
use crdt_core::{Dot, ReplicaId, Span};

use super::ConflictFinder;
use crate::changes::change::{Candidate, Conflict, Rule};
use crate::changes::recorder::{Moved, Recorder};
use crate::graph::derived::Purpose;
use crate::state::container::Container;
use crate::state::nodes::{NodeIdx, NodeRef, View};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::state::tree::TreeState;
use crate::value::{Scalar, id_of};

/// Of a run of overwritten values, this many are looked up to find the removal of their element.
const MAX_REPLACED: usize = 16;

impl ConflictFinder<'_> {
    /// The edits inside the removed nodes of a tree that were concurrent with the removals.
    pub(super) fn removed_node_conflicts(&self, path: &Path, container: &Container) -> Vec<Conflict> {
        let Container::Tree(tree) = container else { return Vec::new() };
        tree.trash().filter_map(|node| Some(self.lost_with(path, tree, node)?.0)).collect()
    }

    /// Whether content is left in one of these removed elements. Its removal must then be looked up.
    pub(super) fn has_content_left(&self, gone: &SortedSet<(Path, Dot)>) -> bool {
        gone.iter().any(|(list, element)| !self.left_in(list, &Name::Item(*element)).is_empty())
    }

    /// Adds the conflicts of this kind that a merge created, in all trees and in the [elements](Self::changed_elements)
    /// that are `gone`.
    pub(super) fn add_new_removed_parent_conflicts(
        &self,
        recorder: &Recorder,
        gone: SortedSet<(Path, Dot)>,
        found: &mut Vec<Conflict>,
    ) {
        let is_new = |dot: &Dot| recorder.new_events().contains(*dot);
        if !gone.is_empty() {
            for (conflict, events) in self.lost_elements(gone) {
                if events.iter().any(is_new) {
                    found.push(conflict);
                }
            }
        }
        let nodes = self.state.nodes();
        for (number, written) in self.changed_trees(recorder) {
            let Some(Container::Tree(tree)) = nodes.get(number).container() else { continue };
            if tree.trash().next().is_none() {
                continue;
            }
            // Something below a removed node changed, or on the way there.
            let path = nodes.path(number);
            let moved = moved_in(recorder, number, tree);
            let changed = moved.iter().chain(&written).copied();
            let removed: SortedSet<NodeId> = changed.filter_map(|node| removed_with(tree, node)).collect();
            for node in removed {
                let Some((conflict, events)) = self.lost_with(&path, tree, node) else { continue };
                let way_is_new = || moved.iter().any(|moved| removed_with(tree, *moved) == Some(node));
                if events.iter().any(is_new) || way_is_new() {
                    found.push(conflict);
                }
            }
        }
    }

    /// The trees in which a merge may have changed something, each with the nodes whose data it has changed.
    fn changed_trees(&self, recorder: &Recorder) -> SortedMap<NodeIdx, SortedSet<NodeId>> {
        let nodes = self.state.nodes();
        let is_tree = |node: NodeIdx| nodes.key(node).ty == ContainerType::Tree;
        let mut trees: SortedMap<NodeIdx, SortedSet<NodeId>> = SortedMap::new();
        for tree in recorder.moved().keys().filter(|node| is_tree(**node)) {
            trees.insert(*tree, SortedSet::new());
        }
        for written in recorder.written() {
            for (data, tree) in nodes.upwards_in_record(written).filter(|(_, parent)| is_tree(*parent)) {
                trees.entry(tree).or_default().extend(nodes.key(data).item_name());
            }
        }
        trees
    }

    /// What the removal of a node removed without having seen it, and the events that wrote it.
    fn lost_with(&self, path: &Path, tree: &TreeState, node: NodeId) -> Option<(Conflict, Vec<Dot>)> {
        let removal = tree.moves(node)?.into_iter().next().filter(|(_, _, to)| *to == Parent::Trash)?.0;
        let all = self.state.graph().unseen_by(removal)?;
        let unseen: Vec<Span> =
            all.into_iter().map(|span| self.state.graph().unaware(span, removal)).collect();
        let unseen: Vec<Span> = unseen.into_iter().filter(|span| span.to > span.after).collect();
        let events: DotRanges = unseen.iter().copied().collect();
        let fragment = self.state.nodes().fragment(&events);
        let part = fragment.root().descendant(path.keys());
        let mut lost: Vec<(Dot, Scalar)> = Vec::new();
        for written in part.into_iter().flat_map(NodeRef::children) {
            if written.key().item_name().and_then(|below| removed_with(tree, below)) == Some(node) {
                written.for_each_dot(&mut |dot| lost.extend(self.written_by(dot).map(|value| (dot, value))));
            }
        }
        let placed = part.and_then(|part| part.container()?.tree()).into_iter().flat_map(TreeState::placed);
        for below in placed.filter(|below| *below != node && removed_with(tree, *below) == Some(node)) {
            let put = tree.moves(below).and_then(|moves| moves.into_iter().next());
            let counts = put.filter(|(dot, _, _)| events.contains(*dot));
            lost.extend(counts.map(|(dot, _, _)| (dot, Scalar::from(id_of(below)))));
        }
        for span in &unseen {
            for (at, text) in self.state.texts().touched_by(&[*span]) {
                if !at.is_list()
                    && node_below(path, &at).and_then(|below| removed_with(tree, below)) == Some(node)
                {
                    lost.push((Dot::new(span.replica, span.to), Scalar::from(text.to_string())));
                }
            }
        }
        self.loss(path, Some(node), removal, lost)
    }

    /// Reports what was lost with a node, an element or a key, and the events that wrote it.
    pub(in crate::changes) fn loss(
        &self,
        path: &Path,
        item: Option<Dot>,
        removal: Dot,
        mut lost: Vec<(Dot, Scalar)>,
    ) -> Option<(Conflict, Vec<Dot>)> {
        let Some(pointer) = self.state.pointer(path) else { return self.loss_in_trash(path, removal, lost) };
        // Derived events are nobody's edits, except for a text that an undo has restored.
        let is_restored = |event: &Dot, value: &Scalar| {
            Purpose::of(event.replica) == Some(Purpose::Reversal)
                && matches!(value, Scalar::Str(_))
                && self.state.is_declared()
        };
        lost.retain(|(event, value)| Purpose::of(event.replica).is_none() || is_restored(event, value));
        lost.lean_sort_unstable_by(|(a, _), (b, _)| b.cmp(a));
        // Two additions to a number by one author are reported as one.
        let mut told: SortedSet<(ReplicaId, String)> = SortedSet::new();
        lost.retain(|(dot, value)| told.insert((dot.replica, value.to_string())));
        let of = |value: Scalar, dot: Dot| Candidate { value, author: dot.replica, stamp: None };
        let events: Vec<Dot> = lost.iter().map(|(dot, _)| *dot).chain([removal]).collect();
        let losers: Vec<Candidate> = lost.into_iter().map(|(dot, value)| of(value, dot)).collect();
        let winner = of(Scalar::Null, removal);
        let conflict = Conflict { item, ..Conflict::new(pointer, Rule::RemovalWins, winner, losers) };
        (!conflict.losers.is_empty()).then_some((conflict, events))
    }

    /// The edits in removed elements of lists that the removals had not seen.
    pub(super) fn removed_element_conflicts(&self) -> impl Iterator<Item = Conflict> {
        let mut elements = SortedSet::new();
        self.state.root().walk(&Path::default(), &mut |path, _, child| {
            if path.is_list() {
                let gone = child.key().item_name().filter(|element| self.is_gone(path, *element));
                elements.extend(gone.map(|element| (path.clone(), element)));
            }
            true
        });
        for text in self.state.texts().paths() {
            elements.extend(text.elements_above().filter(|(list, element)| self.is_gone(list, *element)));
        }
        self.lost_elements(elements).into_iter().map(|(conflict, _)| conflict)
    }

    /// Whether an element is not in its list.
    pub(super) fn is_gone(&self, list: &Path, element: Dot) -> bool {
        self.state.index(list, element).is_none()
    }

    /// The removed elements in which a merge changed something, or that it removed.
    pub(super) fn changed_elements(&self, recorder: &Recorder) -> SortedSet<(Path, Dot)> {
        let nodes = self.state.nodes();
        let mut gone = SortedSet::new();
        let mut add_if_gone = |list: NodeIdx, element: Dot| {
            if View::of(nodes.get(list)).index_of(element).is_none() {
                gone.insert((nodes.path(list), element));
            }
        };
        for written in recorder.written() {
            for (node, list) in nodes.upwards_in_record(written).filter(|(_, parent)| nodes.is_list(*parent))
            {
                if let Some(element) = nodes.key(node).item_name() {
                    add_if_gone(list, element);
                }
            }
        }
        recorder.for_each_element(add_if_gone);
        gone
    }

    /// What was lost with removed elements, each with its events.
    fn lost_elements(&self, elements: SortedSet<(Path, Dot)>) -> Vec<(Conflict, Vec<Dot>)> {
        let lost = elements.into_iter().map(|(list, element)| {
            let left = self.left_in(&list, &Name::Item(element));
            (list, element, left)
        });
        let lost: Vec<_> = lost.filter(|(_, _, left)| !left.is_empty()).collect();
        let removals = self.removals_of(lost.iter().map(|(list, element, _)| (list, *element)));
        let told = lost.into_iter().filter_map(|(list, element, left)| {
            self.loss(&list, Some(element), *removals.get(&element)?, left)
        });
        told.collect()
    }

    /// What is left in a removed element or a deleted key: what the removal had not seen.
    pub(super) fn left_in(&self, parent: &Path, name: &Name) -> Vec<(Dot, Scalar)> {
        let mut left = Vec::new();
        for key in self.state.keys_named(parent, name) {
            left.append(&mut self.left_at(&parent.child(key)));
        }
        left
    }

    /// What is left in one container that was deleted.
    pub(in crate::changes) fn left_at(&self, place: &Path) -> Vec<(Dot, Scalar)> {
        let mut left = Vec::new();
        self.state.for_each_dot_within(place, &mut |dot| {
            // A register that is not shown has no conflict of its own, which would list the write that lost there.
            let beaten = || self.state.is_declared().then(|| self.beaten_value(dot))?;
            left.extend(self.written_by(dot).or_else(beaten).map(|value| (dot, value)))
        });
        for (path, text) in self.state.texts_within(place) {
            if path.is_list() {
                continue;
            }
            let mut last: SortedMap<ReplicaId, Dot> = SortedMap::new();
            for dot in text.dots() {
                last.entry(dot.replica).and_modify(|last| *last = dot.max(*last)).or_insert(dot);
            }
            left.extend(last.into_values().map(|dot| (dot, Scalar::from(text.to_string()))));
        }
        left
    }

    /// Events that wrote earlier contents of an element, one of which its removal has ended.
    fn earlier_contents(&self, list: &Path, element: Dot) -> SortedSet<Dot> {
        let mut replacing = Vec::new();
        for (ty, offset) in [(ContainerType::Register, 0), (ContainerType::Present, 1)] {
            // A string that becomes a text is cleared by the event after its marker.
            let left = self.state.container(list.child(Key::item(element, ty)).keys());
            left.into_iter().for_each(|left| {
                left.for_each_dot(&mut |dot| replacing.push(Dot { seq: dot.seq + offset, ..dot }))
            });
        }
        // An entry of the log names only the last few values that were overwritten before.
        let mut contents = SortedSet::new();
        while let Some(event) = replacing.pop() {
            let replaced = self.state.removals().of(event).into_iter().flat_map(DotRanges::iter_ranges);
            let replaced = replaced.flat_map(|span| span.dots().take(MAX_REPLACED));
            replacing.extend(replaced.filter(|earlier| contents.insert(*earlier)));
        }
        // The event before an element wrote its first content, unless the element is in a run of plain values.
        let next = Dot { seq: element.seq + 1, ..element };
        let is_in_run = self.state.texts().get(list).is_some_and(|order| order.place_of(next).is_some());
        if contents.is_empty() || !is_in_run {
            contents.insert(Dot { seq: element.seq.saturating_sub(1), ..element });
        }
        contents
    }

    /// The events that removed elements; if several removed one element, the greatest.
    fn removals_of<'p>(&self, elements: impl Iterator<Item = (&'p Path, Dot)>) -> SortedMap<Dot, Dot> {
        let held = |(list, element)| {
            self.earlier_contents(list, element).into_iter().map(move |event| (event, element))
        };
        let mut ended: SortedMap<Dot, Dot> = elements.flat_map(held).collect();
        // Forged events may have ended each other, so each is followed only once.
        let (mut removals, mut followed) = (SortedMap::new(), SortedSet::new());
        while !ended.is_empty() {
            let events: DotRanges = ended.keys().copied().collect();
            let mut later = SortedMap::new();
            for (by, all) in self.removals_naming(&events) {
                let of = all.meet(&events).iter_ranges().flat_map(Span::dots).collect::<Vec<Dot>>();
                for element in of.iter().filter_map(|dot| ended.get(dot)) {
                    // What replaced it was ended in turn, or is still there; a removal leaves nothing to end.
                    if self.state.removals().removed().contains(by) {
                        later.extend(followed.insert(by).then_some((by, *element)));
                    } else if self.leaf_of(by).is_none() {
                        let last = removals.entry(*element).or_insert(by);
                        *last = by.max(*last);
                    }
                }
            }
            ended = later;
        }
        removals
    }
}

/// The nodes that a merge moved, or that are elsewhere because others were moved.
fn moved_in(recorder: &Recorder, number: NodeIdx, tree: &TreeState) -> SortedSet<NodeId> {
    let Some(Moved { placed, gave_way }) = recorder.moved().get(&number) else { return SortedSet::new() };
    let now: SortedSet<NodeId> = tree.gave_way().collect();
    let changed = now.difference(gave_way).chain(gave_way.difference(&now));
    placed.iter().chain(changed).copied().collect()
}

/// The removed node that is this node or one above it.
fn removed_with(tree: &TreeState, node: NodeId) -> Option<NodeId> {
    let top = tree.nodes().hidden_top(node)?;
    (tree.parent_of(top)? == Parent::Trash).then_some(top)
}

/// The node of the tree at `tree` through which `path` leads.
fn node_below(tree: &Path, path: &Path) -> Option<NodeId> {
    path.keys().strip_prefix(tree.keys())?.first()?.item_name()
}
