//! [`StoreHandle`]: how services reach the store of a running peer, whichever kind it has.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use sync_daemon_store::embedded::StoreState;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform::runtime::timeout;
use sync_daemon_store::storage::shared::SharedStore;
use sync_daemon_store::storage::trimming::{Tally, Trimmed};
use sync_daemon_store::storage::{SideRecord, SideScan, SideWrite, Space, Storage};
use sync_daemon_store::throttle::warn_throttled;
use sync_daemon_store::uptime::Uptime;

use crate::backend::Backend;
use crate::lane::Lanes;
use crate::status::{BusStatus, FleetStatus};

/// The least time that the store gets for a decision, even if a request asks not to wait.
pub const MIN_PATIENCE: Duration = Duration::from_secs(1);
const SAVE_EVERY: Duration = Duration::from_secs(60);

/// A peer has stopped with edits that its store lacks. The message names the cause.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("stopped with edits {0}")]
#[non_exhaustive]
pub struct DroppedEdits(pub(crate) String);

/// The store of a peer, which may have none: reads and writes then fail with [`PeerError::NoStore`]. The handle does
/// not keep the store open.
#[derive(Clone)]
pub struct StoreHandle(Arc<Inner>);

/// The store's state holds the content of documents.
impl fmt::Debug for StoreHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreHandle").finish_non_exhaustive()
    }
}

struct Inner {
    /// The store of either kind. The lanes keep it open.
    storage: Option<Weak<dyn Storage>>,
    /// The same store, if other daemons use it too.
    shared: Option<Arc<dyn SharedStore>>,
    /// The state of an embedded store, which can be read without waiting for a lane.
    embedded: Option<Arc<StoreState>>,
    uptime: Arc<Uptime>,
    lanes: Lanes,
}

impl StoreHandle {
    pub(crate) fn new(backend: &Backend, uptime: Arc<Uptime>, lanes: Lanes) -> Self {
        StoreHandle(Arc::new(Inner {
            storage: backend.storage().as_ref().map(Arc::downgrade),
            shared: backend.shared(),
            embedded: backend.embedded().map(|store| Arc::clone(&store.state)),
            uptime,
            lanes,
        }))
    }

    /// Whether the peer has been shut down.
    pub fn is_stopped(&self) -> bool {
        self.0.lanes.is_stopped()
    }

    /// The state of the embedded store; `None` with a shared store or without any.
    pub fn embedded(&self) -> Option<&Arc<StoreState>> {
        self.0.embedded.as_ref()
    }

    /// Whether documents are stored at all.
    pub fn exists(&self) -> bool {
        self.0.storage.is_some()
    }

    /// The store, which stays open while the returned `Arc` exists.
    pub fn storage(&self) -> Result<Arc<dyn Storage>, PeerError> {
        let storage = self.0.storage.as_ref().ok_or(PeerError::NoStore)?;
        storage.upgrade().filter(|_| !self.is_stopped()).ok_or(PeerError::Stopped)
    }

    /// The reason why the store has failed, if it has.
    pub async fn failure(&self) -> Result<Option<String>, PeerError> {
        match &self.0.embedded {
            _ if self.is_stopped() => Err(PeerError::Stopped),
            Some(store) => Ok(store.current_failure().await),
            None => Ok(None),
        }
    }

    /// The documents that could not be read from the store, and why.
    pub fn quarantined(&self) -> Vec<String> {
        self.0.embedded.as_ref().map(|store| store.health().quarantined()).unwrap_or_default()
    }

    /// The store of a fleet; `None` with an embedded store or without any.
    pub fn shared(&self) -> Option<&Arc<dyn SharedStore>> {
        self.0.shared.as_ref()
    }

    /// Why the database cannot be used at the moment. Edits are accepted meanwhile, and become durable later.
    pub fn outage(&self) -> Option<String> {
        self.shared()?.outage()
    }

    /// Whether this daemon waits for the active daemon of its database to fail, and serves no clients until then.
    pub fn is_standby(&self) -> bool {
        self.shared().is_some_and(|store| *store.standby().borrow())
    }

    /// Like [`is_standby`](Self::is_standby), but after a pause it first learns whether another daemon has taken over.
    pub async fn is_confirmed_standby(&self) -> bool {
        if let Some(store) = self.shared() {
            store.confirm_role().await;
        }
        self.is_standby()
    }

    /// Whether the fleet's bus has an outage; `false` without a bus.
    pub fn is_bus_down(&self) -> bool {
        self.shared().and_then(|store| store.bus_status()?.outage).is_some()
    }

    /// Whether this daemon is a standby, and its traffic on the bus; `None` without a shared store.
    pub fn fleet_status(&self) -> Option<FleetStatus> {
        let bus = self.shared()?.bus_status().map(|bus| BusStatus {
            outage: bus.outage,
            channels: bus.channels as u64,
            messages_in: bus.received.messages,
            messages_out: bus.published.messages,
            bytes_in: bus.received.bytes,
            bytes_out: bus.published.bytes,
            dropped: bus.dropped.messages,
        });
        Some(FleetStatus { standby: self.is_standby(), bus })
    }

    /// A warning for each running daemon that has this one's store id.
    pub fn copies(&self) -> Vec<String> {
        self.0.embedded.as_ref().map(|store| store.copies().warnings()).unwrap_or_default()
    }

    /// Waits for work that writes nothing, but at most `limit` if the store is one that can be away.
    pub async fn ask<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = Result<T, PeerError>>,
    ) -> Result<T, PeerError> {
        if self.shared().is_none() {
            return work.await;
        }
        timeout(limit, work).await.unwrap_or_else(|_| Err(self.no_answer()))
    }

    /// Waits for the end of a `Decision` with this patience. Returns `None` if the store has not decided in time, so
    /// that the write may still be made. Only a shared store can be away.
    pub async fn await_decision<F: Future>(&self, patience: Duration, end: F) -> Option<F::Output> {
        /// A decision that gives up by itself can tell that nothing was written, so it gets the chance to.
        const GRACE: Duration = Duration::from_millis(100);
        if self.shared().is_none() {
            return Some(end.await);
        }
        timeout(patience.max(MIN_PATIENCE) + GRACE, end).await.ok()
    }

    /// The error for a store that is too slow or away.
    pub fn no_answer(&self) -> PeerError {
        PeerError::Unavailable(self.outage().unwrap_or_else(|| "it did not answer in time".to_owned()))
    }

    /// The clock by which side records age.
    pub fn uptime(&self) -> &Arc<Uptime> {
        &self.0.uptime
    }

    /// Makes all of these writes or none, and returns once they and all earlier ones are durable.
    pub async fn side_write(&self, writes: Vec<SideWrite>) -> Result<(), PeerError> {
        self.storage()?.side_write(writes).await
    }

    /// The value of a side record, if it exists. Fails without a store.
    pub async fn side_get(&self, space: Space, key: &[u8]) -> Result<Option<Vec<u8>>, PeerError> {
        self.storage()?.side_get(space, key).await
    }

    /// The first `limit` records whose keys start with `prefix` and come after `after`, in the order of their keys.
    /// There are fewer only if there are no more.
    pub async fn side_scan(
        &self,
        space: Space,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<SideRecord>, PeerError> {
        let (prefix, after) = (prefix.to_vec(), after.map(<[u8]>::to_vec));
        self.storage()?.side_scan(SideScan { space, prefix, after, limit, with_values: true }).await
    }

    /// The first `limit` keys that start with `prefix`.
    pub async fn side_keys(
        &self,
        space: Space,
        prefix: &[u8],
        limit: usize,
    ) -> Result<Vec<Vec<u8>>, PeerError> {
        let scan = SideScan { space, prefix: prefix.to_vec(), after: None, limit, with_values: false };
        Ok(self.storage()?.side_scan(scan).await?.into_iter().map(|(key, _)| key).collect())
    }

    /// What retention has trimmed since the start.
    pub fn trimmed(&self) -> Trimmed {
        let embedded = self.embedded().map(|store| store.retention().tally());
        embedded.or_else(|| Some(self.shared()?.tally())).map(Tally::trimmed).unwrap_or_default()
    }

    /// Why a peer that has stopped could not save all edits.
    pub fn dropped_edits(&self) -> Option<DroppedEdits> {
        if self.shared().is_some_and(|store| store.has_dropped_edits()) {
            return Some(DroppedEdits("that the database has not committed".to_owned()));
        }
        let reason = self.embedded()?.loss()?;
        Some(DroppedEdits(format!("that are not saved in the data directory ({reason})")))
    }

    /// Saves the uptime regularly, until the peer stops.
    pub(crate) async fn keep_uptime_saved(self) {
        loop {
            tokio::time::sleep(SAVE_EVERY).await;
            let Ok(storage) = self.storage() else { return };
            // The store reports its own outages.
            if let Err(error @ PeerError::Store(_)) =
                self.uptime().save(&*storage, self.shared().is_some()).await
            {
                warn_throttled!(%error, "cannot save the store's uptime");
            }
        }
    }
}
