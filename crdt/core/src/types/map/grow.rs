//! The grow-only map, whose values are CRDTs and whose keys cannot be removed.

use alloc::borrow::Borrow;
use core::fmt::Debug;
use core::ops::Index;

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotMap, DotStore, wraps_store};
use crate::id::Dot;
use crate::types::iter::iterator;
use crate::util::sorted;

/// A grow-only map from keys to nested CRDTs. Keys cannot be removed.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | update `k` | update `k` | both updates, merged by the nested type |
/// | update `k` | update `l` | both updates |
///
/// A key is present as long as its value holds any live entry. Each operation takes `O(log n)` time per level
/// of nesting.
///
/// Source: the map of Almeida, Shoker, Baquero, 2018, without removal.
///
/// ```
/// use crdt::counter::GCounter;
/// use crdt::map::GMap;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// type Stats = GMap<&'static str, GCounter>;
/// let mut a: Replica<Stats> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<Stats> = Replica::new(ReplicaId::from_u128(2));
/// let views = a.edit(0, |map, cx| map.update("views", cx, |n, cx| n.add(2, cx)));
/// b.edit(0, |map, cx| map.update("views", cx, |n, cx| n.add(3, cx)));
/// b.apply(&views);
/// assert_eq!(b.value().get("views").unwrap().get(), 5);
/// ```
#[derive(Clone, PartialEq, Debug)]
pub struct GMap<K: Ord + Clone + Debug, V: DotStore>(DotMap<K, V>);

impl<K: Ord + Clone + Debug, V: DotStore> Default for GMap<K, V> {
    fn default() -> Self {
        GMap(DotMap::default())
    }
}

impl<K: Ord + Clone + Debug, V: DotStore> GMap<K, V> {
    /// Edits the value of `key`. If the key is absent, the value starts empty.
    pub fn update<R>(&mut self, key: K, cx: &mut Cx, edit: impl FnOnce(&mut V, &mut Cx) -> R) -> R {
        self.0.update(key, cx, edit)
    }

    /// Returns the value of `key`, or `None` if the key is absent.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.0.get(key)
    }

    /// Iterates over the entries in key order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> + ExactSizeIterator {
        self.0.iter()
    }

    /// Returns the number of keys.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns `true` if the map has no keys.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns `true` if the map has a value for `key`.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get(key).is_some()
    }

    /// Iterates over the keys in ascending order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + ExactSizeIterator {
        self.iter().map(|(key, _)| key)
    }

    /// Iterates over the values in key order.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator {
        self.iter().map(|(_, value)| value)
    }

    /// Resets the map, as removing its key from an outer map does. Concurrent updates are not affected.
    ///
    /// This resets grow-only values too. Do not use it if other code relies on keys or values staying.
    ///
    /// A key remains if part of its value cannot be cleared, such as a
    /// [`BoundedCounter`](crate::counter::BoundedCounter).
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }
}

impl<K: Ord + Clone + Debug, V: DotStore + Eq> Eq for GMap<K, V> {}

impl<K: Ord + Clone + Debug + Borrow<Q>, Q: Ord + ?Sized, V: DotStore> Index<&Q> for GMap<K, V> {
    type Output = V;

    /// Returns the value of `key`.
    ///
    /// # Panics
    /// If the key is absent.
    #[allow(clippy::expect_used)] // as for the maps of the standard library
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("no entry found for key")
    }
}

iterator! {
    GMapIter for [K: Ord + Clone + Debug, V: DotStore] GMap<K, V>,
    entries: sorted::Iter<'a, K, V> = |map| map.0.entries(),
    item: (&'a K, &'a V) = |_, entry| Some(entry),
    exact
}

wraps_store!(
    [K: Ord + Clone + Debug, V: DotStore] GMap<K, V>,
    [K: Ord + Clone + Debug + Encode, V: DotStore + Encode],
    [K: Ord + Clone + Debug + Decode, V: DotStore + Decode]
);
