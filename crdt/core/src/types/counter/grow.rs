//! The grow-only counter.

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotStore, wraps_store};
use crate::id::{Dot, ReplicaId};

use super::{Total, Totals};

/// A grow-only counter (G-Counter).
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | add 2 | add 3 | increased by 5 |
/// | add 2 | clear | everything that A has ever added |
///
/// Each replica's total is stored as one value, so a clear that has not seen a replica's latest addition
/// leaves that replica's whole total in place. Adding takes `O(log replicas)` time and reading takes `O(1)`.
/// Totals saturate at `u64::MAX`.
///
/// Sources: Shapiro and others, "A comprehensive study of convergent and commutative replicated data
/// types", 2011. For a clear that removes only what it has seen: Baquero, Almeida, Lerche, "The problem with
/// embedded CRDT counters and a solution", 2016.
///
/// ```
/// use crdt::counter::GCounter;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<GCounter> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<GCounter> = Replica::new(ReplicaId::from_u128(2));
/// let two = a.edit(0, |n, cx| n.add(2, cx));
/// b.edit(0, |n, cx| n.add(3, cx));
/// b.apply(&two);
/// b.apply(&two); // a duplicate has no effect
/// assert_eq!(b.value().get(), 5);
/// ```
#[derive(Clone, Default, PartialEq, Debug)]
pub struct GCounter(Totals<u64>);

impl GCounter {
    /// Adds `n`. Adding 0 creates no event.
    pub fn add(&mut self, n: u64, cx: &mut Cx) {
        if n > 0 {
            self.0.update(cx, |total| *total = total.saturating_add(n));
        }
    }

    /// Returns the sum over all replicas.
    pub fn get(&self) -> u64 {
        u64::try_from(self.0.sum.get()).unwrap_or(u64::MAX)
    }

    /// Iterates over each replica's total, in order of replica id.
    pub fn by_replica(&self) -> impl Iterator<Item = (ReplicaId, u64)> {
        self.0.by_replica().map(|(replica, net)| (replica, u64::try_from(net).unwrap_or(u64::MAX)))
    }

    /// Resets the counter to 0. If a replica adds concurrently, its whole total remains.
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }
}

impl Eq for GCounter {}

impl Total for u64 {
    type Index = ();

    fn net(&self) -> i128 {
        i128::from(*self)
    }
}

wraps_store!([] GCounter, [], []);
