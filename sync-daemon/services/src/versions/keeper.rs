//! [`Versions`]: what a peer's operations on versions share, and [`update`], through which every history changes.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use crdt::sync::DocId;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use sync_daemon_store::storage::{SideWrite, Space, Swap};
use tokio::sync::{Mutex, MutexGuard, Semaphore, SemaphorePermit};

use super::history::{Entry, History};
use super::records::{self, Scan, Section};
use super::snapshot::Snapshot;
use super::{VersionError, VersionOptions, cleanup, periodic, rule_for};
use crate::changes::Feed;
use crate::jobs::Jobs;

/// How many locks all documents share.
const LOCKS: usize = 64;

/// The saved versions of a peer's documents.
#[derive(Clone, Debug)]
pub struct Versions(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    documents: Documents,
    feed: Feed,
    options: VersionOptions,
    /// The retention period of each prefix.
    retention: BTreeMap<String, Duration>,
    locks: [Mutex<()>; LOCKS],
    /// Bounds the number of documents that are loaded for versions at once. They get half of the processors, so
    /// that the work that lanes offload does not wait behind them.
    slots: Semaphore,
}

impl Versions {
    /// Makes the handle, and starts no task. `retention` has the period for each prefix.
    pub fn new(
        documents: Documents,
        feed: Feed,
        options: VersionOptions,
        retention: BTreeMap<String, Duration>,
    ) -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let slots = Semaphore::new(processors.div_ceil(2));
        let locks = std::array::from_fn(|_| Mutex::new(()));
        Versions(Arc::new(Inner { documents, feed, options, retention, locks, slots }))
    }

    /// Starts the tasks that save and remove versions.
    pub fn start(&self, jobs: &Jobs, tasks: &Tasks) {
        if self.store().exists() {
            cleanup::spawn(self, &self.0.retention, jobs, tasks);
            periodic::spawn(self, jobs);
        }
    }

    pub(crate) fn documents(&self) -> &Documents {
        &self.0.documents
    }

    pub(super) fn store(&self) -> &StoreHandle {
        self.0.documents.store()
    }

    pub(super) fn feed(&self) -> &Feed {
        &self.0.feed
    }

    pub(super) fn options(&self) -> &VersionOptions {
        &self.0.options
    }

    /// Keeps the other tasks of this peer from changing the versions of a document.
    pub(super) async fn lock(&self, doc: &DocId) -> MutexGuard<'_, ()> {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(doc.as_str());
        self.0.locks[hash as usize % LOCKS].lock().await
    }

    /// Whether the versions of any document may be about to change.
    pub(super) fn is_busy(&self) -> bool {
        self.0.locks.iter().any(|lock| lock.try_lock().is_err())
    }

    /// Waits for a turn to load documents. The caller must hold neither another turn nor a lock.
    pub(super) async fn slot(&self) -> Result<SemaphorePermit<'_>, PeerError> {
        self.0.slots.acquire().await.map_err(|_| PeerError::Stopped)
    }

    /// Tells the quotas the size of the named versions of each document whose name starts with `prefix`.
    pub(crate) async fn recount(&self, prefix: &str) -> Result<(), VersionError> {
        let mut scan = Scan::new(Section::Named, prefix);
        while let Some(mut page) = scan.next_page(self.store()).await? {
            page.dedup_by(|(a, _), (b, _)| a == b);
            for (doc, _) in page {
                let _lock = self.lock(&doc).await;
                let named = records::history(self.store(), &doc, &[Section::Named]).await?;
                self.documents().quotas().record_versions(&doc, named.named_bytes());
            }
        }
        Ok(())
    }

    /// The versions of a document that have not expired.
    pub(super) async fn history(&self, doc: &DocId) -> Result<History, VersionError> {
        let mut history = records::history(self.store(), doc, &Section::OF_ENTRIES).await?;
        history.remove_if(|entry| self.has_expired(doc, entry));
        Ok(history)
    }

    /// Whether a document has versions that have not expired, or their list cannot be read.
    pub(crate) async fn may_have_any(&self, doc: &DocId) -> bool {
        !self.history(doc).await.is_ok_and(|history| history.entries().is_empty())
    }

    pub(super) fn has_expired(&self, doc: &DocId, entry: &Entry) -> bool {
        let period = rule_for(&self.0.retention, doc.as_str()).map(|(_, period)| period);
        entry.has_expired(period, self.store().uptime())
    }
}

/// Changes the versions of a document, and returns once that is durable. Versions that have expired are removed too.
///
/// `change` may add a version with the state of `snapshot`. It is called again if another daemon was faster.
pub(super) async fn update<R, E: From<VersionError>>(
    versions: &Versions,
    doc: &DocId,
    snapshot: Option<&Snapshot>,
    mut change: impl FnMut(&mut History) -> Result<R, E>,
) -> Result<R, E> {
    let _lock = versions.lock(doc).await;
    loop {
        let mut update = Update::begin(versions, doc).await?;
        let result = change(&mut update.history)?;
        if update.commit(snapshot).await? {
            return Ok(result);
        }
    }
}

/// One attempt to change the versions of a document, under its lock.
struct Update<'a> {
    versions: &'a Versions,
    doc: &'a DocId,
    /// What a shared store had as the revision before the history was read.
    revision: Option<Vec<u8>>,
    stored: History,
    history: History,
}

impl<'a> Update<'a> {
    async fn begin(versions: &'a Versions, doc: &'a DocId) -> Result<Self, VersionError> {
        // If the document is deleted after this check, its cleanup waits for the lock, or a shared store refuses the commit.
        if versions.documents().is_deleted(doc).await {
            return Err(VersionError::Deleted);
        }
        let revision = match versions.store().shared() {
            Some(store) => store.side_get(Space::Versions, &records::revision_key(doc)).await?,
            None => None,
        };
        let stored = records::history(versions.store(), doc, &Section::OF_ENTRIES).await?;
        let mut history = stored.clone();
        history.remove_if(|entry| versions.has_expired(doc, entry));
        Ok(Update { versions, doc, revision, stored, history })
    }

    /// Saves the whole change or nothing. Returns `false` if another daemon has changed the versions in the meantime.
    async fn commit(self, snapshot: Option<&Snapshot>) -> Result<bool, VersionError> {
        let Update { versions, doc, revision, stored, mut history } = self;
        history.date_added(&stored, versions.store().uptime());
        let mut writes = records::changes(doc, &stored, &history);
        if writes.is_empty() {
            return Ok(true);
        }
        if let Some(snapshot) = snapshot.filter(|snapshot| history.states().contains(&*snapshot.state())) {
            writes.push(records::put_snapshot(doc, &snapshot.state(), snapshot.to_bytes()));
        }
        // This comes first, because the write continues even if this future is dropped.
        let is_resized = history.named_bytes() != stored.named_bytes();
        if is_resized {
            versions.documents().quotas().record_versions(doc, history.named_bytes());
        }
        let written = write(versions, doc, revision, writes).await;
        if is_resized && !matches!(written, Ok(true)) {
            versions.documents().quotas().record_versions(doc, stored.named_bytes());
        }
        written
    }
}

/// Makes the writes, unless a shared store no longer has this revision.
async fn write(
    versions: &Versions,
    doc: &DocId,
    revision: Option<Vec<u8>>,
    writes: Vec<SideWrite>,
) -> Result<bool, VersionError> {
    let Some(store) = versions.store().shared() else {
        return Ok(versions.store().side_write(writes).await.map(|()| true)?);
    };
    let (key, new) = (records::revision_key(doc), platform::new_number().to_be_bytes().into());
    let swap = Swap { space: Space::Versions, key, old: revision.clone(), new };
    if store.side_write_if(swap, Some(doc.clone()), writes).await? {
        return Ok(true);
    }
    // With the same revision, the store has refused because the document is gone.
    let is_changed = store.side_get(Space::Versions, &records::revision_key(doc)).await? != revision;
    if is_changed { Ok(false) } else { Err(VersionError::Deleted) }
}

/// Runs heavy work on another thread.
pub(super) async fn offload<R: Send + 'static>(
    work: impl FnOnce() -> Result<R, VersionError> + Send + 'static,
) -> Result<R, VersionError> {
    let panicked = || Err(VersionError::Unreadable("loading the document has panicked".into()));
    platform::offload(work).await.unwrap_or_else(panicked)
}
