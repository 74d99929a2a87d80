//! [`SortedMap`].

use alloc::vec::Vec;
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::hash::{Hash, Hasher};
use core::ops::{Bound, Index, RangeBounds};
use core::{fmt, mem};

use super::chunks::{Chunks, Position};
use super::entry::{Entry, OccupiedEntry, VacantEntry};
use super::iter::{Counted, IntoIter, IntoKeys, IntoValues, Iter, IterMut, Keys, Range, Values, ValuesMut};
use super::search::{search, search_chunks};
use crate::util::gallop::is_small_batch;

/// An ordered map that compiles to little code. A method does the same as that of `BTreeMap` with its name.
#[derive(Clone)]
pub struct SortedMap<K, V> {
    entries: Chunks<(K, V)>,
}

impl<K, V> SortedMap<K, V> {
    /// An empty map, which does not allocate.
    pub const fn new() -> Self {
        SortedMap { entries: Chunks::new() }
    }

    /// An empty map with room for some of this many entries.
    pub fn expecting(entries: usize) -> Self {
        SortedMap { entries: Chunks::One(Vec::with_capacity(entries.min(16))) }
    }

    /// Builds a map from entries with sorted, unique keys, in `O(n)` time and without spare capacity.
    pub fn from_sorted(entries: Vec<(K, V)>) -> Self {
        SortedMap { entries: Chunks::from_vec(entries) }
    }

    /// The entries, in order.
    pub fn into_entries(self) -> Vec<(K, V)> {
        self.entries.into_vec()
    }

    /// The number of entries.
    #[inline]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether the map has no entries.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Removes all entries, and frees their memory.
    pub fn clear(&mut self) {
        self.entries = Chunks::new();
    }

    /// Removes all entries. A small map keeps its memory.
    #[inline]
    pub fn clear_and_keep_room(&mut self) {
        match &mut self.entries {
            Chunks::One(entries) => entries.clear(),
            Chunks::Many(_) => self.clear(),
        }
    }

    /// Iterates over the entries, in the order of their keys.
    #[inline]
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter(Counted { left: self.len(), flat: self.entries.iter() })
    }

    /// Iterates over the entries, to change their values.
    #[inline]
    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut(Counted { left: self.len(), flat: self.entries.iter_mut() })
    }

    /// Iterates over the keys, in order.
    #[inline]
    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.iter().0)
    }

    /// Iterates over the values, in the order of their keys.
    #[inline]
    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.iter().0)
    }

    /// Iterates over the values, to change them.
    #[inline]
    pub fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        ValuesMut(self.iter_mut().0)
    }

    /// Consumes the map, and iterates over its keys.
    pub fn into_keys(self) -> IntoKeys<K, V> {
        IntoKeys(self.into_iter().0)
    }

    /// Consumes the map, and iterates over its values.
    pub fn into_values(self) -> IntoValues<K, V> {
        IntoValues(self.into_iter().0)
    }

    /// The entry with the least key.
    #[inline]
    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        let (key, value) = self.entries.all()[0].first()?;
        Some((key, value))
    }

    /// The entry with the greatest key.
    #[inline]
    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        let (key, value) = self.entries.all().last()?.last()?;
        Some((key, value))
    }

    /// The entry with the greatest key, to change its value.
    #[inline]
    pub fn last_mut(&mut self) -> Option<(&K, &mut V)> {
        let last = self.entries.before(self.entries.end())?;
        let (key, value) = self.entries.get_mut(last);
        Some((key, value))
    }

    /// The entry with the least key, to change or remove it.
    pub fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        if self.is_empty() {
            return None;
        }
        Some(OccupiedEntry::new(&mut self.entries, Position::START))
    }

    /// The entry with the greatest key, to change or remove it.
    pub fn last_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        let last = self.entries.before(self.entries.end())?;
        Some(OccupiedEntry::new(&mut self.entries, last))
    }

    /// Removes the entry with the least key.
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        Some(self.first_entry()?.remove_entry())
    }

    /// Removes the entry with the greatest key.
    pub fn pop_last(&mut self) -> Option<(K, V)> {
        Some(self.last_entry()?.remove_entry())
    }

    /// Keeps the entries that `keep` accepts. It sees them in order.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.entries.retain(|(key, value)| keep(key, value));
    }
}

/// The methods that take a key in borrowed form, such as a `str` for a `String`.
impl<K, V> SortedMap<K, V> {
    /// Returns the position of a key, or the gap where it belongs.
    #[inline]
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        match &self.entries {
            Chunks::One(entries) => match search(entries, key) {
                Ok(index) => Ok(Position { chunk: 0, index }),
                Err(index) => Err(Position { chunk: 0, index }),
            },
            Chunks::Many(many) => search_chunks(many.chunks(), key),
        }
    }

    /// The gap before the first entry whose key is at least this one.
    #[inline]
    fn gap_before<Q: Ord + ?Sized>(&self, key: &Q) -> Position
    where
        K: Borrow<Q>,
    {
        let (Ok(gap) | Err(gap)) = self.find(key);
        gap
    }

    /// The gap after the last entry whose key is at most this one.
    #[inline]
    fn gap_after<Q: Ord + ?Sized>(&self, key: &Q) -> Position
    where
        K: Borrow<Q>,
    {
        match self.find(key) {
            Ok(at) => at.after(),
            Err(gap) => gap,
        }
    }

    /// Whether the key has a value.
    #[inline]
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    /// The value of a key.
    #[inline]
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        Some(&self.entries.get(at).1)
    }

    /// The stored key and its value.
    #[inline]
    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        let (key, value) = self.entries.get(at);
        Some((key, value))
    }

    /// The value of a key, to change it.
    #[inline]
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        Some(&mut self.entries.get_mut(at).1)
    }

    /// Removes a key, and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        Some(self.remove_entry(key)?.1)
    }

    /// Removes a key, and returns the stored key and its value.
    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let Ok(at) = self.find(key) else { return None };
        Some(self.entries.remove(at))
    }

    /// Removes and returns the entries from this key on.
    pub fn split_off<Q: Ord + ?Sized>(&mut self, key: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        let gap = self.gap_before(key);
        SortedMap { entries: self.entries.split_off(gap) }
    }

    /// Iterates over the entries in a range of keys. A range that ends before it starts is empty.
    #[inline]
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, keys: R) -> Range<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let from = match keys.start_bound() {
            Bound::Included(key) => self.gap_before(key),
            Bound::Excluded(key) => self.gap_after(key),
            Bound::Unbounded => Position::START,
        };
        let to = match keys.end_bound() {
            Bound::Included(key) => self.gap_after(key),
            Bound::Excluded(key) => self.gap_before(key),
            Bound::Unbounded => self.entries.end(),
        };
        Range(self.entries.between(from, to))
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// Searches for a key, to insert, change or remove its value.
    #[inline]
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        match self.find(&key) {
            Ok(at) => Entry::Occupied(OccupiedEntry::new(&mut self.entries, at)),
            Err(gap) => Entry::Vacant(VacantEntry::new(&mut self.entries, gap, key)),
        }
    }

    /// Sets the value of a key, and returns its old value.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(at) => Some(mem::replace(&mut self.entries.get_mut(at).1, value)),
            Err(gap) => {
                self.entries.insert(gap, (key, value));
                None
            }
        }
    }

    /// Moves all entries of `other` here. For a key that both have, the value of `other` wins.
    pub fn append(&mut self, other: &mut Self) {
        let other = mem::take(other);
        if self.is_empty() {
            *self = other;
        } else {
            self.extend(other);
        }
    }

    /// Inserts entries whose keys are sorted, unique and not yet present.
    pub fn extend_sorted(&mut self, batch: impl IntoIterator<Item = (K, V), IntoIter: ExactSizeIterator>) {
        let batch = batch.into_iter();
        if batch.len() == 1 || is_small_batch(batch.len(), self.len()) {
            self.extend(batch);
            return;
        }

        let mut merged = Vec::with_capacity(self.len() + batch.len());
        let mut old = mem::take(self).into_entries().into_iter().peekable();
        for new in batch {
            while let Some(earlier) = old.next_if(|(key, _)| *key < new.0) {
                merged.push(earlier);
            }
            merged.push(new);
        }
        merged.extend(old);
        *self = Self::from_sorted(merged);
    }

    /// Updates the value of a key, or a default value, with one search. The entry stays only if `keep` accepts it.
    pub fn change<R>(&mut self, key: &K, change: impl FnOnce(&mut V) -> R, keep: impl FnOnce(&V) -> bool) -> R
    where
        K: Clone,
        V: Default,
    {
        match self.find(key) {
            Ok(at) => self.change_at(at, change, keep),
            Err(gap) => {
                let mut value = V::default();
                let result = change(&mut value);
                if keep(&value) {
                    self.entries.insert(gap, (key.clone(), value));
                }
                result
            }
        }
    }

    /// Like [`change`](Self::change), but returns `None` if the key is absent.
    pub(crate) fn change_present<R>(
        &mut self,
        key: &K,
        change: impl FnOnce(&mut V) -> R,
        keep: impl FnOnce(&V) -> bool,
    ) -> Option<R> {
        let Ok(at) = self.find(key) else { return None };
        Some(self.change_at(at, change, keep))
    }

    fn change_at<R>(
        &mut self,
        at: Position,
        change: impl FnOnce(&mut V) -> R,
        keep: impl FnOnce(&V) -> bool,
    ) -> R {
        let value = &mut self.entries.get_mut(at).1;
        let result = change(value);
        if !keep(value) {
            self.entries.remove(at);
        }
        result
    }

    /// Iterates from the last entry whose key is at most this one, or from the start if there is none.
    #[inline]
    pub fn onward(&self, key: &K) -> Range<'_, K, V> {
        let from = match self.find(key) {
            Ok(at) => at,
            Err(gap) => self.entries.before(gap).unwrap_or(Position::START),
        };
        Range(self.entries.after_gap(from))
    }

    /// The first entry whose key is at least this one, to change its value.
    pub fn first_from_mut(&mut self, key: &K) -> Option<(&K, &mut V)> {
        let at = self.entries.after(self.gap_before(key))?;
        let (key, value) = self.entries.get_mut(at);
        Some((key, value))
    }

    /// Returns the entry with a key in `first..=last`, if there is exactly one. The caller may change its key to another
    /// in that range, which is faster than a removal and an insertion.
    #[inline]
    pub(crate) fn only_within_mut(&mut self, first: &K, last: &K) -> Option<&mut (K, V)> {
        let at = self.entries.after(self.gap_before(first))?;
        let is_within = |at| self.entries.get(at).0 <= *last;
        let is_only = is_within(at) && !self.entries.after(at.after()).is_some_and(is_within);
        is_only.then(|| self.entries.get_mut(at))
    }

    /// The number of keys that are less than this one. This counts the chunks before it.
    pub(crate) fn rank(&self, key: &K) -> usize {
        let gap = self.gap_before(key);
        let earlier_chunks = &self.entries.all()[..gap.chunk];
        earlier_chunks.iter().map(Vec::len).sum::<usize>() + gap.index
    }

    #[cfg(test)]
    pub(super) fn audit(&self) {
        self.entries.audit();
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        SortedMap::new()
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<'a, K: Ord + Copy, V: Copy> Extend<(&'a K, &'a V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (&'a K, &'a V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(*key, *value);
        }
    }
}

/// Accepts entries in any order. For a duplicate key, the last value wins.
impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = SortedMap::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        SortedMap::from_iter(entries)
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> IntoIter<K, V> {
        IntoIter(Counted { left: self.len(), flat: self.entries.into_iter() })
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    #[inline]
    fn into_iter(self) -> Iter<'a, K, V> {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SortedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    #[inline]
    fn into_iter(self) -> IterMut<'a, K, V> {
        self.iter_mut()
    }
}

/// Panics if the key is absent.
impl<K: Borrow<Q>, V, Q: Ord + ?Sized> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    #[track_caller]
    #[allow(clippy::expect_used)] // indexing panics, as it does for every collection
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map has no such key")
    }
}

// Equal maps can be divided into different chunks, so the comparisons and the hash cannot be derived.

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().zip(other).all(|(ours, theirs)| ours == theirs)
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: PartialOrd, V: PartialOrd> PartialOrd for SortedMap<K, V> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.iter().partial_cmp(other)
    }
}

impl<K: Ord, V: Ord> Ord for SortedMap<K, V> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other)
    }
}

impl<K: Hash, V: Hash> Hash for SortedMap<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.len());
        for entry in self {
            entry.hash(state);
        }
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}
