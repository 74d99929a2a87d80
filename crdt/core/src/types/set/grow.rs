//! The grow-only set.

use alloc::borrow::Borrow;
use core::fmt::Debug;

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotMap, DotSet, DotStore, wraps_store};
use crate::id::Dot;
use crate::types::iter::iterator;
use crate::util::sorted;

/// A grow-only set (G-Set).
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | insert `x` | insert `y` | `x` and `y` are present |
///
/// Members cannot be removed individually. If the set is nested in a map, removing its key removes the
/// members that the remover had seen. Each operation takes `O(log n)` time.
///
/// Source: Shapiro and others, 2011.
///
/// ```
/// use crdt::replica::Replica;
/// use crdt::set::GSet;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<GSet<&str>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<GSet<&str>> = Replica::new(ReplicaId::from_u128(2));
/// let tea = a.edit(0, |set, cx| set.insert("tea", cx));
/// b.edit(0, |set, cx| set.insert("milk", cx));
/// b.apply(&tea);
/// assert_eq!(b.value().iter().collect::<Vec<_>>(), [&"milk", &"tea"]);
/// ```
#[derive(Clone, PartialEq, Debug)]
pub struct GSet<E: Ord + Clone + Debug>(pub(crate) DotMap<E, DotSet>);

impl<E: Ord + Clone + Debug> Default for GSet<E> {
    fn default() -> Self {
        GSet(Default::default())
    }
}

impl<E: Ord + Clone + Debug> GSet<E> {
    /// Inserts a member, and returns `true` if it is new. Inserting an existing member creates no event.
    pub fn insert(&mut self, member: E, cx: &mut Cx) -> bool {
        let new = !self.contains(&member);
        if new {
            self.0.update(member, cx, |dots, cx| dots.set((), cx));
        }
        new
    }

    /// Resets the set, as removing its key from a map does. Concurrent insertions of other members remain.
    ///
    /// This is the only edit that makes the set shrink. Do not use it if other code relies on members staying.
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }

    /// Returns `true` if the set contains `member`. To look up a `&str` in a set of `String`s, use
    /// [`contains_borrowed`](Self::contains_borrowed).
    pub fn contains(&self, member: &E) -> bool {
        self.contains_borrowed(member)
    }

    /// Like [`contains`](Self::contains), but takes any borrowed form of the member, such as a `&str`.
    pub fn contains_borrowed<Q: Ord + ?Sized>(&self, member: &Q) -> bool
    where
        E: Borrow<Q>,
    {
        self.0.get(member).is_some()
    }

    /// Returns the number of members.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns `true` if the set has no members.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the members in ascending order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &E> + ExactSizeIterator {
        self.0.iter().map(|(member, _)| member)
    }
}

impl<E: Ord + Clone + Debug> Eq for GSet<E> {}

iterator! {
    GSetIter for [E: Ord + Clone + Debug] GSet<E>,
    entries: sorted::Iter<'a, E, DotSet> = |set| set.0.entries(),
    item: &'a E = |_, (member, _)| Some(member),
    exact
}

wraps_store!([E: Ord + Clone + Debug] GSet<E>, [E: Ord + Clone + Debug + Encode], [E: Ord + Clone + Debug + Decode]);
