//! The store: documents on disk, as a write-ahead log in front of a redb database. `docs/internals/store.md` specifies
//! the files and tables.
//!
//! | thread | module | job |
//! |---|---|---|
//! | writer | [`wal::writer`] | appends records to the log in group commits, and reports them durable after the fsync |
//! | checkpointer | [`checkpoint`] | moves a full half of the log into the tables, installs snapshots, and [reclaims](reclaim) space |
//! | compactor | [`compact`] | merges the many deltas of a document into a snapshot, and trims it if [`retention`] says so |
//! | readers | [`reader`] | load documents on demand, from the tables and the [`memtable`] |
//!
//! Beside the documents, the store keeps the change [`feed`] and the [`side`] records of the daemon.
//!
//! After a disk error the store saves and acknowledges nothing, and the peer keeps running in memory. If a write
//! only found no room, the store catches up once there is some ([`journal`]). Any other error is final,
//! and so is the removal or replacement of a file ([`data_dir`]).
//!
//! Every row and record has a checksum. A document that cannot be read is quarantined and treated as absent,
//! so that peers send it again. If the tables themselves are damaged, the next start rebuilds them
//! ([`recovery`]).

use std::path::{Path, PathBuf};
#[cfg(not(feature = "simulation"))]
use std::sync::Mutex;
use std::sync::{Arc, mpsc as threads};
#[cfg(feature = "simulation")]
use std::time::Duration;

use crdt::VersionVector;
use crdt::sync::sketch::Sketch;
use crdt::sync::{Catalogue, Config, DocId, Fleet, Kind};
use redb::Database;
#[cfg(test)]
use redb::StorageBackend;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::error::StartError;
use crate::lanes::{LANES, lane};
use crate::storage::policy::Policy;
use crate::storage::{Read, Record};
use checkpoint::{Checkpointer, Job};
use data_dir::DataDir;
use files::{Directory, Options};
use reader::{Reader, Request};
use reclaim::Reclaimer;
use recovery::quarantine::Report;
use retention::Retention;
use tables::panic_guard::guarded;
use tables::redb_file::reading;
use tables::shared::SharedDatabase;
use wal::writer::Writer;
use wal::{Halves, LOG_BYTES};

mod access;
mod catalogue;
mod checkpoint;
mod compact;
pub mod copies;
mod data_dir;
pub mod export;
mod feed;
mod files;
mod health;
mod identity;
pub mod import;
#[cfg(feature = "test-support")]
pub mod inspection;
mod interface;
mod journal;
mod kinds;
mod listing;
mod memtable;
mod outbox;
mod reader;
mod reclaim;
mod recovery;
pub mod retention;
mod side;
mod state;
mod tables;
#[cfg(any(test, feature = "simulation"))]
pub(crate) mod testing;
mod ticker;
mod unsaved;
mod usage;
#[cfg(any(test, feature = "tools"))]
pub mod verify;
mod wal;

pub use compact::Compaction;
pub use files::{USERS, USERS_FILE, create_directory as create_data_directory, is_store_file};
pub use identity::renew_store_id;
pub use outbox::OutboxState;
pub use reclaim::ReclaimError;
pub use reclaim::{Reclaimed, compact_store};
pub use state::StoreState;

/// The file in a data directory that holds the revoked users and tokens.
pub const REVOCATIONS: &str = "revocations.json";

/// How many records may wait for the disk, and how many bytes of them. Each lane has an eighth of both, so that a busy document
/// delays no other lane: when a lane has used its part, it has to wait.
const QUEUE: usize = 4096;
const QUEUE_BYTES: usize = 64 << 20;
/// A record keeps its document in memory until it is durable, and then about two pages until its checkpoint is. So the queue
/// and each checkpoint have at most one record for each so many bytes of the page cache.
const MEMORY_FOR_RECORD: usize = 8 << 10;
/// The minimum and maximum size of the page cache, which is a quarter of the memory for documents.
const PAGES: (usize, usize) = (4 << 20, 64 << 20);
/// How often simulated threads look for work.
#[cfg(feature = "simulation")]
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How many documents are read at once.
#[cfg(not(feature = "simulation"))]
const READERS: usize = 2;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// The kind of a record that updates a document's [`OutboxState`].
const OUTBOX: Kind = Kind(u8::MAX);
/// The kind of records that quarantine a document: what is stored of it no longer counts. The spans are the version that it had,
/// and the body is the reason. Without either, the document was forgotten or freed, and nothing is quarantined.
const RESET: Kind = Kind(u8::MAX - 1);
/// The kind of a record that holds a batch of [`side`] writes.
const SIDE: Kind = Kind(u8::MAX - 2);

impl Record {
    /// Whether it is part of the document.
    fn is_content(&self) -> bool {
        self.is_for_document() && self.kind != RESET
    }

    /// Whether it is part of the document, or quarantines it.
    fn is_for_document(&self) -> bool {
        self.kind != OUTBOX && self.kind != SIDE
    }

    /// Whether it removes a document, even a deleted one, without a trace.
    fn is_forgetting(&self) -> bool {
        self.kind == RESET && self.delta.spans.is_empty() && self.delta.body.is_empty()
    }

    /// Whether it gets a number in the [`feed`].
    fn is_change(&self) -> bool {
        self.kind == RESET || self.is_content() && !self.delta.spans.is_empty()
    }
}

/// A task for the writer thread.
#[derive(Debug)]
enum Task {
    Append(Record, Option<OwnedSemaphorePermit>),
    /// Append a record whose author [goes on typing](Store::append_typed).
    AppendTyped(Record, Option<OwnedSemaphorePermit>),
    /// Store a [`RESET`] and the whole document in one commit.
    Rewrite([Record; 2]),
    /// Forward a job to the checkpointer, after the records that were sent before it.
    Forward(Job),
    /// Checkpoint the records of documents with a retention period, and look for documents to trim.
    Sweep,
    /// Try a full disk again, and checkpoint deletions. See [`ticker`].
    Tick,
    /// Checkpoint the log, and give the free space of the database back to the file system.
    Reclaim(reclaim::Reply),
    /// Commit the queued [`side`] records. The reply is dropped unless they are durable then.
    Flush(oneshot::Sender<()>),
}

impl Task {
    /// The records to store.
    fn records(&self) -> &[Record] {
        match self {
            Task::Append(record, _) | Task::AppendTyped(record, _) => std::slice::from_ref(record),
            Task::Rewrite(records) => records,
            Task::Forward(_) | Task::Sweep | Task::Tick | Task::Reclaim(_) | Task::Flush(_) => &[],
        }
    }
}

/// A document in the store, as known from opening it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The id under which it is stored.
    pub doc: DocId,
    /// Its format, or that it is deleted.
    pub kind: Kind,
    /// Covers the events that the store has of it.
    pub version: VersionVector,
    /// The [saved](Store::append_outbox) state of an app's outbox for this document.
    pub outbox: OutboxState,
}

/// An open store.
#[derive(Debug)]
pub struct Opened {
    /// The handle for reading and appending.
    pub store: Store,
    /// The permanent number of the store; a copy has the same.
    pub id: u64,
    pub(crate) threads: Threads,
}

#[cfg(not(feature = "simulation"))]
type Running = std::thread::JoinHandle<()>;
/// In a simulation, threads are tasks.
#[cfg(feature = "simulation")]
type Running = tokio::task::JoinHandle<()>;

/// A handle to an open store.
#[derive(Clone, Debug)]
pub struct Store {
    tasks: mpsc::Sender<Task>,
    /// For each lane, how many more bytes of records may wait.
    room: [Arc<Semaphore>; LANES],
    /// What a small record counts for, so that each lane has places in the queue.
    least_room: usize,
    /// What the store's threads share with each other and with the lanes.
    pub state: Arc<StoreState>,
    requests: threads::Sender<Request>,
    db: Arc<SharedDatabase>,
}

/// The threads. They end once all [`Store`] handles are dropped and all work is done.
#[derive(Debug)]
pub(crate) struct Threads {
    running: Vec<Running>,
    /// Closed after the threads have ended.
    db: Arc<SharedDatabase>,
    state: Arc<StoreState>,
}

impl Store {
    /// Opens or creates the store in a directory without blocking the caller's thread. `cache_bytes` is the memory for documents.
    pub async fn open_async(dir: PathBuf, cache_bytes: usize, policy: Policy) -> Result<Opened, StartError> {
        let open = move || Self::open_for(&dir, cache_bytes, &policy);
        // A simulated machine has only one thread.
        let opened = if cfg!(feature = "simulation") {
            open()?
        } else {
            let opened = tokio::task::spawn_blocking(open).await;
            opened
                .map_err(|error| StartError::Store { path: "store".into(), reason: error.to_string() })??
        };
        opened.store.state.retention().spawn_timer(opened.store.tasks.downgrade());
        opened.store.state.ticker().spawn(opened.store.tasks.downgrade());
        Ok(opened)
    }

    #[cfg(test)]
    pub(crate) fn open(dir: &Path) -> Result<Opened, StartError> {
        Self::open_for(dir, 0, &Policy::default())
    }

    fn open_for(dir: &Path, cache_bytes: usize, policy: &Policy) -> Result<Opened, StartError> {
        let (least, most) = PAGES;
        let options = Options { pages: (cache_bytes / 4).clamp(least, most), ..Options::default() };
        #[cfg(feature = "simulation")]
        if cfg!(not(test)) {
            return Self::open_in(
                testing::disks::disk(dir),
                dir,
                options,
                StoreState::new(None, Retention::new(policy.clone())),
            );
        }
        files::create_directory(dir)
            .map_err(|source| StartError::DataDir { path: dir.to_owned(), source })?;
        Self::open_on_disk(dir, options, policy)
    }

    #[cfg(test)]
    fn open_with(dir: &Path, options: Options) -> Result<Opened, StartError> {
        Self::open_on_disk(dir, options, &Policy::default())
    }

    fn open_on_disk(dir: &Path, options: Options, policy: &Policy) -> Result<Opened, StartError> {
        let open = || {
            let files =
                DataDir::new(dir).map_err(|source| StartError::DataDir { path: dir.to_owned(), source })?;
            let state = StoreState::new(Some(dir.to_owned()), Retention::new(policy.clone()));
            Self::open_in(files.clone(), dir, options, state.watching(files))
        };
        let was_requested = dir.has(files::REBUILD);
        // A database that is too large to be verified as a whole may turn out to be damaged while the log is moved into it.
        open().or_else(|error| if !was_requested && dir.has(files::REBUILD) { open() } else { Err(error) })
    }

    fn open_in(
        files: impl Directory + Clone + Send + 'static,
        dir: &Path,
        options: Options,
        state: StoreState,
    ) -> Result<Opened, StartError> {
        let (path, state) = (dir.join(files::TABLES), Arc::new(state));
        let (db, halves) =
            files::open(&files, options, &state).map_err(|error| files::start_error(dir, &error))?;
        let reclaimer = |checkpointer: &Checkpointer| {
            Some(Reclaimer::new(Box::new(files.clone()), options.pages, checkpointer))
        };
        Self::start(db, halves, state, path, options.pages, reclaimer).inspect(|_| files::started(&files))
    }

    /// Opens a store on any backend, to inject faults at every write.
    #[cfg(test)]
    pub(crate) fn on_backend(backend: impl StorageBackend, halves: Halves) -> Result<Opened, StartError> {
        let (path, state) = (PathBuf::from("backend"), Arc::default());
        let is_new = backend.len().unwrap() == 0;
        let db = files::database(Box::new(backend), 1 << 20, &state).unwrap();
        if is_new {
            tables::prepare(&db).unwrap();
        }
        Self::start(db, halves, state, path, usize::MAX, |_| None)
    }

    fn start(
        db: Database,
        halves: Halves,
        state: Arc<StoreState>,
        path: PathBuf,
        page_cache_bytes: usize,
        reclaimer: impl FnOnce(&Checkpointer) -> Option<Reclaimer>,
    ) -> Result<Opened, StartError> {
        let failed = |error: Error| StartError::Store { path: path.clone(), reason: error.to_string() };
        let (mut writer, mut checkpointer) = Writer::open(db, halves, LOG_BYTES, Arc::clone(&state))
            .map_err(|error| {
                // Nothing is wrong with the tables if only the room is missing.
                if !state.health().is_full() {
                    state.fail_in_tables(&error);
                }
                failed(state.health().failure().map_or(error, Error::from))
            })?;
        let records = (page_cache_bytes / MEMORY_FOR_RECORD).clamp(QUEUE / 8, QUEUE);
        writer.limit_checkpoints(records);
        checkpointer.reclaimer = reclaimer(&checkpointer);
        let (id, db) = (checkpointer.id, Arc::clone(&checkpointer.shared));
        let reader = Reader::new(Arc::clone(&db), Arc::clone(&state));
        let (tasks, queue) = mpsc::channel(QUEUE);
        state.set_entrance(access::Entrance::new(&db, &tasks));
        let (requests, to_read) = threads::channel::<Request>();
        let compactor = compact::Compactor::new(&mut checkpointer, tasks.downgrade());
        #[cfg(not(feature = "simulation"))]
        let threads = {
            let to_read = Arc::new(Mutex::new(to_read));
            let mut jobs: Vec<Box<dyn FnOnce() + Send>> = vec![
                Box::new(|| compactor.run()),
                Box::new(|| checkpointer.run()),
                Box::new(|| writer.run(queue)),
            ];
            for _ in 0..READERS {
                let (reader, to_read, tasks) = (reader.clone(), Arc::clone(&to_read), tasks.downgrade());
                jobs.push(Box::new(move || reader.run(&to_read, &tasks)));
            }
            let spawn = |job: Box<dyn FnOnce() + Send>| {
                let state = Arc::clone(&state);
                std::thread::Builder::new().name("store".into()).spawn(move || state.supervise(job))
            };
            let threads = jobs.into_iter().map(spawn).collect::<Result<_, _>>();
            threads.map_err(|error| failed(error.into()))?
        };
        #[cfg(feature = "simulation")]
        let threads = vec![
            tokio::spawn(compactor.run_simulated()),
            tokio::spawn(checkpointer.run_simulated()),
            tokio::spawn(writer.run_simulated(queue)),
            tokio::spawn(reader.run_simulated(to_read, tasks.downgrade())),
        ];
        let room = std::array::from_fn(|_| Arc::new(Semaphore::new(QUEUE_BYTES / LANES)));
        let threads = Threads { running: threads, db: Arc::clone(&db), state: Arc::clone(&state) };
        let least_room = QUEUE_BYTES / records;
        Ok(Opened { store: Store { tasks, room, least_room, state, requests, db }, id, threads })
    }

    /// Queues a record for the write-ahead log. Waits only if the disk is 64 to 512 records, or 8 MiB,
    /// behind this lane.
    pub(crate) async fn append(&self, record: Record) {
        self.queue(record, Task::Append).await;
    }

    /// Queues a record whose author does not wait for it before making the next. While the writer gets only such
    /// records, it commits less often.
    pub async fn append_typed(&self, record: Record) {
        let is_small = record.delta.body.len() <= QUEUE_BYTES / QUEUE;
        self.queue(record, if is_small { Task::AppendTyped } else { Task::Append }).await;
    }

    async fn queue(&self, record: Record, task: fn(Record, Option<OwnedSemaphorePermit>) -> Task) {
        if record.is_content() {
            self.state.unsaved().record_taken();
        }
        let bytes = record.delta.body.len().clamp(self.least_room, QUEUE_BYTES / LANES) as u32;
        let Some(room) = self.room.get(usize::from(lane(&record.doc))) else { return };
        let Ok(room) = Arc::clone(room).acquire_many_owned(bytes).await else { return };
        // The thread does not end before this sender is dropped.
        let _ = self.tasks.send(task(record, Some(room))).await;
    }

    /// Queues an update to a document's outbox state. It reaches the disk with the next fsync, and causes
    /// none itself.
    pub async fn append_outbox(&self, doc: DocId, outbox: &OutboxState) {
        self.append(Record { doc, kind: OUTBOX, delta: Arc::new(outbox.to_delta()), stamp: None }).await;
    }

    /// Queues the removal of a document, which leaves no tombstone.
    pub async fn forget(&self, doc: DocId) {
        self.append(Record { doc, kind: RESET, delta: Arc::default(), stamp: None }).await;
    }

    /// Hides a document from the catalogue and from listings at once. [`forget`](Self::forget) must follow.
    pub fn hide(&self, doc: &DocId) {
        self.state.memtable().mark_forgetting(doc);
    }

    /// Quarantines a document whose stored content is unreadable, and stores it again from `whole`, its copy in memory. The
    /// quarantine ends when that is durable.
    pub async fn rewrite(&self, whole: Record, why: &str) {
        let report = Report::new(why, whole.version());
        let reset = report.to_record(whole.doc.clone());
        self.state.health().report(whole.doc.to_string(), report);
        self.state.unsaved().record_taken();
        let _ = self.tasks.send(Task::Rewrite([reset, whole])).await;
    }

    /// Records that a lane has everything that another daemon has. Nothing more can be done about a loss in
    /// unknown documents.
    pub async fn mark_caught_up(&self, lane: usize) {
        if self.state.health().mark_caught_up(lane) {
            tracing::warn!(
                "the damaged store has caught up with its peers; only edits that never reached a peer can be lost"
            );
            let _ = self.tasks.send(Task::Forward(Job::CaughtUp)).await;
        }
    }

    /// Lists all documents that the store had when it was opened.
    pub fn list(&self, each: &mut dyn FnMut(Listed)) -> Result<(), StartError> {
        let mut tell = |doc, row: tables::Row, outbox| {
            each(Listed { doc, kind: row.kind, version: row.version, outbox })
        };
        reading(|| tables::list(&self.db.get(), &mut tell)).map_err(|error| self.failed_at_start(error))
    }

    /// The sketch of each lane, if this peer belongs to a fleet. To be called at each start, before anything is stored.
    pub fn sketches(&self, fleet: Option<Fleet>) -> Result<Vec<Sketch>, StartError> {
        let sketches = guarded(|| tables::fingerprints::sketches(&self.db.get(), fleet));
        let _ = self.tasks.try_send(Task::Forward(Job::Started)); // the queue is still empty
        sketches.map_err(|error| self.failed_at_start(error))
    }

    /// The error for a start that cannot read the tables.
    pub fn failed_at_start(&self, error: impl Into<Error>) -> StartError {
        self.state.fail_in_tables(&error.into());
        StartError::Store {
            path: files::TABLES.into(),
            reason: self.state.health().failure().unwrap_or_default(),
        }
    }

    /// The store's documents of a lane, for the lane's node.
    pub fn catalogue(&self, lane: usize, config: &Config) -> Arc<dyn Catalogue> {
        let (db, state) = (Arc::clone(&self.db), Arc::clone(&self.state));
        Arc::new(catalogue::StoreCatalogue { db, state, lane: lane as u8, config: config.clone() })
    }

    /// Reads a document on another thread. Its author is the nil id, which never writes. If the document cannot be read, it is
    /// quarantined, and the caller must drop it too.
    pub fn read(&self, doc: DocId) -> oneshot::Receiver<Read> {
        self.read_at_least(doc, VersionVector::new())
    }

    /// Like [`read`](Self::read), but a document that does not cover the `expected` version counts as
    /// unreadable.
    pub fn read_at_least(&self, doc: DocId, expected: VersionVector) -> oneshot::Receiver<Read> {
        let (tell, told) = oneshot::channel();
        // The threads do not end before this sender is dropped.
        let _ = self.requests.send(Request { doc, expected, tell });
        told
    }
}

impl Opened {
    #[cfg(test)]
    fn docs(&self) -> Vec<Listed> {
        let mut docs = Vec::new();
        self.store.list(&mut |listed| docs.push(listed)).unwrap();
        docs
    }

    /// Waits until all records are committed, and ends the threads.
    pub async fn close(self) {
        drop(self.store);
        self.threads.ended().await;
    }
}

impl Threads {
    /// Waits until all records are committed and the threads have ended. All [`Store`] handles must be dropped.
    pub(crate) async fn ended(self) {
        let Threads { running: threads, db, state } = self;
        let close = move || {
            state.account_for_edits();
            state.feed().close();
            if state.health().has_failed() {
                tables::panic_guard::abandon(db)
            } else {
                tables::panic_guard::close(db)
            }
        };
        #[cfg(not(feature = "simulation"))]
        {
            let join = move || {
                for thread in threads {
                    let _ = thread.join();
                }
                close();
            };
            let _ = tokio::task::spawn_blocking(join).await;
        }
        #[cfg(feature = "simulation")]
        {
            for task in threads {
                let _ = task.await;
            }
            close();
        }
    }
}

#[cfg(test)]
mod tests;
