//! The enable-wins flag.

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotSet, DotStore, wraps_store};
use crate::id::Dot;

/// An enable-wins flag: enabling wins over concurrent disabling. The flag starts disabled.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | enable | enable | enabled |
/// | enable | disable | enabled |
/// | disable | disable | disabled |
///
/// Each operation takes `O(concurrent writers)` time.
///
/// Source: Baquero, Almeida, Shoker, "Pure operation-based replicated data types", 2017.
///
/// ```
/// use crdt::flag::EwFlag;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<EwFlag> = Replica::new(ReplicaId::from_u128(1));
/// let mut b = Replica::new(ReplicaId::from_u128(2));
/// b.apply(&a.edit(0, |flag, cx| flag.enable(cx)));
/// let off = a.edit(0, |flag, cx| flag.disable(cx));
/// let on = b.edit(0, |flag, cx| flag.enable(cx));
/// a.apply(&on);
/// b.apply(&off);
/// assert!(a.value().is_enabled() && b.value().is_enabled());
/// ```
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct EwFlag(DotSet);

impl EwFlag {
    /// Enables the flag.
    pub fn enable(&mut self, cx: &mut Cx) {
        self.0.set((), cx);
    }

    /// Disables the flag. This creates no event if the flag is already disabled.
    pub fn disable(&mut self, cx: &mut Cx) {
        self.0.clear(cx);
    }

    /// Returns `true` if the flag is enabled.
    pub fn is_enabled(&self) -> bool {
        !self.0.is_bottom()
    }

    /// Resets the flag. This is the same as [`disable`](Self::disable).
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }
}

wraps_store!([] EwFlag, [], []);
