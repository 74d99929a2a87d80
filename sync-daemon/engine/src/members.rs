//! [`Members`]: remembers the daemons that have been linked to this one, so that one which has died is missed.
//!
//! A member is a store, so a restart or a new name changes nothing, and a whole fleet is one member.

mod roster;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::{SortedMap, SortedSet};
use sync_daemon_store::internal::error::PeerError;
use sync_daemon_store::internal::platform;
use sync_daemon_store::internal::storage::{SideWrite, Space};
use sync_daemon_store::internal::throttle::warn_throttled;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::neighbours::{Neighbour, Neighbours};
use crate::peers::Peers;
use crate::status::MemberStatus;
use crate::store_handle::StoreHandle;
use crate::tasks::Tasks;
use roster::{MAX_MEMBERS, Roster};

/// How often the store learns that the linked members are still there.
const SAVE_EVERY: Duration = Duration::from_secs(60);
/// How long a database has to answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// Why a member was not retired.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RetireError {
    /// No member has that name or id.
    #[error("this daemon has no such member; `sync-daemon status` shows those that are missing")]
    Unknown,
    /// The member is linked, and would be remembered again at once.
    #[error("that member is connected; stop it first, or run `sync-daemon peers remove` on it")]
    Connected,
    /// Several missing members have that name.
    #[error("several missing members have that name; use the id that `sync-daemon status` shows")]
    Ambiguous,
    /// The store has failed or is away. The member may have been retired nevertheless.
    #[error(transparent)]
    Store(#[from] PeerError),
}

/// The remembered daemons. Clones share their state.
#[derive(Clone, Debug)]
pub struct Members(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    store: StoreHandle,
    peers: Peers,
    roster: Mutex<Roster>,
    changed: Notify,
    /// Held while the store is read or written, so that an older record never replaces a newer one.
    turn: tokio::sync::Mutex<()>,
}

impl Members {
    pub(crate) fn new(store: StoreHandle, peers: Peers) -> Self {
        Members(Arc::new(Inner {
            store,
            peers,
            roster: Mutex::default(),
            changed: Notify::new(),
            turn: Default::default(),
        }))
    }

    /// Loads the members of earlier runs, and follows the links from now on.
    pub async fn start(&self, neighbours: &Neighbours, tasks: &Tasks) {
        report(self.load().await);
        tasks.spawn(self.clone().follow(neighbours.clone()));
        tasks.spawn(self.clone().follow_mesh());
        tasks.spawn(self.clone().keep_saved());
    }

    /// All members, sorted by their ids.
    pub fn statuses(&self) -> Vec<MemberStatus> {
        self.roster().statuses()
    }

    /// The members that offer an address in this daemon's mesh, whether they were ever linked to it or not.
    pub(crate) fn offered(&self) -> Vec<MemberStatus> {
        self.0.peers.mesh().map(|mesh| mesh.offered()).unwrap_or_default()
    }

    /// Forgets the missing member with this name or id. The other members of a mesh do so too.
    pub async fn retire(&self, name: &str) -> Result<MemberStatus, RetireError> {
        self.load().await?;
        let offered = self.offered();
        let member = self.roster().find_missing(name, &offered)?;
        if let Some(mesh) = self.0.peers.mesh() {
            mesh.retire(&member);
        }
        self.roster().forget(&member.id);
        self.save().await?;
        tracing::info!(member = %member.name, id = %member.id, "retired a member");
        Ok(member)
    }

    fn roster(&self) -> MutexGuard<'_, Roster> {
        self.0.roster.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// This never waits for the store, because its handles keep the sockets of ended links open.
    async fn follow(self, neighbours: Neighbours) {
        let mut changes = neighbours.changes();
        let mut before = Vec::new();
        // The store that each configured URL last led to.
        let mut configured = SortedMap::new();
        loop {
            let mut links = neighbours.all();
            links.retain(|link| MemberStatus::id_of(link.peer().id).is_some());
            for link in &links {
                if let Some(url) = link.url() {
                    configured.insert(url.to_owned(), id_of(link));
                }
            }
            let urls = SortedSet::from_iter(self.0.peers.statuses().into_iter().map(|peer| peer.url));
            configured.retain(|url, _| urls.contains(url));
            self.update(&before, &links, configured.values().cloned().collect());
            before = links;
            self.compare_with_mesh();
            changes.next().await;
        }
    }

    async fn follow_mesh(self) {
        let Some(mut changes) = self.0.peers.mesh().map(|mesh| mesh.changes()) else { return };
        while changes.changed().await.is_ok() {
            self.compare_with_mesh();
        }
    }

    /// Forgets the missing members that were retired elsewhere, and has the mesh look for the others.
    fn compare_with_mesh(&self) {
        let Some(mesh) = self.0.peers.mesh() else { return };
        let mut missed = Vec::new();
        for member in self.statuses().into_iter().filter(|member| !member.connected) {
            if mesh.is_retired(&member) {
                self.roster().forget(&member.id);
                self.0.changed.notify_one();
            } else {
                missed.push(member.address);
            }
        }
        mesh.set_missed(missed);
    }

    /// The `expected` daemons and the paired devices have alarms of their own, and so are no members.
    fn update(&self, before: &[Neighbour], links: &[Neighbour], mut expected: SortedSet<String>) {
        expected.extend(links.iter().filter(|link| link.device().is_some()).map(id_of));
        let mut linked = SortedMap::new();
        for link in links.iter().filter(|link| !expected.contains(&id_of(link))) {
            linked.entry(id_of(link)).or_insert_with(|| describe(link));
        }
        let parted = before.iter().filter(|link| link.has_parted()).map(id_of);
        let mut roster = self.roster();
        for id in parted.filter(|id| !linked.contains_key(id)).chain(expected) {
            roster.forget(&id);
        }
        roster.set_linked(platform::wall_clock_ms(), linked);
        self.0.changed.notify_one();
    }

    async fn keep_saved(self) {
        loop {
            let due = Instant::now() + SAVE_EVERY;
            while Instant::now() < due && timeout_at(due, self.0.changed.notified()).await.is_ok() {
                report(self.save().await);
            }
            self.roster().refresh(platform::wall_clock_ms());
            report(self.save().await);
            if self.0.store.shared().is_some() {
                report(self.load().await);
            }
        }
    }

    async fn load(&self) -> Result<(), PeerError> {
        let store = &self.0.store;
        if !store.exists() {
            return Ok(());
        }
        let _turn = self.0.turn.lock().await;
        let records = store.ask(PATIENCE, store.side_scan(Space::Members, &[], None, MAX_MEMBERS)).await?;
        let stored = records.iter().filter_map(|(_, json)| serde_json::from_slice(json).ok()).collect();
        self.roster().load(platform::wall_clock_ms(), stored, store.shared().is_some());
        Ok(())
    }

    async fn save(&self) -> Result<(), PeerError> {
        let store = &self.0.store;
        let _turn = self.0.turn.lock().await;
        let unsaved = self.roster().unsaved();
        if store.exists() && !unsaved.is_empty() {
            let writes = Vec::from_iter(unsaved.iter().map(|(id, member)| to_write(id, member.as_ref())));
            let written = store.await_decision(PATIENCE, store.side_write(writes)).await;
            written.ok_or_else(|| store.no_answer())??;
        }
        self.roster().mark_saved(&unsaved);
        Ok(())
    }
}

fn to_write(id: &str, member: Option<&MemberStatus>) -> SideWrite {
    match member {
        Some(member) => {
            SideWrite::Put(Space::Members, id.into(), serde_json::to_vec(member).unwrap_or_default())
        }
        None => SideWrite::Delete(Space::Members, id.into()),
    }
}

/// The store reports its own outages.
fn report(result: Result<(), PeerError>) {
    if let Err(error @ PeerError::Store(_)) = result {
        warn_throttled!(%error, "cannot keep the list of members in the store");
    }
}

fn id_of(link: &Neighbour) -> String {
    MemberStatus::id_of(link.peer().id).unwrap_or_default()
}

fn describe(link: &Neighbour) -> MemberStatus {
    MemberStatus {
        id: id_of(link),
        name: link.peer().name.clone(),
        replica: link.peer().id.to_string(),
        address: link.peer().address.clone(),
        user: link.granted().subject().map(ToString::to_string),
        ..MemberStatus::default()
    }
}
