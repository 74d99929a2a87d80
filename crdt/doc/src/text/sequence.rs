//! [`Sequence`]: all characters of a text in order, including tombstones.
//!
//! The characters are stored as runs in chunks. A [`BTree`] over the chunks finds a character by position,
//! and an [`IdIndex`] for each replica finds it by id. Local and remote edits take `O(log n)` plus a scan of
//! one chunk.
//!
//! | file | purpose |
//! |---|---|
//! | `chunk.rs` | character ids, runs and chunks |
//! | `id_index.rs` | maps ids to chunks |
//! | `by_number.rs` | sorts values by id |
//! | `pending_edit.rs` | buffers consecutive keystrokes before they enter the sequence |
//! | `tombstones.rs` | queries that include deleted characters |
//! | `redeleted.rs` | skips ranges that were deleted more than once |

pub(super) mod by_number;
pub(super) mod chunk;
pub(super) mod id_index;
pub(super) mod pending_edit;
pub(super) mod redeleted;
pub(super) mod tombstones;

use std::cmp::Ordering;

use smallvec::SmallVec;

use super::rope::btree::{BTree, push};
use super::rope::metrics::{Extent, Unit, byte_of_char};
use super::rope::view::Pieces;
use by_number::ByNumber;
use chunk::{Chunk, Id, MAX_BYTES, MAX_RUN, Run, Spot};
use crdt_core::internal::sort::LeanSort;
use id_index::IdIndex;

/// A position in the sequence. It also identifies the character that follows it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    pub(super) chunk: usize,
    pub(super) spot: Spot,
}

const START: Place = Place { chunk: 0, spot: Spot { run: 0, offset: 0, before: 0 } };

/// Consecutive characters of one replica, all visible or all deleted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stretch {
    pub(super) first: Id,
    pub(super) len: usize,
    pub(super) deleted: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Sequence {
    /// By number; their order is the tree's.
    chunks: Vec<Chunk>,
    tree: BTree,
    /// By replica.
    index: Vec<IdIndex>,
    /// Whether `index` has not been built yet. While a history is replayed by position, it is not needed.
    is_unindexed: bool,
}

impl Default for Sequence {
    fn default() -> Self {
        Sequence {
            chunks: vec![Chunk::default()],
            tree: BTree::default(),
            index: Vec::new(),
            is_unindexed: false,
        }
    }
}

impl Pieces for Sequence {
    fn tree(&self) -> &BTree {
        &self.tree
    }

    fn piece(&self, number: usize) -> (&str, usize) {
        let chunk = &self.chunks[number];
        (&chunk.text, chunk.chars)
    }
}

impl Sequence {
    pub(super) fn runs(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.runs.len()).sum()
    }

    pub(super) fn has_runs(&self) -> bool {
        self.chunks.iter().any(|chunk| !chunk.runs.is_empty())
    }

    /// Everything in order, including deleted characters.
    pub(super) fn stretches(&self) -> impl Iterator<Item = Stretch> + '_ {
        let runs = self.tree.from(Some(0)).flat_map(|chunk| &self.chunks[chunk].runs);
        runs.map(|run| Stretch { first: run.first(), len: run.len(), deleted: run.deleted() })
    }

    /// The visible runs in order. Passing any number of chunks without one takes a single search.
    pub(super) fn visible_stretches(&self) -> impl Iterator<Item = Stretch> + '_ {
        let runs = self.visible_chunks().flat_map(|chunk| &chunk.runs).filter(|run| !run.deleted());
        runs.map(|run| Stretch { first: run.first(), len: run.len(), deleted: false })
    }

    fn visible_chunks(&self) -> impl Iterator<Item = &Chunk> {
        let mut passed = 0;
        std::iter::from_fn(move || {
            (passed < self.tree.total().chars()).then(|| {
                let chunk = &self.chunks[self.tree.find(Unit::Chars, passed + 1).0];
                passed += chunk.chars;
                chunk
            })
        })
    }

    // ---- characters ----

    /// The place of a character.
    pub(super) fn find(&self, id: Id) -> Option<Place> {
        let chunk = self.index.get(id.replica as usize)?.get(id.seq)?;
        Some(Place { chunk, spot: self.chunks[chunk].find(id)? })
    }

    /// The visible character at `pos`.
    pub(super) fn visible(&self, pos: usize) -> Option<Place> {
        let (chunk, before) = self.tree.find(Unit::Chars, pos.checked_add(1)?);
        Some(Place { chunk, spot: self.chunks[chunk].visible(pos.checked_sub(before)?)? })
    }

    fn run(&self, place: Place) -> Option<&Run> {
        self.chunks[place.chunk].runs.get(place.spot.run)
    }

    /// The character at a place.
    pub(super) fn id(&self, place: Place) -> Option<Id> {
        self.run(place).map(|run| run.first().plus(place.spot.offset as u64))
    }

    /// The run that contains a place.
    pub(super) fn stretch(&self, place: Place) -> Option<Stretch> {
        self.run(place).map(|run| Stretch { first: run.first(), len: run.len(), deleted: run.deleted() })
    }

    /// How many visible characters precede a place.
    pub(super) fn position(&self, place: Place) -> usize {
        self.tree.chars_before(place.chunk) + self.chunks[place.chunk].position(place.spot)
    }

    /// The length of the visible text before a place.
    pub(super) fn extent_before(&self, place: Place) -> Extent {
        let chunk = &self.chunks[place.chunk];
        self.tree.before(place.chunk) + Extent::of(&chunk.text[..chunk.byte(chunk.position(place.spot))])
    }

    /// The extent of `len` characters from a place on, which are in one visible run.
    pub(super) fn extent_behind(&self, place: Place, len: usize) -> Extent {
        let chunk = &self.chunks[place.chunk];
        let start = chunk.position(place.spot);
        Extent::of(&chunk.text[chunk.byte(start)..chunk.byte(start + len)])
    }

    /// The place right behind a character.
    pub(super) fn after(&self, place: Place) -> Place {
        Place { spot: self.chunks[place.chunk].after(place.spot), ..place }
    }

    /// The place of the character behind a place: the same, or the start of the next chunk.
    pub(super) fn settle(&self, mut place: Place) -> Place {
        while place.spot.run >= self.chunks[place.chunk].runs.len() {
            let Some(next) = self.tree.next(place.chunk) else { break };
            place = Place { chunk: next, ..START };
        }
        place
    }

    /// The place right behind a character, or the start for `None`.
    pub(super) fn behind(&self, left: Option<Id>) -> Place {
        left.and_then(|id| self.find(id)).map_or(START, |place| self.after(place))
    }

    /// The place between the visible character at `pos` and the previous visible one, right behind that. Also returns
    /// the neighbours: the visible character on the left, and any character on the right.
    pub(super) fn gap(&self, pos: usize) -> (Place, Option<Id>, Option<Id>) {
        let left = pos.checked_sub(1).and_then(|pos| self.visible(pos));
        let place = left.map_or(START, |left| self.after(left));
        (place, left.and_then(|left| self.id(left)), self.id(self.settle(place)))
    }

    /// Which of two characters comes first; `None` if one is not here.
    pub(super) fn order(&self, a: Id, b: Id) -> Option<Ordering> {
        if a == b {
            return Some(Ordering::Equal);
        }
        Some(self.place_order(self.find(a)?, self.find(b)?))
    }

    /// Which of two places comes first.
    pub(super) fn place_order(&self, a: Place, b: Place) -> Ordering {
        let within = (a.spot.run, a.spot.offset).cmp(&(b.spot.run, b.spot.offset));
        self.tree.order(a.chunk, b.chunk).then(within)
    }

    /// The run that ends at a place, cut to what is behind `left` if that is in it: its place and its first
    /// character. `None` at the start and right behind `left`.
    pub(super) fn previous(&self, mut place: Place, left: Option<Id>) -> Option<(Place, Id)> {
        while place.spot.run == 0 && place.spot.offset == 0 {
            let chunk = self.tree.previous(place.chunk)?;
            let runs = self.chunks[chunk].runs.len();
            place = Place { chunk, spot: Spot { run: runs, offset: 0, before: self.chunks[chunk].chars } };
        }
        let Spot { run, offset, before } = place.spot;
        let (spot, last) = match offset.checked_sub(1) {
            Some(last) => (Spot { offset: 0, ..place.spot }, last),
            None => {
                let previous = self.chunks[place.chunk].runs.get(run - 1)?;
                let before = before - previous.visible();
                (Spot { run: run - 1, offset: 0, before }, previous.len() - 1)
            }
        };
        let start = Place { spot, ..place };
        let first = self.id(start)?;
        match left.and_then(|left| self.run(start)?.offset(left)) {
            Some(at) if at == last => None,
            Some(at) if at < last => {
                Some((Place { spot: Spot { offset: at + 1, ..spot }, ..place }, first.plus(at as u64 + 1)))
            }
            _ => Some((start, first)),
        }
    }

    /// The place behind the rest of a run, or before `right` if that is in it.
    pub(super) fn behind_run(&self, here: Place, right: Option<Id>) -> Place {
        let Some(run) = self.run(here) else { return here };
        let Spot { run: at, offset, before } = here.spot;
        let spot = match right.and_then(|right| run.offset(right)).filter(|right| *right > offset) {
            Some(offset) => Spot { offset, ..here.spot },
            None => Spot { run: at + 1, offset: 0, before: before + run.visible() },
        };
        Place { spot, ..here }
    }

    /// The first run between two places for whose first character `before` is false; it must be true for all runs
    /// before that one, and false for all behind it.
    pub(super) fn partition(
        &self,
        from: Place,
        to: Option<Place>,
        mut before: impl FnMut(Id) -> bool,
    ) -> Place {
        let from = self.settle(from);
        let mut is_before = |place: Place| {
            let place = self.settle(place);
            let Some(id) = self.id(place) else { return false };
            self.place_order(place, from).is_lt()
                || to.is_none_or(|to| self.place_order(place, to).is_lt()) && before(id)
        };
        if !is_before(from) {
            return from;
        }
        let chunk = self.tree.last_where(|chunk| is_before(Place { chunk, ..START }));
        let runs = &self.chunks[chunk].runs;
        let known = if chunk == from.chunk { from.spot.run } else { 0 };
        let (mut low, mut high) = (runs.len().min(known + 1), runs.len());
        while low < high {
            let run = low.midpoint(high);
            if is_before(Place { chunk, spot: Spot { run, offset: 0, before: 0 } }) {
                low = run + 1;
            } else {
                high = run;
            }
        }
        let before = runs.iter().take(low).map(Run::visible).sum();
        Place { chunk, spot: Spot { run: low, offset: 0, before } }
    }

    // ---- changes ----

    /// An empty sequence that is filled without an [index](Self::build_index).
    pub(super) fn unindexed() -> Sequence {
        Sequence { is_unindexed: true, ..Sequence::default() }
    }

    /// The sequence of these runs, which must show as many characters as `visible` has. Returns `None` if two of them
    /// share an id.
    pub(super) fn of(runs: &[Stretch], visible: &str) -> Option<Sequence> {
        let mut sequence = Sequence { chunks: Vec::new(), ..Sequence::unindexed() };
        let mut chunk = Chunk::default();
        for Stretch { first, len, deleted } in runs {
            for start in (0..*len).step_by(MAX_RUN) {
                if chunk.is_well_filled() {
                    sequence.push_chunk(std::mem::take(&mut chunk));
                }
                let run = Run::new(first.plus(start as u64), MAX_RUN.min(len - start), false);
                let run = if *deleted { run.hidden() } else { run };
                chunk.chars += run.visible();
                chunk.runs.push(run);
            }
        }
        sequence.push_chunk(chunk);
        let are_distinct = sequence.build_index();
        sequence.fill(visible);
        are_distinct.then_some(sequence)
    }

    fn push_chunk(&mut self, chunk: Chunk) {
        let last = self.chunks.len().checked_sub(1);
        self.tree.add(last.unwrap_or(0), chunk.extent());
        if let Some(last) = last {
            self.tree.split(last, chunk.extent());
        }
        push(&mut self.chunks, chunk);
    }

    /// Builds the id index, unless it exists already. Returns `false` if that finds an id twice.
    pub(super) fn build_index(&mut self) -> bool {
        if !std::mem::take(&mut self.is_unindexed) {
            return true;
        }
        let mut are_distinct = true;
        let mut runs = ByNumber::new();
        for (chunk, number) in self.chunks.iter().zip(0_u32..) {
            for run in &chunk.runs {
                runs.push(run.first(), (run.len() as u32, number));
            }
        }
        for (replica, runs) in (0..).zip(runs.sorted()) {
            let mut last = 0;
            for (first, (len, chunk)) in runs {
                are_distinct &= last < first;
                last = first + u64::from(len) - 1;
                self.note(Id::new(replica, first), last, chunk as usize);
            }
        }
        are_distinct
    }

    /// Records that the characters from a given one up to number `last` are in a chunk.
    fn note(&mut self, first: Id, last: u64, chunk: usize) {
        let replica = first.replica as usize;
        if self.is_unindexed {
            return;
        }
        if replica >= self.index.len() {
            self.index.resize_with(replica + 1, IdIndex::default);
        }
        self.index[replica].set(first.seq, last, chunk);
    }

    /// Inserts characters at a place. `chained` says that the first was inserted right after the one numbered before
    /// it.
    pub(super) fn insert(&mut self, place: Place, first: Id, chained: bool, text: &str) {
        if text.len() <= MAX_RUN {
            return self.insert_short(place, first, chained, (text, Extent::of(text)));
        }
        let mut rest = text;
        let slices = std::iter::from_fn(|| {
            let (slice, after) = rest.split_at(rest.floor_char_boundary(MAX_BYTES));
            rest = after;
            (!slice.is_empty()).then(|| (slice, Extent::of(slice)))
        });
        self.insert_long(place, first, chained, slices);
    }

    /// Inserts characters at a place; [`fill`](Self::fill) adds their text later.
    pub(super) fn insert_blank(&mut self, place: Place, first: Id, chained: bool, len: usize) {
        if len <= MAX_RUN {
            return self.insert_short(place, first, chained, ("", Extent::of_chars(len)));
        }
        let slice = |from: usize| ("", Extent::of_chars(MAX_BYTES.min(len - from)));
        self.insert_long(place, first, chained, (0..len).step_by(MAX_BYTES).map(slice));
    }

    fn insert_short(&mut self, place: Place, first: Id, chained: bool, (text, count): (&str, Extent)) {
        let Some(last) = (count.chars() as u64).checked_sub(1).map(|n| first.plus(n)) else { return };
        self.chunks[place.chunk].insert(place.spot, Run::new(first, count.chars(), chained), text);
        self.note(first, last.seq, place.chunk);
        self.tree.add(place.chunk, count);
        self.cut(place.chunk);
    }

    /// Inserts characters at a place, each before the one numbered before it.
    pub(super) fn insert_backwards(&mut self, place: Place, first: Id, chained: bool, text: &str) {
        let count = Extent::of(text);
        let Some(last) = (count.chars() as u64).checked_sub(1).map(|n| first.plus(n)) else { return };
        self.chunks[place.chunk].insert_backwards(place.spot, first, count.chars(), chained, text);
        self.note(first, last.seq, place.chunk);
        self.tree.add(place.chunk, count);
        self.cut(place.chunk);
    }

    /// Inserts a long text: each slice becomes a chunk of its own.
    fn insert_long<'a>(
        &mut self,
        place: Place,
        mut first: Id,
        mut chained: bool,
        slices: impl Iterator<Item = (&'a str, Extent)>,
    ) {
        let mut chunk = place.chunk;
        self.cut_at(place);
        for (slice, count) in slices {
            let end = first.plus(count.chars() as u64);
            self.tree.add(chunk, count);
            chunk = self.tree.split(chunk, count);
            push(&mut self.chunks, Chunk::of(Run::new(first, count.chars(), chained), slice));
            self.note(first, end.seq - 1, chunk);
            (first, chained) = (end, true);
        }
    }

    /// Inserts deleted characters, whose text is not known, at a place.
    pub(super) fn insert_deleted(&mut self, place: Place, first: Id, chained: bool, len: usize) {
        self.chunks[place.chunk].insert(place.spot, Run::new(first, len, chained).hidden(), "");
        self.note(first, first.plus(len as u64 - 1).seq, place.chunk);
        self.cut(place.chunk);
    }

    /// Fills in all visible text.
    pub(super) fn fill(&mut self, mut visible: &str) {
        self.build_index();
        let order: Vec<usize> = self.tree.from(Some(0)).collect();
        for chunk in order {
            let (text, rest) = visible.split_at(byte_of_char(visible, self.chunks[chunk].chars));
            self.tree.remove(chunk, self.chunks[chunk].extent());
            self.tree.add(chunk, Extent::of(text));
            self.chunks[chunk].text = text.to_owned();
            self.chunks[chunk].runs.shrink_to_fit();
            visible = rest;
        }
    }

    /// Deletes `len` characters from a place on, which are in one visible run.
    pub(super) fn hide(&mut self, place: Place, len: usize) {
        let count = self.chunks[place.chunk].hide(place.spot, len);
        self.tree.remove(place.chunk, count);
        self.cut(place.chunk);
    }

    /// Splits a chunk that has grown too big, repeatedly if necessary.
    #[inline]
    fn cut(&mut self, chunk: usize) {
        if self.chunks[chunk].is_big() {
            self.halve(chunk);
        }
    }

    #[inline(never)]
    fn halve(&mut self, chunk: usize) {
        let rest = self.chunks[chunk].split();
        let new = self.put_behind(chunk, rest);
        self.cut(chunk);
        self.cut(new);
    }

    /// Splits a chunk at a place; what is behind it goes into a new chunk.
    fn cut_at(&mut self, place: Place) {
        if place.spot.run < self.chunks[place.chunk].runs.len() {
            let rest = self.chunks[place.chunk].split_at(place.spot);
            self.put_behind(place.chunk, rest);
        }
    }

    /// Makes a chunk from what was split off another; returns its number.
    fn put_behind(&mut self, chunk: usize, rest: Chunk) -> usize {
        let new = self.tree.split(chunk, rest.extent());
        // Runs with consecutive numbers are recorded as one, whatever was inserted between them.
        let runs = rest.runs.iter().filter(|_| !self.is_unindexed);
        let runs = runs.map(|run| (run.first().replica, run.first().seq, run.end()));
        let mut moved: SmallVec<(u32, u64, u64), 32> = runs.collect();
        moved.lean_sort_unstable();
        for runs in moved.chunk_by(|a, b| a.0 == b.0 && a.2 == b.1) {
            let ((replica, first, _), (_, _, end)) = (runs[0], runs[runs.len() - 1]);
            self.note(Id::new(replica, first), end - 1, new);
        }
        push(&mut self.chunks, rest);
        new
    }
}
