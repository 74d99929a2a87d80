//! [`SortedMap`], an ordered map that uses less memory than a `BTreeMap`, and helpers for sorted data.

mod chunks;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;
use core::ops::RangeInclusive;

use chunks::Chunks;

use crate::util::sort::LeanSort;

/// Builds a small standard map or set by insertion. `collect` would instantiate a sort for each element type,
/// which costs more compile time than it saves at run time.
pub fn collect_small<T, M: Default + Extend<T>>(all: impl IntoIterator<Item = T>) -> M {
    let mut few = M::default();
    few.extend(all);
    few
}

/// The most entries that are kept in a single sorted vector.
pub(crate) const FEW: usize = 32;

/// Whether a batch is small enough to insert entry by entry. Larger batches are merged in one pass.
pub(crate) fn is_small_batch(batch: usize, len: usize) -> bool {
    batch <= len / 8
}

/// An ordered map: one sorted vector while it is small, and then a vector of chunks.
#[derive(Clone)]
pub enum SortedMap<K, V> {
    Few(Vec<(K, V)>),
    /// Boxed, to keep small maps small.
    Many(Box<Chunks<K, V>>),
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        SortedMap::Few(Vec::new())
    }
}

impl<K, V> SortedMap<K, V> {
    pub fn len(&self) -> usize {
        match self {
            SortedMap::Few(list) => list.len(),
            SortedMap::Many(chunks) => chunks.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        let entries = match self {
            SortedMap::Few(list) => Entries::Few(list.iter()),
            SortedMap::Many(chunks) => Entries::Many(chunks.entries()),
        };
        Iter { entries, left: self.len() }
    }

    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + ExactSizeIterator {
        self.iter().map(|(key, _)| key)
    }
}

impl<K: Ord + Clone, V> SortedMap<K, V> {
    /// Builds a map from entries with sorted, unique keys, in `O(n)` time and with little spare capacity.
    pub fn from_sorted(mut entries: Vec<(K, V)>) -> Self {
        if entries.len() <= FEW {
            entries.shrink_to_fit();
            SortedMap::Few(entries)
        } else {
            SortedMap::Many(Box::new(Chunks::from_sorted(entries)))
        }
    }

    /// Returns the chunk in which a key is or belongs, and the result of searching that chunk.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> (usize, Result<usize, usize>)
    where
        K: Borrow<Q>,
    {
        match self {
            SortedMap::Few(list) => (0, search(list, key)),
            SortedMap::Many(chunks) => chunks.find(key),
        }
    }

    fn value(&self, list: usize, at: usize) -> &V {
        match self {
            SortedMap::Few(list) => &list[at].1,
            SortedMap::Many(chunks) => chunks.value(list, at),
        }
    }

    fn value_mut(&mut self, list: usize, at: usize) -> &mut V {
        match self {
            SortedMap::Few(list) => &mut list[at].1,
            SortedMap::Many(chunks) => chunks.value_mut(list, at),
        }
    }

    /// Returns the entry at a position.
    pub(crate) fn entry_at(&self, (list, at): (usize, usize)) -> Option<(&K, &V)> {
        match self {
            SortedMap::Few(few) => few.get(at).map(|(key, value)| (key, value)),
            SortedMap::Many(chunks) => chunks.entry(list, at),
        }
    }

    /// Inserts an entry at the position that [`find`](Self::find) returned.
    fn insert_at(&mut self, list: usize, at: usize, key: K, value: V) {
        match self {
            SortedMap::Few(few) => {
                few.reserve_exact(usize::from(few.is_empty())); // many never have more than one
                few.insert(at, (key, value));
                if few.len() > FEW {
                    *self = Self::from_sorted(core::mem::take(few));
                }
            }
            SortedMap::Many(chunks) => chunks.insert_at(list, at, key, value),
        }
    }

    fn remove_at(&mut self, list: usize, at: usize) -> V {
        match self {
            SortedMap::Few(list) => list.remove(at).1,
            SortedMap::Many(chunks) => chunks.remove_at(list, at),
        }
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let (list, at) = self.find(key);
        at.ok().map(|at| self.value(list, at))
    }

    pub fn get_key_value(&self, key: &K) -> Option<(&K, &V)> {
        let (list, at) = self.find(key);
        self.entry_at((list, at.ok()?))
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let (list, at) = self.find(key);
        at.ok().map(|at| self.value_mut(list, at))
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            (list, Ok(at)) => Some(core::mem::replace(self.value_mut(list, at), value)),
            (list, Err(at)) => {
                self.insert_at(list, at, key, value);
                None
            }
        }
    }

    /// Inserts entries whose keys are sorted, unique and not yet present.
    pub fn extend_sorted(&mut self, batch: impl IntoIterator<Item = (K, V), IntoIter: ExactSizeIterator>) {
        let batch = batch.into_iter();
        if batch.len() == 1 || is_small_batch(batch.len(), self.len()) {
            batch.for_each(|(key, value)| drop(self.insert(key, value)));
            return;
        }
        let mut all = core::mem::take(self).into_entries();
        all.extend(batch);
        all.lean_sort_by(|a, b| a.0.cmp(&b.0)); // two runs: merged in one pass
        *self = Self::from_sorted(all);
    }

    pub fn into_entries(self) -> Vec<(K, V)> {
        match self {
            SortedMap::Few(list) => list,
            SortedMap::Many(chunks) => chunks.into_entries(),
        }
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let (list, at) = self.find(key);
        at.ok().map(|at| self.remove_at(list, at))
    }

    /// Updates the value under a key, or a default value, with one search. The entry stays only if `keep`
    /// accepts it.
    pub fn change<R>(&mut self, key: &K, change: impl FnOnce(&mut V) -> R, keep: impl FnOnce(&V) -> bool) -> R
    where
        V: Default,
    {
        match self.find(key) {
            (list, Ok(at)) => self.change_at(list, at, change, keep),
            (list, Err(at)) => {
                let mut value = V::default();
                let result = change(&mut value);
                if keep(&value) {
                    self.insert_at(list, at, key.clone(), value);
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
        let (list, at) = self.find(key);
        at.ok().map(|at| self.change_at(list, at, change, keep))
    }

    fn change_at<R>(
        &mut self,
        list: usize,
        at: usize,
        change: impl FnOnce(&mut V) -> R,
        keep: impl FnOnce(&V) -> bool,
    ) -> R {
        let value = self.value_mut(list, at);
        let result = change(value);
        if !keep(value) {
            self.remove_at(list, at);
        }
        result
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        match self {
            SortedMap::Few(list) => list.retain_mut(|(key, value)| keep(key, value)),
            SortedMap::Many(chunks) => chunks.retain(keep),
        }
    }

    /// Returns the entries in a non-empty range of keys. Finding them takes `O(log n)` time.
    pub fn range(&self, keys: RangeInclusive<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        match self {
            SortedMap::Few(list) => {
                let from = list.partition_point(|(key, _)| key < keys.start());
                let to = list.partition_point(|(key, _)| key <= keys.end());
                Entries::Few(list[from..to.max(from)].iter())
            }
            SortedMap::Many(chunks) => Entries::Many(chunks.range(keys.start(), keys.end())),
        }
    }

    /// Returns the entries starting at the last one whose key is at most `key`. This takes one search, where
    /// [`range`](Self::range) takes two.
    pub fn onward<'a>(&'a self, key: &K) -> impl Iterator<Item = (&'a K, &'a V)> + use<'a, K, V> {
        match self {
            SortedMap::Few(list) => {
                let from = list.partition_point(|(at, _)| at <= key).saturating_sub(1);
                Entries::Few(list[from..].iter())
            }
            SortedMap::Many(chunks) => Entries::Many(chunks.onward(key)),
        }
    }

    /// Returns the rank of each of the sorted `keys`, with one pass over the chunks and one search per key.
    pub(crate) fn ranks<'a>(&'a self, keys: impl Iterator<Item = &'a K>) -> impl Iterator<Item = usize> {
        let (mut passed, mut before) = (0, 0);
        keys.map(move |key| {
            let (list, Ok(at) | Err(at)) = self.find(key);
            if let SortedMap::Many(chunks) = self {
                before += chunks.len_of(passed..list);
                passed = list;
            }
            before + at
        })
    }

    pub fn last_mut(&mut self) -> Option<(&K, &mut V)> {
        match self {
            SortedMap::Few(list) => list.last_mut().map(|(key, value)| (&*key, value)),
            SortedMap::Many(chunks) => chunks.last_mut(),
        }
    }
}

/// A cursor for galloping search in a sorted slice. A lookup costs the logarithm of its distance from the
/// previous one, so it is efficient for both dense and sparse sequences of ascending keys.
#[derive(Debug)]
pub(crate) struct GallopCursor<'a, K, V> {
    list: &'a [(K, V)],
    at: usize,
}

impl<'a, K: Ord, V> GallopCursor<'a, K, V> {
    pub(crate) fn new(list: &'a [(K, V)]) -> Self {
        GallopCursor { list, at: 0 }
    }

    /// Returns the index of a key, or where it would be inserted.
    pub(crate) fn find(&mut self, key: &K) -> Result<usize, usize> {
        if self.list[..self.at].last().is_some_and(|last| last.0.cmp(key).is_ge()) {
            self.at = 0; // back
        }
        let mut step = 1;
        while self.list.get(self.at + step - 1).is_some_and(|entry| entry.0.cmp(key).is_lt()) {
            self.at += step;
            step *= 2;
        }
        let end = self.list.len().min(self.at + step - 1);
        self.at += self.list[self.at..end].partition_point(|entry| entry.0.cmp(key).is_lt());
        match self.list.get(self.at) {
            Some(entry) if entry.0 == *key => Ok(self.at),
            _ => Err(self.at),
        }
    }

    /// Returns the value under a key.
    pub(crate) fn get(&mut self, key: &K) -> Option<&'a V> {
        let list = self.list;
        self.find(key).ok().map(|i| &list[i].1)
    }
}

fn search<K: Borrow<Q>, V, Q: Ord + ?Sized>(list: &[(K, V)], key: &Q) -> Result<usize, usize> {
    list.binary_search_by(|entry| entry.0.borrow().cmp(key))
}

/// Accepts entries in any order. For a duplicate key, the last value wins.
impl<K: Ord + Clone, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = SortedMap::default();
        entries.into_iter().for_each(|(key, value)| drop(map.insert(key, value)));
        map
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// The entries of a [`SortedMap`], by key.
#[derive(Debug)]
pub struct Iter<'a, K, V> {
    entries: Entries<'a, K, V>,
    left: usize,
}

/// Some of the entries of a [`SortedMap`], by key.
#[derive(Debug)]
enum Entries<'a, K, V> {
    Few(core::slice::Iter<'a, (K, V)>),
    Many(chunks::Entries<'a, K, V>),
}

impl<'a, K, V> Iterator for Entries<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Entries::Few(entries) => entries.next().map(|(key, value)| (key, value)),
            Entries::Many(entries) => entries.next(),
        }
    }
}

impl<K, V> DoubleEndedIterator for Entries<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        match self {
            Entries::Few(entries) => entries.next_back().map(|(key, value)| (key, value)),
            Entries::Many(entries) => entries.next_back(),
        }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.saturating_sub(1);
        self.entries.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.left = self.left.saturating_sub(1);
        self.entries.next_back()
    }
}

impl<K, V> ExactSizeIterator for Iter<'_, K, V> {}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use proptest::prelude::*;

    #[test]
    fn an_eighth_is_few() {
        assert!(
            is_small_batch(0, 0) && is_small_batch(0, 7) && is_small_batch(1, 8) && is_small_batch(2, 23)
        );
        assert!(
            !is_small_batch(1, 0) && !is_small_batch(1, 7) && !is_small_batch(2, 15) && !is_small_batch(9, 8)
        );
    }

    proptest! {
        #![proptest_config(proptest::test_runner::Config::with_cases(64))]

        #[test]
        fn it_is_a_map(
            steps in prop::collection::vec((any::<bool>(), 0u8..60, any::<u8>()), 0..200),
            asked in prop::collection::vec(0u8..60, 0..20),
            split in 1u8..30,
        ) {
            let (mut map, mut model) = (SortedMap::default(), BTreeMap::new());
            for (put, key, value) in steps {
                if put {
                    prop_assert_eq!(map.insert(key, value), model.insert(key, value));
                } else {
                    prop_assert_eq!(map.remove(&key), model.remove(&key));
                }
                let more = |n: &mut u8| *n = n.wrapping_add(1);
                map.change(&(key / 2), more, |n| *n % 3 > 0);
                more(model.entry(key / 2).or_default());
                model.retain(|_, n| *n % 3 > 0);
                map.retain(|_, n| *n % 3 > 0);
                prop_assert!(map.iter().eq(model.iter()) && map.iter().rev().eq(model.iter().rev()));
                prop_assert!(map.range(key / 2..=key).eq(model.range(key / 2..=key)));
                prop_assert_eq!(map.get(&key), model.get(&key));
            }
            let len = map.len();
            prop_assert_eq!((map.iter().count(), map.iter().len()), (len, len));
            let list: Vec<(u8, u8)> = map.iter().map(|(k, v)| (*k, *v)).collect();
            let mut walk = GallopCursor::new(&list);
            for key in asked {
                prop_assert_eq!(walk.find(&key), list.binary_search_by_key(&key, |entry| entry.0));
            }
            prop_assert_eq!(&SortedMap::from_sorted(list.clone()), &map);
            let (new, old): (Vec<_>, Vec<_>) = list.into_iter().partition(|(key, _)| key % split == 0);
            let mut grown = SortedMap::from_sorted(old);
            grown.extend_sorted(new);
            prop_assert!(grown == map && grown.iter().len() == map.len());
        }

        #[test]
        fn many_are_a_map(steps in prop::collection::vec((0u8..4, 0u16..2_000, 1u16..300), 0..60)) {
            let (mut map, mut model) = (SortedMap::default(), BTreeMap::new());
            for (what, from, count) in steps {
                for key in from..from + count {
                    // In order, backwards, scattered; and away again.
                    let key = match what {
                        0 => key,
                        1 => from + (from + count - key),
                        _ => key.wrapping_mul(40_503) % 2_000,
                    };
                    if what == 3 {
                        prop_assert_eq!(map.remove(&key), model.remove(&key));
                    } else {
                        prop_assert_eq!(map.insert(key, from), model.insert(key, from));
                    }
                }
                prop_assert!(map.iter().eq(model.iter()) && map.iter().rev().eq(model.iter().rev()));
                let keys = from..=from + count;
                prop_assert!(map.range(keys.clone()).eq(model.range(keys.clone())));
                let last = model.range(..=keys.start()).next_back().map_or(0, |(key, _)| *key);
                prop_assert!(map.onward(keys.start()).eq(model.range(last..)));
                prop_assert!(map.range(keys.clone()).rev().eq(model.range(keys).rev()));
                prop_assert_eq!(map.len(), model.len());
                let mut ends = map.iter();
                prop_assert_eq!((ends.next_back(), ends.next()), {
                    let mut ends = model.iter();
                    (ends.next_back(), ends.next())
                });
                map.retain(|key, _| key % 7 != from % 7);
                model.retain(|key, _| key % 7 != from % 7);
            }
            let sorted: Vec<(u16, u16)> = map.iter().map(|(k, v)| (*k, *v)).collect();
            let mut made = SortedMap::from_sorted(sorted);
            prop_assert_eq!(&made, &map);
            prop_assert_eq!(made.last_mut().map(|(key, _)| *key), model.keys().next_back().copied());
            for key in 0..2_000 {
                prop_assert_eq!(made.insert(key, 1), model.insert(key, 1));
            }
            prop_assert!(made.iter().eq(model.iter()));
        }
    }
}
