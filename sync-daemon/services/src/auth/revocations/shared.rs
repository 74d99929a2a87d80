//! [`SharedList`]: keeps the revocations of a daemon equal to those in a shared store.
//!
//! One side record has the list, and another has its digest. Daemons poll the digest, and change both with a
//! compare-and-set of it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use sync_daemon_store::storage::shared::SharedStore;
use sync_daemon_store::storage::{SideWrite, Space, Swap};
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::Mutex;

use super::list::List;
use super::{Revocations, decode, encode};

pub(crate) const LIST: &[u8] = b"revocations/list";
const DIGEST: &[u8] = b"revocations/digest";
const POLL_EVERY: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct SharedList {
    store: Arc<dyn SharedStore>,
    /// Locked while the store is read or written.
    seen: Mutex<Seen>,
}

/// What the store had when it was last read or written.
#[derive(Debug, Default)]
struct Seen {
    record: Option<Vec<u8>>,
    /// The digest of its list.
    digest: String,
}

impl SharedList {
    pub(super) fn new(store: Arc<dyn SharedStore>) -> Self {
        SharedList { store, seen: Mutex::default() }
    }

    pub(super) fn outage(&self) -> Option<String> {
        self.store.outage()
    }

    /// Merges the stored list into this daemon's.
    pub(super) async fn load(&self, own: &Revocations) -> Result<(), PeerError> {
        self.read(&mut *self.seen.lock().await, own).await
    }

    /// Returns once the store has everything that this daemon has.
    pub(super) async fn save(&self, own: &Revocations) -> Result<(), PeerError> {
        let mut seen = self.seen.lock().await;
        loop {
            let list = own.list();
            if list.digest() == seen.digest {
                return Ok(());
            }
            let (old, digest) = (seen.record.clone(), list.digest().to_owned());
            let swap = Swap { space: Space::Auth, key: DIGEST.into(), old, new: digest.clone().into() };
            if self.store.side_write_if(swap, None, vec![put_list(&list)]).await? {
                *seen = Seen { record: Some(digest.clone().into()), digest };
                return Ok(());
            }
            self.read(&mut seen, own).await?;
        }
    }

    async fn read(&self, seen: &mut Seen, own: &Revocations) -> Result<(), PeerError> {
        let record = self.store.side_get(Space::Auth, DIGEST).await?;
        if record != seen.record {
            let stored = self.store.side_get(Space::Auth, LIST).await?.as_deref().map(decode).transpose();
            let damaged =
                |error| PeerError::Store(format!("its list of revocations cannot be read: {error}"));
            let stored = stored.map_err(damaged)?.unwrap_or_default();
            own.merge(stored.entries().cloned().collect());
            *seen = Seen { record, digest: stored.digest().to_owned() };
        }
        Ok(())
    }
}

fn put_list(list: &List) -> SideWrite {
    SideWrite::Put(Space::Auth, LIST.into(), encode(list))
}

/// The writes that add an [exported](Revocations::export) list to a shared store whose record [`LIST`] is `stored`.
pub(crate) fn records(bytes: &[u8], stored: Option<&[u8]>) -> io::Result<Vec<SideWrite>> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let mut list = stored.map(decode).transpose()?.unwrap_or_default();
    list.merge(decode(bytes)?.entries().cloned().collect(), platform::wall_clock_ms());
    Ok(vec![put_list(&list), SideWrite::Put(Space::Auth, DIGEST.into(), list.digest().into())])
}

/// Loads the revocations that other daemons save, until the peer stops.
pub(in crate::auth) async fn follow(revocations: Revocations) {
    let Some(shared) = revocations.0.shared.get() else { return };
    loop {
        // The store reports its own outages.
        if let Err(error @ PeerError::Store(_)) = shared.load(&revocations).await {
            warn_throttled!(%error, "cannot load the revocations of other daemons");
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}
