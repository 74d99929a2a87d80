//! [`StoreState`]: the in-memory state that the store's threads share with each other and with the lanes.
//!
//! It consists of the store's [`Health`], its [`Memtable`], and a mailbox for each lane, in which the threads
//! report what has become durable. Each lane has its own locks, so lanes do not wait for each other.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use crdt::VersionVector;
use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::DocId;
use tokio::sync::{Notify, mpsc, oneshot};

use super::access::{Access, Entrance};
use super::compact::Compaction;
use super::compact::erasures::Erasures;
use super::copies::Copies;
use super::data_dir::DataDir;
use super::feed::Feed;
use super::files::{self, Directory};
use super::health::Health;
use super::journal::{Fault, Journal};
use super::memtable::Memtable;
use super::reclaim::{ReclaimError, Reclaimed};
use super::recovery::quarantine::Report;
use super::retention::{Retention, Trim};
use super::side::{Lookups, Overlay};
use super::ticker::Ticker;
use super::unsaved::Unsaved;
use super::usage::DiskUsage;
use super::{Error, Task};
use crate::lanes::{LANES, lane};
use crate::storage::Record;
use crate::supervisor::Supervisor;
use crate::uptime::Uptime;

/// How long a health check waits for the file system to say whether the store's files are in place.
const LOOK_WITHIN: Duration = Duration::from_secs(1);

/// The in-memory state that the store's threads share with each other and with the lanes.
#[derive(Debug, Default)]
pub struct StoreState {
    health: Health,
    unsaved: Unsaved,
    journal: Journal,
    memtable: Memtable,
    feed: Feed,
    side: Overlay,
    lookups: Lookups,
    /// Each side record is compared and set under one of these.
    swap_locks: [tokio::sync::Mutex<()>; 32],
    mailboxes: [Mailbox; LANES],
    compaction: Mutex<Compaction>,
    /// The documents that the lanes want compacted, until the writer has sent their records to a checkpoint.
    to_compact: Mutex<SortedSet<DocId>>,
    erasures: Erasures,
    retention: Retention,
    uptime: Arc<Uptime>,
    copies: Copies,
    ticker: Ticker,
    /// The writer's queue and the tables, once the threads run.
    entrance: OnceLock<Entrance>,
    supervisor: Supervisor,
    /// The data directory, unless the disk is simulated.
    dir: Option<PathBuf>,
    /// The open files in it, and a lock that lets one health check at a time look for them.
    files: Option<DataDir>,
    looking: Arc<tokio::sync::Mutex<()>>,
    commit_observer: OnceLock<Observer<Duration>>,
    compaction_observer: OnceLock<Observer<DocId>>,
}

/// A function that one of the store's threads calls.
struct Observer<T>(Box<dyn Fn(T) + Send + Sync>);

impl<T> std::fmt::Debug for Observer<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Observer")
    }
}

/// What the store has to report to one lane.
#[derive(Debug, Default)]
struct Mailbox {
    unread: Mutex<Unread>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Unread {
    durable: SortedMap<DocId, VersionVector>,
    /// Documents that are unreadable on disk but may be intact in memory, with the errors.
    suspects: SortedMap<DocId, String>,
    trimmed: Vec<(DocId, Trim)>,
    has_failed: bool,
}

/// Locks a mutex, even if a thread panicked while holding it.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl StoreState {
    /// The state of a store in this directory, or on a simulated disk.
    pub(super) fn new(dir: Option<PathBuf>, retention: Retention) -> Self {
        StoreState { dir, retention, ..StoreState::default() }
    }

    pub(super) fn watching(self, files: DataDir) -> Self {
        StoreState { files: Some(files), ..self }
    }

    /// Why the store has failed, if it has. This first looks whether its files are in place, which an idle store would
    /// otherwise notice only at its next commit.
    pub async fn current_failure(self: &Arc<Self>) -> Option<String> {
        if self.files.is_some()
            && let Ok(turn) = Arc::clone(&self.looking).try_lock_owned()
        {
            let state = Arc::clone(self);
            let look =
                crate::platform::runtime::current().spawn_blocking(move || (state.check_files(), turn));
            let _ = crate::platform::runtime::timeout(LOOK_WITHIN, look).await;
        }
        self.health.failure()
    }

    /// Fails the store if its files were removed or replaced, and returns that error.
    fn check_files(&self) -> Option<io::Error> {
        self.files.as_ref()?.check().err().inspect(|error| self.fail_on_disk(error))
    }

    pub(super) fn unsaved(&self) -> &Unsaved {
        &self.unsaved
    }

    /// Determines whether the data directory lacks any edits. To be called once the threads have ended.
    pub(super) fn account_for_edits(&self) {
        if let Some(error) = self.check_files() {
            self.unsaved.report_loss(error.to_string());
        } else if self.unsaved.has_any() {
            self.unsaved
                .report_loss(self.health.failure().unwrap_or_else(|| "its writer has ended".to_owned()));
        }
    }

    /// Why the store has closed with edits that are not in its directory, if it has.
    pub fn loss(&self) -> Option<&str> {
        self.unsaved.loss()
    }

    /// The state of trimming old history and deleted content.
    pub fn retention(&self) -> &Retention {
        &self.retention
    }

    /// The clock by which versions, idempotency keys and leases age.
    pub fn uptime(&self) -> &Arc<Uptime> {
        &self.uptime
    }

    /// Tells whether the store has failed.
    pub fn health(&self) -> &Health {
        &self.health
    }

    /// The other running daemons whose data directory is a copy of this one's.
    pub fn copies(&self) -> &Copies {
        &self.copies
    }

    pub(super) fn journal(&self) -> &Journal {
        &self.journal
    }

    pub(super) fn ticker(&self) -> &Ticker {
        &self.ticker
    }

    pub(crate) fn feed(&self) -> &Feed {
        &self.feed
    }

    pub(super) fn lookups(&self) -> &Lookups {
        &self.lookups
    }

    pub(super) fn side(&self) -> &Overlay {
        &self.side
    }

    pub(super) fn swap_lock(&self, key: &[u8]) -> &tokio::sync::Mutex<()> {
        &self.swap_locks[crc32fast::hash(key) as usize % self.swap_locks.len()]
    }

    pub(super) fn set_entrance(&self, entrance: Entrance) {
        let _ = self.entrance.set(entrance);
    }

    /// The writer's queue, unless the store is closing.
    pub(super) fn tasks(&self) -> Option<mpsc::Sender<Task>> {
        self.entrance.get()?.tasks()
    }

    /// Waits for a turn to read the tables. Returns `None` if the store is closing.
    pub(super) async fn access(&self) -> Option<Access> {
        self.entrance.get()?.enter().await
    }

    /// Gives the free space of the database back to the file system, including that of all deletions that the store
    /// has got. Dropping the future does not stop this.
    pub async fn reclaim(&self) -> Result<Reclaimed, ReclaimError> {
        let (reply, answer) = oneshot::channel();
        if let Some(tasks) = self.tasks() {
            let _ = tasks.send(Task::Reclaim(reply)).await;
        } else {
            drop(reply);
        }
        answer.await.unwrap_or_else(|_| {
            Err(match self.health.failure() {
                _ if self.health.is_full() => ReclaimError::NoRoom,
                Some(reason) => ReclaimError::Failed(format!("the store has failed: {reason}")),
                None => ReclaimError::Failed("the compaction was interrupted".to_owned()),
            })
        })
    }

    pub(super) fn memtable(&self) -> &Memtable {
        &self.memtable
    }

    /// The supervisor of the store's threads, which the peer also uses for its tasks.
    pub fn supervisor(&self) -> Supervisor {
        self.supervisor.clone()
    }

    /// A copy of the present figures about compaction.
    pub fn compaction(&self) -> Compaction {
        *self.compaction_mut()
    }

    pub(super) fn compaction_mut(&self) -> MutexGuard<'_, Compaction> {
        lock(&self.compaction)
    }

    /// Has a document compacted soon, because its durable deltas have much deleted content.
    pub fn request_compaction(&self, doc: DocId) {
        lock(&self.to_compact).insert(doc);
        self.ticker.request();
    }

    /// Has a `Doc` compacted without the text that was deleted up to a durable version. Answers when that is done.
    pub fn request_erasure(&self, doc: DocId, before: VersionVector) -> oneshot::Receiver<()> {
        let done = self.erasures.add(doc.clone(), before);
        self.request_compaction(doc);
        done
    }

    pub(super) fn erasures(&self) -> &Erasures {
        &self.erasures
    }

    pub(super) fn take_compaction_requests(&self) -> SortedSet<DocId> {
        std::mem::take(&mut lock(&self.to_compact))
    }

    /// The store's size and the disk's free space, at the cost of four system calls.
    pub fn disk_usage(&self) -> DiskUsage {
        self.dir.as_deref().map(DiskUsage::of).unwrap_or_default()
    }

    /// Has the writer thread call `observer` with the duration of each commit: any wait for a checkpoint, the
    /// write and the fsync. Only the first observer counts.
    pub fn observe_commits(&self, observer: impl Fn(Duration) + Send + Sync + 'static) {
        let _ = self.commit_observer.set(Observer(Box::new(observer)));
    }

    pub(super) fn record_commit(&self, took: Duration) {
        if let Some(Observer(observer)) = self.commit_observer.get() {
            observer(took);
        }
    }

    /// Has the checkpointer call `observer` with each document that it has compacted or trimmed. Only the first
    /// observer counts.
    pub fn observe_compactions(&self, observer: impl Fn(DocId) + Send + Sync + 'static) {
        let _ = self.compaction_observer.set(Observer(Box::new(observer)));
    }

    pub(super) fn record_compacted(&self, doc: &DocId) {
        if let Some(Observer(observer)) = self.compaction_observer.get() {
            observer(doc.clone());
        }
    }

    /// Reports to the lanes that these versions are on disk.
    pub(super) fn mark_durable(&self, durable: SortedMap<DocId, VersionVector>) {
        let mut has_mail = [false; LANES];
        for (doc, version) in durable {
            let lane = usize::from(lane(&doc));
            let mut unread = lock(&self.mailboxes[lane].unread);
            // Nothing is reported durable after a failure, even one that another thread has only just hit.
            if self.health.is_broken() {
                return;
            }
            has_mail[lane] = true;
            unread.durable.entry(doc).or_default().merge(&version);
        }
        for (mailbox, _) in self.mailboxes.iter().zip(has_mail).filter(|(_, has_mail)| *has_mail) {
            mailbox.changed.notify_one();
        }
    }

    /// Reports to a document's lane that its stored content is unreadable.
    pub(super) fn mark_suspect(&self, doc: &DocId, error: &Error) {
        let mailbox = &self.mailboxes[usize::from(lane(doc))];
        lock(&mailbox.unread).suspects.insert(doc.clone(), error.to_string());
        mailbox.changed.notify_one();
    }

    /// Reports to a document's lane that it was trimmed in the tables.
    pub(super) fn mark_trimmed(&self, doc: DocId, trim: Trim) {
        let mailbox = &self.mailboxes[usize::from(lane(&doc))];
        lock(&mailbox.unread).trimmed.push((doc, trim));
        mailbox.changed.notify_one();
    }

    /// The documents of a lane that were trimmed since the last call.
    pub fn take_trimmed(&self, lane: usize) -> Vec<(DocId, Trim)> {
        std::mem::take(&mut lock(&self.mailboxes[lane].unread).trimmed)
    }

    /// Waits until there is something to take for a lane, or the store has failed.
    pub async fn changed(&self, lane: usize) {
        self.mailboxes[lane].changed.notified().await;
    }

    /// Whether the store has failed, or its disk has filled up, since the last call for this lane.
    pub fn take_failure(&self, lane: usize) -> bool {
        std::mem::take(&mut lock(&self.mailboxes[lane].unread).has_failed)
    }

    /// The versions that have become durable in a lane since the last call.
    pub fn take_durable(&self, lane: usize) -> SortedMap<DocId, VersionVector> {
        std::mem::take(&mut lock(&self.mailboxes[lane].unread).durable)
    }

    #[cfg(any(test, feature = "simulation"))]
    pub(crate) fn take_all_durable(&self) -> SortedMap<DocId, VersionVector> {
        (0..LANES).flat_map(|lane| self.take_durable(lane)).collect()
    }

    /// The documents of a lane that were [found unreadable](Self::mark_suspect) since the last call.
    pub fn take_suspects(&self, lane: usize) -> SortedMap<DocId, String> {
        std::mem::take(&mut lock(&self.mailboxes[lane].unread).suspects)
    }

    /// Quarantines an unreadable document, which counts as absent from now on. Returns the record that must
    /// be stored before any further delta of the document.
    pub(super) fn quarantine(&self, doc: DocId, report: Report) -> Record {
        let record = report.to_record(doc.clone());
        self.memtable.mark_resetting(&doc);
        self.health.report(doc.to_string(), report);
        record
    }

    /// Fails the store permanently, and wakes all lanes.
    pub fn fail(&self, reason: String) {
        self.health.mark_failed(reason);
        self.announce_failure();
    }

    /// Reacts to a change of a file that has failed.
    pub(super) fn report_fault(&self, fault: Fault) {
        let error = match fault {
            Fault::NoRoom(error) => error,
            Fault::Final(error) => return self.fail_on_disk(&error),
        };
        if self.health.set_full(Some(error.to_string())) {
            if self.dir.is_some() {
                tracing::error!(%error, "the disk is full; edits are kept in memory, and saved once it has room");
            }
            self.announce_failure();
        }
        self.ticker.request();
    }

    /// Fails the store permanently because of a disk error, and stops all writing.
    pub(super) fn fail_on_disk(&self, error: &io::Error) {
        self.journal.hold_back();
        // A database that is being built has no directory, and its failure is not that of the store.
        if self.dir.is_some() && !self.health.is_broken() {
            tracing::error!(%error, "the store has failed; edits are not saved to disk until a restart");
        }
        self.fail(error.to_string());
    }

    fn announce_failure(&self) {
        for mailbox in &self.mailboxes {
            // Also waits for a `mark_durable` that has not seen the failure, so that none reports after this.
            lock(&mailbox.unread).has_failed = true;
            mailbox.changed.notify_one();
        }
    }

    /// Fails the store because the tables cannot be used. A failed write is reported before it gets here, so
    /// a first failure that is not an I/O error means that the tables are damaged.
    pub(super) fn fail_in_tables(&self, error: &Error) {
        if !self.health.is_broken() {
            let reason =
                if error.is::<std::io::Error>() { error.to_string() } else { self.request_rebuild(error) };
            tracing::error!(reason, "the store has failed; edits are no longer saved to disk");
            self.fail(reason);
        }
    }

    /// Asks the next start to rebuild the tables. Returns the message for the operator.
    fn request_rebuild(&self, error: &Error) -> String {
        let requested = self.dir.as_deref().is_some_and(|dir| dir.file(files::REBUILD).is_ok());
        let first_step = if requested {
            String::new()
        } else {
            format!("create the file {} beside it and ", files::REBUILD)
        };
        format!("{} is damaged ({error}); {first_step}restart to have it rebuilt", files::TABLES)
    }

    /// Runs the body of a store thread. If it panics, the store fails, and so do the health checks.
    #[cfg(not(feature = "simulation"))]
    pub fn supervise(&self, thread: impl FnOnce()) {
        if let Err(panic) = std::panic::catch_unwind(std::panic::AssertUnwindSafe(thread)) {
            self.supervisor.record_panic("a store thread".to_owned(), &*panic);
            self.fail("a store thread has panicked".to_owned());
        }
    }

    /// Saves a copy of a damaged log file in the data directory, if there is space.
    pub(super) fn keep_copy(&self, name: &str, bytes: &[u8]) {
        if let Some(Err(error)) = self.dir.as_deref().map(|dir| files::keep_copy(dir, name, bytes)) {
            tracing::error!(%error, "cannot save a copy of the damaged file {name}");
        }
    }
}
