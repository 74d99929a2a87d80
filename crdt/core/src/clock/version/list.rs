//! Operations on sorted lists of entries, which are small versions and the leaves of large ones.

use alloc::vec::Vec;

use crate::id::{ReplicaId, Span};

/// A replica and the number of its latest event, which is not 0.
pub(super) type Entry = (ReplicaId, u64);

#[inline]
pub(super) fn find(list: &[Entry], replica: ReplicaId) -> Result<usize, usize> {
    list.binary_search_by_key(&replica, |entry| entry.0)
}

#[inline]
pub(super) fn get(list: &[Entry], replica: ReplicaId) -> u64 {
    find(list, replica).map_or(0, |at| list[at].1)
}

/// Sets the entry at the position that [`find`] returned. A `seq` of 0 removes it.
#[inline]
pub(super) fn set(list: &mut Vec<Entry>, position: Result<usize, usize>, (replica, seq): Entry) {
    match (position, seq) {
        (Ok(at), 0) => drop(list.remove(at)),
        (Ok(at), _) => list[at].1 = seq,
        (Err(_), 0) => {}
        (Err(at), _) => {
            list.reserve_exact(usize::from(list.is_empty())); // there may be very many vectors with one author
            list.insert(at, (replica, seq));
        }
    }
}

/// The events of `list` that `other` lacks.
#[inline]
pub(super) fn since<'a>(list: &'a [Entry], mut other: &'a [Entry]) -> impl Iterator<Item = Span> + 'a {
    list.iter().filter_map(move |&(replica, to)| {
        while let [first, rest @ ..] = other
            && first.0 < replica
        {
            other = rest;
        }
        let after = other.first().filter(|entry| entry.0 == replica).map_or(0, |entry| entry.1);
        (after < to).then_some(Span { replica, after, to })
    })
}

/// The greater entry of each replica.
pub(super) fn merged(list: &[Entry], other: &[Entry]) -> Vec<Entry> {
    let mut other = other.iter().copied().peekable();
    let mut all = Vec::with_capacity(list.len().max(other.len()));
    for &(replica, seq) in list {
        while let Some(new) = other.next_if(|new| new.0 < replica) {
            all.push(new);
        }
        let theirs = other.next_if(|entry| entry.0 == replica).map_or(0, |entry| entry.1);
        all.push((replica, seq.max(theirs)));
    }
    all.extend(other);
    all
}

/// The hash of an entry, as `docs/internals/formats.md` specifies it. The fingerprint of a version is the sum of these.
pub fn entry_hash((replica, seq): Entry) -> u128 {
    fn mix(mut x: u64) -> u64 {
        x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ (x >> 31)
    }
    let id = u128::from_be_bytes(*replica.as_bytes());
    let half = |seed: u64| mix(mix(mix(mix(seed) ^ (id >> 64) as u64) ^ id as u64) ^ seq);
    u128::from(half(1)) << 64 | u128::from(half(2))
}
