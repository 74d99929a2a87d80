//! The observed-remove map, whose values are CRDTs.

use alloc::borrow::{Borrow, ToOwned};

use alloc::vec::Vec;
use core::fmt::Debug;
use core::ops::Index;

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotMap, DotStore, wraps_store};
use crate::id::Dot;
use crate::types::iter::iterator;
use crate::util::sorted::{self, SortedSet};

/// An observed-remove map from keys to nested CRDTs. A key is present as long as its value holds any live
/// entry.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | update `k` | update `k` | both updates, merged by the nested type |
/// | update `k` | remove `k` | A's update remains, and everything that B had seen is removed |
/// | remove `k` | remove `k` | `k` is absent |
///
/// If two replicas create a value under the same key concurrently, they are editing the same value. See
/// [Nesting](crate::map#nesting) for the types that can be values, and for how removing a key affects them.
/// Each operation takes `O(log n)` time per level of nesting.
///
/// Source: the map of Almeida, Shoker, Baquero, 2018.
///
/// ```
/// use crdt::map::OrMap;
/// use crdt::replica::Replica;
/// use crdt::set::AwSet;
/// use crdt::ReplicaId;
///
/// type Lists = OrMap<String, AwSet<String>>;
/// let mut a: Replica<Lists> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<Lists> = Replica::new(ReplicaId::from_u128(2));
/// let add = |list: &'static str, item: &'static str| {
///     move |lists: &mut Lists, cx: &mut crdt::dots::Cx| {
///         lists.update(list.into(), cx, |set, cx| set.insert(item.into(), cx))
///     }
/// };
/// b.apply(&a.edit(0, add("home", "milk")));
/// let removed = a.edit(0, |lists, cx| lists.remove("home", cx));
/// let added = b.edit(0, add("home", "bread"));
/// a.apply(&added);
/// b.apply(&removed);
/// let home: Vec<_> = a.value().get("home").unwrap().iter().collect();
/// assert_eq!(home, ["bread"]);
/// assert_eq!(a.value(), b.value());
/// ```
#[derive(Clone, PartialEq, Debug)]
pub struct OrMap<K: Ord + Clone + Debug, V: DotStore>(#[doc(hidden)] pub DotMap<K, V>);

impl<K: Ord + Clone + Debug, V: DotStore> Default for OrMap<K, V> {
    fn default() -> Self {
        OrMap(DotMap::default())
    }
}

impl<K: Ord + Clone + Debug, V: DotStore> OrMap<K, V> {
    /// Edits the value of `key`. If the key is absent, the value starts empty.
    pub fn update<R>(&mut self, key: K, cx: &mut Cx, edit: impl FnOnce(&mut V, &mut Cx) -> R) -> R {
        self.0.update(key, cx, edit)
    }

    /// Removes `key` and everything nested under it, and returns `true` if the key was removed.
    ///
    /// The key remains if part of its value cannot be cleared, such as a
    /// [`BoundedCounter`](crate::counter::BoundedCounter).
    pub fn remove<Q: Ord + ?Sized + ToOwned<Owned = K>>(&mut self, key: &Q, cx: &mut Cx) -> bool
    where
        K: Borrow<Q>,
    {
        let empty = |value: &mut V, cx: &mut Cx| {
            value.clear(cx);
            value.is_bottom()
        };
        let (key, used) = (key.to_owned(), cx.used());
        let had_unread = self.0.end_unread(&key, cx);
        let is_emptied = cx.with_unknown_fields(|cx| self.0.update_visible(key, cx, empty));
        if had_unread && cx.used() == used {
            cx.event();
        }
        is_emptied.unwrap_or(had_unread)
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

    /// Calls [`remove`](Self::remove) for each entry that `keep` does not accept.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &V) -> bool, cx: &mut Cx) {
        let unwanted = self.iter().filter(|(key, value)| !keep(key, value));
        let unwanted = Vec::from_iter(unwanted.map(|(key, _)| key.clone()));
        for key in &unwanted {
            self.remove(key, cx);
        }
    }

    /// Removes all keys and everything nested under them. Concurrent updates are not affected.
    ///
    /// A key remains if part of its value cannot be cleared, such as a
    /// [`BoundedCounter`](crate::counter::BoundedCounter).
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }

    /// The keys under which something written by one of these events is visible.
    #[doc(hidden)]
    pub fn keys_within(&self, events: &DotRanges) -> SortedSet<K> {
        self.0.sorted_keys_within(events.iter_ranges())
    }
}

impl<K: Ord + Clone + Debug, V: DotStore + Eq> Eq for OrMap<K, V> {}

impl<K: Ord + Clone + Debug + Borrow<Q>, Q: Ord + ?Sized, V: DotStore> Index<&Q> for OrMap<K, V> {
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
    OrMapIter for [K: Ord + Clone + Debug, V: DotStore] OrMap<K, V>,
    entries: sorted::Iter<'a, K, V> = |map| map.0.entries(),
    item: (&'a K, &'a V) = |_, entry| Some(entry),
    exact
}

wraps_store!(
    [K: Ord + Clone + Debug, V: DotStore] OrMap<K, V>,
    [K: Ord + Clone + Debug + Encode, V: DotStore + Encode],
    [K: Ord + Clone + Debug + Decode, V: DotStore + Decode]
);
