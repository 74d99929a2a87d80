//! [`Revocations`]: the users and tokens that are refused, in memory and in the data directory or the database.
//!
//! The list is not a document, so no client can reach it, and a daemon has all of it whichever documents it carries.
//!
//! | module | job |
//! |---|---|
//! | `target` | names a user or a token |
//! | `list` | the replicated data type |
//! | `withdrawals` | the answers that the app's backend has taken back |
//! | `linked` | keeps the lists of linked daemons equal |
//! | `shared` | keeps the list in the database of a fleet |

pub mod linked;
mod list;
pub(crate) mod shared;
mod target;
mod withdrawals;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use crdt::sync::Interest;
use serde::{Deserialize, Serialize};
use sync_daemon_engine::access::{Granted, Withdrawable};
use sync_daemon_store::error::StartError;
use sync_daemon_store::platform;
use sync_daemon_store::storage::shared::SharedStore;
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::watch;

use list::List;
pub use list::{Entry, Rejected};
use shared::SharedList;
pub use target::{Target, TokenFacts};
pub use withdrawals::Withdrawal;
pub(super) use withdrawals::Withdrawals;

/// The name of the file in the data directory.
pub(crate) const FILE: &str = sync_daemon_store::embedded::REVOCATIONS;
/// The version of the file's format.
const FORMAT: u32 = 1;
/// How long a request waits for the list in a shared store before it uses the one that this daemon has.
const REFRESH_WITHIN: Duration = Duration::from_secs(2);
/// How often the saved list is checked. A save can fail, and a database can lose one.
const CHECK_SAVED_EVERY: Duration = Duration::from_millis(500);

/// The list of one daemon. Clones share it.
#[derive(Clone, Debug)]
pub struct Revocations(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    list: watch::Sender<Arc<List>>,
    changing: Mutex<()>,
    dir: Option<PathBuf>,
    /// The list that the file has. Locked while the file is written.
    saved: Mutex<Arc<List>>,
    shared: OnceLock<SharedList>,
    withdrawals: Arc<Withdrawals>,
}

/// The contents of the file.
#[derive(Serialize, Deserialize)]
struct Stored {
    format: u32,
    entries: Vec<Entry>,
}

/// The names under which the credentials of a connection can be revoked.
pub(super) struct Holder {
    revocations: Revocations,
    targets: [Option<Target>; 2],
    readable: Interest,
}

impl Withdrawable for Holder {
    fn is_withdrawn(&self) -> bool {
        let (list, now_ms) = (self.revocations.0.list.borrow(), platform::wall_clock_ms());
        self.targets.iter().flatten().any(|target| list.refuses(target, &self.readable, now_ms))
    }
}

impl std::fmt::Debug for Holder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.targets.fmt(f)
    }
}

impl Revocations {
    /// Loads the list of a data directory. A damaged file is an error, because ignoring it would let revoked users in.
    pub(super) fn open(dir: Option<&Path>) -> Result<Self, StartError> {
        let load = |dir: &Path| {
            read(dir).map_err(|error| StartError::Auth {
                reason: format!(
                    "cannot read {}: {error}; if you remove it, the daemon gets the revocations from its peers",
                    dir.join(FILE).display()
                ),
            })
        };
        let list = Arc::new(dir.map(load).transpose()?.unwrap_or_default());
        let saved = Mutex::new(Arc::clone(&list));
        let (list, dir) = (watch::Sender::new(list), dir.map(Path::to_owned));
        Ok(Revocations(Arc::new(Inner {
            list,
            changing: Mutex::default(),
            dir,
            saved,
            shared: OnceLock::new(),
            withdrawals: Arc::default(),
        })))
    }

    /// Loads the list of a shared store, and saves changes there from now on.
    pub(super) async fn use_store(&self, store: Arc<dyn SharedStore>) -> Result<(), StartError> {
        let loaded = self.0.shared.get_or_init(|| SharedList::new(store)).load(self).await;
        loaded.map_err(|error| StartError::Auth { reason: format!("cannot load the revocations: {error}") })
    }

    /// Loads what other daemons have just saved in a shared store, if that answers.
    pub async fn refresh(&self) {
        if let Some(shared) = self.0.shared.get().filter(|shared| shared.outage().is_none()) {
            let _ = tokio::time::timeout(REFRESH_WITHIN, shared.load(self)).await;
        }
    }

    pub(super) fn holder(&self, granted: &Granted, token: Option<&str>) -> Holder {
        let user = granted.subject().map(|subject| Target::user(subject));
        let token = token.map(|token| TokenFacts::of(token).target);
        // An admin can take a backup, and the app's backend may allow any document later.
        let is_unlimited = granted.is_admin() || granted.has_arbiter();
        let readable = if is_unlimited { Interest::everything() } else { granted.access().readable() };
        Holder { revocations: self.clone(), targets: [user, token], readable }
    }

    /// The same for a daemon that may read everything, and is known only by these names.
    pub(super) fn holder_of_all(&self, targets: [Option<Target>; 2]) -> Holder {
        Holder { revocations: self.clone(), targets, readable: Interest::everything() }
    }

    fn list(&self) -> Arc<List> {
        Arc::clone(&self.0.list.borrow())
    }

    /// The revocations that are in force.
    pub fn in_force(&self) -> Vec<Entry> {
        let now_ms = platform::wall_clock_ms();
        self.list().entries().filter(|entry| entry.is_in_force(now_ms)).cloned().collect()
    }

    /// Revokes a user, or a token that expires at this time, in seconds since 1970. The caller then [saves](Self::save).
    pub fn revoke(&self, target: Target, expires: Option<u64>) -> Result<Entry, Rejected> {
        self.change(|list, now| list.revoke(target, expires, now))
    }

    /// Undoes a revocation. The caller then [saves](Self::save).
    pub fn undo(&self, target: &Target) -> Result<Entry, Rejected> {
        self.change(|list, now| list.undo(target, now))
    }

    /// Takes back answers of the app's backend. The caller then [saves](Self::save).
    pub fn withdraw(&self, withdrawal: &Withdrawal) {
        self.change(|list, now| list.withdraw(withdrawal, now));
    }

    pub(super) fn withdrawals(&self) -> &Arc<Withdrawals> {
        &self.0.withdrawals
    }

    /// Merges the entries of another daemon.
    pub(crate) fn merge(&self, entries: Vec<Entry>) {
        let merged = self.change(|list, now| list.merge(entries, now));
        if merged.changed > 0 {
            tracing::info!(changes = merged.changed, "received revocations from another daemon");
        }
        if merged.lost > 0 {
            tracing::warn!(dropped = merged.lost, "there are too many revocations; dropped the oldest");
        }
    }

    fn change<R>(&self, change: impl FnOnce(&mut List, u64) -> R) -> R {
        // Changes are rare, and each works on a copy so that connections never wait for one.
        let _one_at_a_time = self.0.changing.lock().unwrap_or_else(PoisonError::into_inner);
        let old = self.list();
        let mut new = List::clone(&old);
        let result = change(&mut new, platform::wall_clock_ms());
        if new.digest() != old.digest() {
            self.0.withdrawals.add(new.withdrawals_since(&old));
            self.0.list.send_replace(Arc::new(new));
        }
        result
    }

    /// Returns once the current list is on disk, or at once without a store.
    pub async fn save(&self) -> io::Result<()> {
        if let Some(shared) = self.0.shared.get() {
            return shared.save(self).await.map_err(io::Error::other);
        }
        let is_saved = self.0.saved.try_lock().is_ok_and(|saved| Arc::ptr_eq(&saved, &self.list()));
        let Some(dir) = self.0.dir.clone().filter(|_| !is_saved) else { return Ok(()) };
        let this = self.clone();
        let save = move || {
            let mut saved = this.0.saved.lock().unwrap_or_else(PoisonError::into_inner);
            let list = this.list();
            if !Arc::ptr_eq(&saved, &list) {
                platform::fs::replace(&dir.join(FILE), &encode(&list))?;
                *saved = list;
            }
            Ok(())
        };
        tokio::task::spawn_blocking(save).await?
    }

    /// Saves what arrives from other daemons. It never returns.
    pub(super) async fn keep_saved(self) {
        let mut changes = self.0.list.subscribe();
        loop {
            if let Err(error) = self.save().await {
                warn_throttled!(%error, "cannot save the revocations; they are in force, and saving will be retried");
            }
            let _ = tokio::time::timeout(CHECK_SAVED_EVERY, changes.changed()).await;
        }
    }

    /// Whether the list survives a restart.
    pub fn is_durable(&self) -> bool {
        self.0.dir.is_some() || self.0.shared.get().is_some()
    }

    /// The list for a backup, or nothing if it is empty.
    pub(crate) fn export(&self) -> Vec<u8> {
        let list = self.list();
        if list.entries().next().is_some() { encode(&list) } else { Vec::new() }
    }
}

/// Merges an [exported](Revocations::export) list into the data directory of a daemon that is not running.
#[cfg(feature = "tools")]
pub(crate) fn import(dir: &Path, bytes: &[u8]) -> io::Result<()> {
    if bytes.is_empty() {
        return Ok(());
    }
    let mut list = read(dir).map_err(|error| io::Error::other(format!("{FILE}: {error}")))?;
    list.merge(decode(bytes)?.entries().cloned().collect(), platform::wall_clock_ms());
    platform::fs::replace(&dir.join(FILE), &encode(&list))
}

/// Checks an [exported](Revocations::export) list.
#[cfg(feature = "tools")]
pub(crate) fn validate(bytes: &[u8]) -> io::Result<()> {
    decode(bytes).map(drop)
}

/// Checks the list of a data directory, if it has one.
#[cfg(feature = "tools")]
pub(crate) fn verify(dir: &Path) -> io::Result<()> {
    read(dir).map(drop)
}

fn read(dir: &Path) -> io::Result<List> {
    let path = dir.join(FILE);
    match crdt_input::read_file(&path) {
        Ok(text) => decode(text.as_bytes()),
        // If the directory itself is unusable, the store says so.
        Err(_) if !path.exists() => Ok(List::default()),
        Err(error) => Err(error),
    }
}

fn encode(list: &List) -> Vec<u8> {
    serde_json::to_vec(&Stored { format: FORMAT, entries: list.entries().cloned().collect() })
        .unwrap_or_default()
}

fn decode(bytes: &[u8]) -> io::Result<List> {
    let stored: Stored = serde_json::from_slice(bytes)?;
    if stored.format != FORMAT {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the file is from a newer release"));
    }
    let mut list = List::default();
    list.merge(stored.entries, platform::wall_clock_ms());
    Ok(list)
}
