//! The diff of two long sequences of words. It takes `O(n log n)` time, unless they are repetitive.
//!
//! Myers' algorithm is slow if much has changed, and then keeps the spaces and frequent words of unrelated passages.
//! Long sequences are therefore first divided at *anchors*: runs of items that occur once in each. Long runs come
//! first, and shorter ones divide what lies between them. A long part without anchors is replaced as a whole, unless
//! it lacks them because both sides repeat the same passages.

use crdt_core::internal::sort::LeanSort;

use super::Share;
use super::diff::{Hunk, hunks, longest_ascending};

/// The most items, old and new together, that Myers' algorithm compares.
const MAX_COMPARED: usize = 2_048;

/// The lengths of the runs that are tried as anchors.
const RUNS: [usize; 4] = [32, 12, 6, 1];

/// Short runs also match by chance. They count only if there is one for this many items of the shorter side.
const MAX_ANCHOR_DISTANCE: usize = 32;

/// Two sequences repeat the same passages if more of the long runs of the shorter one are in the other too.
/// One sentence that is written 900 times has no anchor, but a few changed words in it stay separate edits.
const REPEATED_RUNS: Share = Share(1, 4);

/// The hash and the position of some consecutive items.
type Run = (u64, usize);

/// The hunks in which two sequences differ, in order.
pub(crate) fn long_hunks(old: &[u64], new: &[u64]) -> Vec<Hunk> {
    let mut found = Vec::new();
    divide(old, new, &Hunk::whole(old, new), &RUNS, &mut found);
    found
}

fn divide(old: &[u64], new: &[u64], part: &Hunk, runs: &[usize], found: &mut Vec<Hunk>) {
    let part = part.trimmed(old, new);
    let (before, after) = (&old[part.old.clone()], &new[part.new.clone()]);
    if before.is_empty() && after.is_empty() {
        return;
    }
    if before.len() + after.len() <= MAX_COMPARED || runs.is_empty() && share_passages(before, after) {
        return found.extend(hunks(before, after).into_iter().map(|hunk| hunk.within(&part)));
    }
    let Some((run, shorter)) = runs.split_first() else { return found.push(part) };
    let mut anchors = anchors(before, after, *run);
    if *run < RUNS[0] && anchors.len() * MAX_ANCHOR_DISTANCE < before.len().min(after.len()) {
        anchors.clear();
    }
    // Only the first item of an anchor is kept for certain. Trimming the next part keeps the rest.
    let mut from = (0, 0);
    for to in anchors.into_iter().chain([(before.len(), after.len())]) {
        divide(old, new, &Hunk { old: from.0..to.0, new: from.1..to.1 }.within(&part), shorter, found);
        from = (to.0 + 1, to.1 + 1);
    }
}

/// The positions of the runs of `len` items that occur once in each sequence, as far as their order is the same.
pub(super) fn anchors(old: &[u64], new: &[u64], len: usize) -> Vec<(usize, usize)> {
    let mut pairs = Vec::new();
    for_each_common_run(old, new, len, |in_old, in_new| {
        // Hashes can collide.
        if let ([(_, at_old)], [(_, at_new)]) = (in_old, in_new)
            && old[*at_old] == new[*at_new]
        {
            pairs.push((*at_old, *at_new));
        }
    });
    pairs.lean_sort_unstable();
    let swapped = |(a, b)| (b, a);
    let by_new: Vec<_> = pairs.into_iter().map(swapped).collect();
    longest_ascending(&by_new).into_iter().map(swapped).collect()
}

fn share_passages(old: &[u64], new: &[u64]) -> bool {
    let mut shared = 0;
    for_each_common_run(old, new, RUNS[0], |in_old, in_new| shared += in_old.len().min(in_new.len()));
    REPEATED_RUNS.is_exceeded(shared, old.len().min(new.len()))
}

/// Calls `f` with the occurrences of each run of `len` items that both sequences have.
fn for_each_common_run(old: &[u64], new: &[u64], len: usize, mut f: impl FnMut(&[Run], &[Run])) {
    let (in_old, in_new) = (sorted_runs(old, len), sorted_runs(new, len));
    let mut others = in_new.chunk_by(|a, b| a.0 == b.0).peekable();
    for same in in_old.chunk_by(|a, b| a.0 == b.0) {
        while others.next_if(|other| other[0].0 < same[0].0).is_some() {}
        if let Some(other) = others.next_if(|other| other[0].0 == same[0].0) {
            f(same, other);
        }
    }
}

fn sorted_runs(items: &[u64], len: usize) -> Vec<Run> {
    const BASE: u64 = 0x9e37_79b9_7f4a_7c15;
    let (oldest, mut hash) = (BASE.wrapping_pow(len as u32), 0_u64);
    let mut runs = Vec::with_capacity(items.len());
    for (end, item) in items.iter().enumerate() {
        let dropped = end.checked_sub(len).map_or(0, |at| items[at].wrapping_mul(oldest));
        hash = hash.wrapping_mul(BASE).wrapping_add(*item).wrapping_sub(dropped);
        runs.extend((end + 1).checked_sub(len).map(|start| (hash, start)));
    }
    runs.lean_sort_unstable();
    runs
}
