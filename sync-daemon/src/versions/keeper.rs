//! [`Keeper`]: what a peer's operations on versions share, and [`Update`]: one change to a document's versions.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use crdt::sync::DocId;
use tokio::sync::{Mutex, MutexGuard, Semaphore, SemaphorePermit};

use super::history::{Entry, History};
use super::records::{self, Scan, Section};
use super::snapshot::Snapshot;
use super::{VersionError, VersionInfo, cleanup, periodic, rule_for};
use crate::{Peer, PeerError, platform};

/// How many locks all documents share.
const LOCKS: usize = 64;

#[derive(Debug)]
pub(crate) struct Keeper {
    locks: [Mutex<()>; LOCKS],
    /// Bounds the number of documents that are loaded for versions at once. They get half of the processors, so
    /// that the work that lanes offload does not wait behind them.
    slots: Semaphore,
}

impl Default for Keeper {
    fn default() -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let slots = Semaphore::new(processors.div_ceil(2));
        Keeper { locks: std::array::from_fn(|_| Mutex::new(())), slots }
    }
}

impl Keeper {
    /// Keeps others from changing the versions of a document.
    pub(super) async fn lock(&self, doc: &DocId) -> MutexGuard<'_, ()> {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(doc.as_str());
        self.locks[hash as usize % LOCKS].lock().await
    }

    /// Whether the versions of any document may be about to change.
    pub(super) fn is_busy(&self) -> bool {
        self.locks.iter().any(|lock| lock.try_lock().is_err())
    }

    /// Waits for a turn to load documents. The caller must hold neither another turn nor a lock.
    pub(super) async fn slot(&self) -> Result<SemaphorePermit<'_>, PeerError> {
        self.slots.acquire().await.map_err(|_| PeerError::Stopped)
    }
}

impl Peer {
    /// Starts the background tasks for versions.
    pub(crate) fn start_versions(&self) {
        if self.has_store() {
            cleanup::spawn(self);
            periodic::spawn(self);
        }
    }

    /// Tells the quotas the size of the named versions of each document whose name starts with `prefix`.
    pub(crate) async fn recount_versions(&self, prefix: &str) -> Result<(), VersionError> {
        let mut scan = Scan::new(Section::Named, prefix);
        while let Some(mut page) = scan.next_page(self).await? {
            page.dedup_by(|(a, _), (b, _)| a == b);
            for (doc, _) in page {
                let _lock = self.version_keeper().lock(&doc).await;
                let named = records::history(self, &doc, &[Section::Named]).await?;
                self.quotas().record_versions(&doc, named.named_bytes());
            }
        }
        Ok(())
    }

    /// The versions of a document that have not expired.
    pub(super) async fn history(&self, doc: &DocId) -> Result<History, VersionError> {
        let mut history = records::history(self, doc, &Section::OF_ENTRIES).await?;
        history.remove_if(|entry| self.has_expired(doc, entry));
        Ok(history)
    }

    pub(super) fn has_expired(&self, doc: &DocId, entry: &Entry) -> bool {
        let period = rule_for(&self.options().retention, doc.as_str()).map(|(_, period)| period);
        entry.has_expired(period, platform::wall_clock_ms())
    }
}

/// A change to the versions of one document. Nobody else changes them until it is committed or dropped.
pub(super) struct Update<'a> {
    peer: &'a Peer,
    doc: &'a DocId,
    _lock: MutexGuard<'a, ()>,
    stored: History,
    history: History,
    snapshot: Option<Snapshot>,
}

impl<'a> Update<'a> {
    /// Begins by removing the versions that have expired.
    pub(super) async fn begin(peer: &'a Peer, doc: &'a DocId) -> Result<Self, VersionError> {
        let lock = peer.version_keeper().lock(doc).await;
        // If the document is deleted after this check, its cleanup waits for the lock.
        if peer.is_deleted(doc).await {
            return Err(VersionError::Deleted);
        }
        let stored = records::history(peer, doc, &Section::OF_ENTRIES).await?;
        let mut history = stored.clone();
        history.remove_if(|entry| peer.has_expired(doc, entry));
        Ok(Update { peer, doc, _lock: lock, stored, history, snapshot: None })
    }

    pub(super) fn history(&mut self) -> &mut History {
        &mut self.history
    }

    /// Adds a version, and returns `info` with its id.
    pub(super) fn add(&mut self, snapshot: Snapshot, info: VersionInfo) -> VersionInfo {
        let info = self.history.add(snapshot.state(), info, platform::new_number);
        self.snapshot = Some(snapshot);
        info
    }

    /// Gives the version with the id of `info` another snapshot.
    pub(super) fn replace(&mut self, snapshot: Snapshot, info: VersionInfo) {
        self.history.replace(snapshot.state(), info);
        self.snapshot = Some(snapshot);
    }

    /// Saves the whole change or nothing, and returns once it is durable.
    pub(super) async fn commit(self) -> Result<(), VersionError> {
        let Update { peer, doc, stored, history, snapshot, _lock } = self;
        let mut writes = records::changes(doc, &stored, &history);
        if writes.is_empty() {
            return Ok(());
        }
        if let Some(snapshot) = snapshot.filter(|snapshot| history.states().contains(&*snapshot.state())) {
            writes.push(records::put_snapshot(doc, &snapshot.state(), snapshot.into_bytes()));
        }
        // This comes first, because the write continues even if this future is dropped.
        let is_resized = history.named_bytes() != stored.named_bytes();
        if is_resized {
            peer.quotas().record_versions(doc, history.named_bytes());
        }
        let written = peer.side_write(writes).await;
        if is_resized && written.is_err() {
            peer.quotas().record_versions(doc, stored.named_bytes());
        }
        Ok(written?)
    }
}

/// Runs heavy work on another thread.
pub(super) async fn offload<R: Send + 'static>(
    work: impl FnOnce() -> Result<R, VersionError> + Send + 'static,
) -> Result<R, VersionError> {
    let panicked = || Err(VersionError::Unreadable("loading the document has panicked".into()));
    platform::offload(work).await.unwrap_or_else(panicked)
}
