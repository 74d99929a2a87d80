//! [`Backend`]: opens the store that a peer's settings ask for, and closes it after the lanes.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::config::PeerConfig;
use crate::error::StartError;
use crate::metrics::Metrics;
use crate::options::PeerOptions;
use crate::storage::Storage;
use crate::storage::shared::SharedStore;
use crate::store::{Opened, Store};

pub(super) enum Backend {
    Memory,
    Embedded(Opened),
    Shared { store: Arc<dyn SharedStore>, id: u64 },
}

impl Backend {
    #[cfg_attr(not(feature = "fleet"), allow(unused_variables))]
    pub(super) async fn open(
        config: &PeerConfig,
        options: &PeerOptions,
        metrics: &Metrics,
    ) -> Result<Self, StartError> {
        #[cfg(feature = "fleet")]
        if let Some(member) = crate::fleet::Member::join(config, options, metrics).await? {
            return Ok(Backend::Shared { id: member.store_id(), store: member });
        }
        match config.data_dir.clone() {
            Some(dir) => Store::open_async(dir, config.cache_bytes, options.retention_policy())
                .await
                .map(Backend::Embedded),
            None if !options.versions.intervals.is_empty() => Err(StartError::VersionsWithoutStore),
            None if options.retention.is_empty() => Ok(Backend::Memory),
            None => Err(StartError::RetentionWithoutStore),
        }
    }

    /// The permanent number of the store. Write concerns count all daemons with one number as one disk.
    pub(super) fn id(&self) -> Option<u64> {
        match self {
            Backend::Memory => None,
            Backend::Embedded(Opened { id, .. }) | Backend::Shared { id, .. } => Some(*id),
        }
    }

    pub(super) fn embedded(&self) -> Option<&Store> {
        if let Backend::Embedded(opened) = self { Some(&opened.store) } else { None }
    }

    pub(super) fn shared(&self) -> Option<Arc<dyn SharedStore>> {
        if let Backend::Shared { store, .. } = self { Some(Arc::clone(store)) } else { None }
    }

    pub(super) fn storage(&self) -> Option<Arc<dyn Storage>> {
        match self {
            Backend::Memory => None,
            Backend::Embedded(opened) => Some(Arc::new(opened.store.clone())),
            Backend::Shared { store, .. } => Some(Arc::clone(store) as _),
        }
    }

    /// Closes the store when the drivers have ended. The returned channel closes after that.
    pub(super) fn close_after(self, mut drivers: JoinSet<()>) -> watch::Receiver<()> {
        let (still_running, running) = watch::channel(());
        tokio::spawn(async move {
            while drivers.join_next().await.is_some() {}
            match self {
                Backend::Memory => {}
                Backend::Embedded(opened) => opened.close().await,
                Backend::Shared { store, .. } => store.close().await,
            }
            drop(still_running);
        });
        running
    }
}
