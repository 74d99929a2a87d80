//! The binary searches of a sorted map.

use alloc::vec::Vec;
use core::borrow::Borrow;
use core::cmp::Ordering;

use super::chunks::Position;

/// Returns the index of a key in one chunk, or the index where it belongs.
///
/// Unlike `binary_search_by`, this stops at an equal key, which saves a comparison of names or paths.
pub(super) fn search<K: Borrow<Q>, V, Q: Ord + ?Sized>(entries: &[(K, V)], key: &Q) -> Result<usize, usize> {
    let mut rest = entries;
    let mut skipped = 0;
    while !rest.is_empty() {
        let middle = rest.len() / 2;
        match rest[middle].0.borrow().cmp(key) {
            Ordering::Less => {
                rest = &rest[middle + 1..];
                skipped += middle + 1;
            }
            Ordering::Equal => return Ok(skipped + middle),
            Ordering::Greater => rest = &rest[..middle],
        }
    }
    Err(skipped)
}

/// Returns the position of a key in non-empty chunks, or the gap where it belongs.
#[inline(never)] // most maps have one chunk, and their callers should stay small
pub(super) fn search_chunks<K: Borrow<Q>, V, Q: Ord + ?Sized>(
    chunks: &[Vec<(K, V)>],
    key: &Q,
) -> Result<Position, Position> {
    let compare_last = |chunk: usize| {
        let entries = &chunks[chunk];
        entries[entries.len() - 1].0.borrow().cmp(key)
    };
    let (chunk, last_entry) = find_chunk(chunks.len(), &compare_last);
    let entries = &chunks[chunk];
    let found = match last_entry {
        Ordering::Less => Err(entries.len()),
        Ordering::Equal => Ok(entries.len() - 1),
        Ordering::Greater => search(entries, key),
    };
    match found {
        Ok(index) => Ok(Position { chunk, index }),
        Err(index) => Err(Position { chunk, index }),
    }
}

/// Returns the first chunk whose last entry is not less than a key, or else the last chunk, and how that entry compares
/// with the key. In WebAssembly, this is compiled once for all types of map.
#[cfg_attr(not(target_family = "wasm"), inline(always))]
fn find_chunk(count: usize, compare_last: &dyn Fn(usize) -> Ordering) -> (usize, Ordering) {
    // A large map mostly grows at its end.
    let mut high = count - 1;
    let order = compare_last(high);
    if order.is_le() {
        return (high, order);
    }

    // The newest keys are used most, so the first probe tells whether the key is in the last chunk.
    let mut low = 0;
    let mut probe = high.saturating_sub(1);
    while low < high {
        match compare_last(probe) {
            Ordering::Less => low = probe + 1,
            Ordering::Equal => return (probe, Ordering::Equal),
            Ordering::Greater => high = probe,
        }
        probe = (low + high) / 2;
    }
    (high, Ordering::Greater)
}
