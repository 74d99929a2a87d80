//! Compaction: joins the deltas of a document into one, on a separate thread.
//!
//! The result is read back and compared before anything is replaced. Then the thread that writes the tables stores it in short
//! transactions ([`Replacement`](install::Replacement)); deltas that arrived meanwhile stay after the new one.

pub(super) mod install;

use std::sync::{Arc, mpsc as threads};

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document};
use crdt::{Delta, ReplicaId, Replicated, VersionVector};
use redb::{Database, ReadableDatabase};
use tokio::sync::mpsc;

use super::checkpoint::{Job, Mover};
use super::tables::{self, Parts, Row};
use super::{Error, Shared, Task, reading};

/// One delta that replaces those of a document up to number `last`.
#[derive(Debug)]
pub(super) struct Joined {
    pub(super) doc: DocId,
    /// The document's number in the tables.
    pub(super) number: u64,
    pub(super) last: u64,
    /// How many deltas it replaces, and their size.
    pub(super) deltas: u64,
    pub(super) before: usize,
    pub(super) bytes: Vec<u8>,
}

/// The thread that joins deltas.
pub(super) struct Compactor {
    db: Arc<Database>,
    shared: Arc<Shared>,
    queue: threads::Receiver<DocId>,
    tasks: mpsc::WeakSender<Task>,
}

impl Compactor {
    pub(super) fn new(mover: &mut Mover, tasks: mpsc::WeakSender<Task>) -> Self {
        let queue = mover.compacts.take().unwrap_or_else(|| threads::channel().1);
        Compactor { db: Arc::clone(&mover.db), shared: Arc::clone(&mover.shared), queue, tasks }
    }

    /// Runs until the thread that writes the tables has ended.
    #[cfg(not(feature = "simulation"))]
    pub(super) fn run(self) {
        while let Ok(doc) = self.queue.recv() {
            // A closing store does not need it.
            let Some(tasks) = self.tasks.upgrade() else { continue };
            let _ = tasks.blocking_send(Task::Pass(Job::Replace(self.joined(doc))));
        }
    }

    #[cfg(feature = "simulation")]
    pub(super) async fn run_simulated(self) {
        loop {
            match self.queue.try_recv() {
                Ok(doc) => {
                    let Some(tasks) = self.tasks.upgrade() else { continue };
                    let job = Job::Replace(self.joined(doc));
                    let _ = tasks.send(Task::Pass(job)).await;
                }
                Err(threads::TryRecvError::Empty) => tokio::time::sleep(super::LOOK_EVERY).await,
                Err(threads::TryRecvError::Disconnected) => return,
            }
        }
    }

    /// `None` if the deltas cannot be joined and stay as they are.
    fn joined(&self, doc: DocId) -> Option<Joined> {
        let read = reading(|| read(&self.db, &doc)).inspect_err(|error| self.shared.suspect(&doc, error));
        let joined = read.and_then(|(row, parts)| reading(|| join_parts(doc.clone(), &row, parts)));
        joined
            .inspect_err(
                |error| tracing::error!(%doc, %error, "cannot compact a document; its deltas stay separate"),
            )
            .ok()
    }
}

fn read(db: &Database, doc: &DocId) -> Result<(Row, Parts), Error> {
    let tx = db.begin_read()?;
    let row = tables::row_in(&tx, doc.as_str())?.ok_or("it is not in the index")?;
    let parts = tables::parts_in(&tx, &row)?;
    Ok((row, parts))
}

/// Reads a document and joins its deltas: for tests.
#[cfg(any(test, feature = "simulation"))]
pub(super) fn join(db: &Database, doc: DocId) -> Result<Joined, Error> {
    let (row, parts) = read(db, &doc)?;
    join_parts(doc, &row, parts)
}

/// Joins the deltas of a document. It is an error if the result does not read back with the same version; that would be a bug,
/// not a disk fault.
fn join_parts(doc: DocId, row: &Row, parts: Parts) -> Result<Joined, Error> {
    let bytes = parts.doc.delta_since(&VersionVector::new()).to_bytes();
    let mut copy = AnyDoc::create(row.kind, ReplicaId::MIN).ok_or("of an unknown kind")?;
    let whole = Delta::from_bytes(&bytes)?;
    copy.verify(&whole)?;
    copy.apply_stored(&whole)?;
    if copy.version() != parts.doc.version() {
        return Err("the joined deltas do not read back correctly".into());
    }
    let Parts { last, deltas, bytes: before, .. } = parts;
    Ok(Joined { doc, number: row.number, last, deltas, before, bytes })
}
