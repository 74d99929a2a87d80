//! Loading documents from the store, and evicting them when memory is short.
//!
//! Eviction approximates least recently used with a second-chance queue: a document that was used since its
//! last turn goes to the back. Documents that are [unlikely to be needed](crate::Node::evict_early) wait in a
//! short queue of their own, so that an import neither fills the cache nor displaces the documents in use.

use std::collections::VecDeque;

use crdt_core::internal::sorted::SortedSet;

use crate::docs::{DocSlot, Docs};
use crate::io::Outputs;
use crate::{DocId, Document, Kind, Millis, Output};

/// How many documents are considered for eviction after one input.
const MAX_CANDIDATES: usize = 16;
/// How many documents that are to be evicted early stay in memory.
const MAX_EARLY: usize = 64;
/// The minimum size in memory of a document that can be [`Pinned`].
const MIN_PINNED_BYTES: usize = 1 << 20;
/// How long a document stays pinned after its last use, at least. It may stay for twice as long.
pub(crate) const PINNED_FOR: Millis = 10_000;

/// A document in use that takes half of the cache or more. It does not count towards the limit for a while,
/// because otherwise it and the small documents beside it would be read from disk for each edit.
#[derive(Clone, Debug)]
struct Pinned {
    id: DocId,
    memory: usize,
    until: Millis,
}

/// The bookkeeping for the documents in memory.
#[derive(Clone, Debug, Default)]
pub(super) struct DocCache {
    /// The resident documents, in the order in which they are considered for eviction.
    eviction_queue: VecDeque<DocId>,
    /// The resident documents that are evicted before those, oldest first.
    early: VecDeque<DocId>,
    /// The documents of a first sync, which join those once they are durable.
    arriving: SortedSet<DocId>,
    /// The approximate size of all of them, in bytes.
    memory: usize,
    pinned: Option<Pinned>,
    /// Documents that could not be loaded. They can be received from peers, but not edited here.
    lost: SortedSet<DocId>,
}

impl DocCache {
    pub(super) fn len(&self) -> usize {
        self.eviction_queue.len() + self.early.len() + self.arriving.len()
    }

    /// Records that the size of one document has changed.
    pub(super) fn resize(&mut self, before: usize, after: usize) {
        self.memory = self.memory.saturating_sub(before).saturating_add(after);
    }

    /// Puts a resident document at the back of the eviction queue.
    pub(super) fn push(&mut self, id: DocId) {
        self.eviction_queue.push_back(id);
    }

    /// Takes a removed document out of the queue if that is cheap. Otherwise it is skipped when its turn
    /// comes.
    pub(super) fn remove_if_last(&mut self, id: &DocId) {
        if self.eviction_queue.back() == Some(id) {
            self.eviction_queue.pop_back();
        }
    }

    /// Takes the next document to consider for eviction, if the documents take more than `limit` or too many are to be
    /// evicted early. Also returns whether it gets a second chance.
    fn next_candidate(&mut self, limit: usize) -> Option<(DocId, bool)> {
        let pinned = self.pinned.as_ref().map_or(0, |pinned| pinned.memory);
        let is_full = self.memory > limit.saturating_add(pinned);
        if self.early.len() > if is_full { 0 } else { MAX_EARLY } {
            self.early.pop_front().map(|id| (id, false))
        } else if is_full {
            self.eviction_queue.pop_front().map(|id| (id, true))
        } else {
            None
        }
    }

    /// Pins a document that is in use, if it is large enough for that.
    fn pin_if_large(&mut self, now: Millis, id: &DocId, memory: usize, limit: usize) {
        if memory >= MIN_PINNED_BYTES.max(limit / 2) {
            self.pinned = Some(Pinned { id: id.clone(), memory, until: now + PINNED_FOR });
        }
    }

    fn is_pinned(&self, id: &DocId) -> bool {
        self.pinned.as_ref().is_some_and(|pinned| pinned.id == *id)
    }
}

impl<D: Document> Docs<D> {
    /// How many documents are in memory, and roughly how many bytes they take.
    pub(crate) fn memory(&self) -> (usize, usize) {
        (self.cache.len(), self.cache.memory)
    }

    /// Runs `change` on a document, and accounts for the memory that it takes afterwards.
    pub(crate) fn update<R>(&mut self, id: &DocId, change: impl FnOnce(&mut DocSlot<D>) -> R) -> Option<R> {
        let slot = self.get_mut(id)?;
        let before = slot.memory();
        let result = change(slot);
        let after = slot.memory();
        self.cache.resize(before, after);
        Some(result)
    }

    /// Whether a document can be used now. If not, this asks the shell to load it.
    pub(crate) fn ensure(&mut self, id: &DocId, outputs: &mut Outputs) -> bool {
        let Some(slot) = self.get_mut(id) else { return true };
        if slot.touch().is_some() {
            return true;
        }
        // An evicted tombstone can be restored without the disk.
        if slot.kind() == Kind::DELETED
            && let Some((_, tombstone)) = slot.tombstone(None)
        {
            self.insert(id.clone(), tombstone);
            return true;
        }
        if slot.begin_load() {
            outputs.push_back(Output::Load { doc: id.clone() });
        }
        false
    }

    /// Evicts idle documents while those in memory take more than `limit` bytes.
    pub(crate) fn evict_idle(&mut self, now: Millis, limit: usize) {
        self.trim_names();
        self.cache.pinned.take_if(|pinned| pinned.until <= now);
        for _ in 0..MAX_CANDIDATES.min(self.cache.len()) {
            let Some((id, second_chance)) = self.cache.next_candidate(limit) else {
                return;
            };
            let Some(slot) = self.get_mut(&id) else { continue };
            let (kind, memory) = (slot.kind(), slot.memory());
            let stays = match slot.poll_evictable(second_chance) {
                Some(_) if self.cache.is_pinned(&id) => true,
                Some(version) if version.is_empty() => self.remove(&id).is_none(),
                Some(version) => {
                    self.here.insert(id.clone(), DocSlot::evicted(kind, version));
                    self.cache.resize(memory, 0);
                    false
                }
                None => {
                    self.cache.pin_if_large(now, &id, memory, limit);
                    // A document that was loaded again may be in the queue twice, and be evicted already.
                    memory > 0
                }
            };
            if stays {
                self.cache.push(id);
            }
        }
    }

    /// Evicts a document if it is idle, and returns whether it is evicted.
    pub(crate) fn evict(&mut self, id: &DocId) -> bool {
        let Some(slot) = self.here.get_mut(id) else { return true };
        if slot.is_idle() {
            self.cache.resize(slot.memory(), 0);
            *slot = DocSlot::evicted(slot.kind(), slot.version().clone());
        }
        slot.is_evicted()
    }

    /// Moves a document to the short queue, if it is the latest in the cache.
    pub(crate) fn evict_early(&mut self, id: &DocId) {
        if self.cache.eviction_queue.back() == Some(id) {
            self.cache.early.extend(self.cache.eviction_queue.pop_back());
        }
    }

    /// Does the same once the document is durable. Until then it could not be evicted, and would lose its place in that queue.
    pub(crate) fn evict_when_durable(&mut self, id: &DocId) {
        if self.cache.eviction_queue.back() == Some(id) {
            self.cache.arriving.extend(self.cache.eviction_queue.pop_back());
        }
    }

    /// Records that the store has taken events of a document.
    pub(crate) fn handle_durable(&mut self, id: &DocId) {
        if !D::IS_CLIENT_ONLY && self.cache.arriving.remove(id) {
            self.cache.early.push_back(id.clone());
        }
    }

    /// Takes the documents that were removed out of the eviction queues. This scans the queues.
    pub(crate) fn purge_queues(&mut self) {
        self.cache.eviction_queue.retain(|doc| self.here.contains_key(doc));
        self.cache.early.retain(|doc| self.here.contains_key(doc));
        if !D::IS_CLIENT_ONLY {
            self.cache.arriving.retain(|doc| self.here.contains_key(doc));
        }
    }

    /// At once if an index is incomplete, and otherwise when the pinned document may be evicted.
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        if self.has_incomplete_index() {
            Some(0)
        } else {
            self.cache.pinned.as_ref().map(|pinned| pinned.until)
        }
    }

    pub(crate) fn is_lost(&self, id: &DocId) -> bool {
        self.cache.lost.contains(id)
    }

    /// Removes a document that could not be read, and forbids local edits to it.
    pub(crate) fn remove_lost(&mut self, id: &DocId) -> Option<DocSlot<D>> {
        self.cache.lost.insert(id.clone());
        self.remove(id)
    }

    /// Allows edits to a lost document again, unless it is in transit. Returns whether they are allowed.
    pub(crate) fn allow_edits(&mut self, id: &DocId) -> bool {
        let is_away = self.get(id).is_some_and(DocSlot::is_in_transit);
        if !is_away {
            self.cache.lost.remove(id);
        }
        !is_away
    }
}
