//! [`Store`]: an empty store of either kind, on which daemons can be started.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use sync_daemon::{Peer, PeerConfig};
use tempfile::TempDir;

use crate::servers::Fleet;
use crate::support::{daemon, keys};

pub(crate) enum Store {
    Embedded(TempDir),
    /// The URL of a database of its own, on servers that it shares with the tests that run at the same time.
    Postgres(String, Arc<Fleet>),
}

impl Store {
    pub(crate) fn embedded() -> Store {
        Store::Embedded(tempfile::tempdir().unwrap())
    }

    /// `None` if the servers are not installed.
    pub(crate) fn postgres() -> Option<Store> {
        static SHARED: Mutex<Weak<Fleet>> = Mutex::new(Weak::new());
        let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        let fleet = shared.upgrade().or_else(|| Fleet::start().map(Arc::new))?;
        *shared = Arc::downgrade(&fleet);
        drop(shared);
        Some(Store::on(fleet))
    }

    pub(crate) fn on(fleet: Arc<Fleet>) -> Store {
        static DATABASES: AtomicU32 = AtomicU32::new(0);
        let name = format!("store{}", DATABASES.fetch_add(1, Ordering::Relaxed));
        fleet.sql(&format!("CREATE DATABASE {name}"));
        Store::Postgres(format!("postgres://sync@127.0.0.1:{}/{name}", fleet.postgres.port()), fleet)
    }

    /// Another empty store of the same kind.
    pub(crate) fn another(&self) -> Store {
        match self {
            Store::Embedded(_) => Store::embedded(),
            Store::Postgres(_, fleet) => Store::on(Arc::clone(fleet)),
        }
    }

    pub(crate) async fn start(&self) -> Peer {
        self.start_with(daemon("daemon", &[])).await
    }

    /// Starts a daemon that wants tokens.
    pub(crate) async fn start_with_keys(&self) -> Peer {
        self.start_with(PeerConfig { keys: Some(keys()), ..daemon("daemon", &[]) }).await
    }

    pub(crate) async fn start_with(&self, config: PeerConfig) -> Peer {
        self.try_start(config).await.unwrap()
    }

    pub(crate) async fn try_start(&self, config: PeerConfig) -> Result<Peer, sync_daemon::StartError> {
        match self {
            Store::Embedded(dir) => {
                Peer::start(PeerConfig { data_dir: Some(dir.path().into()), ..config }).await
            }
            Store::Postgres(url, fleet) => {
                let mut options = fleet.options();
                options.store = Some(url.parse().unwrap());
                Peer::start_with(config, options).await
            }
        }
    }

    pub(crate) async fn restart(&self, peer: Peer) -> Peer {
        peer.shutdown().await;
        self.start().await
    }
}
