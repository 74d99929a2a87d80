//! The disable-wins flag.

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotSet, DotStore, is_within, wraps_store};
use crate::id::Dot;

/// A disable-wins flag: disabling wins over concurrent enabling. The flag starts disabled.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | enable | enable | enabled |
/// | enable | disable an enabled flag | disabled |
/// | enable | disable a disabled flag | enabled, because [`disable`](Self::disable) did nothing |
/// | disable | disable | disabled |
/// | clear | enable | enabled, because a clear also removes tombstones |
///
/// Disabling leaves a tombstone of one dot. It is dropped when the flag is enabled again, or by the first
/// edit of any kind after all replicas have [garbage-collected](crate::replica::Replica::collect_garbage) it.
/// Each operation takes `O(concurrent writers)` time.
///
/// Source: Baquero, Almeida, Shoker, "Pure operation-based replicated data types", 2017.
///
/// ```
/// use crdt::flag::DwFlag;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<DwFlag> = Replica::new(ReplicaId::from_u128(1));
/// let mut b = Replica::new(ReplicaId::from_u128(2));
/// b.apply(&a.edit(0, |flag, cx| flag.enable(cx)));
/// let off = a.edit(0, |flag, cx| flag.disable(cx));
/// let on = b.edit(0, |flag, cx| flag.enable(cx));
/// a.apply(&on);
/// b.apply(&off);
/// assert!(!a.value().is_enabled() && !b.value().is_enabled());
/// ```
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct DwFlag(#[doc(hidden)] pub (DotSet, DotSet));

impl DwFlag {
    /// Enables the flag, overriding every disable that this replica has seen.
    pub fn enable(&mut self, cx: &mut Cx) {
        let (raised, lowered) = &mut self.0;
        lowered.end(cx);
        raised.set((), cx);
    }

    /// Disables the flag.
    ///
    /// This creates no event unless this replica has seen an enable that no later disable has replaced. To
    /// win over a concurrent enable in any case, enable and disable the flag in one edit. If the flag is
    /// already disabled because a concurrent disable won, this removes the enables that lost.
    pub fn disable(&mut self, cx: &mut Cx) {
        let (raised, lowered) = &mut self.0;
        if !raised.is_bottom() {
            raised.end(cx);
            lowered.set((), cx);
        }
    }

    /// Returns `true` if the flag is enabled.
    pub fn is_enabled(&self) -> bool {
        let (raised, lowered) = &self.0;
        !raised.is_bottom() && lowered.is_bottom()
    }

    /// Resets the flag and drops its tombstones. Unlike [`disable`](Self::disable), it loses to a concurrent
    /// enable.
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }
}

wraps_store!([] DwFlag, [], [], |(raised, lowered): &mut (DotSet, DotSet), _: &VersionVector, stable: &VersionVector, cx: &mut Cx| {
    // What was raised at the same time stays, and held back, until somebody raises or lowers the flag.
    if raised.is_bottom() && is_within(lowered, stable) {
        lowered.end(cx);
    }
});
