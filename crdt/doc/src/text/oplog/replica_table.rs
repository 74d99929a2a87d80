//! [`ReplicaTable`]: maps 16-byte replica ids to small indexes, which keeps the character ids of a text compact.

use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, ReplicaId};

use crate::text::sequence::chunk::Id;

/// With fewer replicas than this, a search is fast enough. It must be a power of two.
const HINTS_FROM: usize = 16;

/// Numbers for replicas, in the order in which they were first seen here.
#[derive(Clone, Debug, Default)]
pub(in crate::text) struct ReplicaTable {
    replicas: Vec<ReplicaId>,
    /// The numbers of all but the first four, which are found by a scan.
    numbers: SortedMap<ReplicaId, u32>,
    /// The likely number of a replica, by a hash of its id. A collision only costs a search in `numbers`.
    hints: Box<[u16]>,
}

impl ReplicaTable {
    pub(in crate::text) fn get(&self, replica: ReplicaId) -> Option<u32> {
        if let Some(n) = self.replicas.iter().take(4).position(|known| *known == replica) {
            return Some(n as u32);
        }
        if self.replicas.len() <= 4 { None } else { self.find(replica) }
    }

    #[inline]
    pub(in crate::text) fn intern(&mut self, replica: ReplicaId) -> u32 {
        if let Some(n) = self.replicas.iter().take(4).position(|known| *known == replica) {
            return n as u32;
        }
        let next = self.replicas.len() as u32;
        if next < 4 {
            self.replicas.push(replica);
            return next;
        }
        self.find(replica).unwrap_or_else(|| self.add(replica))
    }

    #[inline(never)] // most texts have few authors
    fn find(&self, replica: ReplicaId) -> Option<u32> {
        match self.hints.get(self.slot(replica)) {
            Some(hint) if self.replicas[usize::from(*hint)] == replica => Some(u32::from(*hint)),
            _ => self.numbers.get(&replica).copied(),
        }
    }

    fn add(&mut self, replica: ReplicaId) -> u32 {
        let number = self.replicas.len();
        self.replicas.push(replica);
        self.numbers.insert(replica, number as u32);
        if number >= HINTS_FROM {
            let mut first = number;
            if number.is_power_of_two() {
                self.hints = vec![0; 8 * number].into();
                first = 0;
            }
            for (hint, known) in (first..).zip(&self.replicas[first..]) {
                let slot = self.slot(*known);
                self.hints[slot] = hint as u16;
            }
        }
        number as u32
    }

    /// The place of a replica in `hints`, by Fibonacci hashing.
    fn slot(&self, replica: ReplicaId) -> usize {
        let id = u128::from_be_bytes(*replica.as_bytes());
        let folded = (id >> 64) as u64 ^ id as u64;
        let hash = folded.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        ((hash * self.hints.len() as u64) >> 32) as usize
    }

    pub(in crate::text) fn iter(&self) -> impl Iterator<Item = (u32, ReplicaId)> + '_ {
        self.replicas.iter().enumerate().map(|(n, replica)| (n as u32, *replica))
    }

    pub(in crate::text) fn id(&self, dot: Dot) -> Option<Id> {
        Some(Id::new(self.get(dot.replica)?, dot.seq))
    }

    pub(in crate::text) fn dot(&self, id: Id) -> Dot {
        Dot::new(self.replicas.get(id.replica as usize).copied().unwrap_or(ReplicaId::MIN), id.seq)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_keep_their_numbers_whether_or_not_their_hashes_collide() {
        for factor in [1, (1 << 64) + 1] {
            let id = |n: u32| ReplicaId::from_u128(u128::from(n + 1) * factor);
            let mut table = ReplicaTable::default();
            for n in 0..300 {
                assert_eq!(table.get(id(n)), None);
                assert_eq!(table.intern(id(n)), n);
                assert_eq!(table.intern(id(n / 2)), n / 2);
                assert_eq!(table.get(id(n / 3)), Some(n / 3));
            }
        }
    }
}
