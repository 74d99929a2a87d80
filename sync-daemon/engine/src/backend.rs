//! [`Backend`]: the store that a peer has opened, which is closed after the lanes.

use std::path::Path;
use std::sync::Arc;

use sync_daemon_store::embedded::{Opened, Store};
use sync_daemon_store::error::StartError;
use sync_daemon_store::storage::Storage;
use sync_daemon_store::storage::policy::Policy;
use sync_daemon_store::storage::shared::SharedStore;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The store that a peer has opened. It is closed after the lanes.
pub enum Backend {
    /// No store: documents last only while the peer runs.
    Memory,
    /// A store in the peer's data directory.
    Embedded {
        /// The store, as opening it has returned it.
        opened: Opened,
        /// The same store, behind the interface that both kinds have.
        storage: Arc<dyn Storage>,
    },
    /// A database that other daemons may write too.
    Shared {
        /// This daemon's handle to it.
        store: Arc<dyn SharedStore>,
        /// The permanent number of the store.
        id: u64,
    },
}

impl Backend {
    /// Opens the embedded store in a data directory, or none.
    pub async fn open(
        data_dir: Option<&Path>,
        cache_bytes: usize,
        retention: Policy,
    ) -> Result<Self, StartError> {
        let Some(dir) = data_dir else { return Ok(Backend::Memory) };
        let opened = Store::open_async(dir.to_owned(), cache_bytes, retention).await?;
        Ok(Backend::Embedded { storage: Arc::new(opened.store.clone()), opened })
    }

    /// The permanent number of the store. Write concerns count all daemons with one number as one disk.
    pub(crate) fn id(&self) -> Option<u64> {
        match self {
            Backend::Memory => None,
            Backend::Embedded { opened: Opened { id, .. }, .. } | Backend::Shared { id, .. } => Some(*id),
        }
    }

    pub(crate) fn embedded(&self) -> Option<&Store> {
        if let Backend::Embedded { opened, .. } = self { Some(&opened.store) } else { None }
    }

    /// `None` if the store is embedded, or there is none.
    pub fn shared(&self) -> Option<Arc<dyn SharedStore>> {
        if let Backend::Shared { store, .. } = self { Some(Arc::clone(store)) } else { None }
    }

    pub(crate) fn storage(&self) -> Option<Arc<dyn Storage>> {
        match self {
            Backend::Memory => None,
            Backend::Embedded { storage, .. } => Some(Arc::clone(storage)),
            Backend::Shared { store, .. } => Some(Arc::clone(store) as _),
        }
    }

    /// Closes the store when the drivers have ended. The returned channel closes after that.
    pub(crate) fn close_after(self, mut drivers: JoinSet<()>) -> watch::Receiver<()> {
        let (still_running, running) = watch::channel(());
        tokio::spawn(async move {
            while drivers.join_next().await.is_some() {}
            match self {
                Backend::Memory => {}
                Backend::Embedded { opened, storage } => {
                    drop(storage); // the threads end with the last handle
                    opened.close().await;
                }
                Backend::Shared { store, .. } => store.close().await,
            }
            drop(still_running);
        });
        running
    }
}
