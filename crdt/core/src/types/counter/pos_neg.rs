//! The positive-negative counter, which supports increments and decrements.

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotStore, wraps_store};
use crate::id::{Dot, ReplicaId};

use super::{Total, Totals};

/// A counter that supports increments and decrements (PN-Counter).
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | add 2 | add -3 | decreased by 1 |
/// | add 2 | clear | everything that A has ever added |
///
/// It works like a [`GCounter`](crate::counter::GCounter), but keeps two totals per replica: one for
/// increments and one for decrements. Adding takes `O(log replicas)` time and reading takes `O(1)`.
///
/// If only concurrent additions should outlast a removal, use an [`OrCounter`](crate::counter::OrCounter).
///
/// Source: Shapiro and others, 2011.
///
/// ```
/// use crdt::counter::PnCounter;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<PnCounter> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<PnCounter> = Replica::new(ReplicaId::from_u128(2));
/// let up = a.edit(0, |n, cx| n.add(2, cx));
/// b.edit(0, |n, cx| n.add(-3, cx));
/// b.apply(&up);
/// assert_eq!(b.value().get(), -1);
/// ```
#[derive(Clone, Default, PartialEq, Debug)]
pub struct PnCounter(Totals<(u64, u64)>);

impl PnCounter {
    /// Adds `n`, which may be negative. Adding 0 creates no event.
    pub fn add(&mut self, n: i64, cx: &mut Cx) {
        if n != 0 {
            let (up, down) = (n.max(0).unsigned_abs(), n.min(0).unsigned_abs());
            self.0.update(cx, |total| *total = (total.0.saturating_add(up), total.1.saturating_add(down)));
        }
    }

    /// Resets the counter to 0. If a replica adds concurrently, its whole total remains.
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }

    /// By how much the replicas in this part of a counter moved it beyond what another counts of them.
    #[doc(hidden)]
    pub fn more_than(&self, other: &PnCounter) -> i64 {
        let more = self.0.lasts().map(|(dot, total)| {
            let before = other.0.last(dot.replica);
            total.net() - before.map_or(0, Total::net)
        });
        more.sum::<i128>().clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    /// Whether no other replica has added to the counter.
    #[doc(hidden)]
    pub fn is_only_by(&self, replica: ReplicaId) -> bool {
        self.0.entries.keys().all(|dot| dot.replica == replica)
    }

    /// Returns the sum over all replicas, saturating at the bounds of `i64`.
    pub fn get(&self) -> i64 {
        self.0.sum.get().clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    /// Iterates over each replica's net total, in order of replica id.
    pub fn by_replica(&self) -> impl Iterator<Item = (ReplicaId, i64)> {
        self.0
            .by_replica()
            .map(|(replica, net)| (replica, net.clamp(i64::MIN.into(), i64::MAX.into()) as i64))
    }
}

impl Eq for PnCounter {}

impl Total for (u64, u64) {
    type Index = ();

    fn net(&self) -> i128 {
        i128::from(self.0) - i128::from(self.1)
    }
}

wraps_store!([] PnCounter, [], []);
