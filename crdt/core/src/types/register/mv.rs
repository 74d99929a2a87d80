//! The multi-value register, which keeps all concurrent writes.

use alloc::vec::{self, Vec};
use core::fmt::Debug;

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotFun, DotStore, wraps_store};
use crate::id::Dot;
use crate::types::iter::iterator;

/// A multi-value register, which keeps all concurrent values until the next write.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | set `x` | set `y` | `x` and `y`, ordered by replica id |
/// | set `x` | set `x` | `x` twice, once for each writer |
/// | set `x` | clear | `x` |
///
/// Each operation takes `O(concurrent writers)` time.
///
/// Sources: DeCandia and others, "Dynamo", 2007; Shapiro and others, 2011.
///
/// ```
/// use crdt::register::MvRegister;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<MvRegister<u64>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<MvRegister<u64>> = Replica::new(ReplicaId::from_u128(2));
/// let one = a.edit(0, |r, cx| r.set(1, cx));
/// let two = b.edit(0, |r, cx| r.set(2, cx));
/// a.apply(&two);
/// b.apply(&one);
/// assert_eq!(a.value().iter().collect::<Vec<_>>(), [&1, &2]);
/// b.edit(0, |r, cx| r.set(3, cx)); // has seen both, so replaces both
/// assert_eq!(b.value().iter().collect::<Vec<_>>(), [&3]);
/// ```
#[derive(Clone, PartialEq, Debug)]
pub struct MvRegister<T: Clone + PartialEq + Debug>(DotFun<T>);

impl<T: Clone + PartialEq + Debug> Default for MvRegister<T> {
    fn default() -> Self {
        MvRegister(DotFun::default())
    }
}

impl<T: Clone + PartialEq + Debug> MvRegister<T> {
    /// Writes a value, replacing all values that this replica has seen.
    pub fn set(&mut self, value: T, cx: &mut Cx) {
        cx.note_removal();
        self.0.set(value, cx);
    }

    /// Iterates over the values. There are several if they were written concurrently, and none if the
    /// register is empty.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|(_, value)| value)
    }

    /// Iterates over the values, each with the event that wrote it.
    pub fn candidates(&self) -> impl Iterator<Item = (Dot, &T)> {
        self.0.iter()
    }

    /// Returns the number of values.
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// Returns `true` if the register has no value.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Empties the register. Concurrent writes are not affected.
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }
}

impl<T: Clone + Eq + Debug> Eq for MvRegister<T> {}

iterator! {
    MvRegisterIter for [T: Clone + PartialEq + Debug] MvRegister<T>,
    entries: vec::IntoIter<&'a T> = |register| Vec::from_iter(register.iter()).into_iter(),
    item: &'a T = |_, value| Some(value),
    exact
}

wraps_store!(
    [T: Clone + PartialEq + Debug] MvRegister<T>,
    [T: Clone + PartialEq + Debug + Encode],
    [T: Clone + PartialEq + Debug + Decode]
);
