//! [`Members`]: the daemons that belong with this one, so that one which has died is missed.
//!
//! They are the rows of one table. In a [mesh](crate::peers::mesh), the table is replicated, and has the addresses to dial.
//! Without one, it has only the sites that have dialed this daemon or its fleet.
//!
//! | module | job |
//! |---|---|
//! | `entry`, `table` | the replicated data type |
//! | `directory` | keeps the table true to what this daemon knows, and finds out who is connected |
//! | `sightings` | when each member was last seen |
//! | `offers` | takes over the addresses that release 0.5.0 has saved |
//! | `saved` | keeps the table in the data directory or the database |

mod directory;
mod entry;
mod offers;
mod saved;
mod sightings;
mod table;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::sync::Config;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform::wall_clock_ms;
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::neighbours::{Neighbour, Neighbours};
use crate::net::greeting::RELEASE;
use crate::status::MemberStatus;
use crate::store_handle::StoreHandle;
use crate::tasks::Tasks;
pub(crate) use directory::{Author, Directory, Report, Standing};
pub(crate) use entry::{Daemon, Entries, Failure, Offered};
pub(crate) use saved::forget;
use saved::{HEARTBEAT_EVERY, Saved, Scope};

/// The pause after a save, in which a burst of changes accumulates.
const SAVE_PAUSE: Duration = Duration::from_millis(200);
/// How often a daemon of a fleet reads what the others have saved.
const LOAD_EVERY: Duration = Duration::from_secs(10);
/// How long a daemon that is stopping waits for its database.
const CLOSE_WITHIN: Duration = Duration::from_secs(1);

/// Why a member was not retired.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RetireError {
    /// No member has that name or id.
    #[error("this daemon has no such member; `sync-daemon status` shows those that are missing")]
    Unknown,
    /// The member is connected, and would be remembered again at once.
    #[error("that member is connected; stop it first, or revoke its access token")]
    Connected,
    /// Several missing members have that name.
    #[error("several missing members have that name; use the id that `sync-daemon status` shows")]
    Ambiguous,
    /// The store has failed or is away. The member may have been retired nevertheless.
    #[error(transparent)]
    Store(#[from] PeerError),
    /// The other members of the mesh would not take this daemon's word for it.
    #[error(
        "this daemon's own access token is limited; retire the member on one that may write all documents"
    )]
    Limited,
}

/// What the list of members depends on.
pub(crate) struct Setup<'a> {
    pub(crate) config: &'a Config,
    pub(crate) store: &'a StoreHandle,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) is_mesh: bool,
    pub(crate) cluster: Option<&'a str>,
}

/// The remembered daemons. Clones share their state.
#[derive(Clone, Debug)]
pub struct Members(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    store: StoreHandle,
    is_mesh: bool,
    state: Mutex<State>,
    changed: watch::Sender<()>,
    /// Held while the store is read or written, so that an older state never replaces a newer one.
    saved: tokio::sync::Mutex<Saved>,
}

#[derive(Debug)]
struct State {
    directory: Directory,
    /// A refresh goes through all members, so one is made for many changes, and only when somebody reads.
    is_stale: bool,
}

/// Counts a link until it is dropped.
pub(crate) struct Attendance {
    members: Members,
    neighbour: Neighbour,
}

impl Members {
    pub(crate) fn new(setup: Setup<'_>) -> Self {
        let Setup { config, store, data_dir, is_mesh, cluster } = setup;
        let own = Daemon {
            release: RELEASE.to_owned(),
            in_fleet: store.shared().is_some(),
            ..Daemon::new(config.id, &config.name, &config.address)
        };
        let scope = Scope { is_mesh, cluster: cluster.map(str::to_owned) };
        let saved = Saved::new(store, data_dir, scope, &own.replica);
        let directory = Directory::new(own, is_mesh);
        Members(Arc::new(Inner {
            store: store.clone(),
            is_mesh,
            state: Mutex::new(State { directory, is_stale: true }),
            changed: watch::Sender::new(()),
            saved: tokio::sync::Mutex::new(saved),
        }))
    }

    /// Loads the members of earlier runs, and keeps them saved. Without a mesh, it also follows the links.
    pub(crate) async fn start(&self, neighbours: &Neighbours, tasks: &Tasks) {
        report(self.load().await);
        tasks.spawn(self.clone().keep_saved());
        if self.0.is_mesh {
            return;
        }
        let members = self.clone();
        tasks.spawn(neighbours.for_each(move |neighbour| {
            let attendance = members.attend(&neighbour, author_of_row(&neighbour), |_| {});
            async move {
                neighbour.ended().await;
                drop(attendance);
            }
        }));
    }

    /// Saves when the connected members were last seen, as this daemon is stopping.
    pub(crate) async fn close(&self) {
        self.change(|directory| directory.disconnect(wall_clock_ms()));
        let closing = async {
            report(self.save().await);
            report(self.0.saved.lock().await.close().await);
        };
        if self.0.store.shared().is_none() {
            closing.await;
        } else if self.0.store.outage().is_none() {
            let _ = timeout(CLOSE_WITHIN, closing).await; // its heartbeat runs out by itself
        }
    }

    /// The members as the status shows them.
    pub(crate) fn report(&self) -> Report {
        self.read(|directory| directory.report(wall_clock_ms()))
    }

    /// Forgets the missing member with this name or id. The other members of a mesh do so too.
    pub async fn retire(&self, name: &str) -> Result<MemberStatus, RetireError> {
        if self.0.store.shared().is_some() {
            self.load().await?;
        }
        let member = self.change(|directory| {
            directory.refresh(wall_clock_ms());
            directory.retire(wall_clock_ms(), name)
        })?;
        self.save().await?;
        tracing::info!(member = %member.name, id = %member.id, "retired a member");
        Ok(member)
    }

    /// Counts the link to a neighbour. `learn` takes its first entries, in the same step.
    pub(crate) fn attend(
        &self,
        neighbour: &Neighbour,
        author: Author,
        learn: impl FnOnce(&mut Directory),
    ) -> Attendance {
        self.change(|directory| {
            learn(directory);
            directory.handle_link_up(wall_clock_ms(), neighbour.link(), describe(neighbour), author);
        });
        Attendance { members: self.clone(), neighbour: neighbour.clone() }
    }

    pub(crate) fn read<R>(&self, read: impl FnOnce(&Directory) -> R) -> R {
        let mut state = self.state();
        if std::mem::take(&mut state.is_stale) {
            state.directory.refresh(wall_clock_ms());
        }
        read(&state.directory)
    }

    pub(crate) fn change<R>(&self, change: impl FnOnce(&mut Directory) -> R) -> R {
        let mut state = self.state();
        state.is_stale = true;
        let result = change(&mut state.directory);
        drop(state);
        self.0.changed.send_replace(());
        result
    }

    /// Tells when something may have changed.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.0.changed.subscribe()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn keep_saved(self) {
        let mut changes = self.changes();
        let is_shared = self.0.store.shared().is_some();
        let mut next_beat = Instant::now() + HEARTBEAT_EVERY;
        let mut next_look = Instant::now() + LOAD_EVERY;
        loop {
            report(self.save().await);
            sleep(SAVE_PAUSE).await;
            // `self` holds the sender, so the channel cannot close.
            let _ = timeout_at(next_look, changes.changed()).await;
            let now = Instant::now();
            if now >= next_beat {
                next_beat = now + HEARTBEAT_EVERY;
                report(self.0.saved.lock().await.beat(wall_clock_ms()).await);
                self.change(|_| {}); // links may have become old enough to be written
            }
            if now >= next_look {
                next_look = next_beat;
                // A daemon of the fleet that has stopped counts as running until the next load.
                if is_shared {
                    next_look = next_look.min(now + LOAD_EVERY);
                    report(self.load().await);
                }
            }
        }
    }

    async fn load(&self) -> Result<(), PeerError> {
        let mut saved = self.0.saved.lock().await;
        let now = wall_clock_ms();
        let loaded = saved.load(now).await?;
        self.change(|directory| {
            for row in loaded.rows {
                directory.remember(row);
            }
            directory.merge(now, Entries { links: loaded.links, ..Entries::default() }, None);
            directory.merge_offers(loaded.offers);
            directory.set_siblings(loaded.siblings);
        });
        Ok(())
    }

    async fn save(&self) -> Result<(), PeerError> {
        let mut saved = self.0.saved.lock().await;
        let content = self.read(|it| it.is_worth_saving().then(|| (it.remembered(), it.links())));
        let Some((rows, links)) = content else { return Ok(()) };
        saved.save(wall_clock_ms(), rows, links).await
    }
}

impl Drop for Attendance {
    fn drop(&mut self) {
        let Attendance { members, neighbour } = self;
        members.change(|directory| {
            if neighbour.wire().unanswered_for().is_some() && !neighbour.has_parted() {
                directory.handle_silence(neighbour.link());
            }
            directory.handle_link_down(wall_clock_ms(), neighbour.link(), neighbour.has_parted());
        });
    }
}

/// Who writes the row of a neighbour that does not do so itself. A daemon without a store is not remembered.
pub(crate) fn author_of_row(neighbour: &Neighbour) -> Author {
    let has_alarm = neighbour.url().is_some() || neighbour.device().is_some();
    let has_store = MemberStatus::id_of(neighbour.peer().id).is_some();
    if has_store && !has_alarm { Author::ThisDaemon } else { Author::Nobody }
}

fn describe(neighbour: &Neighbour) -> Daemon {
    let peer = neighbour.peer();
    let terms = neighbour.wire().terms();
    Daemon {
        release: terms.and_then(|terms| terms.release.clone()).unwrap_or_default(),
        in_fleet: terms.is_some_and(|terms| terms.in_fleet),
        user: neighbour.granted().subject().map(ToString::to_string),
        ..Daemon::new(peer.id, &peer.name, &peer.address)
    }
}

/// The store reports its own outages.
fn report(result: Result<(), PeerError>) {
    if let Err(error @ PeerError::Store(_)) = result {
        warn_throttled!(%error, "cannot keep the list of members in the store");
    }
}
