//! Bases: the states of documents that writers have read, on which they can later make their edits.
//!
//! A document does not keep its past, so a base is a copy. It is a snapshot, or a delta to a snapshot that the bases
//! of one document share. A read leaves its base in memory, and one that asks for it also in the store.
//!
//! | module | job |
//! |---|---|
//! | `base` | one state, and how it is copied and loaded |
//! | `recent` | the bases in memory, without I/O |
//! | `records` | the keys and values in the store |

mod base;
mod recent;
mod records;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::Replicated;
use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::DocId;
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use sync_daemon_store::throttle::warn_throttled;
use thiserror::Error;
use tokio::time::Instant;

pub use base::{Base, tag_of};
use recent::Recent;

/// How long a base lasts at least.
const LIFETIME: Duration = Duration::from_hours(1);
/// How many bytes of bases one subject may store within [`LIFETIME`].
const MAX_STORED_BYTES: usize = 512 << 20;
const SWEEP_INTERVAL: Duration = Duration::from_mins(5);

/// Why a base was not stored.
#[derive(Debug, Error)]
pub enum KeepError {
    /// The subject has stored `MAX_STORED_BYTES` of bases within an hour.
    #[error(
        "this subject has stored {} MiB of bases within an hour; use `keep=true` only for the reads that a write \
         follows",
        MAX_STORED_BYTES >> 20
    )]
    TooMany,
    /// The peer or its store could not do the work.
    #[error(transparent)]
    Peer(#[from] PeerError),
}

/// The bases of all documents.
#[derive(Clone, Debug)]
pub struct Bases {
    store: StoreHandle,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    recent: Recent,
    /// For each subject: when its present hour has begun, and how many bytes it has stored since.
    spent: SortedMap<String, (Instant, usize)>,
}

impl Bases {
    /// Starts with no bases in memory, and reads nothing from the store yet.
    pub fn new(store: StoreHandle) -> Self {
        Bases { store, state: Arc::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Copies the present state of a document, unless there is a recent copy. `None` if documents of its kind have no
    /// bases. `earlier` is a base that the state builds on, if the caller knows one.
    pub fn copy(&self, name: &DocId, doc: &AnyDoc, earlier: Option<&Arc<Base>>) -> Option<Arc<Base>> {
        let tag = tag_of(doc.version());
        // The lock is not held while the document is copied.
        let (known, latest) = {
            let state = self.state();
            (state.recent.get(name, &tag), state.recent.latest(name))
        };
        let known = known.filter(|base| base.is_fresh());
        known.or_else(|| Base::of(doc, tag, earlier.into_iter().chain(&latest)).map(Arc::new))
    }

    /// Holds a base in memory for an hour from now, or until newer ones need the room.
    pub fn remember(&self, name: &DocId, base: &Arc<Base>) {
        self.state().recent.insert(name, Arc::clone(base));
    }

    /// Stores a base, so that it outlasts this process and all members of a fleet find it. Without a store, it stays
    /// in memory.
    ///
    /// # Errors
    /// See [`KeepError`].
    pub async fn keep(&self, name: &DocId, base: &Arc<Base>, subject: Option<&str>) -> Result<(), KeepError> {
        if !self.store.exists() || base.is_kept() {
            return Ok(());
        }
        let subject = subject.unwrap_or_default();
        if self.state().spent.get(subject).is_some_and(|(_, bytes)| *bytes >= MAX_STORED_BYTES) {
            return Err(KeepError::TooMany);
        }
        for base in base.snapshot().into_iter().chain([base]).filter(|base| !base.is_kept()) {
            let bytes = records::put(&self.store, name, base).await?;
            self.state().spent.entry(subject.to_owned()).or_insert((Instant::now(), 0)).1 += bytes;
        }
        Ok(())
    }

    /// The base of a document with this tag.
    ///
    /// # Errors
    /// The store cannot be read.
    pub async fn find(&self, name: &DocId, tag: &str) -> Result<Option<Arc<Base>>, PeerError> {
        let known = self.state().recent.get(name, tag);
        if known.is_some() || !self.store.exists() {
            return Ok(known);
        }
        let Some(found) = records::get(&self.store, name, tag).await? else { return Ok(None) };
        let base = platform::offload(move || found.decode()).await.ok_or(PeerError::Panicked)?;
        Ok(base.filter(|base| base.tag() == tag))
    }

    /// Removes the expired bases from time to time. It never returns.
    pub async fn expire(&self) {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            {
                let mut state = self.state();
                state.recent.expire();
                state.spent.retain(|_, (since, _)| since.elapsed() < LIFETIME);
            }
            if let Err(error @ PeerError::Store(_)) = records::sweep(&self.store).await {
                warn_throttled!(%error, "cannot remove expired bases");
            }
        }
    }
}
