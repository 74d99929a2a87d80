//! [`Entry`]: the result of a search, through which a map is changed without searching again.

use core::mem;

use super::chunks::{Chunks, Position};

/// The place of a key in a [`SortedMap`](super::SortedMap).
pub enum Entry<'a, K, V> {
    /// The key is absent.
    Vacant(VacantEntry<'a, K, V>),
    /// The key has a value.
    Occupied(OccupiedEntry<'a, K, V>),
}

impl<'a, K, V> Entry<'a, K, V> {
    /// Returns the value, after inserting this one if the key is absent.
    #[inline]
    pub fn or_insert(self, value: V) -> &'a mut V {
        match self {
            Entry::Vacant(entry) => entry.insert(value),
            Entry::Occupied(entry) => entry.into_mut(),
        }
    }

    /// Returns the value, after making one if the key is absent.
    #[inline]
    pub fn or_insert_with(self, make: impl FnOnce() -> V) -> &'a mut V {
        match self {
            Entry::Vacant(entry) => entry.insert(make()),
            Entry::Occupied(entry) => entry.into_mut(),
        }
    }

    /// Returns the value, after inserting the default if the key is absent.
    #[inline]
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    /// Changes the value if there is one.
    #[inline]
    pub fn and_modify(mut self, change: impl FnOnce(&mut V)) -> Self {
        if let Entry::Occupied(entry) = &mut self {
            change(entry.get_mut());
        }
        self
    }
}

/// The place where an absent key belongs.
pub struct VacantEntry<'a, K, V> {
    entries: &'a mut Chunks<(K, V)>,
    gap: Position,
    key: K,
}

impl<'a, K, V> VacantEntry<'a, K, V> {
    #[inline]
    pub(super) fn new(entries: &'a mut Chunks<(K, V)>, gap: Position, key: K) -> Self {
        VacantEntry { entries, gap, key }
    }

    /// The key that was searched for.
    #[inline]
    pub fn key(&self) -> &K {
        &self.key
    }

    /// Inserts the key with a value.
    #[inline]
    pub fn insert(self, value: V) -> &'a mut V {
        &mut self.entries.insert(self.gap, (self.key, value)).1
    }
}

/// An entry that is in the map.
pub struct OccupiedEntry<'a, K, V> {
    entries: &'a mut Chunks<(K, V)>,
    at: Position,
}

impl<'a, K, V> OccupiedEntry<'a, K, V> {
    #[inline]
    pub(super) fn new(entries: &'a mut Chunks<(K, V)>, at: Position) -> Self {
        OccupiedEntry { entries, at }
    }

    /// The key.
    #[inline]
    pub fn key(&self) -> &K {
        &self.entries.get(self.at).0
    }

    /// The value.
    #[inline]
    pub fn get(&self) -> &V {
        &self.entries.get(self.at).1
    }

    /// The value, to change it.
    #[inline]
    pub fn get_mut(&mut self) -> &mut V {
        &mut self.entries.get_mut(self.at).1
    }

    /// The value, for as long as the map is borrowed.
    #[inline]
    pub fn into_mut(self) -> &'a mut V {
        &mut self.entries.get_mut(self.at).1
    }

    /// Replaces the value, and returns the old one.
    #[inline]
    pub fn insert(&mut self, value: V) -> V {
        mem::replace(self.get_mut(), value)
    }

    /// Removes the entry, and returns its value.
    #[inline]
    pub fn remove(self) -> V {
        self.remove_entry().1
    }

    /// Removes the entry, and returns it.
    #[inline]
    pub fn remove_entry(self) -> (K, V) {
        self.entries.remove(self.at)
    }
}
