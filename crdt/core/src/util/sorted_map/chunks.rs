//! [`Chunks`], the representation of a large `SortedMap`.

use alloc::vec::Vec;
use core::borrow::Borrow;
use core::ops::Range;

/// Sorted entries, divided into non-empty chunks.
///
/// A lookup first searches the chunk boundaries, which are stored together so that they stay in cache. It
/// then searches one chunk's keys, which are stored apart from the values. A full chunk is split in half. The
/// maximum chunk length grows with the square root of the size, so an insertion moves few entries and few
/// chunks.
///
/// Unlike a B-tree, it can be built from sorted input without comparing keys, has little spare capacity, and
/// is scanned sequentially.
#[derive(Clone)]
pub struct Chunks<K, V> {
    chunks: Vec<Chunk<K, V>>,
    /// For each chunk but the first, a key that is greater than every key before the chunk and at most its
    /// first.
    bounds: Vec<K>,
    len: usize,
}

/// One chunk: its keys and their values.
#[derive(Clone, Debug)]
pub(super) struct Chunk<K, V> {
    keys: Vec<K>,
    values: Vec<V>,
}

/// The number of entries by which a chunk's capacity grows.
const GROWTH: usize = 8;

/// The spare capacity of each chunk after a bulk load, for the scattered edits that usually follow.
const SPARE: usize = 2;

/// The lower bound on the maximum chunk length.
const MIN_LIMIT: usize = 64;

/// Returns the maximum chunk length for a map of `len` entries.
fn max_chunk_len(len: usize) -> usize {
    (len.isqrt() / 8).next_power_of_two().max(MIN_LIMIT)
}

impl<K: Ord + Clone, V> Chunks<K, V> {
    /// Builds the chunks from entries with sorted, unique keys.
    pub(super) fn from_sorted(entries: Vec<(K, V)>) -> Self {
        let len = entries.len();
        let size = max_chunk_len(len) - GROWTH; // so that the next insertions split nothing
        let mut chunks = Vec::with_capacity(len.div_ceil(size));
        let mut rest = entries.into_iter();
        while rest.len() > 0 {
            let mut chunk = Chunk::with_room(size.min(rest.len()) + SPARE);
            rest.by_ref().take(size).for_each(|(key, value)| {
                chunk.keys.push(key);
                chunk.values.push(value);
            });
            chunks.push(chunk);
        }
        Chunks { bounds: bounds(&chunks), chunks, len }
    }

    pub(super) fn into_entries(self) -> Vec<(K, V)> {
        self.chunks.into_iter().flat_map(|chunk| chunk.keys.into_iter().zip(chunk.values)).collect()
    }

    pub(super) fn value(&self, chunk: usize, at: usize) -> &V {
        &self.chunks[chunk].values[at]
    }

    pub(super) fn value_mut(&mut self, chunk: usize, at: usize) -> &mut V {
        &mut self.chunks[chunk].values[at]
    }

    /// Counts the entries in a range of chunks.
    pub(super) fn len_of(&self, chunks: Range<usize>) -> usize {
        self.chunks.get(chunks).unwrap_or_default().iter().map(Chunk::len).sum()
    }

    pub(super) fn entry(&self, chunk: usize, at: usize) -> Option<(&K, &V)> {
        let chunk = self.chunks.get(chunk)?;
        chunk.keys.get(at).zip(chunk.values.get(at))
    }

    /// Returns the chunk in which a key is or belongs, and the result of searching that chunk.
    pub(super) fn find<Q: Ord + ?Sized>(&self, key: &Q) -> (usize, Result<usize, usize>)
    where
        K: Borrow<Q>,
    {
        let is_up_to = |bound: &K| bound.borrow() <= key;
        // Most new keys belong at the end.
        let chunk = match self.bounds.last() {
            Some(last) if is_up_to(last) => self.bounds.len(),
            _ => self.bounds.partition_point(is_up_to),
        };
        let keys = self.chunks.get(chunk).map_or(&[][..], |chunk| &chunk.keys);
        match keys.last() {
            Some(last) if last.borrow() < key => (chunk, Err(keys.len())),
            _ => (chunk, keys.binary_search_by(|at| at.borrow().cmp(key))),
        }
    }

    /// Inserts an entry at the position that [`find`](Self::find) returned.
    pub(super) fn insert_at(&mut self, chunk: usize, at: usize, key: K, value: V) {
        self.len += 1;
        let count = self.chunks.len();
        let Some(into) = self.chunks.get_mut(chunk) else {
            self.chunks.push(Chunk::of(key, value));
            return;
        };
        if into.len() < MIN_LIMIT || into.len() < max_chunk_len(self.len) {
            into.insert(at, key, value);
        } else if at == into.len() && chunk + 1 == count {
            // Keys that arrive in order should leave full chunks behind.
            self.bounds.push(key.clone());
            self.chunks.push(Chunk::of(key, value));
        } else {
            let half = into.len() / 2;
            let mut rest = into.split_off(half);
            match at.checked_sub(half) {
                Some(at) => rest.insert(at, key, value),
                None => into.insert(at, key, value),
            }
            self.bounds.insert(chunk, rest.keys[0].clone());
            self.chunks.insert(chunk + 1, rest);
        }
    }

    pub(super) fn remove_at(&mut self, chunk: usize, at: usize) -> V {
        let len = |chunks: &Self, chunk| chunks.chunks.get(chunk).map_or(0, Chunk::len);
        let from = &mut self.chunks[chunk];
        self.len -= 1;
        from.keys.remove(at);
        let value = from.values.remove(at);
        if from.len() == 0 {
            self.chunks.remove(chunk);
            if !self.bounds.is_empty() {
                self.bounds.remove(chunk.saturating_sub(1));
            }
        } else if from.len() <= MIN_LIMIT / 4 && len(self, chunk) + len(self, chunk + 1) <= MIN_LIMIT / 2 {
            // Merge two chunks that have become short.
            if chunk + 1 < self.chunks.len() {
                let rest = self.chunks.remove(chunk + 1);
                self.bounds.remove(chunk);
                self.chunks[chunk].append(rest);
            }
        }
        value
    }

    pub(super) fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        let mut stay = Vec::new();
        self.chunks.retain_mut(|chunk| {
            chunk.retain(&mut keep, &mut stay);
            chunk.len() > 0
        });
        self.bounds = bounds(&self.chunks);
        self.len = self.chunks.iter().map(Chunk::len).sum();
    }

    pub(super) fn last_mut(&mut self) -> Option<(&K, &mut V)> {
        let last = self.chunks.last_mut()?;
        Some((last.keys.last()?, last.values.last_mut()?))
    }

    /// Returns the entries starting at the last one whose key is at most the given key.
    pub(super) fn onward(&self, key: &K) -> Entries<'_, K, V> {
        let (chunk, from) = match self.find(key) {
            (chunk, Ok(at)) => (chunk, at),
            (0, Err(at)) => (0, at.saturating_sub(1)),
            (chunk, Err(0)) => (chunk - 1, self.chunks[chunk - 1].len() - 1),
            (chunk, Err(at)) => (chunk, at - 1),
        };
        let front = self.chunks.get(chunk).map_or_else(none, |at| at.part(from, at.len()));
        Entries { front, middle: self.chunks.get(chunk + 1..).unwrap_or(&[]).iter(), back: none() }
    }

    /// Returns the entries between two keys.
    pub(super) fn range(&self, start: &K, end: &K) -> Entries<'_, K, V> {
        let (first, Ok(from) | Err(from)) = self.find(start);
        let (last, to) = self.find(end);
        let to = to.map_or_else(|at| at, |at| at + 1);
        let part = |chunk, from, to| {
            self.chunks.get(chunk).map_or_else(none, |chunk: &Chunk<K, V>| chunk.part(from, to))
        };
        if first >= last {
            return Entries { front: part(first, from, to), ..Entries::default() };
        }
        Entries {
            front: part(first, from, self.chunks[first].len()),
            middle: self.chunks.get(first + 1..last).unwrap_or(&[]).iter(),
            back: part(last, 0, to),
        }
    }
}

/// Returns the first key of each chunk but the first.
fn bounds<K: Clone, V>(chunks: &[Chunk<K, V>]) -> Vec<K> {
    chunks.iter().skip(1).filter_map(|chunk| chunk.keys.first().cloned()).collect()
}

impl<K, V> Chunks<K, V> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn entries(&self) -> Entries<'_, K, V> {
        Entries { middle: self.chunks.iter(), ..Entries::default() }
    }
}

impl<K, V> Chunk<K, V> {
    fn with_room(room: usize) -> Self {
        Chunk { keys: Vec::with_capacity(room), values: Vec::with_capacity(room) }
    }

    fn of(key: K, value: V) -> Self {
        Chunk { keys: alloc::vec![key], values: alloc::vec![value] }
    }

    fn len(&self) -> usize {
        self.keys.len()
    }

    fn insert(&mut self, at: usize, key: K, value: V) {
        if self.keys.len() == self.keys.capacity() {
            self.keys.reserve_exact(GROWTH);
        }
        if self.values.len() == self.values.capacity() {
            self.values.reserve_exact(GROWTH);
        }
        self.keys.insert(at, key);
        self.values.insert(at, value);
    }

    fn split_off(&mut self, at: usize) -> Self {
        Chunk { keys: self.keys.split_off(at), values: self.values.split_off(at) }
    }

    fn append(&mut self, rest: Self) {
        self.keys.extend(rest.keys);
        self.values.extend(rest.values);
    }

    /// Keeps the entries that `keep` accepts. `stay` is a scratch buffer.
    fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool, stay: &mut Vec<bool>) {
        stay.clear();
        stay.extend(self.keys.iter().zip(&mut self.values).map(|(key, value)| keep(key, value)));
        if stay.contains(&false) {
            let mut each = stay.iter();
            self.keys.retain(|_| each.next() == Some(&true));
            let mut each = stay.iter();
            self.values.retain(|_| each.next() == Some(&true));
        }
    }

    fn pairs(&self) -> Pairs<'_, K, V> {
        self.keys.iter().zip(&self.values)
    }

    fn part(&self, from: usize, to: usize) -> Pairs<'_, K, V> {
        let (keys, values) = (self.keys.get(from..to), self.values.get(from..to));
        keys.unwrap_or(&[]).iter().zip(values.unwrap_or(&[]))
    }
}

type Pairs<'a, K, V> = core::iter::Zip<core::slice::Iter<'a, K>, core::slice::Iter<'a, V>>;

fn none<'a, K, V>() -> Pairs<'a, K, V> {
    [].iter().zip(&[])
}

/// An iterator over a range of [`Chunks`]: the end of one chunk, whole chunks, and the start of another.
#[derive(Debug)]
pub(crate) struct Entries<'a, K, V> {
    front: Pairs<'a, K, V>,
    middle: core::slice::Iter<'a, Chunk<K, V>>,
    back: Pairs<'a, K, V>,
}

impl<K, V> Default for Entries<'_, K, V> {
    fn default() -> Self {
        Entries { front: none(), middle: [].iter(), back: none() }
    }
}

impl<'a, K, V> Iterator for Entries<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(entry) = self.front.next() {
                return Some(entry);
            }
            match self.middle.next() {
                Some(chunk) => self.front = chunk.pairs(),
                None => return self.back.next(),
            }
        }
    }
}

impl<K, V> DoubleEndedIterator for Entries<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(entry) = self.back.next_back() {
                return Some(entry);
            }
            match self.middle.next_back() {
                Some(chunk) => self.back = chunk.pairs(),
                None => return self.front.next_back(),
            }
        }
    }
}
