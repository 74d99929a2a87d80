//! [`Replay`]: computes the position that each operation had when it was applied, for the columnar encoding.
//!
//! Characters never change their relative order, so the text at any earlier time is the final sequence with
//! some characters hidden. The sequence is divided into parts whose characters were inserted together and
//! deleted together. Replaying an operation shows or hides parts, and a position is a prefix sum over the
//! parts.

use std::cell::Cell;

use crdt_core::Dot;

use crate::graph::Turn;

use crdt_core::util::sort::LeanSort;

use super::runs::FenwickTree;
use crate::text::core::Core;
use crate::text::oplog::op::Op;
use crate::text::sequence::chunk::{Id, by_number};
use crate::text::sequence::redeleted::Redeleted;

/// A text at some point in its history.
pub(in crate::text) struct Replay<'a> {
    core: &'a Core,
    /// In the order of the text.
    parts: Vec<Part>,
    /// By replica: the first character of each of its parts, and the number of the part.
    by_number: Vec<Vec<(u64, u32)>>,
    /// How many characters of each part are visible.
    shown: FenwickTree,
    there: BitSet,
    redeleted: Redeleted,
    last_found: Cell<usize>,
}

#[derive(Clone, Copy)]
struct Part {
    first: Id,
    len: u64,
    shown: bool,
}

impl<'a> Replay<'a> {
    /// The text before the first of its operations, all of which are in these turns.
    pub(in crate::text) fn new(core: &'a Core, linear_order: &[Turn]) -> Replay<'a> {
        // By replica: where insertions begin, which is sorted already, and where deletions begin and end.
        let mut cuts: Vec<[Vec<u64>; 2]> = vec![Default::default(); core.replicas.iter().count()];
        for (at, op) in linear_order.iter().flat_map(|(_, span)| core.ops(*span)) {
            if let Some(span) = op.inserted(at).or_else(|| op.targets())
                && let Some([begins, ends]) =
                    core.replicas.get(span.replica).and_then(|n| cuts.get_mut(n as usize))
            {
                match op {
                    Op::Insert { .. } => begins.push(span.after + 1),
                    Op::Delete { .. } => ends.extend([span.after + 1, span.to + 1]),
                }
            }
        }
        let sorted = |[mut begins, mut ends]: [Vec<u64>; 2]| {
            ends.lean_sort_unstable();
            begins.append(&mut ends);
            begins.lean_sort(); // two runs: merged in one pass
            begins
        };
        let cuts: Vec<Vec<u64>> = cuts.into_iter().map(sorted).collect();
        let mut parts: Vec<Part> = Vec::new();
        for run in core.sequence.stretches() {
            let (mut first, end) = (run.first, run.first.seq + run.len as u64);
            let cuts = &cuts[first.replica as usize];
            let cuts = &cuts[cuts.partition_point(|cut| *cut <= first.seq)..];
            for cut in cuts.iter().copied().take_while(|cut| *cut < end).chain([end]) {
                if cut > first.seq {
                    parts.push(Part { first, len: cut - first.seq, shown: false });
                    first.seq = cut;
                }
            }
        }
        let by_number = by_number(parts.iter().map(|part| part.first).zip(0..));
        let (shown, there) = (FenwickTree::new(parts.len()), BitSet::new(parts.len()));
        Replay {
            core,
            parts,
            by_number,
            shown,
            there,
            redeleted: Redeleted::default(),
            last_found: Cell::new(0),
        }
    }

    /// The part that contains a character, and the offset in it.
    fn find(&self, id: Id) -> Option<(usize, u64)> {
        // Most operations refer to the part that was found last, or to one beside it in the text.
        let last = self.last_found.get();
        for (part, Part { first, len, .. }) in
            self.parts.iter().enumerate().skip(last.saturating_sub(1)).take(3)
        {
            if first.replica == id.replica && id.seq.wrapping_sub(first.seq) < *len {
                self.last_found.set(part);
                return Some((part, id.seq - first.seq));
            }
        }
        let parts = self.by_number.get(id.replica as usize)?;
        let (first, part) = parts[parts.partition_point(|(first, _)| *first <= id.seq).checked_sub(1)?];
        self.last_found.set(part as usize);
        let inside = id.seq - first;
        (inside < self.parts[part as usize].len).then_some((part as usize, inside))
    }

    /// The position of a visible character, its part, and the offset in that; `None` if it is not visible.
    fn position(&self, dot: Dot) -> Option<(usize, usize, u64)> {
        let (part, inside) = self.find(self.core.replicas.id(dot)?)?;
        self.parts[part].shown.then(|| ((self.shown.before(part) + inside) as usize, part, inside))
    }

    /// The position that identifies the characters which an operation names, if there is one: that of the first
    /// deleted character, or of an insertion between two neighbours.
    pub(in crate::text) fn place(&self, op: &Op<'_>) -> Option<usize> {
        let Op::Insert { left, right, .. } = op else {
            let span = op.targets()?;
            return self.position(Dot::new(span.replica, span.after + 1)).map(|(pos, ..)| pos);
        };
        let first_from = |part: usize| self.there.next(part).map(|part| self.parts[part].first);
        let (pos, next) = match left {
            None => (0, first_from(0)),
            Some(left) => {
                let (pos, part, inside) = self.position(*left)?;
                let Part { first, len, .. } = self.parts[part];
                let within = (inside + 1 < len).then(|| first.plus(inside + 1));
                (pos + 1, within.or_else(|| first_from(part + 1)))
            }
        };
        (next.map(|id| self.core.dot(id)) == *right).then_some(pos)
    }

    /// Replays an operation whose first event is `at`.
    pub(in crate::text) fn apply(&mut self, at: Dot, op: &Op<'_>) {
        let comes = op.inserted(at);
        let Some(span) = comes.or_else(|| op.targets()) else { return };
        let Some(replica) = self.core.replicas.get(span.replica) else { return };
        let mut redeleted = std::mem::take(&mut self.redeleted);
        // What comes is not gone yet, so none of it is skipped.
        redeleted.delete(Id::new(replica, span.after + 1), span.to + 1, |id| {
            self.core.count_step();
            let (n, _) = self.find(id)?;
            let part = &mut self.parts[n];
            let is_done = part.shown == comes.is_some();
            if !is_done {
                part.shown = comes.is_some();
                self.shown.add(n, if part.shown { part.len } else { part.len.wrapping_neg() });
                self.there.mark(n);
            }
            Some((part.len, is_done))
        });
        self.redeleted = redeleted;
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
            level[n / 64] |= 1 << (n % 64);
            n /= 64;
        }
    }

    /// The first number from a given one on.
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
    }
}
