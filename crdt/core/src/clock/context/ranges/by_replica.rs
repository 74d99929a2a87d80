//! [`ByReplica`]: the runs of each replica in a set of dots.

use alloc::vec::Vec;
use core::{mem, slice};

use super::Runs;
use crate::id::ReplicaId;
use crate::util::sorted::SortedMap;

/// An insertion that would shift more entries than this turns the vector into a tree.
const MAX_SHIFT: usize = if cfg!(test) { 4 } else { 256 };

/// A map in order of replica id.
#[derive(Clone)]
pub(super) enum ByReplica {
    /// Most sets are the dots of one edit, and need no allocation.
    One((ReplicaId, Runs)),
    Sorted(Vec<(ReplicaId, Runs)>),
    /// For sets that keep gaining writers, such as all that a document has ever removed.
    Tree(SortedMap<ReplicaId, Runs>),
}

#[inline]
fn find(entries: &[(ReplicaId, Runs)], replica: ReplicaId) -> Result<usize, usize> {
    entries.binary_search_by_key(&replica, |entry| entry.0)
}

impl ByReplica {
    #[inline]
    pub(super) const fn new() -> Self {
        ByReplica::Sorted(Vec::new())
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        match self {
            ByReplica::One(_) => 1,
            ByReplica::Sorted(entries) => entries.len(),
            ByReplica::Tree(tree) => tree.len(),
        }
    }

    #[inline]
    pub(super) fn get(&self, replica: ReplicaId) -> Option<&Runs> {
        match self {
            ByReplica::One((only, runs)) => (*only == replica).then_some(runs),
            ByReplica::Sorted(entries) => find(entries, replica).ok().map(|at| &entries[at].1),
            ByReplica::Tree(tree) => tree.get(&replica),
        }
    }

    #[inline]
    pub(super) fn get_mut(&mut self, replica: ReplicaId) -> Option<&mut Runs> {
        match self {
            ByReplica::One((only, runs)) => (*only == replica).then_some(runs),
            ByReplica::Sorted(entries) => find(entries, replica).ok().map(|at| &mut entries[at].1),
            ByReplica::Tree(tree) => tree.get_mut(&replica),
        }
    }

    /// Adds a replica that has no entry.
    #[inline]
    pub(super) fn insert(&mut self, replica: ReplicaId, runs: Runs) {
        if self.len() == 0 {
            *self = ByReplica::One((replica, runs));
        } else {
            self.insert_beside_others(replica, runs);
        }
    }

    fn insert_beside_others(&mut self, replica: ReplicaId, runs: Runs) {
        match self {
            ByReplica::One((first, first_runs)) => {
                let first = (*first, mem::replace(first_runs, Runs::One((0, 0))));
                let both =
                    if first.0 < replica { [first, (replica, runs)] } else { [(replica, runs), first] };
                *self = ByReplica::Sorted(both.into());
            }
            ByReplica::Sorted(entries) => match entries.partition_point(|entry| entry.0 < replica) {
                at if entries.len() - at <= MAX_SHIFT => entries.insert(at, (replica, runs)),
                _ => *self = ByReplica::Tree(entries.drain(..).chain([(replica, runs)]).collect()),
            },
            ByReplica::Tree(tree) => drop(tree.insert(replica, runs)),
        }
    }

    pub(super) fn remove(&mut self, replica: ReplicaId) {
        match self {
            ByReplica::One(_) => self.retain(|only, _| only != replica),
            ByReplica::Sorted(entries) => drop(find(entries, replica).map(|at| entries.remove(at))),
            ByReplica::Tree(tree) => drop(tree.remove(&replica)),
        }
    }

    pub(super) fn retain(&mut self, mut keep: impl FnMut(ReplicaId, &mut Runs) -> bool) {
        match self {
            ByReplica::One((replica, runs)) => {
                if !keep(*replica, runs) {
                    *self = ByReplica::new();
                }
            }
            ByReplica::Sorted(entries) => entries.retain_mut(|(replica, runs)| keep(*replica, runs)),
            ByReplica::Tree(tree) => tree.retain(|replica, runs| keep(*replica, runs)),
        }
    }

    #[inline]
    pub(super) fn iter(&self) -> impl Iterator<Item = (ReplicaId, &Runs)> {
        let (mut sorted, mut tree) = match self {
            ByReplica::One(only) => (slice::from_ref(only).iter(), None),
            ByReplica::Sorted(entries) => (entries.iter(), None),
            ByReplica::Tree(tree) => ([].iter(), Some(tree.iter())),
        };
        core::iter::from_fn(move || match sorted.next() {
            Some((replica, runs)) => Some((*replica, runs)),
            None => tree.as_mut()?.next().map(|(replica, runs)| (*replica, runs)),
        })
    }
}

impl Default for ByReplica {
    #[inline]
    fn default() -> Self {
        ByReplica::new()
    }
}

impl PartialEq for ByReplica {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl Eq for ByReplica {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::context::DotRanges;
    use crate::codec::{from_bytes, to_bytes};
    use crate::id::Dot;

    #[test]
    fn replicas_in_any_order_give_the_same_set_without_shifting_entries() {
        let dots = (0..100).map(|n| Dot::new(ReplicaId::from_u128(n * 37 % 100), 1 + n as u64 % 3));
        let mut inserted = DotRanges::new();
        dots.clone().for_each(|dot| inserted.insert(dot));
        let collected: DotRanges = dots.collect();
        assert!(matches!((&inserted.ranges, &collected.ranges), (ByReplica::Tree(_), ByReplica::Sorted(_))));
        assert_eq!(inserted, collected);
        assert_eq!(from_bytes::<DotRanges>(&to_bytes(&inserted)), Ok(collected));
    }
}
