//! Finds the conflicts that [`Doc::conflicts`](crate::Doc::conflicts) and
//! [`Change::conflicts`](crate::Change::conflicts) report.
//!
//! This file covers registers, moves, and edits that survive a concurrent removal. `conflicts/marks.rs`
//! covers rich text, `conflicts/removed_parent.rs` covers edits inside removed tree nodes and list elements,
//! and `conflicts/deleted_key.rs` covers deleted and replaced keys. `conflicts/other_type.rs` covers values that
//! another type hides, `conflicts/resets.rs` counters that were reset twice, and `conflicts/initial.rs` superseded
//! initial content. `moves/conflicts.rs` covers moves to other lists and keys, and `conflicts/same_id.rs` doubled ids.
//! `conflicts/other_variant.rs` covers fields that a variant hides, and `conflicts/started_twice.rs` doubled content.
//! `conflicts/contested.rs` finds those of one change, and `conflicts/last_answer.rs` avoids repeating a scan.
//!
//! Conflicts are derived from the state, so all replicas report the same ones, whatever the order of their
//! merges. A removal leaves only an entry in the removal log. An edit is known to have survived a removal if
//! both removed the same earlier value. A dot that several events removed is called *contested*.
//!
//! [`Change::conflicts`]: crate::Change::conflicts

pub(crate) mod contested;
mod deleted_key;
mod initial;
pub(crate) mod last_answer;
mod marks;
mod other_type;
mod other_variant;
mod removed_parent;
mod removers;
mod resets;
mod same_id;
mod started_twice;

use std::ops::Range;

use crdt_core::context::DotRanges;
use crdt_core::dots::{DotSet, RemovalLog};
use crdt_core::internal::Parent;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::register::LwwRegister;
use crdt_core::{Dot, Hlc, ReplicaId, Span};

use crate::changes::change::{Candidate, Conflict, Rule};
use crate::changes::recorder::{Moved, Recorder};
use crate::graph::derived::Purpose;
use crate::state::State;
use crate::state::container::Container;
use crate::state::leaf::Set;
use crate::state::list::List;
use crate::state::marks::{MarkChanges, Placed};
use crate::state::nodes::{NodeIdx, NodeRef};
use crate::state::path::{ContainerType, Path};
use crate::state::tree::TreeState;
use crate::state::variants::Variant;
use crate::text::Text;
use crate::value::{Scalar, Value, id_of};
use removers::Removers;

/// Finds the conflicts in a state.
#[derive(Debug)]
pub(crate) struct ConflictFinder<'a> {
    pub(super) state: &'a State,
    /// An index of the removal log, which may be out of date.
    removers: Option<&'a Removers>,
}

impl ConflictFinder<'_> {
    /// All conflicts that no later edit has resolved, sorted by path.
    pub(crate) fn all(&self) -> Vec<Conflict> {
        ConflictFinder { state: &self.state.with_trash(), ..*self }.scan()
    }

    fn scan(&self) -> Vec<Conflict> {
        let mut found = Vec::new();
        self.state.root().walk(&Path::default(), &mut |parent, _, child| {
            let Some(container) = child.peek().filter(|container| container.only_event().is_none()) else {
                return true;
            };
            let container = &*container;
            let path = parent.child(child.key().into_owned());
            found.extend(self.move_conflicts(&path, container, None));
            found.extend(self.removed_node_conflicts(&path, container));
            found.extend(self.leaf_conflicts(&path, container, None));
            if Variant::is_key(&child.key()) {
                found.extend(self.variant_conflicts(parent).into_iter().map(|(conflict, _)| conflict));
            }
            true
        });
        for path in self.state.marked_texts() {
            let len = self.state.texts().get(path).map_or(0, Text::len);
            found.extend(self.mark_conflicts(path, 0..len).into_iter().map(|(conflict, _)| conflict));
        }
        found.extend(self.removal_conflicts(&contested_dots(self.state.removals())).0);
        found.extend(self.removed_element_conflicts());
        found.extend(self.deleted_key_conflicts());
        found.extend(self.record_conflicts());
        found.extend(self.type_conflicts());
        found.extend(self.initial_conflicts());
        found.extend(self.same_id_conflicts());
        found.extend(self.start_conflicts());
        sort_by_path(&mut found);
        found
    }

    /// Adds the conflicts that a recorded change created between writes, between moves and between marks.
    #[inline]
    fn add_new_rivals(&self, recorder: &Recorder, found: &mut Vec<Conflict>) {
        let nodes = self.state.nodes();
        let mut rivals = Vec::new();
        for node in recorder.touched() {
            if may_have_rivals(nodes.get(node)) {
                rivals.push(node);
            }
        }
        nodes.sort_by_path(&mut rivals);
        for &node in &rivals {
            if let Some(container) = nodes.get(node).container() {
                found.extend(self.leaf_conflicts(&nodes.path(node), container, Some(recorder.new_events())));
            }
        }
        if !recorder.moved().is_empty() {
            self.add_new_move_conflicts(recorder.moved(), found);
        }
        // The marks of a transaction have seen all others.
        if recorder.new_events().is_empty() {
            return;
        }
        for (text, changes) in recorder.new_marks() {
            found.extend(self.new_mark_conflicts(&nodes.path(text), changes));
        }
    }

    fn add_new_move_conflicts(&self, moved: &SortedMap<NodeIdx, Moved>, found: &mut Vec<Conflict>) {
        let nodes = self.state.nodes();
        let mut with_moves: Vec<NodeIdx> = moved.keys().copied().collect();
        nodes.sort_by_path(&mut with_moves);
        for node in with_moves {
            if let Some(container) = nodes.get(node).container() {
                found.extend(self.move_conflicts(&nodes.path(node), container, moved.get(&node)));
            }
        }
    }

    /// The conflicts of marks in a range of the text at a path, each with the events that made the marks.
    fn mark_conflicts(&self, path: &Path, range: Range<usize>) -> Vec<(Conflict, SortedSet<Dot>)> {
        let found = self.state.texts().get(path).zip(self.state.marks_of(path)).zip(self.state.pointer(path));
        found.map_or_else(Vec::new, |(text, pointer)| {
            marks::conflicts(&pointer, text, self.state.graph(), range)
        })
    }

    /// The conflicts that new marks of the text at a path have with others.
    fn new_mark_conflicts(&self, path: &Path, changes: &MarkChanges) -> Vec<Conflict> {
        let Some(text) = self.state.texts().get(path) else { return Vec::new() };
        let placed: Vec<Placed<'_>> =
            changes.added.iter().filter_map(|made| Placed::new(made, text)).collect();
        let from = placed.iter().map(|placed| placed.start.pos).min().unwrap_or_default();
        let to = placed.iter().map(|placed| placed.end.pos).max().unwrap_or_default();
        let new: DotRanges = placed.iter().map(|placed| placed.dot).collect();
        let found = self.mark_conflicts(path, from..to).into_iter();
        found
            .filter(|(_, dots)| dots.iter().any(|dot| new.contains(*dot)))
            .map(|(conflict, _)| conflict)
            .collect()
    }

    /// The conflicts in a register, disable-wins flag or remove-wins set. With `new_events`, conflicts
    /// between adding and removing are only reported if they involve one of those events.
    fn leaf_conflicts(
        &self,
        path: &Path,
        container: &Container,
        new_events: Option<&DotRanges>,
    ) -> Vec<Conflict> {
        match container {
            // Replicas that create the same text concurrently all write its placeholder, and agree.
            Container::Register(register)
                if register
                    .candidates()
                    .all(|(_, _, value)| matches!(value, Scalar::Str(s) if s.is_empty()))
                    && self.state.is_kept_text(&path.beside(ContainerType::Text)) =>
            {
                Vec::new()
            }
            Container::Register(register) => self
                .last_writer_conflict(path, None, candidates(register, Scalar::clone))
                .into_iter()
                .collect(),
            Container::Counter(counter) => {
                self.reset_conflict(path, counter, new_events).into_iter().collect()
            }
            // An addition always wins here, and a large set need not be searched.
            Container::Set(_) => Vec::new(),
            _ => {
                if let Some(set) = Set::of(container) {
                    let members = new_events.map_or_else(|| set.written(), |events| set.written_by(events));
                    let conflict = |member: &Scalar| {
                        let votes = container.votes(Some(member))?;
                        self.remove_wins_conflict(path, votes, [member.clone(), Scalar::Null], new_events)
                    };
                    return members.into_iter().filter_map(conflict).collect();
                }
                let Some(votes) = container.votes(None) else { return Vec::new() };
                let values = [true, false].map(Scalar::from);
                self.remove_wins_conflict(path, votes, values, new_events).into_iter().collect()
            }
        }
    }

    /// The conflict of adding and removing where removing wins; `values` are the values to report for each.
    fn remove_wins_conflict(
        &self,
        path: &Path,
        (added, removed): &(DotSet, DotSet),
        [of_added, of_removed]: [Scalar; 2],
        new_events: Option<&DotRanges>,
    ) -> Option<Conflict> {
        let all = || added.iter().chain(removed.iter()).map(|(dot, ())| dot);
        if new_events.is_some_and(|new_events| !all().any(|dot| new_events.contains(dot))) {
            return None;
        }
        let of =
            |value: &Scalar, dot: Dot| Candidate { value: value.clone(), author: dot.replica, stamp: None };
        let losers: Vec<Candidate> = added.iter().rev().map(|(dot, ())| of(&of_added, dot)).collect();
        let winner = of(&of_removed, removed.iter().next_back().filter(|_| !losers.is_empty())?.0);
        let path = self.state.pointer(path)?;
        Some(Conflict::new(path, Rule::RemovalWins, winner, losers))
    }

    /// The conflicts of moves in the list or tree at a path; with `moved`, only the new ones.
    fn move_conflicts(&self, path: &Path, container: &Container, moved: Option<&Moved>) -> Vec<Conflict> {
        match container {
            Container::List(list) => {
                let all = || list.moved().collect();
                let elements = moved.map_or_else(all, |moved| moved.placed.clone());
                elements.into_iter().filter_map(|element| self.list_conflict(path, list, element)).collect()
            }
            Container::Tree(tree) => {
                let all = || tree.placed().collect();
                let placed = moved.map_or_else(all, |moved| moved.placed.clone());
                let met = placed.iter().filter_map(|node| self.tree_conflict(path, tree, *node));
                let is_new = |node: &Dot| {
                    moved.is_none_or(|moved| moved.placed.contains(node) || !moved.gave_way.contains(node))
                };
                let cycles =
                    tree.gave_way().filter(is_new).filter_map(|node| self.cycle_conflict(path, tree, node));
                met.chain(cycles).collect()
            }
            _ => Vec::new(),
        }
    }

    fn list_conflict(&self, path: &Path, list: &List, element: Dot) -> Option<Conflict> {
        let moves = list.moves(element).filter(|moves| moves.candidates().nth(1).is_some())?;
        let order: &Text = self.state.texts().get(path)?;
        list.place(order, element).filter(|(_, here)| *here)?;
        let index = |slot: &Dot| list.index_of(order, *slot).map_or(Scalar::Null, |i| Scalar::from(i as i64));
        // An assignment moves an element to where it is, without a time. That is no move that could be lost.
        let is_plain = self.state.container_kind(path, element).is_none();
        let is_meant = |moved: &Candidate| !is_plain || moved.stamp.is_some_and(|stamp| stamp.millis() > 0);
        self.last_writer_conflict(path, Some(element), candidates(moves, index).filter(is_meant))
    }

    fn tree_conflict(&self, path: &Path, tree: &TreeState, node: Dot) -> Option<Conflict> {
        let moves = tree.moves(node).filter(|moves| moves.len() > 1)?;
        self.last_writer_conflict(
            path,
            Some(node),
            moves.into_iter().map(|(dot, at, parent)| moved(dot, at, parent)),
        )
    }

    /// The move that gave way because it would have closed a cycle.
    fn cycle_conflict(&self, path: &Path, tree: &TreeState, node: Dot) -> Option<Conflict> {
        let (dot, stamp, wanted) = tree.moves(node)?.into_iter().next()?;
        let above = match wanted {
            Parent::Node(parent) => tree.path_to_top(parent).take_while(|above| *above != node).collect(),
            Parent::Root | Parent::Trash => Vec::new(),
        };
        let last = |above: Dot| tree.moves(above)?.into_iter().next().map(|(dot, stamp, _)| (stamp, dot));
        let (at, by) = above.into_iter().filter_map(last).max()?;
        let winner = moved(by, at, tree.parent_of(node)?);
        let losers = vec![moved(dot, stamp, wanted)];
        Some(Conflict {
            path: self.state.pointer(path)?,
            mark: None,
            item: Some(node),
            trashed: None,
            rule: Rule::Circle,
            winner,
            losers,
        })
    }

    fn last_writer_conflict(
        &self,
        path: &Path,
        item: Option<Dot>,
        mut all: impl Iterator<Item = Candidate>,
    ) -> Option<Conflict> {
        let winner = all.next()?;
        let losers: Vec<Candidate> = all.filter(|loser| !is_initial(loser.author)).collect();
        if losers.is_empty() {
            return None;
        }
        Some(Conflict {
            path: self.state.pointer(path)?,
            mark: None,
            item,
            trashed: None,
            rule: Rule::Later,
            winner,
            losers,
        })
    }

    /// Finds the edits that survived a concurrent removal. Also returns the `contested` dots that may lead to
    /// more reports.
    fn removal_conflicts(&self, contested: &DotRanges) -> (Vec<Conflict>, DotRanges) {
        let mut unsettled = DotRanges::new();
        let mut found: SortedMap<Dot, Vec<Dot>> = SortedMap::new();
        for ((edit, removal), both) in self.edits_and_removals(contested, &mut unsettled) {
            unsettled.extend(&both);
            found.entry(edit).or_default().push(removal);
        }
        let told = found.into_iter().filter_map(|(edit, removals)| {
            let (path, value) = self.shown_of(edit)?;
            let lost = if path.is_flag() { Scalar::from(false) } else { Scalar::Null };
            let of = |dot: &Dot| Candidate { value: lost.clone(), author: dot.replica, stamp: None };
            Some(Conflict {
                path: self
                    .state
                    .pointer(&path)
                    .filter(|_| self.state.is_in_view(&path) && !self.state.is_overridden(&path))?,
                mark: None,
                item: None,
                trashed: None,
                rule: Rule::EditStays,
                winner: Candidate { value, author: edit.replica, stamp: None },
                losers: removals.iter().rev().map(of).collect(),
            })
        });
        (told.collect(), unsettled)
    }

    /// The entries of the removal log that name any of these dots. Scans the log unless its index is current.
    fn removals_naming(&self, dots: &DotRanges) -> Vec<(Dot, &DotRanges)> {
        match self.removers.filter(|index| index.is_current(self.state.version())) {
            Some(index) => index
                .of(dots)
                .into_iter()
                .filter_map(|by| Some((by, self.state.removals().of(by)?)))
                .collect(),
            None => self.state.removals().iter().filter(|(_, ended)| ended.intersects(dots)).collect(),
        }
    }

    /// Pairs each edit whose value still exists with the concurrent pure removals that removed the same dots.
    /// Dots that two edits removed are added to `unsettled`, because one of those edits may yet be removed.
    fn edits_and_removals(
        &self,
        contested: &DotRanges,
        unsettled: &mut DotRanges,
    ) -> SortedMap<(Dot, Dot), DotRanges> {
        if contested.is_empty() {
            return SortedMap::new();
        }
        let mut all: Vec<(Span, Dot)> = Vec::new();
        for (by, ended) in self.removals_naming(contested) {
            all.extend(ended.meet(contested).iter_ranges().map(|span| (span, by)));
        }
        all.lean_sort_unstable_by_key(|(span, by)| (span.replica, span.after, *by));
        let mut pairs: SortedMap<(Dot, Dot), DotRanges> = SortedMap::new();
        let (mut kinds, mut open) = (SortedMap::new(), Vec::<(Span, Dot)>::new());
        let mut is_edit = |by: Dot| *kinds.entry(by).or_insert_with(|| self.leaf_of(by).is_some());
        for (span, by) in all {
            open.retain(|(other, _)| other.replica == span.replica && other.to > span.after);
            for (with, other) in &open {
                let both = Span { to: span.to.min(with.to), ..span };
                match (is_edit(by), is_edit(*other)) {
                    (true, false) => pairs.entry((by, *other)).or_default().insert_span(both),
                    (false, true) => pairs.entry((*other, by)).or_default().insert_span(both),
                    (true, true) => unsettled.insert_span(both),
                    (false, false) => {}
                }
            }
            open.push((span, by));
        }
        let is_removal = |by: Dot| !self.state.removals().removed().contains(by);
        pairs.retain(|(edit, removal), _| is_removal(*removal) && !self.state.graph().saw(*edit, *removal));
        pairs
    }

    /// The innermost container that holds the value written by an event.
    fn leaf_of(&self, event: Dot) -> Option<(Path, &Container)> {
        let events: DotRanges = core::iter::once(Span::from(event)).collect();
        let written = self.state.nodes().fragment(&events);
        let mut path = Path::default();
        let mut node = written.root();
        // A move is in a list or tree itself, which then has no child here.
        while node.ty().nests() {
            node = node.children().next()?;
            path.push(node.key().into_owned());
        }
        let container = self.state.container(path.keys())?;
        Some((path, container))
    }

    /// What an event wrote, as conflicts report it.
    fn written_by(&self, event: Dot) -> Option<Scalar> {
        self.shown_of(event).map(|(_, value)| value)
    }

    /// What an event wrote to a register, even if a concurrent write has beaten it.
    pub(in crate::changes) fn beaten_value(&self, event: Dot) -> Option<Scalar> {
        let (_, Container::Register(register)) = self.leaf_of(event)? else { return None };
        register.candidates().find(|(other, ..)| *other == event).map(|(.., value)| value.clone())
    }

    /// The write that a register shows in place of that of an event.
    pub(in crate::changes) fn victor_over(&self, event: Dot) -> Option<Dot> {
        let (_, Container::Register(register)) = self.leaf_of(event)? else { return None };
        register.latest().map(|(victor, ..)| victor).filter(|victor| *victor != event)
    }

    /// What an event wrote, as far as it is shown.
    fn shown_of(&self, event: Dot) -> Option<(Path, Scalar)> {
        let (path, container) = self.leaf_of(event)?;
        let winner = |members: Vec<_>| container.winners(members).into_iter().find(|(dot, _)| *dot == event);
        let value = match container {
            Container::Flag(flag) => Scalar::from(flag.is_enabled()),
            Container::Set(set) => set.member_of(event)?.clone(),
            Container::Counter(counter) => Scalar::from(counter.get()),
            Container::Values(register) => register.candidates().find(|(dot, _)| *dot == event)?.1.clone(),
            _ => {
                let events = DotRanges::from_iter([crdt_core::Span::from(event)]);
                winner(Set::of(container).map(|set| set.written_by(&events)).unwrap_or_default())?.1
            }
        };
        Some((path, value))
    }
}

/// Whether a container may hold concurrent writes of which one has lost.
fn may_have_rivals(node: NodeRef<'_>) -> bool {
    match node.ty() {
        ContainerType::Register => node.container().is_some_and(|register| register.only_event().is_none()),
        ty => ty == ContainerType::Counter || ty.is_remove_wins(),
    }
}

fn candidates<T: Clone + PartialEq + core::fmt::Debug>(
    register: &LwwRegister<T>,
    value: impl Fn(&T) -> Scalar,
) -> impl Iterator<Item = Candidate> {
    let of = move |(dot, stamp, at): (Dot, Hlc, &T)| Candidate {
        value: value(at),
        author: dot.replica,
        stamp: Some(stamp),
    };
    register.candidates().map(of)
}

/// A move of a node: the id of the parent as in the rows of the tree, `top`, or null for a removal.
fn moved(dot: Dot, stamp: Hlc, parent: Parent) -> Candidate {
    let value = match parent {
        Parent::Root => Scalar::from("top"),
        Parent::Trash => Scalar::Null,
        Parent::Node(node) => Scalar::from(id_of(node)),
    };
    Candidate { value, author: dot.replica, stamp: Some(stamp) }
}

/// Whether a replica is the author of initial content or of a default, which is meant to lose against every edit.
fn is_initial(author: ReplicaId) -> bool {
    matches!(Purpose::of(author), Some(Purpose::Initial | Purpose::Withdrawal | Purpose::Default))
}

/// A value as a candidate shows it. A map or list becomes a string of JSON.
pub(super) fn as_scalar(value: Value) -> Scalar {
    match value {
        Value::Scalar(scalar) => scalar,
        container => container.to_string().into(),
    }
}

/// All dots that more than one event has removed. Scans the removal log.
fn contested_dots(removals: &RemovalLog) -> DotRanges {
    RemovalLog::default().ended_twice(&DotRanges::new(), removals)
}

/// Sorts conflicts by path, keeping the order of those with the same path.
fn sort_by_path(conflicts: &mut [Conflict]) {
    conflicts.lean_sort_by(|a, b| a.path.cmp(&b.path));
}
