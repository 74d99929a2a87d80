//! The last-writer-wins set.

use alloc::borrow::{Borrow, ToOwned};
use alloc::vec::Vec;
use core::fmt::Debug;

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotMap, DotStore, is_within, wraps_store};
use crate::id::Dot;
use crate::types::iter::iterator;
use crate::types::register::LwwRegister;
use crate::util::sorted;

/// A last-writer-wins set. For each member, the insertion or removal with the latest timestamp wins.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | insert `x` at time 5 | remove `x` at time 7 | `x` is absent |
/// | insert `x` at time 7 | remove `x` at time 5 | `x` is present |
/// | insert `x` at time 5 | remove `x` at time 5 | the edit of the greater replica id wins |
///
/// A removal leaves a tombstone. It is dropped when the member is inserted again, or by the first edit of any
/// kind after all replicas have [garbage-collected](crate::replica::Replica::collect_garbage) it. Each
/// operation takes `O(log n)` time.
///
/// Source: Shapiro and others, 2011.
///
/// ```
/// use crdt::replica::Replica;
/// use crdt::set::LwwSet;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<LwwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b = Replica::new(ReplicaId::from_u128(2));
/// b.apply(&a.edit(1_000, |set, cx| set.insert("tea", cx)));
/// let removed = a.edit(3_000, |set, cx| set.remove(&"tea", cx));
/// let inserted = b.edit(2_000, |set, cx| set.insert("tea", cx));
/// a.apply(&inserted);
/// b.apply(&removed);
/// assert!(!a.value().contains(&"tea") && !b.value().contains(&"tea"));
/// ```
#[derive(Clone, PartialEq, Debug)]
pub struct LwwSet<E: Ord + Clone + Debug>(pub(crate) DotMap<E, LwwRegister<bool>>);

impl<E: Ord + Clone + Debug> Default for LwwSet<E> {
    fn default() -> Self {
        LwwSet(Default::default())
    }
}

impl<E: Ord + Clone + Debug> LwwSet<E> {
    /// Inserts a member.
    pub fn insert(&mut self, member: E, cx: &mut Cx) {
        self.0.update(member, cx, |is_in, cx| is_in.set(true, cx));
    }

    /// Removes a member, and returns `true` if it was present.
    pub fn remove(&mut self, member: &E, cx: &mut Cx) -> bool {
        let was_in = self.contains(member);
        if was_in {
            self.0.update(member.clone(), cx, |is_in, cx| is_in.set(false, cx));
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

    /// Removes all members and tombstones. Unlike [`remove`](Self::remove), it loses to every concurrent
    /// insertion, whatever the timestamps.
    ///
    /// An insertion that a dropped tombstone had beaten can appear. To avoid that, use [`retain`](Self::retain).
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
        self.0.get(member).and_then(LwwRegister::get) == Some(&true)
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
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &E> {
        self.0.iter().filter(|(_, is_in)| is_in.get() == Some(&true)).map(|(member, _)| member)
    }
}

impl<E: Ord + Clone + Debug> Eq for LwwSet<E> {}

iterator! {
    LwwSetIter for [E: Ord + Clone + Debug] LwwSet<E>,
    entries: sorted::Iter<'a, E, LwwRegister<bool>> = |set| set.0.entries(),
    item: &'a E = |_, (member, is_in)| (is_in.get() == Some(&true)).then_some(member),
}

wraps_store!(
    [E: Ord + Clone + Debug] LwwSet<E>,
    [E: Ord + Clone + Debug + Encode],
    [E: Ord + Clone + Debug + Decode],
    |members: &mut DotMap<E, LwwRegister<bool>>, since: &VersionVector, stable: &VersionVector, cx: &mut Cx| {
        members.expire_each(since, stable, cx, |is_in, cx| {
            if is_in.get() == Some(&false) && is_within(is_in, stable) {
                is_in.end(cx);
            }
        });
    }
);
