//! The disable-wins flag.

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::id::Dot;
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotSet, DotStore, is_within, wraps_store};

/// A flag for which disabling wins over a concurrent enabling. It starts disabled.
///
/// | A | B, concurrently | both |
/// |---|---|---|
/// | enable | enable | enabled |
/// | enable | disable, where it is enabled | disabled |
/// | enable | disable, where it is not | enabled: [`disable`](Self::disable) did nothing |
/// | disable | disable | disabled |
/// | clear | enable | enabled: a clear ends lowerings too |
///
/// Disabling leaves one dot behind, until the next enabling, or the first edit of anything after all have
/// [forgotten](crate::replica::Replica::forget) it. `O(concurrent writers)`. Source: Baquero,
/// Almeida, Shoker, "Pure operation-based replicated data types", 2017.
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
#[derive(Clone, Default, PartialEq, Debug)]
pub struct DwFlag(pub(crate) (DotSet, DotSet));

impl DwFlag {
    /// Raises the flag, over all lowerings that were seen.
    ///
    /// ```
    /// # use crdt::{ReplicaId, flag::DwFlag, replica::Replica};
    /// let mut a: Replica<DwFlag> = Replica::new(ReplicaId::from_u128(1));
    /// a.update(0, |flag, cx| flag.enable(cx));
    /// assert!(a.value().is_enabled());
    /// ```
    pub fn enable(&mut self, cx: &mut Cx) {
        let (raised, lowered) = &mut self.0;
        lowered.end(cx);
        raised.set((), cx);
    }

    /// Lowers the flag; no event if nobody raised it since it was lowered, as far as is known here: to win over whoever raises it
    /// at the same time, enable and disable it in one edit. Where it is down since a concurrent lowering won, this ends the
    /// raisings that lost.
    ///
    /// ```
    /// # use crdt::{ReplicaId, flag::DwFlag, replica::Replica};
    /// let mut a: Replica<DwFlag> = Replica::new(ReplicaId::from_u128(1));
    /// a.update(0, |flag, cx| flag.enable(cx));
    /// a.update(0, |flag, cx| flag.disable(cx));
    /// assert!(!a.value().is_enabled());
    /// ```
    pub fn disable(&mut self, cx: &mut Cx) {
        let (raised, lowered) = &mut self.0;
        if !raised.is_bottom() {
            raised.end(cx);
            lowered.set((), cx);
        }
    }

    /// Whether the flag is raised.
    ///
    /// ```
    /// # use crdt::{ReplicaId, flag::DwFlag, replica::Replica};
    /// let mut a: Replica<DwFlag> = Replica::new(ReplicaId::from_u128(1));
    /// assert!(!a.value().is_enabled()); // as it starts
    /// ```
    pub fn is_enabled(&self) -> bool {
        let (raised, lowered) = &self.0;
        !raised.is_bottom() && lowered.is_bottom()
    }
}

wraps_store!([] DwFlag, [], [], |(raised, lowered): &mut (DotSet, DotSet), _: &VersionVector, stable: &VersionVector, cx: &mut Cx| {
    // What was raised at the same time stays, and held back, until somebody raises or lowers the flag.
    if raised.is_bottom() && is_within(lowered, stable) {
        lowered.end(cx);
    }
});
