//! [`PathOrder`]: the numbers of a document's texts, sorted by path.

use super::Entry;
use crate::state::path::Path;
use crate::text::small;

/// A block with more numbers than this is split.
const MAX_BLOCK: usize = small(512, 4);

/// The numbers of texts in the order of their paths. The paths themselves are stored only once, with the texts,
/// so each search is given `all` texts by number.
#[derive(Clone, Debug, Default)]
pub(super) struct PathOrder {
    /// No block is empty.
    blocks: Vec<Vec<u32>>,
}

impl PathOrder {
    /// The order of `len` texts whose numbers are sorted by path.
    pub(super) fn of_sorted(len: usize) -> PathOrder {
        let block = |first: usize| (first as u32..len.min(first + MAX_BLOCK) as u32).collect();
        PathOrder { blocks: (0..len).step_by(MAX_BLOCK).map(block).collect() }
    }

    /// The block in which a path is or belongs, and the result of searching that block.
    fn find(&self, all: &[Entry], path: &Path) -> (usize, Result<usize, usize>) {
        let compare = |number: &u32| all[*number as usize].0.cmp(path);
        let later = self.blocks.get(1..).unwrap_or_default();
        let block = later.partition_point(|block| compare(&block[0]).is_le());
        (block, self.blocks.get(block).map_or(Err(0), |block| block.binary_search_by(compare)))
    }

    pub(super) fn get(&self, all: &[Entry], path: &Path) -> Option<usize> {
        let (block, at) = self.find(all, path);
        Some(self.blocks.get(block)?[at.ok()?] as usize)
    }

    /// The number of the text at a path. If there is none, it assigns `all.len()`, and the caller must add the text.
    pub(super) fn get_or_insert(&mut self, all: &[Entry], path: &Path) -> usize {
        let (block, at) = match self.find(all, path) {
            (block, Ok(at)) => return self.blocks[block][at] as usize,
            (block, Err(at)) => (block, at),
        };
        if self.blocks.is_empty() {
            self.blocks = vec![Vec::new()];
        }
        if self.blocks[block].len() < MAX_BLOCK {
            self.blocks[block].insert(at, all.len() as u32);
            return all.len();
        }
        let mut rest = self.blocks[block].split_off(MAX_BLOCK / 2);
        match at.checked_sub(MAX_BLOCK / 2) {
            Some(at) => rest.insert(at, all.len() as u32),
            None => self.blocks[block].insert(at, all.len() as u32),
        }
        self.blocks.insert(block + 1, rest);
        all.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = usize> {
        self.blocks.iter().flatten().map(|number| *number as usize)
    }

    /// The texts from a path on.
    pub(super) fn onward<'a>(&'a self, all: &[Entry], path: &Path) -> impl Iterator<Item = usize> + use<'a> {
        let (block, Ok(at) | Err(at)) = self.find(all, path);
        self.blocks[block..].iter().flatten().skip(at).map(|number| *number as usize)
    }

    /// The last text up to a path.
    pub(super) fn last_up_to(&self, all: &[Entry], path: &Path) -> Option<usize> {
        let (block, at) = self.find(all, path);
        let at = at.map_or_else(|after| after.checked_sub(1), Some)?;
        Some(self.blocks[block][at] as usize)
    }
}
