//! The remove-wins set.

use core::fmt::Debug;

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::id::Dot;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotMap, DotStore, wraps_store};
use crate::types::flag::DwFlag;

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
#[derive(Clone, PartialEq, Debug)]
pub struct RwSet<E: Ord + Clone + Debug>(pub(crate) DotMap<E, DwFlag>);

impl<E: Ord + Clone + Debug> Default for RwSet<E> {
    fn default() -> Self {
        RwSet(Default::default())
    }
}

impl<E: Ord + Clone + Debug> RwSet<E> {
    /// Inserts a member, overriding every removal of it that this replica has seen.
    ///
    /// ```
    /// # use crdt::{ReplicaId, set::RwSet, replica::Replica};
    /// let mut a: Replica<RwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
    /// a.update(0, |set, cx| set.insert("tea", cx));
    /// assert!(a.value().contains(&"tea"));
    /// ```
    pub fn insert(&mut self, member: E, cx: &mut Cx) {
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
        let remove = |is_in: &mut DwFlag, cx: &mut Cx| {
            let was_in = is_in.is_enabled();
            is_in.disable(cx);
            was_in
        };
        self.0.update_visible(member.clone(), cx, remove) == Some(true)
    }

    /// Returns `true` if the set contains `member`.
    ///
    /// ```
    /// # use crdt::{ReplicaId, set::RwSet, replica::Replica};
    /// let mut a: Replica<RwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
    /// a.update(0, |set, cx| set.insert("tea", cx));
    /// assert!(a.value().contains(&"tea") && !a.value().contains(&"milk"));
    /// ```
    pub fn contains(&self, member: &E) -> bool {
        self.0.get(member).is_some_and(DwFlag::is_enabled)
    }

    /// Returns the number of members, in `O(n)` time.
    ///
    /// ```
    /// # use crdt::{ReplicaId, set::RwSet, replica::Replica};
    /// let mut a: Replica<RwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
    /// a.update(0, |it, cx| it.insert("tea", cx));
    /// assert!(a.value().len() == 1 && !a.value().is_empty());
    /// ```
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// Returns `true` if the set has no members.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Iterates over the members in ascending order.
    ///
    /// ```
    /// # use crdt::{ReplicaId, set::RwSet, replica::Replica};
    /// let mut a: Replica<RwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
    /// a.update(0, |set, cx| set.insert("tea", cx));
    /// a.update(0, |set, cx| set.insert("milk", cx));
    /// assert_eq!(a.value().iter().collect::<Vec<_>>(), [&"milk", &"tea"]);
    /// ```
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &E> {
        self.0.iter().filter(|(_, is_in)| is_in.is_enabled()).map(|(member, _)| member)
    }
}

wraps_store!([E: Ord + Clone + Debug] RwSet<E>, [E: Ord + Clone + Debug + Encode], [E: Ord + Clone + Debug + Decode]);
