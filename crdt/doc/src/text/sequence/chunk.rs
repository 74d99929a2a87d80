//! [`Chunk`]: a leaf of the sequence, with a few dozen [`Run`]s of characters and their visible text.

use std::ops::Range;

use smallvec::SmallVec;

use crate::text::rope::metrics::Extent;
use crate::text::rope::view::byte_in;

/// The id of a character: its replica's index in the text's replica table, and its sequence number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::text) struct Id {
    pub(in crate::text) seq: u64,
    pub(in crate::text) replica: u32,
}

impl Id {
    pub(in crate::text) fn new(replica: u32, seq: u64) -> Id {
        Id { seq, replica }
    }

    /// The character that is `n` numbers further on.
    pub(in crate::text) fn plus(self, n: u64) -> Id {
        Id { seq: self.seq + n, ..self }
    }

    /// The character numbered before this one; for the first, number 0, which no character has.
    pub(in crate::text) fn before(self) -> Id {
        Id { seq: self.seq.saturating_sub(1), ..self }
    }
}

/// The run is deleted.
const DELETED: u32 = 1 << 31;
/// The first character was inserted right after the one numbered before it, as all others of the run were.
const CHAINED: u32 = 1 << 30;
const LEN: u32 = CHAINED - 1;

/// The maximum length of a visible run that was merged from shorter ones, in characters: no edit moves much text.
pub(in crate::text) const MAX_RUN: usize = small(512, 6);
/// The number of runs by which a full chunk grows.
const ROOM: usize = 12;
/// A chunk with more runs than this is split.
const MAX_RUNS: usize = small(48, 3);
/// So is a chunk of several runs with more bytes of text than this.
pub(in crate::text) const MAX_BYTES: usize = small(1536, 24);

/// Chooses a size limit: `limit` normally, and `in_tests` with the `small-blocks` feature. Tests enable that
/// feature so that their short texts still span many chunks.
pub(crate) const fn small(limit: usize, in_tests: usize) -> usize {
    if cfg!(all(debug_assertions, feature = "small-blocks")) { in_tests } else { limit }
}

/// Characters of one replica, consecutive both in number and in place; all but the first were inserted right after
/// the previous one.
#[derive(Clone, Copy, Debug)]
pub(in crate::text) struct Run {
    /// The number of the first character, low half first; split, so that a run takes 16 bytes.
    seq: [u32; 2],
    replica: u32,
    /// The length, and two flags.
    bits: u32,
}

impl Run {
    pub(in crate::text) fn new(first: Id, len: usize, chained: bool) -> Run {
        let seq = [first.seq as u32, (first.seq >> 32) as u32];
        let bits = (len as u32 & LEN) | if chained { CHAINED } else { 0 };
        Run { seq, replica: first.replica, bits }
    }

    /// The first character.
    pub(in crate::text) fn first(&self) -> Id {
        Id::new(self.replica, u64::from(self.seq[0]) | u64::from(self.seq[1]) << 32)
    }

    pub(in crate::text) fn len(&self) -> usize {
        (self.bits & LEN) as usize
    }

    pub(in crate::text) fn deleted(&self) -> bool {
        self.bits & DELETED != 0
    }

    pub(in crate::text) fn chained(&self) -> bool {
        self.bits & CHAINED != 0
    }

    pub(in crate::text) fn visible(&self) -> usize {
        if self.deleted() { 0 } else { self.len() }
    }

    pub(in crate::text) fn end(&self) -> u64 {
        self.first().seq + self.len() as u64
    }

    /// How far into the run a character is.
    pub(in crate::text) fn offset(&self, id: Id) -> Option<usize> {
        let offset = id.seq.wrapping_sub(self.first().seq);
        (offset < self.len() as u64 && self.replica == id.replica).then_some(offset as usize)
    }

    /// The part from `from` up to `to`.
    fn part(&self, from: usize, to: usize) -> Run {
        let chained = from > 0 || self.chained();
        let deleted = self.bits & DELETED;
        let mut part = Run::new(self.first().plus(from as u64), to - from, chained);
        part.bits |= deleted;
        part
    }

    pub(in crate::text) fn hidden(mut self) -> Run {
        self.bits |= DELETED;
        self
    }

    /// Whether `next`, placed right after this run, continues it.
    fn goes_on(&self, next: &Run) -> bool {
        let most = if self.deleted() { LEN as usize } else { MAX_RUN };
        next.chained()
            && next.first() == Id::new(self.replica, self.end())
            && next.deleted() == self.deleted()
            && self.len() + next.len() <= most
    }
}

/// A place in a chunk: `offset` characters into a run that is preceded by `before` visible ones.
#[derive(Clone, Copy, Debug)]
pub(in crate::text) struct Spot {
    pub(in crate::text) run: usize,
    pub(in crate::text) offset: usize,
    pub(in crate::text) before: usize,
}

#[derive(Clone, Debug, Default)]
pub(in crate::text) struct Chunk {
    pub(in crate::text) runs: Vec<Run>,
    /// The visible text of the runs. Empty while a history is read; it is filled in when all runs are in order.
    pub(in crate::text) text: String,
    /// Its length in characters.
    pub(in crate::text) chars: usize,
}

impl Chunk {
    /// One visible run.
    pub(in crate::text) fn of(run: Run, text: &str) -> Chunk {
        Chunk { runs: vec![run], text: text.to_owned(), chars: run.len() }
    }

    /// The length of its text; in characters only, while the text is not filled in yet.
    pub(in crate::text) fn extent(&self) -> Extent {
        if self.text.is_empty() { Extent::of_chars(self.chars) } else { Extent::of(&self.text) }
    }

    /// The byte at which the character at `pos` starts.
    pub(in crate::text) fn byte(&self, pos: usize) -> usize {
        byte_in(&self.text, self.chars, pos)
    }

    /// The place of a character.
    pub(in crate::text) fn find(&self, id: Id) -> Option<Spot> {
        let mut before = 0;
        for (i, run) in self.runs.iter().enumerate() {
            if let Some(offset) = run.offset(id) {
                return Some(Spot { run: i, offset, before });
            }
            before += run.visible();
        }
        None
    }

    /// The place of the `n`-th visible character, counting from 0.
    pub(in crate::text) fn visible(&self, n: usize) -> Option<Spot> {
        // The search starts at the nearer end.
        if n < self.chars / 2 {
            let mut offset = n;
            for (i, run) in self.runs.iter().enumerate() {
                if offset < run.visible() {
                    return Some(Spot { run: i, offset, before: n - offset });
                }
                offset -= run.visible();
            }
        } else if n < self.chars {
            let mut before = self.chars;
            for (i, run) in self.runs.iter().enumerate().rev() {
                before -= run.visible();
                if before <= n {
                    return Some(Spot { run: i, offset: n - before, before });
                }
            }
        }
        None
    }

    /// The place right behind the character at a spot.
    pub(in crate::text) fn after(&self, spot: Spot) -> Spot {
        match self.runs.get(spot.run) {
            Some(run) if spot.offset + 1 < run.len() => Spot { offset: spot.offset + 1, ..spot },
            Some(run) => Spot { run: spot.run + 1, offset: 0, before: spot.before + run.visible() },
            None => spot,
        }
    }

    /// How many visible characters precede a spot.
    pub(in crate::text) fn position(&self, spot: Spot) -> usize {
        let deleted = self.runs.get(spot.run).is_some_and(Run::deleted);
        spot.before + if deleted { 0 } else { spot.offset }
    }

    /// Inserts a run at a spot, with its visible text.
    pub(in crate::text) fn insert(&mut self, spot: Spot, run: Run, text: &str) {
        self.insert_text(spot, run.visible(), text);
        if spot.offset > 0 {
            self.insert_runs(spot, &[run]);
        } else if let Some(before) = spot.run.checked_sub(1).and_then(|i| self.runs.get_mut(i))
            && before.goes_on(&run)
        {
            before.bits += run.len() as u32;
        } else {
            self.make_room(1);
            self.runs.insert(spot.run, run);
        }
    }

    /// Inserts `len` characters at a spot, each before the one numbered before it.
    pub(in crate::text) fn insert_backwards(
        &mut self,
        spot: Spot,
        first: Id,
        len: usize,
        chained: bool,
        text: &str,
    ) {
        self.insert_text(spot, len, text);
        let run = |n: usize| Run::new(first.plus(n as u64), 1, chained && n == 0);
        self.insert_runs(spot, &(0..len).rev().map(run).collect::<Vec<_>>());
    }

    fn insert_text(&mut self, spot: Spot, chars: usize, text: &str) {
        let byte = self.byte(self.position(spot));
        self.text.insert_str(byte, text);
        self.chars += chars;
    }

    fn insert_runs(&mut self, spot: Spot, runs: &[Run]) {
        if spot.offset == 0 {
            return self.replace(spot.run..spot.run, runs);
        }
        let cut = self.runs[spot.run];
        let mut all: SmallVec<Run, 3> = SmallVec::new();
        all.push(cut.part(0, spot.offset));
        all.extend_from_slice_copy(runs);
        all.push(cut.part(spot.offset, cut.len()));
        self.replace(spot.run..spot.run + 1, &all);
    }

    fn make_room(&mut self, more: usize) {
        if self.runs.capacity() - self.runs.len() < more {
            self.runs.reserve_exact(more.max(ROOM));
        }
    }

    /// Replaces runs by others.
    fn replace(&mut self, place: Range<usize>, runs: &[Run]) {
        let (len, more) = (self.runs.len(), runs.len().saturating_sub(place.len()));
        self.make_room(more);
        if more > 0 {
            self.runs.extend_from_slice(&runs[..more]);
            self.runs.copy_within(place.end..len, place.end + more);
        } else {
            self.runs.drain(place.start + runs.len()..place.end);
        }
        self.runs[place.start..place.start + runs.len()].copy_from_slice(runs);
    }

    /// Deletes `len` characters from a spot on, which are in one visible run. Returns their extent.
    pub(in crate::text) fn hide(&mut self, spot: Spot, len: usize) -> Extent {
        let (from, to) = (self.byte(spot.before + spot.offset), self.byte(spot.before + spot.offset + len));
        let is_blank = self.text.is_empty();
        let count = if is_blank { Extent::of_chars(len) } else { Extent::of(&self.text[from..to]) };
        self.text.replace_range(from..to, "");
        self.chars -= len;
        let run = self.runs[spot.run];
        let (start, end) = (spot.offset, spot.offset + len);
        let mut hidden = run.part(start, end).hidden();
        let (mut first, mut last) = (spot.run, spot.run + 1);
        let left = (start > 0).then(|| run.part(0, start));
        let right = (end < run.len()).then(|| run.part(end, run.len()));
        if left.is_none()
            && let Some(before) = first.checked_sub(1).map(|i| self.runs[i])
            && before.goes_on(&hidden)
        {
            hidden = Run { bits: before.bits + hidden.len() as u32, ..before };
            first -= 1;
        }
        if right.is_none()
            && let Some(next) = self.runs.get(last)
            && hidden.goes_on(next)
        {
            hidden.bits += next.len() as u32;
            last += 1;
        }
        let (mut runs, mut n) = ([hidden; 3], 1);
        if let Some(left) = left {
            (runs[0], n) = (left, 2);
        }
        if let Some(right) = right {
            (runs[n], n) = (right, n + 1);
        }
        self.replace(first..last, &runs[..n]);
        count
    }

    /// Whether a chunk that is being built should leave the rest of its room to later edits.
    pub(in crate::text) fn is_well_filled(&self) -> bool {
        self.runs.len() >= MAX_RUNS * 2 / 3 || self.chars >= MAX_BYTES / 2
    }

    pub(in crate::text) fn is_big(&self) -> bool {
        self.runs.len() > MAX_RUNS || self.text.len().max(self.chars) > MAX_BYTES && self.runs.len() > 1
    }

    /// Splits the chunk in two; returns the second half.
    pub(in crate::text) fn split(&mut self) -> Chunk {
        let half = self.runs.len() / 2;
        let before = self.runs.iter().take(half).map(Run::visible).sum();
        self.split_at(Spot { run: half, offset: 0, before })
    }

    /// Splits the chunk in two at a spot; returns what is behind it.
    pub(in crate::text) fn split_at(&mut self, spot: Spot) -> Chunk {
        let chars = self.position(spot);
        let byte = self.byte(chars);
        let mut runs = self.runs.split_off(spot.run);
        if spot.offset > 0
            && let Some(run) = runs.first_mut()
        {
            self.runs.push(run.part(0, spot.offset));
            *run = run.part(spot.offset, run.len());
        }
        let rest = Chunk { runs, text: self.text.split_off(byte), chars: self.chars - chars };
        self.chars = chars;
        // Room to grow a little, without keeping the space of the other part.
        self.runs.shrink_to(self.runs.len() * 3 / 2);
        self.text.shrink_to(byte + byte / 2);
        rest
    }
}
