//! [`SortedList`].

use core::cmp::Ordering;

use super::chunks::{Chunks, Position};
use super::iter::Borrowed;

/// A sorted sequence of items that do not carry their keys, such as indices into another collection.
///
/// Each method takes a function that says how an item compares with the wanted ones. If that function contradicts the
/// order of the items, the results are wrong, but nothing panics.
#[derive(Clone)]
pub(crate) struct SortedList<T> {
    items: Chunks<T>,
}

impl<T: Copy + PartialEq> SortedList<T> {
    pub(crate) const fn new() -> Self {
        SortedList { items: Chunks::new() }
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = T> {
        copied(self.items.iter())
    }

    /// The items for which `compare` returns `Equal`.
    pub(crate) fn matching(&self, compare: impl Fn(T) -> Ordering) -> impl Iterator<Item = T> {
        let from = self.gap_before(&compare);
        copied(self.items.after_gap(from)).take_while(move |item| compare(*item).is_eq())
    }

    /// Returns the first item for which `compare` returns `Equal`. If there is none, it inserts `new` and returns that.
    pub(crate) fn find_or_insert(&mut self, new: T, compare: impl Fn(T) -> Ordering) -> T {
        let gap = self.gap_before(&compare);
        let next = self.items.after(gap).map(|at| *self.items.get(at));
        next.filter(|item| compare(*item).is_eq()).unwrap_or_else(|| *self.items.insert(gap, new))
    }

    /// Removes an item, for which `compare` should return `Equal`.
    pub(crate) fn remove(&mut self, item: T, compare: impl Fn(T) -> Ordering) {
        match self.items.after(self.gap_before(&compare)) {
            Some(at) if *self.items.get(at) == item => _ = self.items.remove(at),
            _ => self.items.retain(|other| *other != item), // the order is contradictory
        }
    }

    /// The gap before the first item that is not less.
    fn gap_before(&self, compare: &impl Fn(T) -> Ordering) -> Position {
        let is_less = |item: &T| compare(*item).is_lt();
        let chunks = self.items.all();
        // The last chunk also takes what is greater than all items.
        let chunk = chunks[..chunks.len() - 1].partition_point(|items| items.last().is_some_and(is_less));
        Position { chunk, index: chunks[chunk].partition_point(is_less) }
    }
}

fn copied<T: Copy>(mut items: Borrowed<'_, T>) -> impl Iterator<Item = T> {
    core::iter::from_fn(move || items.next().copied())
}
