//! [`SegmentedVec`]: a vector of fixed-size blocks. Growing it never copies more than one block, so no keystroke waits for a large reallocation.

use crate::text::rope::btree::push;
use crate::text::sequence::chunk::small;

/// The number of items in a block.
const BLOCK: usize = small(512, 3);

#[derive(Clone, Debug)]
pub(in crate::text) struct SegmentedVec<T> {
    full: Vec<Vec<T>>,
    /// The block that grows; it is always the last one.
    open: Vec<T>,
}

impl<T> Default for SegmentedVec<T> {
    fn default() -> Self {
        SegmentedVec { full: Vec::new(), open: Vec::new() }
    }
}

impl<T> SegmentedVec<T> {
    pub(in crate::text) fn len(&self) -> usize {
        self.full.len() * BLOCK + self.open.len()
    }

    pub(in crate::text) fn get(&self, at: usize) -> Option<&T> {
        self.full.get(at / BLOCK).or_else(|| self.is_open(at).then_some(&self.open))?.get(at % BLOCK)
    }

    pub(in crate::text) fn get_mut(&mut self, at: usize) -> Option<&mut T> {
        let block = if self.is_open(at) { &mut self.open } else { self.full.get_mut(at / BLOCK)? };
        block.get_mut(at % BLOCK)
    }

    fn is_open(&self, at: usize) -> bool {
        at / BLOCK == self.full.len()
    }

    pub(in crate::text) fn last_mut(&mut self) -> Option<&mut T> {
        self.open.last_mut()
    }

    pub(in crate::text) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.full.iter_mut().flatten().chain(&mut self.open)
    }

    pub(in crate::text) fn push(&mut self, item: T) {
        if self.open.len() == BLOCK {
            self.full.push(std::mem::replace(&mut self.open, Vec::with_capacity(BLOCK)));
        }
        push(&mut self.open, item);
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
    fn it_is_as_a_list() {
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
                assert_eq!(segmented.get_mut(at), list.get_mut(at));
            }
        }
    }
}
