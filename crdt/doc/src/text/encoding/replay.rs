//! [`Replay`]: computes the position that each operation had when it was applied, for the columnar encoding.
//!
//! Characters never change their relative order, so the text at any earlier time is the final sequence with
//! some characters hidden. The sequence is divided into parts whose characters were inserted together and
//! deleted together. Replaying an operation shows or hides parts, and a position is a prefix sum over the
//! parts.

use crate::graph::Turn;

use super::runs::FenwickTree;
use crate::text::core::Core;
use crate::text::oplog::{Entry, OpKind};
use crate::text::rope::metrics::Cutter;
use crate::text::sequence::by_number::ByNumber;
use crate::text::sequence::chunk::Id;
use crate::text::sequence::redeleted::Redeleted;

/// A text at some point in its history.
pub(in crate::text) struct Replay<'a> {
    core: &'a Core,
    /// By replica and number.
    parts: Vec<Part>,
    /// The indexes of the parts that have characters, in the order of the text.
    in_order: Vec<u32>,
    /// For each operation that is still to come, the index of the first part that it inserts or deletes.
    starts: std::vec::IntoIter<u32>,
    /// By rank: how many characters of each part are visible.
    shown: FenwickTree,
    /// By rank: the parts that have been inserted.
    there: BitSet,
    redeleted: Redeleted,
}

/// The characters from one cut up to the next. There are none if a deletion ends where an insertion does.
#[derive(Clone, Copy)]
struct Part {
    first: Id,
    len: u32,
    /// Its index in [`Replay::in_order`].
    rank: u32,
    is_shown: bool,
    /// Whether it is deleted at the end of the history.
    is_deleted: bool,
}

/// Cuts the characters where an operation or a run of the sequence starts, and where a deletion ends. Returns the
/// parts, still without their characters, and the index of the first part of each operation and then of each run. Also
/// returns the number of operations.
fn divide(core: &Core, turns: &[Turn]) -> (Vec<Part>, Vec<u32>, usize) {
    /// The cut is not the start of anything.
    const END: u32 = u32::MAX;
    // Sorting all cuts once is faster than searching for the parts of each operation.
    let (mut cuts, mut count) = (ByNumber::new(), 0);
    for (_, span) in turns {
        let Some(replica) = core.replicas.get(span.replica) else { continue };
        for entry in core.log.within(replica, span.after, span.to) {
            let first = entry.subject(replica);
            cuts.push(first, count);
            count += 1;
            if let OpKind::Delete { .. } = entry.kind {
                cuts.push(first.plus(entry.len), END);
            }
        }
    }
    let operations = count as usize;
    for run in core.sequence.stretches() {
        cuts.push(run.first, count);
        count += 1;
    }
    let (mut parts, mut starts) = (Vec::with_capacity(operations), vec![0; count as usize]);
    for (replica, sorted) in (0..).zip(cuts.sorted()) {
        let mut last = None;
        for (seq, cut) in sorted {
            if last.replace(seq) != Some(seq) {
                let first = Id::new(replica, seq);
                parts.push(Part { first, len: 0, rank: 0, is_shown: false, is_deleted: false });
            }
            if let Some(start) = starts.get_mut(cut as usize) {
                *start = parts.len() as u32 - 1;
            }
        }
    }
    (parts, starts, operations)
}

impl<'a> Replay<'a> {
    /// The text before the first of its operations, all of which are in these turns.
    pub(in crate::text) fn new(core: &'a Core, turns: &[Turn]) -> Replay<'a> {
        let (mut parts, starts, operations) = divide(core, turns);
        let mut in_order = Vec::with_capacity(parts.len());
        for (run, start) in core.sequence.stretches().zip(&starts[operations..]) {
            let (mut index, end) = (*start as usize, run.first.seq + run.len as u64);
            loop {
                let next = parts.get(index + 1).filter(|next| next.first.replica == run.first.replica);
                let cut = next.map_or(end, |next| next.first.seq.min(end));
                let part = &mut parts[index];
                part.len = (cut - part.first.seq) as u32;
                part.rank = in_order.len() as u32;
                part.is_deleted = run.deleted;
                in_order.push(index as u32);
                if cut == end {
                    break;
                }
                index += 1;
            }
        }
        let (shown, there) = (FenwickTree::new(in_order.len()), BitSet::new(in_order.len()));
        Replay {
            core,
            parts,
            in_order,
            starts: starts.into_iter(),
            shown,
            there,
            redeleted: Redeleted::default(),
        }
    }

    /// Replays the next operation of the turns, which is one of `replica`. Returns the position that identified the
    /// characters which it names, if there was one: that of the first deleted character, or of an insertion between
    /// two neighbours.
    #[inline]
    pub(in crate::text) fn apply(&mut self, replica: u32, entry: &Entry) -> Option<usize> {
        let index = self.starts.next()? as usize;
        let Part { rank, is_shown, .. } = *self.parts.get(index)?;
        let (is_insertion, has_place) = match entry.kind {
            OpKind::Insert { left, right } => (true, self.is_between(rank as usize, left, right)),
            OpKind::Delete { .. } => (false, is_shown),
        };
        let place = has_place.then(|| self.shown.before(rank as usize) as usize);
        self.set_shown(index, entry.subject(replica), entry.len, is_insertion);
        place
    }

    /// Whether these are the nearest characters on both sides of a rank that have been inserted, and `left` is visible.
    /// An insertion always lies between its neighbours, so this says whether they are adjacent.
    #[inline]
    fn is_between(&self, rank: usize, left: Option<Id>, right: Option<Id>) -> bool {
        let part = |rank: usize| &self.parts[self.in_order[rank] as usize];
        let follows_left = match self.there.previous(rank).map(part) {
            Some(before) => before.is_shown && left == Some(before.first.plus(u64::from(before.len) - 1)),
            None => left.is_none(),
        };
        follows_left && self.there.next(rank).map(|rank| part(rank).first) == right
    }

    /// Shows or hides `len` characters from `first` on, with which the part at `index` starts.
    #[inline]
    fn set_shown(&mut self, mut index: usize, first: Id, len: u64, is_shown: bool) {
        // What is inserted is not deleted yet, so none of it is skipped.
        self.redeleted.delete(first, first.seq + len, |id| {
            self.core.count_step();
            if self.parts.get(index)?.first != id {
                // Parts that were deleted more than once have been skipped.
                let key = |id: Id| (id.replica, id.seq);
                index = self.parts.partition_point(|part| key(part.first) < key(id));
            }
            let part = self.parts.get_mut(index).filter(|part| part.len > 0)?;
            index += 1;
            let (len, was_done) = (u64::from(part.len), part.is_shown == is_shown);
            if !was_done {
                part.is_shown = is_shown;
                self.shown.add(part.rank as usize, if is_shown { len } else { len.wrapping_neg() });
                self.there.mark(part.rank as usize);
            }
            Some((len, was_done))
        });
    }

    /// The characters that are deleted at the end of the history, in the order of the text.
    pub(in crate::text) fn deleted_text(&self) -> String {
        if !self.parts.iter().any(|part| part.is_deleted) {
            return String::new();
        }
        // The log has the text of each replica in the order of its parts.
        let mut pieces = vec![""; self.in_order.len()];
        for parts in self.parts.chunk_by(|a, b| a.first.replica == b.first.replica) {
            let mut text = Cutter::new(self.core.log.text(parts[0].first.replica));
            for part in parts {
                let piece = text.take(part.len as usize);
                if part.is_deleted {
                    pieces[part.rank as usize] = piece;
                }
            }
        }
        pieces.into_iter().filter(|piece| !piece.is_empty()).collect()
    }
}

/// A set of small numbers: a bit for each, a bit for each 64 bits of which any is set, and so on.
struct BitSet(Vec<Vec<u64>>);

impl BitSet {
    fn new(numbers: usize) -> BitSet {
        let mut levels = vec![vec![0; numbers.div_ceil(64)]];
        while let Some(below) = levels.last().map(Vec::len).filter(|len| *len > 1) {
            levels.push(vec![0; below.div_ceil(64)]);
        }
        BitSet(levels)
    }

    fn mark(&mut self, mut n: usize) {
        for level in &mut self.0 {
            let before = level[n / 64];
            level[n / 64] = before | 1 << (n % 64);
            if before != 0 {
                break; // the levels above have their bits already
            }
            n /= 64;
        }
    }

    /// The last number before a given one, which the set has room for.
    #[inline]
    fn previous(&self, mut end: usize) -> Option<usize> {
        for (height, level) in self.0.iter().enumerate() {
            let rest = level.get(end / 64)? & !(u64::MAX << (end % 64));
            if rest != 0 {
                let last = end / 64 * 64 + rest.ilog2() as usize;
                let below = self.0[..height].iter().rev();
                return Some(below.fold(last, |n, level| n * 64 + 63 - level[n].leading_zeros() as usize));
            }
            end /= 64;
        }
        None
    }

    /// The first number from a given one on.
    #[inline]
    fn next(&self, mut from: usize) -> Option<usize> {
        for (height, level) in self.0.iter().enumerate() {
            let rest = level.get(from / 64)? & u64::MAX << (from % 64);
            if rest != 0 {
                let first = from / 64 * 64 + rest.trailing_zeros() as usize;
                let below = self.0[..height].iter().rev();
                return Some(below.fold(first, |n, level| n * 64 + level[n].trailing_zeros() as usize));
            }
            from = from / 64 + 1;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_next_that_is_marked_is_found(numbers in prop::collection::btree_set(0usize..9_000, 0..60), from in 0usize..9_100) {
            let mut marked = BitSet::new(9_000);
            numbers.iter().for_each(|n| marked.mark(*n));
            prop_assert_eq!(marked.next(from), numbers.range(from..).next().copied());
        }

        #[test]
        fn the_previous_that_is_marked_is_found(numbers in prop::collection::btree_set(0usize..9_000, 0..60), end in 0usize..9_000) {
            let mut marked = BitSet::new(9_000);
            numbers.iter().for_each(|n| marked.mark(*n));
            prop_assert_eq!(marked.previous(end), numbers.range(..end).next_back().copied());
        }
    }
}
