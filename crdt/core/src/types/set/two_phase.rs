//! The two-phase set, in which removal is permanent.

use alloc::borrow::{Borrow, ToOwned};
use alloc::vec::Vec;
use core::fmt::Debug;

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotMap, DotSet, DotStore, wraps_store};
use crate::id::Dot;
use crate::types::iter::iterator;
use crate::util::sorted;

/// A two-phase set (2P-Set): a removed member can never be inserted again.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | insert `x` | insert `x` | `x` is present |
/// | insert `x` | remove `x` | `x` is permanently absent |
///
/// Tombstones are kept forever. Use this set for ids that are used only once, such as those of orders,
/// tickets or tokens. Each operation takes `O(log n)` time.
///
/// Source: Shapiro and others, 2011.
///
/// ```
/// use crdt::replica::Replica;
/// use crdt::set::TwoPhaseSet;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<TwoPhaseSet<&str>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b = Replica::new(ReplicaId::from_u128(2));
/// b.apply(&a.edit(0, |set, cx| set.insert("ticket 7", cx)));
/// let used = a.edit(0, |set, cx| set.remove(&"ticket 7", cx));
/// b.apply(&used);
/// b.edit(0, |set, cx| set.insert("ticket 7", cx));
/// assert!(!b.value().contains(&"ticket 7"));
/// ```
#[doc(alias = "2P-Set")]
#[derive(Clone, PartialEq, Debug)]
pub struct TwoPhaseSet<E: Ord + Clone + Debug>(pub(crate) (DotMap<E, DotSet>, DotMap<E, DotSet>));

impl<E: Ord + Clone + Debug> Default for TwoPhaseSet<E> {
    fn default() -> Self {
        TwoPhaseSet(Default::default())
    }
}

impl<E: Ord + Clone + Debug> TwoPhaseSet<E> {
    /// Inserts a member, unless it is present or has been removed. Returns `true` if it was inserted.
    pub fn insert(&mut self, member: E, cx: &mut Cx) -> bool {
        let (inserted, removed) = &mut self.0;
        let new = inserted.get(&member).is_none() && removed.get(&member).is_none();
        if new {
            inserted.update(member, cx, |dots, cx| dots.set((), cx));
        }
        new
    }

    /// Removes a member permanently, and returns `true` if it was present.
    pub fn remove(&mut self, member: &E, cx: &mut Cx) -> bool {
        let was_in = self.contains(member);
        if was_in {
            let (inserted, removed) = &mut self.0;
            // That it was inserted need not be remembered beside that it was removed.
            inserted.update(member.clone(), cx, |dots, cx| dots.end(cx));
            removed.update(member.clone(), cx, |dots, cx| dots.set((), cx));
        }
        was_in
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

    /// Resets the set, as removing its key from a map does. Concurrent edits remain if they have changed anything.
    ///
    /// The tombstones are dropped too, so removed members can be inserted again. To remove the members
    /// permanently, [`remove`](Self::remove) each of them.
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
        self.0.0.get(member).is_some() && self.0.1.get(member).is_none()
    }

    /// Returns `true` if `member` has been removed.
    pub fn was_removed(&self, member: &E) -> bool {
        self.0.1.get(member).is_some()
    }

    /// Returns the number of members, in `O(n)` time.
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// Returns `true` if the set has no members.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Iterates over the members in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = &E> {
        self.0.0.iter().map(|(member, _)| member).filter(|member| !self.was_removed(member))
    }
}

impl<E: Ord + Clone + Debug> Eq for TwoPhaseSet<E> {}

iterator! {
    TwoPhaseSetIter for [E: Ord + Clone + Debug] TwoPhaseSet<E>,
    entries: sorted::Iter<'a, E, DotSet> = |set| set.0.0.entries(),
    item: &'a E = |set, (member, _)| (!set.was_removed(member)).then_some(member),
}

wraps_store!([E: Ord + Clone + Debug] TwoPhaseSet<E>, [E: Ord + Clone + Debug + Encode], [E: Ord + Clone + Debug + Decode]);
