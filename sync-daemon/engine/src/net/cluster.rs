//! [`Cluster`]: the name of a daemon's cluster, which comes from its settings, its store, or the first peer that has one.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::{SideWrite, Space, Storage, Swap};
use tokio::time::{sleep, timeout};

const KEY: &[u8] = b"name";
/// How long a database has to answer.
const PATIENCE: Duration = Duration::from_secs(3);
/// How often a daemon of a fleet looks whether another one has adopted a name, while a link depends on that.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// A name that may be set later. It then stays until the daemon stops.
pub(crate) type Name = Arc<OnceLock<String>>;

/// The write that gives a restored store its name.
pub fn record(name: String) -> SideWrite {
    SideWrite::Put(Space::Cluster, KEY.into(), name.into())
}

/// A daemon keeps its name with its documents, so that it cannot carry them into another cluster.
#[derive(Debug)]
pub(crate) struct Cluster {
    name: Name,
    storage: Option<Weak<dyn Storage>>,
    in_fleet: bool,
}

impl Cluster {
    /// Loads the stored name. A `configured` one replaces it.
    pub(crate) async fn open(
        configured: Option<&str>,
        storage: Option<&Arc<dyn Storage>>,
        in_fleet: bool,
    ) -> Self {
        let cluster = Cluster { name: Name::default(), storage: storage.map(Arc::downgrade), in_fleet };
        let stored = cluster.store(configured, true).await.unwrap_or_else(|error| {
            tracing::error!(%error, "cannot read or store the name of the cluster");
            configured.map(str::to_owned)
        });
        cluster.set(stored);
        cluster
    }

    pub(crate) fn name(&self) -> &Name {
        &self.name
    }

    /// Takes the name that a peer offers, unless there is one. Of concurrent offers, the store decides which is first.
    pub(crate) async fn adopt(&self, offered: Option<&str>) -> Result<(), PeerError> {
        if self.name.get().is_some() {
            return Ok(());
        } else if offered.is_none() {
            self.refresh().await;
            return Ok(());
        }
        let stored = self.store(offered, false).await?;
        if self.in_fleet {
            // The others must know the name before the database has the documents that come with it.
            sleep(2 * LOOK_EVERY).await;
        }
        tracing::info!(cluster = stored.as_deref(), "adopted the cluster of a peer; --cluster changes it");
        self.set(stored);
        Ok(())
    }

    /// Learns the name that another daemon of the fleet has adopted. A database that is away brings no documents either.
    pub(crate) async fn refresh(&self) {
        let is_reachable = || self.storage().is_some_and(|storage| storage.outage().is_none());
        if self.in_fleet && self.name.get().is_none() && is_reachable() {
            self.set(self.store(None, false).await.unwrap_or_default());
        }
    }

    /// Runs until a daemon of a fleet has a name.
    pub(crate) async fn follow_fleet(self: Arc<Self>) {
        while self.in_fleet && self.name.get().is_none() {
            sleep(LOOK_EVERY).await;
            // Only the links that began without a name share it. Without those, the database is left alone.
            if Arc::strong_count(&self.name) > 1 {
                self.refresh().await;
            }
        }
    }

    fn set(&self, name: Option<String>) {
        if let Some(name) = name {
            self.name.get_or_init(|| name);
        }
    }

    fn storage(&self) -> Option<Arc<dyn Storage>> {
        self.storage.as_ref()?.upgrade()
    }

    /// Stores `wanted` if the store has no name, or if it `replaces` that. Returns the name that the store has then.
    async fn store(&self, wanted: Option<&str>, replaces: bool) -> Result<Option<String>, PeerError> {
        let Some(storage) = self.storage() else { return Ok(wanted.map(str::to_owned)) };
        let swapping = async {
            loop {
                let (old, _) = storage.side_get_timed(Space::Cluster, KEY).await?;
                let stored = old.as_deref().map(|name| String::from_utf8_lossy(name).into_owned());
                let is_due =
                    |wanted: &&str| stored.as_deref().is_none_or(|stored| replaces && stored != *wanted);
                let Some(new) = wanted.filter(is_due) else { return Ok(stored) };
                if storage
                    .side_swap(Swap { space: Space::Cluster, key: KEY.into(), old, new: new.into() })
                    .await?
                {
                    return Ok(Some(new.to_owned()));
                }
            }
        };
        if !self.in_fleet {
            return swapping.await;
        }
        let late = |_| Err(PeerError::Unavailable("it did not answer in time".to_owned()));
        timeout(PATIENCE, swapping).await.unwrap_or_else(late)
    }
}
