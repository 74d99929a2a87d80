//! The last-writer-wins map of plain values.

use alloc::borrow::{Borrow, ToOwned};
use alloc::vec::Vec;
use core::fmt::Debug;
use core::ops::Index;

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotMap, DotStore, is_within, wraps_store};
use crate::id::Dot;
use crate::types::iter::iterator;
use crate::types::register::LwwRegister;
use crate::util::sorted;

/// A last-writer-wins map from keys to plain values. For each key, the write or removal with the latest
/// timestamp wins.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | put `k` = 1 at time 5 | put `k` = 2 at time 7 | `k` = 2 |
/// | put `k` = 1 at time 5 | remove `k` at time 7 | `k` is absent |
/// | put `k` = 1 at time 7 | remove `k` at time 5 | `k` = 1 |
///
/// If a write should always win over a concurrent removal, use an [`OrMap`](crate::map::OrMap) of
/// [`LwwRegister`]s instead.
///
/// A removal leaves a tombstone. It is dropped when the key is written again, or by the first edit of any
/// kind after all replicas have [garbage-collected](crate::replica::Replica::collect_garbage) it. Reading or
/// writing a key takes `O(log n)` time.
///
/// Source: Shapiro and others, 2011.
///
/// ```
/// use crdt::map::LwwMap;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<LwwMap<String, u64>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b = Replica::new(ReplicaId::from_u128(2));
/// b.apply(&a.edit(1_000, |map, cx| map.put("size".into(), 1, cx)));
/// let removed = a.edit(3_000, |map, cx| map.remove("size", cx));
/// let put = b.edit(2_000, |map, cx| map.put("size".into(), 2, cx));
/// a.apply(&put);
/// b.apply(&removed);
/// assert_eq!((a.value().get("size"), b.value().get("size")), (None, None));
/// ```
#[derive(Clone, PartialEq, Debug)]
pub struct LwwMap<K: Ord + Clone + Debug, T: Clone + PartialEq + Debug>(
    pub(crate) DotMap<K, LwwRegister<Option<T>>>,
);

impl<K: Ord + Clone + Debug, T: Clone + PartialEq + Debug> Default for LwwMap<K, T> {
    fn default() -> Self {
        LwwMap(DotMap::default())
    }
}

impl<K: Ord + Clone + Debug, T: Clone + PartialEq + Debug> LwwMap<K, T> {
    /// Sets the value of `key`.
    #[doc(alias = "insert")]
    pub fn put(&mut self, key: K, value: T, cx: &mut Cx) {
        self.0.update(key, cx, |register, cx| register.set(Some(value), cx));
    }

    /// Removes `key`, and returns `true` if it was present.
    pub fn remove<Q: Ord + ?Sized + ToOwned<Owned = K>>(&mut self, key: &Q, cx: &mut Cx) -> bool
    where
        K: Borrow<Q>,
    {
        let was_in = self.get(key).is_some() || self.0.get(key).is_some_and(LwwRegister::has_unread);
        if was_in {
            self.0.update(key.to_owned(), cx, |register, cx| register.set(None, cx));
        }
        was_in
    }

    /// Returns the value of `key`, or `None` if the key is absent.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&T>
    where
        K: Borrow<Q>,
    {
        self.0.get(key)?.get()?.as_ref()
    }

    /// Returns the number of keys, in `O(n)` time.
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// Returns `true` if the map has no keys.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Iterates over the entries in key order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &T)> {
        self.0.iter().filter_map(|(key, register)| Some((key, register.get()?.as_ref()?)))
    }

    /// Returns `true` if the map has a value for `key`.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get(key).is_some()
    }

    /// Iterates over the keys in ascending order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    /// Iterates over the values in key order.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.iter().map(|(_, value)| value)
    }

    /// Calls [`remove`](Self::remove) for each entry that `keep` does not accept.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &T) -> bool, cx: &mut Cx) {
        let unwanted = self.iter().filter(|(key, value)| !keep(key, value));
        let unwanted = Vec::from_iter(unwanted.map(|(key, _)| key.clone()));
        for key in &unwanted {
            self.remove(key, cx);
        }
    }

    /// Removes all keys and tombstones. Unlike [`remove`](Self::remove), it loses to every concurrent write,
    /// whatever the timestamps.
    ///
    /// A write that a dropped one had beaten can appear. To avoid that, use [`retain`](Self::retain).
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }
}

impl<K: Ord + Clone + Debug, T: Clone + Eq + Debug> Eq for LwwMap<K, T> {}

impl<K: Ord + Clone + Debug + Borrow<Q>, Q: Ord + ?Sized, T: Clone + PartialEq + Debug> Index<&Q>
    for LwwMap<K, T>
{
    type Output = T;

    /// Returns the value of `key`.
    ///
    /// # Panics
    /// If the key is absent.
    #[allow(clippy::expect_used)] // as for the maps of the standard library
    fn index(&self, key: &Q) -> &T {
        self.get(key).expect("no entry found for key")
    }
}

iterator! {
    LwwMapIter for [K: Ord + Clone + Debug, T: Clone + PartialEq + Debug] LwwMap<K, T>,
    entries: sorted::Iter<'a, K, LwwRegister<Option<T>>> = |map| map.0.entries(),
    item: (&'a K, &'a T) = |_, (key, register)| Some((key, register.get()?.as_ref()?)),
}

wraps_store!(
    [K: Ord + Clone + Debug, T: Clone + PartialEq + Debug] LwwMap<K, T>,
    [K: Ord + Clone + Debug + Encode, T: Clone + PartialEq + Debug + Encode],
    [K: Ord + Clone + Debug + Decode, T: Clone + PartialEq + Debug + Decode],
    |entries: &mut DotMap<K, LwwRegister<Option<T>>>, since: &VersionVector, stable: &VersionVector, cx: &mut Cx| {
        entries.expire_each(since, stable, cx, |register, cx| {
            if register.get() == Some(&None) && is_within(register, stable) {
                register.end(cx);
            }
        });
    }
);
