//! [`Directory`]: the blocks in which a collection was last loaded or saved, so that a save copies the unchanged ones.
//!
//! A block starts at each key whose hash marks it as a boundary. Equal collections therefore give equal blocks, and an
//! edit changes only its own block.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt_core::codec::{Decode, DecodeError, Encode};
use crdt_core::internal::sorted::SortedMap;

use super::children::first_not_before;
use super::node::NodeIdx;
use crate::compress::file_block::{BlockReader, BlockWriter, FileBlock, SaveMode};
use crate::state::path::{Key, Path};
use crate::text::small;

/// What the entries of a block are sorted by.
pub(super) trait BlockKey: Ord + Encode + Decode {
    /// Whether a block starts at this key.
    fn is_boundary(&self) -> bool;
}

/// On average, a block has this many maps, lists and trees, or this many other containers.
const NESTING_IN_BLOCK: u64 = small(32, 4) as u64;
const OTHERS_IN_BLOCK: u64 = small(512, 8) as u64;
/// The average number of texts in a block.
const TEXTS_IN_BLOCK: u64 = small(64, 3) as u64;

impl BlockKey for Key {
    #[inline]
    fn is_boundary(&self) -> bool {
        let hash = self.hash(0);
        if self.ty.nests() {
            hash.is_multiple_of(NESTING_IN_BLOCK)
        } else {
            hash.is_multiple_of(OTHERS_IN_BLOCK)
        }
    }
}

impl BlockKey for Path {
    fn is_boundary(&self) -> bool {
        self.keys().iter().fold(0, |hash, key| key.hash(hash)).is_multiple_of(TEXTS_IN_BLOCK)
    }
}

/// A block, with what the directory of its collection says about it.
#[derive(Debug)]
pub(super) struct Saved<K> {
    pub(super) first: K,
    pub(super) last: K,
    /// The number of entries.
    pub(super) len: usize,
    /// The number of values in its containers, at any depth.
    pub(super) dots: usize,
    pub(super) block: FileBlock,
}

impl<K: BlockKey> Saved<K> {
    fn write(&self, out: &mut BlockWriter) {
        self.first.encode(&mut out.body);
        self.last.encode(&mut out.body);
        out.body.u64(self.len as u64);
        out.body.u64(self.dots as u64);
        out.nest(self.block.clone());
    }

    fn read(r: &mut BlockReader<'_>) -> Result<Self, DecodeError> {
        let first = K::decode(&mut r.body)?;
        let last = K::decode(&mut r.body)?;
        let mut count = || u32::try_from(r.body.u64()?).map_err(|_| r.body.limit("entries of a block"));
        let len = count()? as usize;
        let dots = count()? as usize;
        Ok(Saved { first, last, len, dots, block: r.nested()? })
    }
}

/// Encodes the entries from one key up to another, with a new block at each boundary. `None` is no limit.
pub(super) type EncodeRange<'a, K> = &'a dyn Fn(Option<&K>, Option<&K>) -> Vec<Saved<K>>;

/// Blocks in order. Each stands for the keys up to the next one, and the first also for all lesser keys.
#[derive(Clone, Debug)]
pub(super) struct Directory<K>(Vec<Entry<K>>);

#[derive(Clone, Debug)]
struct Entry<K> {
    saved: Arc<Saved<K>>,
    is_current: bool,
}

impl<K> Default for Directory<K> {
    fn default() -> Self {
        Directory(Vec::new())
    }
}

impl<K: BlockKey> Directory<K> {
    /// Reads the entries of `count` blocks.
    pub(super) fn read(count: u64, r: &mut BlockReader<'_>) -> Result<Self, DecodeError> {
        // An entry takes at least four bytes.
        let mut entries: Vec<Entry<K>> =
            Vec::with_capacity(count.min(r.body.remaining() as u64 / 4) as usize);
        for _ in 0..count {
            let saved = Saved::<K>::read(r)?;
            let overlaps = entries.last().is_some_and(|previous| previous.saved.last >= saved.first);
            if overlaps || saved.first > saved.last {
                return Err(r.body.invalid("blocks must be sorted by key"));
            }
            entries.push(Entry { saved: Arc::new(saved), is_current: true });
        }
        Ok(Directory(entries))
    }

    pub(super) fn of(blocks: impl Iterator<Item = Arc<Saved<K>>>) -> Self {
        Directory(blocks.map(|saved| Entry { saved, is_current: true }).collect())
    }

    /// Writes the entries of the blocks, without their number.
    pub(super) fn write(&self, out: &mut BlockWriter) {
        for saved in self.blocks() {
            saved.write(out);
        }
    }

    pub(super) fn blocks(&self) -> impl ExactSizeIterator<Item = &Arc<Saved<K>>> {
        self.0.iter().map(|entry| &entry.saved)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records that the entry with this key has changed, or has been added or removed.
    pub(super) fn outdate(&mut self, key: &K) {
        let later = self.0.get(1..).unwrap_or_default();
        let position = first_not_before(later, |entry| entry.saved.first <= *key);
        if let Some(entry) = self.0.get_mut(position) {
            entry.is_current = false;
        }
    }

    /// The directory with all outdated blocks encoded again.
    pub(super) fn updated(&self, mode: SaveMode, encode: EncodeRange<'_, K>) -> Self {
        let entries = &self.0;
        // A block of another writer need not start at a boundary. It then continues the block before it.
        let can_copy = |at: usize| {
            let Entry { saved, is_current } = &entries[at];
            *is_current && mode.can_copy(&saved.block) && (at == 0 || saved.first.is_boundary())
        };
        let mut blocks: Vec<Arc<Saved<K>>> = Vec::with_capacity(entries.len());
        if entries.is_empty() {
            blocks.extend(encode(None, None).into_iter().map(Arc::new));
        }
        let mut start = 0;
        while start < entries.len() {
            if can_copy(start) {
                blocks.push(Arc::clone(&entries[start].saved));
                start += 1;
                continue;
            }
            let end = (start + 1..entries.len()).find(|at| can_copy(*at)).unwrap_or(entries.len());
            let from = (start > 0).then(|| &entries[start].saved.first);
            let to = entries.get(end).map(|entry| &entry.saved.first);
            let mut encoded = encode(from, to);
            // If the boundary has been removed, the entries after it continue the block before.
            if encoded.first().is_some_and(|block| !block.first.is_boundary())
                && let Some(previous) = blocks.pop()
            {
                encoded = encode(Some(&previous.first), to);
            }
            blocks.extend(encoded.into_iter().map(Arc::new));
            start = end;
        }
        Directory::of(blocks.into_iter())
    }
}

/// A value that saving updates, although it only borrows the document.
#[derive(Debug, Default)]
pub(super) struct SaveCache<T>(Mutex<T>);

impl<T> SaveCache<T> {
    pub(super) fn new(value: T) -> Self {
        SaveCache(Mutex::new(value))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[inline]
    pub(super) fn get_mut(&mut self) -> &mut T {
        self.0.get_mut().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Clone> Clone for SaveCache<T> {
    fn clone(&self) -> Self {
        SaveCache::new(self.lock().clone())
    }
}

/// The directories of those nodes of a table that are large enough to have one.
#[derive(Clone, Debug, Default)]
pub(super) struct SavedDirectories(SaveCache<SortedMap<NodeIdx, Directory<Key>>>);

impl SavedDirectories {
    #[inline]
    pub(super) fn is_empty(&mut self) -> bool {
        self.0.get_mut().is_empty()
    }

    /// A copy of the directory of a node, which is empty if the node has none.
    pub(super) fn get(&self, node: NodeIdx) -> Directory<Key> {
        self.0.lock().get(&node).cloned().unwrap_or_default()
    }

    pub(super) fn set(&self, node: NodeIdx, directory: Directory<Key>) {
        self.0.lock().insert(node, directory);
    }

    pub(super) fn outdate(&mut self, parent: NodeIdx, child: &Key) {
        if let Some(directory) = self.0.get_mut().get_mut(&parent) {
            directory.outdate(child);
        }
    }

    pub(super) fn forget(&mut self, node: NodeIdx) {
        self.0.get_mut().remove(&node);
    }

    /// Takes the directories of nodes whose numbers have grown by `offset`.
    pub(super) fn take_over(&mut self, mut other: SavedDirectories, offset: u32) {
        for (node, directory) in std::mem::take(other.0.get_mut()) {
            self.0.get_mut().insert(NodeIdx(node.0 + offset), directory);
        }
    }
}
