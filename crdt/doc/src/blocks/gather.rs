//! Brings the lines of each container together, so that it is shown once.
//!
//! A merge can put foreign lines between those of a container. Usually two users have inserted at one place, one inside
//! the container and one outside, and the order of their lines means nothing. The container then stays with its oldest
//! line, and its other lines go there.
//!
//! The order does mean something where a user has split a list, or has wrapped lines between which another user was
//! inserting. [`Gatherer::keep_order`] deals with that first.

use std::cmp::Ordering;
use std::ops::Range;

use crdt_core::Hlc;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedMap;

use super::containers::{Containers, Path};
use super::format::{AT, BLOCK, FAMILY, PARENTS, split_field_key};
use super::lines::Line;
use super::pieces::{Head, Kind, Piece};
use super::view::View;
use crate::state::marks::{Rank, winners};

/// A line, and the containers in which it is shown.
pub(super) struct Entry {
    pub(super) line: usize,
    pub(super) path: Path,
    /// The container that the line names as its parent.
    pub(super) parent: Option<usize>,
    /// Whether it has been brought to an outer container. Its place there says nothing about the inner ones.
    is_fetched: bool,
}

impl Entry {
    /// An entry that has no path yet.
    pub(super) fn new(line: usize, parent: Option<usize>) -> Entry {
        Entry { line, path: Path::new(), parent, is_fetched: false }
    }

    fn container(&self, depth: usize) -> Option<usize> {
        self.path.get(depth).copied()
    }
}

/// The runs of entries that are in one container at this depth, each with that container.
fn runs(entries: &[Entry], depth: usize) -> Vec<(usize, Range<usize>)> {
    let mut runs: Vec<(usize, Range<usize>)> = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let Some(container) = entry.container(depth) else { continue };
        match runs.last_mut() {
            Some((last, run)) if *last == container && run.end == index => run.end += 1,
            _ => runs.push((container, index..index + 1)),
        }
    }
    runs
}

/// When a line came into a container, and when it was last moved.
#[derive(Default)]
struct Times {
    arrived: Hlc,
    moved: Hlc,
}

/// The index of an entry, and whether a line goes before it, in its place or behind it.
type Place = (usize, Ordering);

pub(super) fn gather(
    entries: &mut [Entry],
    containers: &mut Containers<'_>,
    lines: &[Line],
    pieces: &[Piece],
    view: View<'_>,
) {
    let is_seen = vec![false; containers.all().len()];
    Gatherer { containers, lines, pieces, view, is_seen }.gather(entries, 0);
}

struct Gatherer<'a, 'text> {
    containers: &'a mut Containers<'text>,
    lines: &'a [Line],
    pieces: &'a [Piece],
    view: View<'a>,
    /// For each stored container, whether a run of its lines has been found.
    is_seen: Vec<bool>,
}

impl Gatherer<'_, '_> {
    /// The entries share their first `depth` containers.
    fn gather(&mut self, entries: &mut [Entry], depth: usize) {
        // It takes three lines for one to be between others.
        if entries.len() < 3 {
            return;
        }
        let mut found = runs(entries, depth);
        let mut is_torn = false;
        for (container, _) in &found {
            is_torn |= std::mem::replace(&mut self.is_seen[*container], true);
        }
        if is_torn {
            self.keep_order(entries, depth);
            self.move_runs(entries, depth);
            found = runs(entries, depth);
        }
        for (_, run) in found {
            self.gather(&mut entries[run], depth + 1);
        }
    }

    fn head(&self, entry: &Entry) -> &Head {
        self.lines[entry.line].head(self.pieces)
    }

    /// Changes the containers of the lines that must not change their places.
    fn keep_order(&mut self, entries: &mut [Entry], depth: usize) {
        // For each container, its last run so far and the container in which that is shown.
        let mut latest: SortedMap<usize, (Range<usize>, usize)> = SortedMap::new();
        // The container in which each child is shown. An item is never split with its list.
        let mut homes: SortedMap<usize, usize> = SortedMap::new();
        for (container, run) in runs(entries, depth) {
            let mut shown = container;
            if let Some((earlier, earlier_shown)) = latest.get(&container) {
                shown = self.continuation(entries, earlier, &run, depth).unwrap_or(*earlier_shown);
            }
            for entry in &mut entries[run.clone()] {
                let child = entry.container(depth + 1);
                entry.path[depth] = child.map_or(shown, |child| *homes.entry(child).or_insert(shown));
            }
            latest.insert(container, (run, shown));
        }
    }

    /// The container for a later run, if that is not the one of the earlier run.
    fn continuation(
        &mut self,
        entries: &mut [Entry],
        earlier: &Range<usize>,
        run: &Range<usize>,
        depth: usize,
    ) -> Option<usize> {
        let (last, previous, first) =
            (&entries[earlier.end - 1], &entries[run.start - 1], &entries[run.start]);
        let container = first.path[depth];
        if previous.container(depth) == last.container(depth) {
            return None;
        }
        // A user who splits a list makes its second half a new one. What others were adding there belongs to that.
        for neighbour in [Some(previous), entries.get(run.end)].into_iter().flatten() {
            if self.is_split_off(neighbour, container, depth) {
                return neighbour.container(depth);
            }
        }

        let shared = last.path[depth + 1..].iter().zip(&first.path[depth + 1..]).take_while(|(a, b)| a == b);
        let innermost = depth + shared.count();
        let was_wrapped =
            |run: &Range<usize>| entries[run.clone()].iter().any(|entry| self.was_put_in(entry, innermost));
        let is_second_half =
            self.lines[first.line].node.text(FAMILY) == self.lines[previous.line].node.family();
        let is_in_order = is_second_half || was_wrapped(earlier) && was_wrapped(run);
        if !is_in_order || self.head(last).get(AT) != self.head(first).get(AT) {
            return None;
        }
        if innermost == depth && self.containers[container].node.is_list() {
            return Some(self.containers.add_part(container, self.lines[first.line].node.id()));
        }

        // The undo of a move can take one wrapped line far away, and the lines between then have nothing to do with the wrap.
        if !is_second_half && self.times(last, depth).moved != self.times(first, depth).moved {
            return None;
        }

        // Any other container takes in the lines between, if they fit where their neighbours are.
        let path = Path::from(&last.path[..=innermost]);
        let holds_lines = last.path.len() == path.len() || first.path.len() == path.len();
        let is_table = path[depth..].iter().any(|above| self.containers[*above].node.is_cell());
        let between = &mut entries[earlier.end..run.start];
        if holds_lines && !is_table && between.iter().all(|entry| entry.path.len() == depth) {
            for entry in between {
                entry.path = path.clone();
            }
        }
        None
    }

    /// Whether a line is in a container like this one, which has got its children from another.
    fn is_split_off(&self, entry: &Entry, container: usize, depth: usize) -> bool {
        let Some(other) = entry.container(depth) else { return false };
        let node = &self.containers[container].node;
        node.is_divisible()
            && node.has_same_markup(&self.containers[other].node)
            && self.is_reparented(entry, depth + 1)
    }

    /// Whether the node at this depth, which is the line or one of its containers, once had another parent.
    fn is_reparented(&self, entry: &Entry, depth: usize) -> bool {
        match entry.container(depth) {
            Some(container) => self.containers[container].is_reparented,
            None => self.head(entry).has_changed(PARENTS),
        }
    }

    /// Whether a line was on the page before it came into its container at this depth.
    fn was_put_in(&self, entry: &Entry, depth: usize) -> bool {
        let Some(container) = entry.container(depth) else { return false };
        // Wrapping a line in a list makes a new item between the two.
        let has_items = self.containers[container].node.is_list();
        self.is_reparented(entry, depth + 1) || has_items && self.is_reparented(entry, depth + 2)
    }

    /// Moves the runs of each container to the one that has been in it longest.
    fn move_runs(&self, entries: &mut [Entry], depth: usize) {
        let mut runs = runs(entries, depth);
        runs.lean_sort_by_key(|(container, _)| *container);
        let mut places: SortedMap<usize, Place> = SortedMap::new();
        for (index, entry) in entries.iter().enumerate() {
            places.insert(entry.line, (index, Ordering::Equal));
        }
        for own in runs.chunk_by(|a, b| a.0 == b.0).filter(|own| own.len() > 1) {
            let own = || own.iter().map(|(_, run)| run.clone());
            let Some(main) = own().min_by_key(|run| self.arrival(&entries[run.clone()], depth)) else {
                continue;
            };
            let mut main_pieces = SortedMap::new();
            for index in main.clone() {
                for piece in &self.lines[entries[index].line].pieces {
                    main_pieces.insert(*piece, index);
                }
            }
            for run in own().filter(|run| *run != main) {
                let stored = self.stored_place(&entries[run.clone()], &main_pieces);
                let place = stored.unwrap_or_else(|| self.nearest_place(entries, &run, &main, depth));
                for entry in &mut entries[run] {
                    entry.is_fetched = true;
                    places.insert(entry.line, place);
                }
            }
        }
        entries.lean_sort_by_key(|entry| places.get(&entry.line).copied());
    }

    fn times(&self, entry: &Entry, depth: usize) -> Times {
        let piece = &self.pieces[self.lines[entry.line].pieces[0]];
        let (from, to) = (Rank::before(piece.range.start), Rank::behind(piece.range.start + 1));
        let marks = self.view.marks(from, to).filter(|placed| placed.meets(&from, &to, self.view.text));
        let is_inside =
            |id: &str| entry.path[depth + 1..].iter().any(|inner| self.containers[*inner].node.id() == id);
        let mut times = Times::default();
        for (key, placed) in winners(marks) {
            let sets_container = match split_field_key(key) {
                Some((id, field)) => field == PARENTS && (id.is_empty() || is_inside(id)),
                None => key == BLOCK,
            };
            if sets_container {
                times.arrived = times.arrived.max(placed.mark.stamp);
            } else if key == AT {
                times.moved = placed.mark.stamp;
            }
        }
        times
    }

    /// Sorts runs by when their first line came into its container at this depth. Fetched lines, and text without a
    /// marker, count as latest. Of lines that one edit has wrapped, those count as first that have not been moved away.
    fn arrival(&self, run: &[Entry], depth: usize) -> impl Ord + use<> {
        let of_line = |entry: &Entry| {
            let Times { arrived, moved } = self.times(entry, depth);
            (entry.is_fetched, self.head(entry).kind != Kind::Marked, arrived.millis(), moved, arrived)
        };
        // Each line takes a search, and a table can have thousands, so a sample must do.
        run.iter().step_by(run.len().div_ceil(8)).map(of_line).min()
    }

    /// The place of a run that is stored beside one of these pieces, which come with their entries. A move leaves behind
    /// what others add at the ends of a container, and the text still tells which end that was.
    fn stored_place(&self, run: &[Entry], main: &SortedMap<usize, usize>) -> Option<Place> {
        let first = self.lines[run.first()?.line].pieces[0];
        let last = *self.lines[run.last()?.line].pieces.last()?;
        let is_shown = |piece: &usize| self.pieces[*piece].head.kind != Kind::Slot;
        let entry_of = |piece: Option<usize>| main.get(&piece?).copied();
        if let Some(previous) = entry_of((0..first).rfind(is_shown)) {
            return Some((previous, Ordering::Greater));
        }
        let next = entry_of((last + 1..self.pieces.len()).find(is_shown))?;
        Some((next, Ordering::Less))
    }

    /// The end of the main run that is nearer to another. The line that starts the container stays first, because a
    /// schema may require that, as for the summary of a details block.
    fn nearest_place(
        &self,
        entries: &[Entry],
        run: &Range<usize>,
        main: &Range<usize>,
        depth: usize,
    ) -> Place {
        let starts = |entry: &Entry| {
            let id = self.containers[entry.path[depth]].node.id();
            self.lines[entry.line].parents.iter().any(|parent| parent.is_start && parent.node.id() == id)
        };
        let is_before = run.start < main.start;
        match (starts(&entries[run.start]), starts(&entries[main.start])) {
            (true, false) => (main.start, Ordering::Less),
            (false, true) if is_before => (main.start, Ordering::Greater),
            _ if is_before => (main.start, Ordering::Less),
            _ => (main.end - 1, Ordering::Greater),
        }
    }
}
