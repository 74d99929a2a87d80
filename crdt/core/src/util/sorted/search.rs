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
    // A large map mostly grows at its end.
    let last = chunks.len() - 1;
    let last_len = chunks[last].len();
    match chunks[last][last_len - 1].0.borrow().cmp(key) {
        Ordering::Less => return Err(Position { chunk: last, index: last_len }),
        Ordering::Equal => return Ok(Position { chunk: last, index: last_len - 1 }),
        Ordering::Greater => {}
    }

    // Find the last chunk that starts at or before the key. The newest keys are used most, so try the last one first.
    let mut chunk = 0;
    let mut too_high = chunks.len();
    let mut tried = last;
    while chunk + 1 < too_high {
        if chunks[tried][0].0.borrow().cmp(key).is_le() {
            chunk = tried;
        } else {
            too_high = tried;
        }
        tried = (chunk + too_high) / 2;
    }
    match search(&chunks[chunk], key) {
        Ok(index) => Ok(Position { chunk, index }),
        Err(index) => Err(Position { chunk, index }),
    }
}
