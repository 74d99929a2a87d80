//! [`Values`]: the storage of a [`DotFun`](super::DotFun), which takes no more room than its usual single value.

use alloc::boxed::Box;
use core::fmt;

use smallvec::SmallVec;

use super::unread::Unread;
use crate::id::Dot;
use crate::util::sorted::{self, SortedMap};

/// Values that are sorted by dot.
pub(super) type List<V> = SmallVec<(Dot, V), 1>;

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Values<V> {
    None,
    One((Dot, V)),
    /// Several values, or some that could not be decoded.
    Other(Box<(SortedMap<Dot, V>, Unread)>),
}

impl<V> Values<V> {
    #[inline]
    pub(super) fn new(mut read: List<V>, unread: Unread) -> Self {
        if read.len() > 1 || !unread.is_empty() {
            return Values::Other(Box::new((SortedMap::from_sorted(read.into_vec()), unread)));
        }
        read.pop().map_or(Values::None, Values::One)
    }

    #[inline]
    pub(super) fn read(&self) -> Iter<'_, V> {
        match self {
            Values::None => Iter::One(None),
            Values::One(value) => Iter::One(Some(value)),
            Values::Other(other) => Iter::Many(other.0.iter()),
        }
    }

    #[inline]
    pub(super) fn has(&self, dot: Dot) -> bool {
        match self {
            Values::None => false,
            Values::One((only, _)) => *only == dot,
            Values::Other(other) => other.0.contains_key(&dot),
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
            Values::One(value) => (List::inline([value]), Unread::NONE),
            Values::Other(other) => (List::from_vec(other.0.into_entries()), other.1),
        }
    }
}

impl<V: fmt::Debug> fmt::Debug for Values<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.read()).finish()
    }
}

/// Iterates over the values that could be decoded.
pub(super) enum Iter<'a, V> {
    One(Option<&'a (Dot, V)>),
    Many(sorted::Iter<'a, Dot, V>),
}

impl<'a, V> Iterator for Iter<'a, V> {
    type Item = (Dot, &'a V);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Iter::One(only) => only.take().map(|(dot, value)| (*dot, value)),
            Iter::Many(all) => all.next().map(|(dot, value)| (*dot, value)),
        }
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        match self {
            Iter::One(only) => only.iter().size_hint(),
            Iter::Many(all) => all.size_hint(),
        }
    }
}

impl<V> DoubleEndedIterator for Iter<'_, V> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        let Iter::Many(all) = self else { return self.next() };
        all.next_back().map(|(dot, value)| (*dot, value))
    }
}

impl<V> ExactSizeIterator for Iter<'_, V> {}

#[cfg(test)]
mod tests {
    use crate::clock::context::CausalContext;
    use crate::dots::{Changes, DotFun, DotStore};
    use crate::id::{Dot, ReplicaId, Span};

    #[test]
    fn many_concurrent_values_stay_sorted_and_can_be_removed() {
        let dot = |n: u128| Dot::new(ReplicaId::from_u128(n + 1), 1);
        let seen = |n| CausalContext::from_iter([Span::from(dot(n))]);
        let mut all = DotFun::default();
        let mut ours = CausalContext::new();
        for n in (0..300).map(|n| n * 7 % 300) {
            all.join(&ours, &DotFun::single(dot(n), n), &seen(n), &mut Changes::default());
            ours.merge(&seen(n));
        }
        all.join(&ours, &DotFun::default(), &seen(150), &mut Changes::default());
        let expected = (0..300).filter(|n| *n != 150).map(dot);
        assert!(all.iter().map(|(dot, _)| dot).eq(expected.clone()));
        assert!(all.iter().rev().map(|(dot, _)| dot).eq(expected.rev()));
    }
}
