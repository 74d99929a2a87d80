//! Reclaiming space: gives the free pages of the database back to the file system, by replacing the file with a
//! [copy](copy) of its rows.
//!
//! The checkpointer makes the copy in short steps between its checkpoints, so commits and reads go on. The copy
//! is renamed to the database's name once it has caught up. Until then a crash leaves the old file, and both
//! files match the log at that moment.

mod copy;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use redb::{Database, ReadableDatabase};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::checkpoint::Checkpointer;
use super::files::{self, Directory, Options, TABLES, TEMPORARY};
use super::journal::is_no_room;
use super::tables::panic_guard::abandon;
use super::tables::shared::SharedDatabase;
use super::tables::{FREE, META};
use super::usage::DiskUsage;
use super::wal::Generations;
use super::{Error, Store, StoreState, guarded};
use crate::error::StartError;
use crate::storage::Record;
use copy::Copy;

/// Space is reclaimed unasked once this many bytes are free, and also one part in [`FREE_ONE_IN`] of the store.
const MIN_FREE_BYTES: u64 = 4 << 20;
const FREE_ONE_IN: u64 = 3;
/// An unasked copy waits until no more has become free for this long. During a large removal, it would copy the rows that are
/// about to go, and then remove them a second time.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// After a failure, the next unasked attempt waits this long, or until a quarter more is free.
const RETRY_AFTER: Duration = Duration::from_mins(10);

/// The size of a store before and after its free space was given back to the file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Reclaimed {
    /// What the store took on disk before, in bytes.
    pub bytes_before: u64,
    /// What it takes now, in bytes.
    pub bytes_after: u64,
}

/// Why no space was reclaimed. The store has all its content.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReclaimError {
    /// The disk has no room for a copy of the remaining documents.
    #[error(
        "the disk has no room for a copy of the remaining documents; make room. \
         `sync-daemon compact --data-dir DIR` usually needs less, but stop the daemon for it only while /readyz \
         answers 200, or it loses the edits that wait for room"
    )]
    NoRoom,
    /// The database has this damage, and must be rebuilt.
    #[error(
        "{TABLES} is damaged ({0}); create the file store.rebuild beside it and restart, which also shrinks it"
    )]
    Damaged(String),
    /// Any other failure, with its message.
    #[error("{0}")]
    Failed(String),
}

impl From<io::Error> for ReclaimError {
    fn from(error: io::Error) -> Self {
        if is_no_room(&error) { ReclaimError::NoRoom } else { ReclaimError::Failed(error.to_string()) }
    }
}

impl From<Error> for ReclaimError {
    fn from(error: Error) -> Self {
        match error.downcast::<io::Error>() {
            Ok(error) => ReclaimError::from(*error),
            Err(error) => ReclaimError::Failed(error.to_string()),
        }
    }
}

/// Where the result of a request goes.
pub(super) type Reply = oneshot::Sender<Result<Reclaimed, ReclaimError>>;

/// Decides when to reclaim space, and does it. Belongs to the checkpointer.
#[derive(Debug)]
pub(super) struct Reclaimer {
    dir: Box<dyn Directory + Send>,
    /// The size of the page cache, in bytes.
    pages: usize,
    /// How many bytes are copied in one transaction.
    pub(super) step_bytes: usize,
    db: Arc<SharedDatabase>,
    state: Arc<StoreState>,
    /// Requests that wait for the next copy.
    requests: Vec<Reply>,
    run: Option<Run>,
    /// Whether the peer has started. Until then, it writes to the tables itself.
    has_started: bool,
    /// When the last attempt failed, and how many bytes were free then.
    failure: Option<(Instant, u64)>,
    /// While a worthwhile copy waits for a removal to end: when it may begin, and the most bytes that have been free.
    settling: Option<(Instant, u64)>,
}

/// A copy in progress.
#[derive(Debug)]
struct Run {
    copy: Copy,
    requests: Vec<Reply>,
    bytes_before: u64,
    free: u64,
    began: Instant,
}

impl Reclaimer {
    pub(super) fn new(dir: Box<dyn Directory + Send>, pages: usize, checkpointer: &Checkpointer) -> Self {
        let (db, state) = (Arc::clone(&checkpointer.shared), Arc::clone(&checkpointer.state));
        let (step_bytes, requests) = (copy::STEP_BYTES, Vec::new());
        Reclaimer {
            dir,
            pages,
            step_bytes,
            db,
            state,
            requests,
            run: None,
            has_started: false,
            failure: None,
            settling: None,
        }
    }

    pub(super) fn request(&mut self, reply: Reply) {
        self.requests.push(reply);
    }

    pub(super) fn mark_started(&mut self) {
        self.has_started = true;
    }

    /// Whether a copy is in progress. Nothing but [checkpoints](Self::follow) may change the tables meanwhile.
    pub(super) fn is_copying(&self) -> bool {
        self.run.is_some()
    }

    pub(super) fn has_work(&self) -> bool {
        self.is_copying() || !self.requests.is_empty() || self.wait() == Some(Duration::ZERO)
    }

    /// How long it is until an unasked copy is due, if one is waiting.
    pub(super) fn wait(&self) -> Option<Duration> {
        self.settling.map(|(due, _)| due.saturating_duration_since(Instant::now()))
    }

    /// Notes a checkpoint, which a copy in progress has to repeat.
    pub(super) fn follow(&mut self, records: Vec<Record>, generations: Generations) {
        if let Some(run) = &mut self.run {
            run.copy.follow(records, generations);
        }
    }

    /// Begins a copy if one was requested, or if much of the file is free.
    pub(super) fn begin_if_due(&mut self) -> Result<(), Error> {
        let free = META.read(&self.db.get().begin_read()?)?.get(FREE)?.map_or(0, |free| free.value());
        if self.is_copying() || self.requests.is_empty() && !self.is_due_unasked(free) {
            return Ok(());
        }
        self.settling = None;
        let (bytes_before, began) = (self.state.disk_usage().store_bytes, Instant::now());
        tracing::info!(bytes = bytes_before, "compacting the store, to give its free space back");
        let requests = std::mem::take(&mut self.requests);
        match Copy::begin(&*self.dir, &self.db, bytes_before) {
            Ok(copy) => self.run = Some(Run { copy, requests, bytes_before, free, began }),
            Err(error) => self.fail(requests, free, &error),
        }
        Ok(())
    }

    fn is_due_unasked(&mut self, free: u64) -> bool {
        if !self.is_worthwhile(free) {
            self.settling = None;
            return false;
        }
        if self.settling.is_none_or(|(_, most)| free > most) {
            self.settling = Some((Instant::now() + SETTLE_TIME, free));
        }
        self.wait() == Some(Duration::ZERO)
    }

    fn is_worthwhile(&self, free: u64) -> bool {
        let may_retry = |(at, then): (Instant, u64)| at.elapsed() >= RETRY_AFTER || free >= then + then / 4;
        self.has_started
            && free >= MIN_FREE_BYTES
            && self.failure.is_none_or(may_retry)
            && free >= self.state.disk_usage().store_bytes / FREE_ONE_IN
    }

    /// Continues the copy in progress, and replaces the database once it is complete. An error is final for the store.
    pub(super) fn step(&mut self) -> Result<(), Error> {
        let Some(run) = &mut self.run else { return Ok(()) };
        let progress = run.copy.step(self.step_bytes, &self.state);
        let Some(run) = self.run.take_if(|_| !matches!(progress, Ok(false))) else { return Ok(()) };
        let Run { copy, requests, bytes_before, free, began } = run;
        if let Err(error) = progress.and_then(|_| copy.close()).and_then(|()| self.install()) {
            self.fail(requests, free, &error);
            return self.state.health().check_not_broken();
        }
        self.failure = None;
        let bytes_after = self.state.disk_usage().store_bytes;
        tracing::info!(bytes_before, bytes_after, took = ?began.elapsed(), "compacted the store");
        for request in requests {
            let _ = request.send(Ok(Reclaimed { bytes_before, bytes_after }));
        }
        Ok(())
    }

    /// Puts the complete copy in the place of the database.
    fn install(&self) -> Result<(), ReclaimError> {
        // A program that is opening the store must not get hold of the old file once this one has let go of it.
        let _lock = self.dir.lock();
        let new = guarded(|| files::database(self.dir.file(TEMPORARY)?, self.pages, &self.state))?;
        let renamed = match self.dir.rename(TEMPORARY, TABLES) {
            Err(error) if is_no_room(&error) || error.kind() == io::ErrorKind::PermissionDenied => {
                abandon(new);
                return Err(error.into());
            }
            renamed => renamed.and_then(|()| self.dir.sync()),
        };
        self.db.replace(new);
        // It is unknown which file a power cut would leave, so neither may get ahead of the other.
        Ok(renamed.inspect_err(|error| self.state.fail_on_disk(error))?)
    }

    /// Drops the copy in progress. Its requests wait for the next one.
    pub(super) fn restart(&mut self) {
        if let Some(run) = self.run.take() {
            self.requests.extend(run.requests);
            drop(run.copy);
            self.remove_copy();
        }
    }

    /// Drops the copy in progress, and all requests.
    pub(super) fn cancel(&mut self) {
        self.restart();
        self.requests.clear();
        self.settling = None;
    }

    fn fail(&mut self, requests: Vec<Reply>, free: u64, error: &ReclaimError) {
        self.remove_copy();
        tracing::warn!(%error, "cannot compact the store");
        self.failure = Some((Instant::now(), free));
        for request in requests {
            let _ = request.send(Err(error.clone()));
        }
    }

    fn remove_copy(&self) {
        let _ = self.dir.remove(TEMPORARY); // otherwise the next copy or the next start does
    }
}

impl Drop for Reclaimer {
    fn drop(&mut self) {
        self.cancel();
    }
}

/// Gives the free space of a store back to the file system. No peer may be running on it.
///
/// # Errors
/// [`StartError::InUse`] if one is, and [`StartError::Store`] if the directory has no store or it cannot be written.
/// [`StartError::DataDir`] if the disk has no room for a copy, and compacting within the file fails too.
pub async fn compact_store(dir: &Path) -> Result<Reclaimed, StartError> {
    let failed = |reason: String| StartError::Store { path: dir.join(TABLES), reason };
    files::check_exists(dir)?;
    let bytes_before = DiskUsage::of(dir).store_bytes;
    let opened = Store::open_async(dir.to_owned(), 0, Default::default()).await?;
    let copied = opened.store.state.reclaim().await;
    opened.close().await;
    match copied {
        Ok(_) => {}
        Err(ReclaimError::NoRoom) => {
            let path = dir.to_owned();
            let compacted = tokio::task::spawn_blocking(move || guarded(|| compact_in_place(&path))).await;
            compacted.unwrap_or_else(|error| Err(error.into())).map_err(|error| no_room(dir, &error))?;
        }
        Err(error) => return Err(failed(error.to_string())),
    }
    Ok(Reclaimed { bytes_before, bytes_after: DiskUsage::of(dir).store_bytes })
}

/// The error for a store that could neither be copied nor compacted in place.
fn no_room(dir: &Path, error: &Error) -> StartError {
    let reason = format!(
        "the disk has no room for a copy of the remaining documents, and compacting within {TABLES}, which needs \
         some room too, has failed ({error}); make room, or move the directory to a larger disk and compact it there"
    );
    StartError::DataDir { path: dir.to_owned(), source: io::Error::new(io::ErrorKind::StorageFull, reason) }
}

/// Has redb move the last pages of the file into its gaps. That needs no second file, but excludes all readers.
/// It does need room: the file is sparse, so a gap may have no blocks on the disk yet.
fn compact_in_place(dir: &Path) -> Result<(), Error> {
    let _lock = dir.lock();
    let mut db = Database::builder().set_cache_size(Options::default().pages).open(dir.join(TABLES))?;
    copy::reset_free(&db)?;
    db.compact(redb::CompactionMode::Balanced)?;
    Ok(())
}
