//! The last-writer-wins register.

use alloc::vec::Vec;
use core::fmt::Debug;

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotFun, DotStore, wraps_store};
use crate::hlc::Hlc;
use crate::id::Dot;
use crate::util::sort::LeanSort;

/// A last-writer-wins register. Of concurrent writes, the one with the latest timestamp wins. Ties go to the
/// greater replica id.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | set `x` at time 5 | set `y` at time 7 | `y` |
/// | set `x` at time 5 | set `y` at time 5 | the value of the greater replica id |
/// | set `x` at time 5 | clear, at any time | `x` |
///
/// A write always wins over the writes that its author had seen, regardless of the clocks. Values that lost
/// are kept until the next write: see [`losers`](Self::losers). If a replica removes the winner without
/// having seen them, the same one of them reappears on every replica. Each operation takes
/// `O(concurrent writers)` time.
///
/// Source: Johnson, Thomas, "The maintenance of duplicate databases", RFC 677, 1975, extended here with
/// hybrid logical clocks and dots.
///
/// ```
/// use crdt::register::LwwRegister;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<LwwRegister<&str>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<LwwRegister<&str>> = Replica::new(ReplicaId::from_u128(2));
/// let later = a.edit(2_000, |r, cx| r.set("later", cx));
/// let earlier = b.edit(1_000, |r, cx| r.set("earlier", cx));
/// a.apply(&earlier);
/// b.apply(&later);
/// assert_eq!(a.value().get(), Some(&"later"));
/// assert_eq!(b.value().get(), Some(&"later"));
/// ```
#[derive(Clone, PartialEq, Debug)]
pub struct LwwRegister<T: Clone + PartialEq + Debug>(DotFun<(Hlc, T)>);

impl<T: Clone + PartialEq + Debug> Default for LwwRegister<T> {
    fn default() -> Self {
        LwwRegister(DotFun::default())
    }
}

impl<T: Clone + PartialEq + Debug> LwwRegister<T> {
    /// Writes a value in place of all values in the register. Its timestamp does not follow one that is more
    /// than a minute ahead, so a wrong clock decides no conflict once its write has been replaced.
    pub fn set(&mut self, value: T, cx: &mut Cx) {
        let stamp = cx.stamp_replacing(self.0.iter().map(|(_, (stamp, _))| *stamp));
        self.0.set((stamp, value), cx);
    }

    /// Returns the winning value, or `None` if the register is empty.
    pub fn get(&self) -> Option<&T> {
        self.winner().map(|(_, (_, value))| value)
    }

    /// Returns the timestamp of the winning value.
    pub fn stamp(&self) -> Option<Hlc> {
        self.winner().map(|(_, (stamp, _))| *stamp)
    }

    /// Iterates over the concurrent values that lost, each with the event that wrote it.
    pub fn losers(&self) -> impl Iterator<Item = (Dot, &T)> {
        let winner = self.winner().map(|(dot, _)| dot);
        self.0.iter().filter(move |(dot, _)| Some(*dot) != winner).map(|(dot, (_, value))| (dot, value))
    }

    /// Iterates over all concurrent values, the winner first, each with its event and timestamp.
    pub fn candidates(&self) -> impl Iterator<Item = (Dot, Hlc, &T)> {
        let mut all: Vec<_> = self.0.iter().map(|(dot, (stamp, value))| (dot, *stamp, value)).collect();
        all.lean_sort_unstable_by_key(|(dot, stamp, _)| core::cmp::Reverse((*stamp, *dot)));
        all.into_iter()
    }

    /// Empties the register. Concurrent writes are not affected.
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }

    /// Calls `f` with the event and the stamp of each value.
    #[doc(hidden)]
    pub fn each_stamp(&self, f: &mut dyn FnMut(Dot, Hlc)) {
        self.0.iter().for_each(|(dot, (stamp, _))| f(dot, *stamp));
    }

    /// A register with one value.
    #[doc(hidden)]
    pub fn single(dot: Dot, stamp: Hlc, value: T) -> Self {
        LwwRegister(DotFun::single(dot, (stamp, value)))
    }

    /// The value with its event and timestamp, if there is exactly one.
    #[doc(hidden)]
    pub fn only(&self) -> Option<(Dot, Hlc, &T)> {
        self.0.only().map(|(dot, (stamp, value))| (dot, *stamp, value))
    }

    /// The value that wins, with its writer and stamp.
    #[doc(hidden)]
    pub fn latest(&self) -> Option<(Dot, Hlc, &T)> {
        self.winner().map(|(dot, (stamp, value))| (dot, *stamp, value))
    }

    pub(crate) fn has_unread(&self) -> bool {
        self.0.has_unread()
    }

    fn winner(&self) -> Option<(Dot, &(Hlc, T))> {
        self.0.iter().max_by_key(|(dot, (stamp, _))| (*stamp, *dot))
    }
}

impl<T: Clone + Eq + Debug> Eq for LwwRegister<T> {}

wraps_store!(
    [T: Clone + PartialEq + Debug] LwwRegister<T>,
    [T: Clone + PartialEq + Debug + Encode],
    [T: Clone + PartialEq + Debug + Decode]
);
