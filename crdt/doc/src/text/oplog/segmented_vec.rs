//! [`SegmentedVec`]: a vector of fixed-size segments. Growing it never copies more than one segment, so no keystroke waits for a large reallocation.

use crate::text::sequence::chunk::small;

/// The number of items in a segment.
const SEGMENT: usize = small(512, 3);

/// By how many items a full vector grows. An eighth wastes little, but would reallocate a short one for each item.
pub(super) fn growth(len: usize) -> usize {
    (3 * len).min(12).max(1 + len / 8)
}

#[derive(Clone, Debug)]
pub(in crate::text) struct SegmentedVec<T> {
    full: Vec<Vec<T>>,
    /// The segment that grows; it is always the last one.
    open: Vec<T>,
}

impl<T> Default for SegmentedVec<T> {
    fn default() -> Self {
        SegmentedVec { full: Vec::new(), open: Vec::new() }
    }
}

impl<T> SegmentedVec<T> {
    pub(in crate::text) fn len(&self) -> usize {
        self.full.len() * SEGMENT + self.open.len()
    }

    pub(in crate::text) fn get(&self, at: usize) -> Option<&T> {
        self.full.get(at / SEGMENT).or_else(|| self.is_open(at).then_some(&self.open))?.get(at % SEGMENT)
    }

    pub(in crate::text) fn get_mut(&mut self, at: usize) -> Option<&mut T> {
        let segment = if self.is_open(at) { &mut self.open } else { self.full.get_mut(at / SEGMENT)? };
        segment.get_mut(at % SEGMENT)
    }

    fn is_open(&self, at: usize) -> bool {
        at / SEGMENT == self.full.len()
    }

    pub(in crate::text) fn last(&self) -> Option<&T> {
        self.open.last()
    }

    pub(in crate::text) fn last_mut(&mut self) -> Option<&mut T> {
        self.open.last_mut()
    }

    /// The items from a place on.
    #[inline]
    pub(in crate::text) fn from(&self, at: usize) -> impl Iterator<Item = &T> {
        let segment = |n: usize| self.full.get(n).or((n == self.full.len()).then_some(&self.open));
        let mut number = at / SEGMENT;
        let mut items =
            segment(number).and_then(|items| items.get(at % SEGMENT..)).unwrap_or_default().iter();
        std::iter::from_fn(move || {
            items.next().or_else(|| {
                number += 1;
                items = segment(number)?.iter();
                items.next()
            })
        })
    }

    pub(in crate::text) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.full.iter_mut().flatten().chain(&mut self.open)
    }

    pub(in crate::text) fn push(&mut self, item: T) {
        if self.open.len() == SEGMENT {
            self.full.push(std::mem::replace(&mut self.open, Vec::with_capacity(SEGMENT)));
        }
        if self.open.len() == self.open.capacity() {
            self.open.reserve_exact(growth(self.open.len()));
        }
        self.open.push(item);
    }

    /// Drops the first items. `O(n)`.
    pub(in crate::text) fn forget(&mut self, first: usize) {
        let SegmentedVec { full, open } = std::mem::take(self);
        full.into_iter().flatten().chain(open).skip(first).for_each(|item| self.push(item));
    }

    /// Releases spare capacity.
    pub(in crate::text) fn shrink(&mut self) {
        self.open.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segmented_vec_behaves_like_a_vec() {
        let (mut segmented, mut list) = (SegmentedVec::default(), Vec::new());
        for n in 0..40 {
            segmented.push(n);
            list.push(n);
            if n % 13 == 12 {
                segmented.forget(n % 5);
                list.drain(..n % 5);
            }
            segmented.shrink();
            assert_eq!((segmented.len(), segmented.last_mut().copied()), (list.len(), list.last().copied()));
            assert!(segmented.iter_mut().map(|n| *n).eq(list.iter().copied()));
            for at in 0..45 {
                assert_eq!(segmented.get(at), list.get(at));
                assert!(segmented.from(at).eq(list.iter().skip(at)));
                assert_eq!(segmented.get_mut(at), list.get_mut(at));
            }
        }
    }
}
