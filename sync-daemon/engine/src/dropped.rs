//! [`DroppedCopies`]: the last states of deleted documents that had edits which the deleter had not seen.

mod record;

use std::sync::{Arc, Weak};
use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Role};
use crdt::{Replicated, VersionVector};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::policy::Policy;
use sync_daemon_store::storage::{SideScan, SideWrite, Space, Storage};
use sync_daemon_store::throttle::warn_throttled;
use sync_daemon_store::uptime::Uptime;
use sync_daemon_store::{platform, reserved};
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::{sleep, timeout};

pub use record::DroppedCopy;
use record::Key;

/// How many keys are read at once.
const PAGE: usize = 1024;
/// How many documents the status names.
const MAX_NAMED: usize = 100;
/// The least time between two reviews, so that a flood of deletions shares them.
const MIN_PAUSE: Duration = Duration::from_millis(250);
/// The most time between two reviews. They also find what other members of a fleet have kept or discarded.
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The dropped copies in a peer's store. The handle does not keep the store open.
#[derive(Debug)]
pub struct DroppedCopies {
    storage: Option<Weak<dyn Storage>>,
    uptime: Arc<Uptime>,
    retention: Policy,
    role: Role,
    changed: Notify,
    /// Reviews take turns, so that an older result never replaces a newer one. So do the takers of a copy.
    turn: Mutex<()>,
    /// The result of the last review, because the status must not wait for the store.
    summary: watch::Sender<(usize, Vec<String>)>,
}

impl DroppedCopies {
    pub(crate) fn new(
        storage: Option<&Arc<dyn Storage>>,
        uptime: Arc<Uptime>,
        retention: Policy,
        role: Role,
    ) -> Self {
        DroppedCopies {
            storage: storage.map(Arc::downgrade),
            uptime,
            // The work of an app never expires.
            retention: if role == Role::Daemon { retention } else { Policy::default() },
            role,
            changed: Notify::new(),
            turn: Mutex::new(()),
            summary: watch::Sender::new((0, Vec::new())),
        }
    }

    /// Queues a copy. Call this before the store gets the tombstone, which then cannot be durable without the copy.
    pub(crate) fn keep(&self, doc: &DocId, mut content: AnyDoc) {
        if self.role == Role::Daemon {
            // Otherwise, text that was deleted earlier would outlast its retention period.
            let version = content.version().clone();
            content.trim(&version);
        } else if reserved::is_reserved(doc.as_str()) {
            return; // no app would discard it
        }
        let doc = doc.name();
        let Ok(storage) = self.storage() else {
            tracing::warn!(%doc, "a deletion has dropped edits that the deleter had not seen; without a store, no copy is kept");
            return;
        };
        let Some(write) = record::encode(&doc, &content, &self.uptime) else {
            tracing::error!(%doc, "a deletion has dropped edits that the deleter had not seen; the document is too large to keep");
            return;
        };
        storage.side_queue(vec![write]);
        self.changed.notify_one();
        let listing = if self.role == Role::Daemon { "sync-daemon dropped" } else { "dropped_copies" };
        tracing::warn!(%doc, "a deletion has dropped edits that the deleter had not seen; `{listing}` has a copy");
    }

    /// Waits until the queued copies are durable, or the store has failed, which it reports itself.
    pub(crate) async fn flush(&self) {
        if let Ok(storage) = self.storage() {
            let _ = storage.side_write(Vec::new()).await;
        }
    }

    /// The copies of the documents whose names start with `prefix`, in the order of the names.
    pub async fn list(&self, prefix: &str) -> Result<Vec<DroppedCopy>, PeerError> {
        Ok(record::describe(self.keys(prefix.as_bytes()).await?))
    }

    /// The content of a copy, if it exists.
    pub async fn read(&self, name: &DocId, id: &str) -> Result<Option<AnyDoc>, PeerError> {
        let mut keys = self.keys(&record::prefix(name, id)).await?;
        let Some(key) = keys.pop() else { return Ok(None) };
        let storage = self.storage()?;
        let Some(value) = storage.side_get(Space::Dropped, key.as_bytes()).await? else { return Ok(None) };
        let content = platform::offload(move || record::decode(&key, &value)).await.flatten();
        content
            .map(Some)
            .ok_or_else(|| PeerError::Store(format!("the dropped copy of {name} cannot be read")))
    }

    /// Removes a copy, and returns whether it existed.
    pub async fn discard(&self, name: &DocId, id: &str) -> Result<bool, PeerError> {
        let keys = self.keys(&record::prefix(name, id)).await?;
        if keys.is_empty() {
            return Ok(false);
        }
        self.remove(&keys).await?;
        self.review(false).await?;
        Ok(true)
    }

    /// Removes and returns the latest copy of a document. Its tombstone tells it from others that had the name.
    pub(crate) async fn take(
        &self,
        name: &DocId,
        tombstone: &VersionVector,
    ) -> Result<Option<AnyDoc>, PeerError> {
        let _turn = self.turn.lock().await;
        let keys = self.keys(&record::name_prefix(name)).await?;
        let mut copies = record::describe(keys);
        copies.sort_by_key(|copy| copy.dropped_ms);
        while let Some(copy) = copies.pop() {
            let Some(content) = self.read(name, &copy.id).await? else { continue };
            // An app keeps no tombstones under a deleted prefix.
            if tombstone.is_empty() || tombstone.covers(content.version()) {
                let keys = self.keys(&record::prefix(name, &copy.id)).await?;
                self.remove(&keys).await?;
                self.changed.notify_one();
                return Ok(Some(content));
            }
        }
        Ok(None)
    }

    /// The number of copies, and the first of their names.
    pub(crate) fn summary(&self) -> (usize, Vec<String>) {
        self.summary.borrow().clone()
    }

    /// Reviews the copies after each change, and regularly. It never returns.
    pub(crate) async fn keep_reviewing(self: Arc<Self>) {
        let pause = self.retention.sweep_interval().unwrap_or(MAX_PAUSE).min(MAX_PAUSE);
        let mut has_queued = false;
        loop {
            // The store reports its own outages.
            if let Err(error @ PeerError::Store(_)) = self.review(has_queued).await {
                warn_throttled!(%error, "cannot review the dropped copies");
            }
            sleep(MIN_PAUSE).await;
            has_queued = timeout(pause, self.changed.notified()).await.is_ok();
        }
    }

    /// Removes the copies whose retention period has ended, and sums up the others.
    async fn review(&self, has_queued: bool) -> Result<(), PeerError> {
        let _turn = self.turn.lock().await;
        if has_queued {
            // A database shows queued records only after their commit.
            self.storage()?.side_write(Vec::new()).await?;
        }
        let keys = self.keys(&[]).await?;
        let (expired, kept): (Vec<Key>, Vec<Key>) =
            keys.into_iter().partition(|key| key.has_expired(&self.retention, &self.uptime));
        self.remove(&expired).await?;

        let copies = record::describe(kept);
        let mut names = Vec::from_iter(copies.iter().take(MAX_NAMED).map(|copy| copy.name.clone()));
        names.dedup();
        self.summary.send_replace((copies.len(), names));
        Ok(())
    }

    async fn keys(&self, prefix: &[u8]) -> Result<Vec<Key>, PeerError> {
        let mut keys = Vec::new();
        let mut after = None;
        loop {
            let prefix = prefix.to_vec();
            let scan = SideScan { space: Space::Dropped, prefix, after, limit: PAGE, with_values: false };
            let page = self.storage()?.side_scan(scan).await?;
            after = page.get(PAGE - 1).map(|(key, _)| key.clone());
            keys.extend(page.iter().filter_map(|(key, _)| Key::parse(key)));
            if after.is_none() {
                return Ok(keys);
            }
        }
    }

    async fn remove(&self, keys: &[Key]) -> Result<(), PeerError> {
        for page in keys.chunks(PAGE) {
            let writes = Vec::from_iter(
                page.iter().map(|key| SideWrite::Delete(Space::Dropped, key.as_bytes().to_vec())),
            );
            self.storage()?.side_write(writes).await?;
        }
        Ok(())
    }

    fn storage(&self) -> Result<Arc<dyn Storage>, PeerError> {
        self.storage.as_ref().ok_or(PeerError::NoStore)?.upgrade().ok_or(PeerError::Stopped)
    }
}
