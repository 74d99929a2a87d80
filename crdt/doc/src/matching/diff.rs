//! The diff of two sequences.

use std::ops::Range;

use similar::{Algorithm, DiffTag};

/// A range of the old sequence, and the range of the new one that replaces it. One of them may be empty.
#[derive(Clone, Debug)]
pub(crate) struct Hunk {
    pub(crate) old: Range<usize>,
    pub(crate) new: Range<usize>,
}

impl Hunk {
    pub(crate) fn whole<T>(old: &[T], new: &[T]) -> Hunk {
        Hunk { old: 0..old.len(), new: 0..new.len() }
    }

    /// Turns positions in a part of the sequences into positions in the whole.
    pub(crate) fn within(self, part: &Hunk) -> Hunk {
        let shift = |range: Range<usize>, by: usize| range.start + by..range.end + by;
        Hunk { old: shift(self.old, part.old.start), new: shift(self.new, part.new.start) }
    }

    /// Drops the items that both ranges start with, and those that both end with.
    pub(crate) fn trimmed<T: PartialEq>(&self, old: &[T], new: &[T]) -> Hunk {
        let (old, new) = (&old[self.old.clone()], &new[self.new.clone()]);
        let prefix = old.iter().zip(new).take_while(|(a, b)| a == b).count();
        let backwards = old[prefix..].iter().rev().zip(new[prefix..].iter().rev());
        let suffix = backwards.take_while(|(a, b)| a == b).count();
        Hunk {
            old: self.old.start + prefix..self.old.end - suffix,
            new: self.new.start + prefix..self.new.end - suffix,
        }
    }
}

/// The hunks in which two sequences differ, in order. Adjacent hunks have equal items between them.
///
/// The search is Myers' algorithm with the work limit of git: it settles for a longer diff if the shortest is
/// expensive to find. Items are numbers so that the algorithm is compiled only once.
pub(crate) fn hunks(old: &[u64], new: &[u64]) -> Vec<Hunk> {
    let middle = Hunk::whole(old, new).trimmed(old, new);
    let mut hunks: Vec<Hunk> = Vec::new();
    for op in similar::capture_diff(Algorithm::Myers, old, middle.old, new, middle.new) {
        let (tag, old, new) = op.as_tag_tuple();
        match hunks.last_mut() {
            _ if tag == DiffTag::Equal => {}
            Some(last) if last.old.end == old.start => (last.old.end, last.new.end) = (old.end, new.end),
            _ => hunks.push(Hunk { old, new }),
        }
    }
    hunks
}

/// A longest subsequence of the pairs whose first items strictly ascend. `O(n log n)`.
pub(crate) fn longest_ascending(pairs: &[(usize, usize)]) -> Vec<(usize, usize)> {
    // `ends[n]` is the index of the least item that ends a subsequence of `n + 1` items.
    let (mut ends, mut previous) = (Vec::<usize>::new(), Vec::with_capacity(pairs.len()));
    for (index, (item, _)) in pairs.iter().enumerate() {
        let length = ends.partition_point(|end| pairs[*end].0 < *item);
        previous.push(ends[..length].last().copied());
        match ends.get_mut(length) {
            Some(end) => *end = index,
            None => ends.push(index),
        }
    }
    let backwards = std::iter::successors(ends.last().copied(), |index| previous[*index]);
    let mut kept = Vec::with_capacity(ends.len());
    kept.extend(backwards.map(|index| pairs[index]));
    kept.reverse();
    kept
}
