//! [`FlatIndex`]: a [`BTree`] over sections of a single string, which finds positions without scanning it.

use super::btree::BTree;
use super::metrics::Extent;
use crate::text::sequence::chunk::small;

/// The longest section, in bytes.
const MAX_SECTION: usize = small(4096, 24);

/// Where the sections of a text are, and their lengths.
#[derive(Clone, Debug, Default)]
pub(in crate::text) struct FlatIndex {
    tree: BTree,
    /// Where each section ends, in bytes, and its length in characters.
    ends: Vec<(usize, usize)>,
}

impl FlatIndex {
    /// Reads the text once.
    pub(in crate::text) fn of(text: &str) -> FlatIndex {
        let (mut sections, mut last) = (FlatIndex::default(), 0);
        let mut rest = text;
        loop {
            let (section, behind) = rest.split_at(rest.floor_char_boundary(MAX_SECTION));
            let count = Extent::of(section);
            sections.tree.add(last, count);
            if !sections.ends.is_empty() {
                last = sections.tree.split(last, count);
            }
            sections.ends.push((text.len() - behind.len(), count.chars()));
            rest = behind;
            if rest.is_empty() {
                return sections;
            }
        }
    }

    pub(in crate::text) fn tree(&self) -> &BTree {
        &self.tree
    }

    /// A section of this text, and its length in characters.
    pub(in crate::text) fn section<'a>(&self, text: &'a str, number: usize) -> (&'a str, usize) {
        let from = number.checked_sub(1).map_or(0, |before| self.ends[before].0);
        let (to, chars) = self.ends[number];
        (&text[from..to], chars)
    }
}
