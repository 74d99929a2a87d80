//! Deltas on disk: a file of tables and a log, with group commits. `sync-daemon/docs/store.md` describes every table.
//!
//! One thread writes all records that arrived during the last commit to the log; only after the fsync are they reported durable.
//! The log has two halves. When one is full, the thread switches to the other, and a second thread moves the full one into the
//! tables, where nobody waits for it. A third thread joins the deltas of documents that have many, and passes each result to the
//! second one, which writes it in short transactions. Others read documents. The first disk error is final: the store then saves
//! and acknowledges nothing more, and reports that; the peer continues in memory.
//!
//! Opening a store reads only names and versions. The content of a document is read when it is needed.

use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc as threads};
#[cfg(not(feature = "simulation"))]
use std::sync::{Mutex, PoisonError};
#[cfg(feature = "simulation")]
use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::sketch::Sketch;
use crdt::sync::{Catalogue, Config, DocId, Document, Fleet, Kind};
use crdt::{Delta, Replicated, VersionVector};
#[cfg(test)]
use redb::StorageBackend;
use redb::{Database, DatabaseError, ReadableDatabase};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::error::StartError;
use crate::lanes::{LANES, lane};
use backend::reading;
use files::Directory;
use log::{Halves, LOG_BYTES};
use mover::Job;
use table::Row;
use writer::Writer;

mod backend;
mod compact;
mod files;
mod log;
mod lookup;
mod mover;
mod notes;
mod replace;
mod shared;
mod sums;
mod table;
mod writer;

pub(crate) use notes::Notes;
pub use shared::Compaction;
pub(crate) use shared::Shared;

/// How many records may wait for the disk, and how many bytes of them. Each lane has an eighth of both, so that a busy document
/// delays no other lane: when a lane has used its part, it has to wait.
const QUEUE: usize = 4096;
const QUEUE_BYTES: usize = 64 << 20;
/// The minimum and maximum size of the page cache, which is a quarter of the memory for documents.
const PAGES: (usize, usize) = (4 << 20, 64 << 20);
/// How often simulated threads look for work.
#[cfg(feature = "simulation")]
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// How many documents are read at once.
#[cfg(not(feature = "simulation"))]
const READERS: usize = 2;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// A delta of a document, to be stored.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) doc: DocId,
    pub(crate) kind: Kind,
    pub(crate) delta: Arc<Delta>,
}

/// The kind of records that are [`Notes`] about a document.
const NOTES: Kind = Kind(u8::MAX);

impl Record {
    /// Whether it is part of the document.
    fn is_content(&self) -> bool {
        self.kind != NOTES
    }

    fn version(&self) -> VersionVector {
        self.delta.spans.iter().map(|span| (span.replica, span.to)).collect()
    }
}

/// A task for the writing thread.
#[derive(Debug)]
enum Task {
    Keep(Record, OwnedSemaphorePermit),
    /// Pass a job on to the thread that writes the tables, after what was sent before it.
    Pass(Job),
}

impl Task {
    /// The record to store, if any.
    fn record(&self) -> Option<&Record> {
        match self {
            Task::Keep(record, _) => Some(record),
            Task::Pass(_) => None,
        }
    }
}

/// A document in the store, as known from opening it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Listed {
    pub(crate) doc: DocId,
    pub(crate) kind: Kind,
    pub(crate) version: VersionVector,
    /// What an app has [noted](Store::keep_notes) about it.
    pub(crate) notes: Notes,
}

/// A document and the size of its deltas, in bytes; `None` if it is unreadable.
pub(crate) type Read = Option<(Box<AnyDoc>, usize)>;

/// An open store.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) store: Store,
    /// The permanent number of the store; a copy has the same.
    pub(crate) id: u64,
    pub(crate) threads: Threads,
}

#[cfg(not(feature = "simulation"))]
type Running = std::thread::JoinHandle<()>;
/// In a simulation, threads are tasks.
#[cfg(feature = "simulation")]
type Running = tokio::task::JoinHandle<()>;

/// A handle to the threads.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    tasks: mpsc::Sender<Task>,
    /// For each lane, how many more bytes of records may wait.
    room: [Arc<Semaphore>; LANES],
    pub(crate) shared: Arc<Shared>,
    requests: threads::Sender<Request>,
    db: Arc<Database>,
}

/// The threads. They end once all [`Store`] handles are dropped and all work is done.
#[derive(Debug)]
pub(crate) struct Threads(Vec<Running>);

/// A document to read, and where to send it.
type Request = (DocId, oneshot::Sender<Read>);

impl Store {
    /// Opens or creates the store in a directory without blocking the caller's thread. `cache_bytes` is the memory for documents.
    pub(crate) async fn open_apart(dir: PathBuf, cache_bytes: usize) -> Result<Opened, StartError> {
        // A simulated machine has only one thread.
        if cfg!(feature = "simulation") {
            return Self::open_for(&dir, cache_bytes);
        }
        let opened = tokio::task::spawn_blocking(move || Self::open_for(&dir, cache_bytes)).await;
        opened.map_err(|error| StartError::Store { path: "store".into(), reason: error.to_string() })?
    }

    #[cfg(test)]
    pub(crate) fn open(dir: &Path) -> Result<Opened, StartError> {
        Self::open_for(dir, 0)
    }

    fn open_for(dir: &Path, cache_bytes: usize) -> Result<Opened, StartError> {
        let (least, most) = PAGES;
        let pages = (cache_bytes / 4).clamp(least, most);
        #[cfg(feature = "simulation")]
        if cfg!(not(test)) {
            return Self::open_in(&crate::simulation::disk(dir), dir, pages);
        }
        let in_dir = |source| StartError::DataDir { path: dir.to_owned(), source };
        dir.parent().map_or(Ok(()), std::fs::create_dir_all).map_err(in_dir)?;
        let mut make = std::fs::DirBuilder::new();
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut make, 0o700); // other users must not read it
        make.recursive(true).create(dir).map_err(in_dir)?; // it may exist already, or be created concurrently
        Self::open_in(dir, dir, pages)
    }

    fn open_in(files: &(impl Directory + ?Sized), dir: &Path, pages: usize) -> Result<Opened, StartError> {
        let (path, shared) = (dir.join(files::TABLES), Arc::default());
        let opened =
            files::open(files, pages, &shared).map_err(|error| match error.downcast_ref::<DatabaseError>() {
                Some(DatabaseError::DatabaseAlreadyOpen) => StartError::InUse { path: path.clone() },
                _ => StartError::Store { path: path.clone(), reason: error.to_string() },
            });
        let (db, halves) = opened?;
        Self::start(db, halves, shared, path)
    }

    /// Opens a store on any backend, to inject faults at every write.
    #[cfg(test)]
    pub(crate) fn on_backend(backend: impl StorageBackend, halves: Halves) -> Result<Opened, StartError> {
        let (path, shared) = (PathBuf::from("backend"), Arc::default());
        let db = guarded(|| files::database(Box::new(backend), 1 << 20, &shared));
        let db = db.map_err(|e| StartError::Store { path: path.clone(), reason: e.to_string() })?;
        Self::start(db, halves, shared, path)
    }

    fn start(db: Database, halves: Halves, shared: Arc<Shared>, path: PathBuf) -> Result<Opened, StartError> {
        let failed = |error: Error| StartError::Store { path: path.clone(), reason: error.to_string() };
        let (writer, mut mover) =
            guarded(|| Writer::open(db, halves, LOG_BYTES, Arc::clone(&shared))).map_err(failed)?;
        let id = guarded(|| table::id(&mover.db)).map_err(failed)?;
        let db = Arc::clone(&mover.db);
        let reader = Reader { db: Arc::clone(&db), shared: Arc::clone(&shared) };
        let (tasks, queue) = mpsc::channel(QUEUE);
        let (requests, to_read) = threads::channel::<Request>();
        let compactor = compact::Compactor::new(&mut mover, tasks.downgrade());
        #[cfg(not(feature = "simulation"))]
        let threads = {
            let to_read = Arc::new(Mutex::new(to_read));
            let mut jobs: Vec<Box<dyn FnOnce() + Send>> =
                vec![Box::new(|| compactor.run()), Box::new(|| mover.run()), Box::new(|| writer.run(queue))];
            for _ in 0..READERS {
                let (reader, to_read, tasks) = (reader.clone(), Arc::clone(&to_read), tasks.downgrade());
                jobs.push(Box::new(move || reader.run(&to_read, &tasks)));
            }
            let spawn = |job: Box<dyn FnOnce() + Send>| {
                let shared = Arc::clone(&shared);
                std::thread::Builder::new().name("store".into()).spawn(move || shared.supervise(job))
            };
            let threads = jobs.into_iter().map(spawn).collect::<Result<_, _>>();
            threads.map_err(|error| failed(error.into()))?
        };
        #[cfg(feature = "simulation")]
        let threads = vec![
            tokio::spawn(compactor.run_simulated()),
            tokio::spawn(mover.run_simulated()),
            tokio::spawn(writer.run_simulated(queue)),
            tokio::spawn(reader.run_simulated(to_read, tasks.downgrade())),
        ];
        let room = std::array::from_fn(|_| Arc::new(Semaphore::new(QUEUE_BYTES / LANES)));
        Ok(Opened { store: Store { tasks, room, shared, requests, db }, id, threads: Threads(threads) })
    }

    /// Stores a record. Waits only if the disk is hundreds of records or 8 MiB of this lane behind.
    pub(crate) async fn keep(&self, record: Record) {
        // Small records count as more, so that each lane has room in the queue.
        let bytes = record.delta.body.len().clamp(QUEUE_BYTES / QUEUE, QUEUE_BYTES / LANES) as u32;
        let Some(room) = self.room.get(usize::from(lane(&record.doc))) else { return };
        let Ok(room) = Arc::clone(room).acquire_many_owned(bytes).await else { return };
        // The thread does not end before this sender is dropped.
        let _ = self.tasks.send(Task::Keep(record, room)).await;
    }

    /// Adds to the notes about a document. They reach the disk a little later, without an fsync of their own.
    pub(crate) async fn keep_notes(&self, doc: DocId, notes: &Notes) {
        self.keep(Record { doc, kind: NOTES, delta: Arc::new(notes.to_delta()) }).await;
    }

    /// Lists all documents that the store had when it was opened.
    pub(crate) fn list(&self, each: &mut dyn FnMut(Listed)) -> Result<(), StartError> {
        let but = self.shared.quarantined_names();
        let mut tell = |found, notes| {
            let found =
                self.shared.readable(found).filter(|(doc, _)| !but.iter().any(|name| name == doc.as_str()));
            if let Some((doc, row)) = found {
                each(Listed { doc, kind: row.kind, version: row.version, notes });
            }
        };
        reading(|| table::list(&self.db, &mut tell)).map_err(at_start)
    }

    /// The sketch of each lane, if this peer belongs to a fleet. To be called at each start, before anything is stored.
    pub(crate) fn sketches(&self, fleet: Option<Fleet>) -> Result<Vec<Sketch>, StartError> {
        let read = || {
            let mut sketches = sums::sketches(&self.db, fleet)?;
            for name in self.shared.quarantined_names() {
                let Some(Ok((doc, row))) = table::find(&self.db, &name)? else { continue };
                let sketch = sketches.get_mut(usize::from(lane(&doc))).zip(row.item(&doc));
                sketch.into_iter().for_each(|(sketch, item)| sketch.remove(item));
            }
            Ok(sketches)
        };
        guarded(read).map_err(at_start)
    }

    /// The store's documents of a lane, for the lane's node.
    pub(crate) fn catalogue(&self, lane: usize, config: &Config) -> Arc<dyn Catalogue> {
        let (db, shared) = (Arc::clone(&self.db), Arc::clone(&self.shared));
        Arc::new(lookup::Lookup { db, shared, lane: lane as u8, config: config.clone() })
    }

    /// Reads a document on another thread. Its author is the nil id, which never writes.
    pub(crate) fn read(&self, doc: DocId) -> oneshot::Receiver<Read> {
        let (tell, told) = oneshot::channel();
        // The threads do not end before this sender is dropped.
        let _ = self.requests.send((doc, tell));
        told
    }
}

#[cfg(test)]
impl Opened {
    fn docs(&self) -> Vec<Listed> {
        let mut docs = Vec::new();
        self.store.list(&mut |listed| docs.push(listed)).unwrap();
        docs
    }

    /// Waits until all records are committed, and ends the threads.
    async fn close(self) {
        drop(self.store);
        self.threads.ended().await;
    }
}

impl Threads {
    /// Waits until all records are committed and the threads have ended. All [`Store`] handles must be dropped.
    pub(crate) async fn ended(self) {
        let Threads(threads) = self;
        #[cfg(not(feature = "simulation"))]
        {
            let join = move || threads.into_iter().map(Running::join).filter(Result::is_err).count();
            let _ = tokio::task::spawn_blocking(join).await;
        }
        #[cfg(feature = "simulation")]
        for task in threads {
            let _ = task.await;
        }
    }
}

pub(crate) fn at_start(error: impl ToString) -> StartError {
    StartError::Store { path: files::TABLES.into(), reason: error.to_string() }
}

/// Runs database code, which panics on some damaged files, and turns a panic into an error. After a panic, the database must not
/// be used: the store has failed.
fn guarded<R>(work: impl FnOnce() -> Result<R, Error>) -> Result<R, Error> {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        match panic.downcast::<std::io::Error>() {
            Ok(error) => Err(error), // see `reading`
            Err(_) => {
                Err("the file is damaged; restore a backup, or move it away and sync from peers".into())
            }
        }
    })
}

/// Reads documents.
#[derive(Clone, Debug)]
struct Reader {
    db: Arc<Database>,
    shared: Arc<Shared>,
}

impl Reader {
    #[cfg(not(feature = "simulation"))]
    fn run(&self, requests: &Mutex<threads::Receiver<Request>>, tasks: &mpsc::WeakSender<Task>) {
        loop {
            let next = requests.lock().unwrap_or_else(PoisonError::into_inner).recv();
            let Ok((doc, tell)) = next else { return };
            let (read, task) = self.answer(doc);
            if let (Some(task), Some(tasks)) = (task, tasks.upgrade()) {
                let _ = tasks.blocking_send(task);
            }
            let _ = tell.send(read);
        }
    }

    #[cfg(feature = "simulation")]
    async fn run_simulated(self, requests: threads::Receiver<Request>, tasks: mpsc::WeakSender<Task>) {
        loop {
            match requests.try_recv() {
                Ok((doc, tell)) => {
                    let (read, task) = self.answer(doc);
                    if let (Some(task), Some(tasks)) = (task, tasks.upgrade()) {
                        let _ = tasks.send(task).await;
                    }
                    let _ = tell.send(read);
                }
                Err(threads::TryRecvError::Empty) => tokio::time::sleep(LOOK_EVERY).await,
                Err(threads::TryRecvError::Disconnected) => return,
            }
        }
    }

    /// Reads a document. If that fails, also returns what to tell the writer.
    fn answer(&self, doc: DocId) -> (Read, Option<Task>) {
        match reading(|| self.read(&doc)) {
            Ok(read) => (Some(read), None),
            Err(error) => {
                self.shared.quarantine(doc.to_string(), error.to_string(), false);
                (None, Some(Task::Pass(Job::Quarantine(doc, error.to_string()))))
            }
        }
    }

    fn read(&self, doc: &DocId) -> Result<(Box<AnyDoc>, usize), Error> {
        // Read the log first: what is moved into the tables meanwhile is then seen twice, rather than missed.
        let logged = self.shared.logged(doc);
        let is_ill = self.shared.quarantined_names().iter().any(|name| name == doc.as_str());
        // Read both in one transaction, because the deltas of a deleted document are soon removed.
        let tx = self.db.begin_read()?;
        let row = if is_ill { None } else { table::row_in(&tx, doc.as_str())? };
        let row = match (row, &logged) {
            // The tables have nothing of it yet, or it was deleted meanwhile.
            (row, Some((kind, _))) if row.as_ref().is_none_or(|row| row.kind != *kind) => {
                Row::new(u64::MAX, *kind)
            }
            (Some(row), _) => row,
            (None, _) => return Err("it is not in the index".into()),
        };
        let mut parts = table::parts_in(&tx, &row)?;
        for delta in logged.into_iter().flat_map(|(_, deltas)| deltas) {
            parts.weight += parts.doc.weight(&delta);
            parts.doc.apply_stored(&delta)?;
        }
        Ok((Box::new(parts.doc), parts.weight))
    }
}

#[cfg(any(test, feature = "simulation"))]
pub(crate) mod crash;
#[cfg(any(test, feature = "simulation"))]
#[allow(dead_code)] // Simulations of daemons do not use all of it.
pub(crate) mod disk;
#[cfg(any(test, feature = "simulation"))]
pub(crate) mod forged;

#[cfg(test)]
mod older;
#[cfg(test)]
mod tests;
