//! The remove-wins set.

use alloc::borrow::{Borrow, ToOwned};
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt::{self, Debug};

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, TypeName, Writer};
use crate::dots::{Changes, Cx, DotMap, DotStore};
use crate::id::Dot;
use crate::types::flag::DwFlag;
use crate::types::iter::iterator;
use crate::util::ranked_set::{self, RankedSet};

/// A remove-wins set: a removal wins over a concurrent insertion. Use it for access rights, where a
/// revocation must hold.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | insert `x` | insert `x` | `x` is present |
/// | insert `x` | remove `x` while it is present | `x` is absent |
/// | insert `x` | remove `x` while it is absent | `x` is present, because [`remove`](Self::remove) did nothing |
/// | remove `x` | remove `x` | `x` is absent |
/// | clear | insert `x` | `x` is present, because a clear also removes tombstones |
///
/// The set keeps a [`DwFlag`] for each member. Removing a member leaves a tombstone of one dot. It is dropped
/// when the member is inserted again, or by the first edit of any kind after all replicas have
/// [garbage-collected](crate::replica::Replica::collect_garbage) it. Each operation takes `O(log n)` time.
///
/// Source: Baquero, Almeida, Shoker, "Pure operation-based replicated data types", 2017.
///
/// ```
/// use crdt::replica::Replica;
/// use crdt::set::RwSet;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<RwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b = Replica::new(ReplicaId::from_u128(2));
/// b.apply(&a.edit(0, |set, cx| set.insert("mallory", cx)));
/// let revoked = a.edit(0, |set, cx| set.remove(&"mallory", cx));
/// let granted = b.edit(0, |set, cx| set.insert("mallory", cx));
/// a.apply(&granted);
/// b.apply(&revoked);
/// assert!(!a.value().contains(&"mallory") && !b.value().contains(&"mallory"));
/// ```
#[derive(Clone)]
pub struct RwSet<E: Ord + Clone + Debug>(
    #[doc(hidden)] pub DotMap<E, DwFlag>,
    /// The members whose flag is enabled, so that reading passes no tombstones.
    Box<RankedSet<E>>,
);

impl<E: Ord + Clone + Debug> Default for RwSet<E> {
    fn default() -> Self {
        RwSet(DotMap::default(), Box::default())
    }
}

impl<E: Ord + Clone + Debug> RwSet<E> {
    /// Inserts a member, overriding every removal of it that this replica has seen.
    pub fn insert(&mut self, member: E, cx: &mut Cx) {
        self.1.insert(member.clone());
        self.0.update(member, cx, |is_in, cx| is_in.enable(cx));
    }

    /// Removes a member, and returns `true` if it was present.
    ///
    /// If the member is already absent because a concurrent removal won, this removes the insertions that
    /// lost. If this replica has seen no insertion of the member, this does nothing. To win over a concurrent
    /// insertion in any case, insert and remove the member in one edit.
    ///
    /// ```
    /// # use crdt::{ReplicaId, set::RwSet, replica::Replica};
    /// let mut a: Replica<RwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
    /// a.update(0, |set, cx| set.insert("tea", cx));
    /// assert!(a.update(0, |set, cx| set.remove(&"tea", cx)));
    /// assert!(!a.value().contains(&"tea"));
    ///
    /// let mut b: Replica<RwSet<&str>> = Replica::new(ReplicaId::from_u128(2));
    /// let granted = b.edit(0, |set, cx| set.insert("mallory", cx)); // not delivered yet
    /// a.update(0, |set, cx| {
    ///     set.insert("mallory", cx);
    ///     set.remove(&"mallory", cx);
    /// });
    /// a.apply(&granted);
    /// assert!(!a.value().contains(&"mallory"));
    /// ```
    pub fn remove(&mut self, member: &E, cx: &mut Cx) -> bool {
        self.0.update_visible(member.clone(), cx, DwFlag::disable);
        self.1.remove(member)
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

    /// Removes all members and tombstones. Unlike [`remove`](Self::remove), it loses to a concurrent insertion.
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
        self.0.get(member).is_some_and(DwFlag::is_enabled)
    }

    /// Returns the number of members.
    pub fn len(&self) -> usize {
        self.1.len()
    }

    /// Returns `true` if the set has no members.
    pub fn is_empty(&self) -> bool {
        self.1.is_empty()
    }

    /// Iterates over the members in ascending order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &E> {
        self.1.iter()
    }

    /// The number of members that are less than `member`.
    #[doc(hidden)]
    pub fn rank(&self, member: &E) -> usize {
        self.1.rank(member)
    }

    fn from_flags(flags: DotMap<E, DwFlag>) -> Self {
        let enabled = flags.iter().filter(|(_, flag)| flag.is_enabled());
        let members: Vec<E> = enabled.map(|(member, _)| member.clone()).collect();
        RwSet(flags, Box::new(RankedSet::from_sorted(members.into_iter())))
    }
}

impl<E: Ord + Clone + Debug> Eq for RwSet<E> {}

iterator! {
    RwSetIter for [E: Ord + Clone + Debug] RwSet<E>,
    entries: ranked_set::Iter<'a, E> = |set| set.1.iter(),
    item: &'a E = |_, member| Some(member),
    exact
}

impl<E: Ord + Clone + Debug> PartialEq for RwSet<E> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<E: Ord + Clone + Debug> Debug for RwSet<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RwSet").field(&self.0).finish()
    }
}

impl<E: Ord + Clone + Debug> DotStore for RwSet<E> {
    fn is_bottom(&self) -> bool {
        self.0.is_bottom()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.0.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        let ended = self.0.ended(&other.0, theirs);
        self.0.join_ended(ended.clone(), ours, &other.0, theirs, changes);
        for member in ended.iter().chain(other.0.iter().map(|(member, _)| member)) {
            if self.contains(member) {
                self.1.insert(member.clone());
            } else {
                self.1.remove(member);
            }
        }
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        Self::from_flags(self.0.part(wanted))
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        *self.1 = RankedSet::default();
        self.0.end(cx)
    }

    fn expire(&mut self, since: &VersionVector, stable: &VersionVector, cx: &mut Cx) {
        self.0.expire(since, stable, cx);
    }
}

impl<E: Ord + Clone + Debug + Encode> Encode for RwSet<E> {
    fn encode(&self, w: &mut Writer) {
        self.0.encode(w);
    }

    fn write_type_name(name: &mut TypeName) {
        name.generic("RwSet", &[E::write_type_name]);
    }
}

impl<E: Ord + Clone + Debug + Decode> Decode for RwSet<E> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Decode::decode(r).map(Self::from_flags)
    }
}
