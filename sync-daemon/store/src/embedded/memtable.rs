//! [`Memtable`]: the deltas that are in the write-ahead log but not yet in the tables.
//!
//! Readers combine these with the tables, so the log files are read only at startup. A reader must look here
//! first: a delta that is checkpointed in the meantime is then seen twice, which is harmless, and not missed.

use std::sync::{Arc, Mutex, MutexGuard};

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{DocId, Kind};
use crdt::{Delta, VersionVector};

use super::RESET;
use super::state::lock;
use crate::lanes::{LANES, lane};
use crate::storage::Record;

#[derive(Debug, Default)]
pub(super) struct Memtable {
    shards: [Mutex<Shard>; LANES],
}

/// The documents of one lane.
#[derive(Debug, Default)]
struct Shard {
    /// The deltas in the half of the log that is being checkpointed.
    frozen: SortedMap<DocId, Logged>,
    /// The deltas in the half that is being written, which are newer.
    active: SortedMap<DocId, Logged>,
    /// Quarantined documents whose [`RESET`] record is not in the log yet.
    resetting: SortedSet<DocId>,
    /// The same for documents that are being removed.
    forgetting: SortedSet<DocId>,
}

impl Memtable {
    /// Adds records that were just written to the log.
    pub(super) fn insert(&self, records: &[Record]) {
        // Readers must see both records of a rewrite or neither, so the lock is held for a whole run of
        // records of one document.
        for run in records.chunk_by(|a, b| a.doc == b.doc) {
            let Some(mut shard) = run.first().map(|record| self.shard(&record.doc)) else { continue };
            for record in run.iter().filter(|record| record.is_for_document()) {
                let Record { doc, kind, delta, .. } = record;
                let logged = shard.active.entry(doc.clone()).or_insert_with(|| Logged::empty(*kind));
                if record.is_forgetting() {
                    *logged = Logged::forgotten();
                    shard.resetting.remove(doc);
                    shard.forgetting.remove(doc);
                } else if *kind == RESET {
                    logged.add(RESET, true, &[]);
                    shard.resetting.remove(doc);
                } else {
                    logged.add(*kind, false, std::slice::from_ref(delta));
                }
            }
        }
    }

    /// Hides what is stored of a document, until its [`RESET`] record is [inserted](Self::insert).
    pub(super) fn mark_resetting(&self, doc: &DocId) {
        self.shard(doc).resetting.insert(doc.clone());
    }

    /// Hides a document, even a deleted one, until the record that forgets it is [inserted](Self::insert).
    pub(super) fn mark_forgetting(&self, doc: &DocId) {
        self.shard(doc).forgetting.insert(doc.clone());
    }

    pub(super) fn get(&self, doc: &DocId) -> Option<Logged> {
        self.shard(doc).get(doc)
    }

    /// The documents of a lane that `filter` accepts.
    pub(super) fn select(&self, lane: u8, filter: impl Fn(&DocId) -> bool) -> SortedMap<DocId, Logged> {
        let shard = lock(&self.shards[usize::from(lane)]);
        let docs =
            shard.frozen.keys().chain(shard.active.keys()).chain(&shard.resetting).chain(&shard.forgetting);
        docs.filter(|doc| filter(doc)).filter_map(|doc| Some((doc.clone(), shard.get(doc)?))).collect()
    }

    /// Sets the current deltas aside, because their half of the log is full and a checkpoint begins.
    pub(super) fn freeze(&self) {
        for shard in &self.shards {
            let mut shard = lock(shard);
            shard.frozen = std::mem::take(&mut shard.active);
        }
    }

    /// Forgets the frozen deltas, once the checkpoint has committed them to the tables.
    pub(super) fn drop_frozen(&self) {
        for shard in &self.shards {
            let frozen = std::mem::take(&mut lock(shard).frozen);
            drop(frozen); // frees hundreds of deltas, after the lock has been released
        }
    }

    fn shard(&self, doc: &DocId) -> MutexGuard<'_, Shard> {
        lock(&self.shards[usize::from(lane(doc))])
    }
}

impl Shard {
    fn get(&self, doc: &DocId) -> Option<Logged> {
        if self.forgetting.contains(doc) {
            return Some(Logged::forgotten());
        }
        let reset = self.resetting.contains(doc).then(|| Logged::empty(RESET));
        let mut parts = [self.frozen.get(doc), self.active.get(doc), reset.as_ref()].into_iter().flatten();
        let mut logged = parts.next()?.clone();
        for later in parts {
            if later.was_forgotten {
                logged = later.clone();
            } else {
                logged.add(later.kind, later.is_reset, &later.deltas);
            }
        }
        Some(logged)
    }
}

/// What the log has of a document.
#[derive(Clone, Debug)]
pub(super) struct Logged {
    /// [`RESET`] if the document was quarantined and nothing of it has arrived since.
    pub(super) kind: Kind,
    pub(super) deltas: Vec<Arc<Delta>>,
    /// Whether what the tables have of the document no longer counts.
    is_reset: bool,
    /// Whether that holds even for a tombstone in an earlier half of the log.
    was_forgotten: bool,
    /// Whether its last record has removed it. That is no damage, unlike a quarantine.
    pub(super) is_removed: bool,
}

impl Logged {
    fn empty(kind: Kind) -> Self {
        Logged { kind, deltas: Vec::new(), is_reset: kind == RESET, was_forgotten: false, is_removed: false }
    }

    fn forgotten() -> Self {
        Logged { was_forgotten: true, is_removed: true, ..Logged::empty(RESET) }
    }

    /// Appends later deltas. Earlier ones no longer count if the document was deleted or reset; a deletion is final.
    fn add(&mut self, kind: Kind, is_reset: bool, deltas: &[Arc<Delta>]) {
        if self.kind == Kind::DELETED && kind != Kind::DELETED {
            return;
        }
        if std::mem::replace(&mut self.kind, kind) != kind || is_reset {
            self.deltas.clear();
        }
        self.is_reset |= is_reset;
        self.is_removed = false;
        self.deltas.extend_from_slice(deltas);
    }

    /// Whether these deltas continue a document of this kind in the tables, and do not replace it.
    pub(super) fn continues(&self, stored: Kind) -> bool {
        self.kind == stored && !self.is_reset
    }

    pub(super) fn version(&self) -> VersionVector {
        let mut version = VersionVector::new();
        for span in self.deltas.iter().flat_map(|delta| &delta.spans) {
            version.advance(span.replica, span.to);
        }
        version
    }
}
