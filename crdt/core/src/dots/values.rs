//! [`Values`]: the storage of a [`DotFun`](super::DotFun), which takes no more room than its usual single value.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use smallvec::SmallVec;

use super::unread::Unread;
use crate::id::Dot;

/// Values that are sorted by dot.
pub(super) type List<V> = SmallVec<[(Dot, V); 1]>;

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Values<V> {
    None,
    One((Dot, V)),
    /// Several values, or some that could not be decoded.
    Other(Box<(Vec<(Dot, V)>, Unread)>),
}

impl<V> Values<V> {
    #[inline]
    pub(super) fn new(mut read: List<V>, unread: Unread) -> Self {
        if read.len() > 1 || !unread.is_empty() {
            return Values::Other(Box::new((read.into_vec(), unread)));
        }
        read.pop().map_or(Values::None, Values::One)
    }

    #[inline]
    pub(super) fn read(&self) -> &[(Dot, V)] {
        match self {
            Values::None => &[],
            Values::One(value) => core::slice::from_ref(value),
            Values::Other(other) => &other.0,
        }
    }

    #[inline]
    pub(super) fn unread(&self) -> &Unread {
        if let Values::Other(other) = self { &other.1 } else { &Unread::NONE }
    }

    #[inline]
    pub(super) fn take(&mut self) -> (List<V>, Unread) {
        match core::mem::replace(self, Values::None) {
            Values::None => (List::new(), Unread::NONE),
            Values::One(value) => (List::from_buf([value]), Unread::NONE),
            Values::Other(other) => (List::from_vec(other.0), other.1),
        }
    }
}

impl<V: fmt::Debug> fmt::Debug for Values<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.read().fmt(f)
    }
}
