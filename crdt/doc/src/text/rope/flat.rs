//! [`FlatIndex`]: a [`BTree`] over blocks of a single string, which finds positions without scanning it.

use super::btree::BTree;
use super::metrics::{Extent, boundary};
use crate::text::sequence::chunk::small;

/// The longest block, in bytes.
const MAX_BLOCK: usize = small(4096, 24);

/// Where the blocks of a text are, and their lengths.
#[derive(Clone, Debug, Default)]
pub(in crate::text) struct FlatIndex {
    tree: BTree,
    /// Where each block ends, in bytes, and its length in characters.
    ends: Vec<(usize, usize)>,
}

impl FlatIndex {
    /// Reads the text once.
    pub(in crate::text) fn of(text: &str) -> FlatIndex {
        let (mut blocks, mut last) = (FlatIndex::default(), 0);
        let mut rest = text;
        loop {
            let (block, behind) = rest.split_at(boundary(rest, MAX_BLOCK));
            let count = Extent::of(block);
            blocks.tree.add(last, count);
            if !blocks.ends.is_empty() {
                last = blocks.tree.split(last, count);
            }
            blocks.ends.push((text.len() - behind.len(), count.chars()));
            rest = behind;
            if rest.is_empty() {
                return blocks;
            }
        }
    }

    pub(in crate::text) fn tree(&self) -> &BTree {
        &self.tree
    }

    /// A block of this text, and its length in characters.
    pub(in crate::text) fn block<'a>(&self, text: &'a str, number: usize) -> (&'a str, usize) {
        let from = number.checked_sub(1).map_or(0, |before| self.ends[before].0);
        let (to, chars) = self.ends[number];
        (&text[from..to], chars)
    }
}
