//! [`Released`]: migrates the members that release 0.5.0 has kept as records of its store.

use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::{SideWrite, Space};

use super::{Loaded, PATIENCE};
use crate::members::directory::Remembered;
use crate::members::entry::{Daemon, Member};
use crate::members::table::MAX_MEMBERS;
use crate::status::MemberStatus;
use crate::store_handle::StoreHandle;

#[derive(Debug)]
pub(super) struct Released {
    store: StoreHandle,
    /// The keys of the records that the table has taken over.
    loaded: Vec<Vec<u8>>,
}

impl Released {
    pub(super) fn new(store: StoreHandle) -> Self {
        Released { store, loaded: Vec::new() }
    }

    pub(super) async fn add_to(&mut self, loaded: &mut Loaded) -> Result<(), PeerError> {
        let scan = self.store.side_scan(Space::Members, &[], None, MAX_MEMBERS);
        let records = self.store.ask(PATIENCE, scan).await?;
        self.loaded.clear();
        for (key, json) in records {
            let Ok(status) = serde_json::from_slice::<MemberStatus>(&json) else { continue };
            self.loaded.push(key);
            loaded.rows.push(row_of(status));
        }
        Ok(())
    }

    /// Call this once the table has been saved.
    pub(super) async fn remove_loaded(&mut self) -> Result<(), PeerError> {
        if self.loaded.is_empty() {
            return Ok(());
        }
        let writes = self.loaded.iter().map(|key| SideWrite::Delete(Space::Members, key.clone())).collect();
        let written = self.store.await_decision(PATIENCE, self.store.side_write(writes)).await;
        written.ok_or_else(|| self.store.no_answer())??;
        self.loaded.clear();
        Ok(())
    }
}

fn row_of(status: MemberStatus) -> Remembered {
    let MemberStatus { id, name, replica, address, user, last_seen_ms, .. } = status;
    let daemon = Daemon { store: id.clone(), replica, name, address, user, ..Daemon::default() };
    // A record about the past gives way to any row that the table has.
    let member = Member { serial: 0, daemon, id, has_joined: true, is_retired: false };
    Remembered { member, last_seen_ms, is_connected: false, is_neighbour: true }
}
