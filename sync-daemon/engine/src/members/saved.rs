//! [`Saved`]: where a daemon keeps the table of members: in a file of its data directory, or in the database of its fleet.

mod database;
mod file;
mod released;

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sync_daemon_store::error::PeerError;

use super::directory::Remembered;
use super::entry::{Links, Member};
use super::offers::Offer;
use crate::store_handle::StoreHandle;
use database::Database;
use file::File;
pub(crate) use file::forget;
use released::Released;

/// How often a daemon with connected members notes that it is still running.
pub(super) const HEARTBEAT_EVERY: Duration = Duration::from_secs(60);
/// For how long such a note shows the other daemons of a fleet that it is running.
const HEARTBEAT_LASTS_MS: u64 = 3 * HEARTBEAT_EVERY.as_millis() as u64;
/// How long a database has to answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// The mesh that a table belongs to.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Scope {
    pub(super) is_mesh: bool,
    /// Only a configured name, since one that is adopted or stored keeps a daemon with its members.
    pub(super) cluster: Option<String>,
}

/// What a store has about the members.
#[derive(Debug, Default)]
pub(super) struct Loaded {
    pub(super) rows: Vec<Remembered>,
    pub(super) links: Vec<Links>,
    /// The offers in a file of 0.5.0.
    pub(super) offers: Vec<Offer>,
    /// The replica ids of the daemons that are running, as far as a shared store tells.
    pub(super) siblings: Vec<String>,
}

/// A row as JSON.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Row {
    member: Member,
    last_seen_ms: u64,
    is_connected: bool,
    is_neighbour: bool,
}

impl Row {
    fn of(Remembered { member, last_seen_ms, is_connected, is_neighbour }: Remembered) -> Self {
        Row { member, last_seen_ms, is_connected, is_neighbour }
    }

    /// A member that was connected when the row was saved has stayed so until its writer's last heartbeat.
    fn remembered(self, heartbeat_ms: u64) -> Remembered {
        let Row { member, last_seen_ms, is_connected, is_neighbour } = self;
        let last_seen_ms = if is_connected { heartbeat_ms } else { last_seen_ms };
        Remembered { member, last_seen_ms, is_connected: false, is_neighbour }
    }
}

#[derive(Debug)]
pub(super) struct Saved {
    place: Place,
    released: Released,
    scope: Scope,
}

#[derive(Debug)]
enum Place {
    Nowhere,
    File(File),
    Database(Database),
}

impl Saved {
    pub(super) fn new(store: &StoreHandle, data_dir: Option<PathBuf>, scope: Scope, replica: &str) -> Self {
        let place = match data_dir {
            _ if store.shared().is_some() => {
                Place::Database(Database::new(store.clone(), scope.clone(), replica))
            }
            // The data directory of a simulated machine is not on the real disk.
            Some(dir) if !cfg!(feature = "simulation") => Place::File(File::new(&dir, scope.clone())),
            _ => Place::Nowhere,
        };
        Saved { place, released: Released::new(store.clone()), scope }
    }

    pub(super) async fn load(&mut self, now: u64) -> Result<Loaded, PeerError> {
        let (scope, mut loaded) = match &mut self.place {
            Place::Nowhere => return Ok(Loaded::default()),
            Place::File(file) => file.load(),
            Place::Database(database) => database.load(now).await?,
        };
        // A daemon that has left its mesh, or has joined another cluster, must not dial the old members. It would also
        // miss for ever those that were never linked to it.
        let Scope { is_mesh, cluster } = &self.scope;
        if scope.is_some_and(|old| old.is_mesh && (!is_mesh || cluster.is_some() && old.cluster != *cluster))
        {
            loaded.offers.clear();
            loaded.links.clear();
            loaded.rows.retain(|row| row.is_neighbour && !row.member.daemon.describes_itself());
        }
        self.released.add_to(&mut loaded).await?;
        Ok(loaded)
    }

    /// Writes what differs from the saved state.
    pub(super) async fn save(
        &mut self,
        now: u64,
        rows: Vec<Remembered>,
        links: Vec<Links>,
    ) -> Result<(), PeerError> {
        let rows = rows.into_iter().map(Row::of).collect();
        match &mut self.place {
            Place::Nowhere => return Ok(()),
            // The links of a daemon end with it, and it gets those of the others from its neighbours.
            Place::File(file) => file.save(rows).await?,
            Place::Database(database) => database.save(now, rows, links).await?,
        }
        self.released.remove_loaded().await
    }

    /// Notes that this daemon is still running.
    pub(super) async fn beat(&mut self, now: u64) -> Result<(), PeerError> {
        match &mut self.place {
            Place::Nowhere => Ok(()),
            Place::File(file) => file.touch(now).await,
            Place::Database(database) => database.beat(now).await,
        }
    }

    /// Notes that this daemon has stopped. Nothing is written afterwards, because the directory may have a new owner.
    pub(super) async fn close(&mut self) -> Result<(), PeerError> {
        match std::mem::replace(&mut self.place, Place::Nowhere) {
            Place::Database(mut database) => database.leave().await,
            Place::Nowhere | Place::File(_) => Ok(()),
        }
    }
}
