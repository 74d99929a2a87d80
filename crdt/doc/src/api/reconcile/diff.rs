//! The diff of two sequences.

use std::ops::Range;

use similar::{Algorithm, DiffTag};

/// A range of the old sequence, and the range of the new one that replaces it. One of them may be empty.
#[derive(Clone, Debug)]
pub(super) struct Hunk {
    pub(super) old: Range<usize>,
    pub(super) new: Range<usize>,
}

impl Hunk {
    pub(super) fn whole<T>(old: &[T], new: &[T]) -> Hunk {
        Hunk { old: 0..old.len(), new: 0..new.len() }
    }

    /// Drops the items that both ranges start with, and those that both end with.
    pub(super) fn trimmed<T: PartialEq>(&self, old: &[T], new: &[T]) -> Hunk {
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
pub(super) fn hunks(old: &[u64], new: &[u64]) -> Vec<Hunk> {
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
