//! The add-wins set, also called the observed-remove set.

use alloc::borrow::{Borrow, ToOwned};
use alloc::vec::Vec;
use core::fmt::Debug;

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotMap, DotSet, DotStore, wraps_store};
use crate::id::Dot;
use crate::types::iter::iterator;
use crate::util::sorted;

/// An add-wins set (OR-Set): an insertion wins over a concurrent removal. Removed members leave no tombstones
/// in the set.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | insert `x` | insert `x` | `x` is present |
/// | insert `x` | remove `x` | `x` is present |
/// | remove `x` | remove `x` | `x` is absent |
///
/// Each operation takes `O(log n)` time.
///
/// Source: Bieniusa and others, "An optimized conflict-free replicated set", 2012.
///
/// ```
/// use crdt::replica::Replica;
/// use crdt::set::AwSet;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<AwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b = Replica::new(ReplicaId::from_u128(2));
/// b.apply(&a.edit(0, |set, cx| set.insert("tea", cx)));
/// let removed = a.edit(0, |set, cx| set.remove(&"tea", cx));
/// let added = b.edit(0, |set, cx| set.insert("tea", cx));
/// a.apply(&added);
/// b.apply(&removed);
/// assert!(a.value().contains(&"tea") && b.value().contains(&"tea"));
/// ```
#[doc(alias = "OR-Set")]
#[doc(alias = "ORSWOT")]
#[derive(Clone, PartialEq, Debug)]
pub struct AwSet<E: Ord + Clone + Debug>(#[doc(hidden)] pub DotMap<E, DotSet>);

impl<E: Ord + Clone + Debug> Default for AwSet<E> {
    fn default() -> Self {
        AwSet(DotMap::default())
    }
}

impl<E: Ord + Clone + Debug> AwSet<E> {
    /// Inserts a member.
    pub fn insert(&mut self, member: E, cx: &mut Cx) {
        self.0.update(member, cx, |dots, cx| dots.set((), cx));
    }

    /// Removes a member, and returns `true` if it was present.
    pub fn remove(&mut self, member: &E, cx: &mut Cx) -> bool {
        self.0.update_visible(member.clone(), cx, |dots, cx| dots.clear(cx)).is_some()
    }

    /// Like [`remove`](Self::remove), but takes any borrowed form of the member, such as a `&str`.
    pub fn remove_borrowed<Q: ToOwned<Owned = E> + ?Sized>(&mut self, member: &Q, cx: &mut Cx) -> bool {
        self.remove(&member.to_owned(), cx)
    }

    /// Calls [`remove`](Self::remove) for each member that `keep` does not accept.
    pub fn retain(&mut self, mut keep: impl FnMut(&E) -> bool, cx: &mut Cx) {
        let unwanted = Vec::from_iter(self.iter().filter(|member| !keep(member)).cloned());
        for member in &unwanted {
            self.remove(member, cx);
        }
    }

    /// Removes all members. Concurrent insertions are not affected.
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

    /// Iterates over the concurrent insertions that keep `member` in the set. Yields nothing if it is absent.
    pub fn writers(&self, member: &E) -> impl Iterator<Item = Dot> {
        self.0.get(member).into_iter().flat_map(|dots| dots.iter().map(|(dot, _)| dot))
    }

    /// The member that an event added.
    #[doc(hidden)]
    pub fn member_of(&self, event: Dot) -> Option<&E> {
        let found = self.0.find(core::iter::once(event.into()), |dot| dot == event);
        found.into_iter().next()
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

impl<E: Ord + Clone + Debug> Eq for AwSet<E> {}

iterator! {
    AwSetIter for [E: Ord + Clone + Debug] AwSet<E>,
    entries: sorted::Iter<'a, E, DotSet> = |set| set.0.entries(),
    item: &'a E = |_, (member, _)| Some(member),
    exact
}

wraps_store!([E: Ord + Clone + Debug] AwSet<E>, [E: Ord + Clone + Debug + Encode], [E: Ord + Clone + Debug + Decode]);
