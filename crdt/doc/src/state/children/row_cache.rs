//! [`RowCache`]: decoded copies of packed rows, for readers that need a reference.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::state::container::Container;
use crate::state::path::Key;

/// The number of rows whose slots are allocated together.
const BLOCK: usize = 32;

type Block = [OnceLock<Box<(Key, Container)>>; BLOCK];

/// A slot for each row, which is filled on first use. A clone starts empty.
#[derive(Default)]
pub(super) struct RowCache {
    blocks: Vec<OnceLock<Box<Block>>>,
    filled: AtomicUsize,
}

impl RowCache {
    pub(super) fn new(rows: usize) -> Self {
        let blocks = (0..rows.div_ceil(BLOCK)).map(|_| OnceLock::new()).collect();
        RowCache { blocks, filled: AtomicUsize::new(0) }
    }

    pub(super) fn grow_to(&mut self, rows: usize) {
        if self.blocks.len() * BLOCK < rows {
            self.blocks.resize_with(rows.div_ceil(BLOCK), OnceLock::new);
        }
    }

    pub(super) fn get(&self, row: usize, decode: impl FnOnce() -> (Key, Container)) -> &(Key, Container) {
        self.blocks[row / BLOCK].get_or_init(Box::default)[row % BLOCK].get_or_init(|| {
            self.filled.fetch_add(1, Ordering::Relaxed);
            Box::new(decode())
        })
    }

    /// Empties the cache, if it holds enough rows to pay for that.
    pub(super) fn trim(&mut self) {
        if *self.filled.get_mut() > BLOCK.max(self.blocks.len() / 8) {
            *self = self.clone();
        }
    }
}

impl Clone for RowCache {
    fn clone(&self) -> Self {
        RowCache::new(self.blocks.len() * BLOCK)
    }
}
