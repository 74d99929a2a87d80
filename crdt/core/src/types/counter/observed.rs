//! The observed-remove counter, whose removal takes away exactly the additions that it has seen.

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotStore, wraps_store};
use crate::id::Dot;

use super::{Total, Totals};

/// A counter that can be cleared, or removed from an [`OrMap`](crate::map::OrMap), so that only concurrent
/// additions remain.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | add 2 | add -3 | decreased by 1 |
/// | add 2 | clear | 2 |
/// | clear | clear | 0 |
///
/// It keeps one entry for each addition until that is removed, because another replica may clear the counter
/// between any two. For a count that is never removed, use a [`PnCounter`](crate::counter::PnCounter), which
/// keeps one entry for each replica. Adding takes `O(log additions)` time and reading takes `O(1)`.
///
/// ```
/// use crdt::counter::OrCounter;
/// use crdt::map::OrMap;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<OrMap<u8, OrCounter>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<OrMap<u8, OrCounter>> = Replica::new(ReplicaId::from_u128(2));
/// b.apply(&a.edit(0, |cart, cx| cart.update(7, cx, |n, cx| n.add(100, cx))));
/// b.edit(0, |cart, cx| cart.remove(&7, cx));
/// b.apply(&a.edit(0, |cart, cx| cart.update(7, cx, |n, cx| n.add(1, cx))));
/// assert_eq!(b.value().get(&7).map(OrCounter::get), Some(1));
/// ```
#[derive(Clone, Default, PartialEq, Debug)]
pub struct OrCounter(Totals<i64>);

impl OrCounter {
    /// Adds `n`, which may be negative. Adding 0 creates no event.
    pub fn add(&mut self, n: i64, cx: &mut Cx) {
        if n != 0 {
            self.0.set(cx.add(), Some(n));
        }
    }

    /// Returns the sum of the additions that have not been removed, saturating at the bounds of `i64`.
    pub fn get(&self) -> i64 {
        self.0.sum.get().clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    /// Resets the counter to 0. Concurrent additions are not affected.
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }
}

impl Eq for OrCounter {}

impl Total for i64 {
    type Index = ();

    const IS_RUNNING: bool = false;

    fn net(&self) -> i128 {
        i128::from(*self)
    }
}

wraps_store!([] OrCounter, [], []);
