//! Compaction: a separate thread merges the deltas of a document into one snapshot. That of a large `Doc` is in
//! blocks, so it loads lazily.
//!
//! The snapshot is loaded back and its version compared before anything is replaced. The checkpointer then
//! [installs](install) it in short transactions. Deltas that arrive in the meantime stay, and follow the
//! snapshot. If some of the document's history is past its [retention period](super::retention), the snapshot
//! leaves it out, and so it does with deleted Yjs content that nothing keeps.

pub(super) mod erasures;
pub(super) mod install;

use std::sync::{Arc, mpsc as threads};

use crdt::Delta;
use crdt::sync::DocId;
use redb::{Database, ReadableDatabase};
use tokio::sync::{mpsc, oneshot};

use super::checkpoint::{Checkpointer, Job};
use super::retention::{Retention, Trim, marks};
use super::tables::shared::SharedDatabase;
use super::tables::{self, Loaded, Row};
use super::{Error, StoreState, Task, reading};
use crate::storage::snapshot::{check_joined, joined_delta};

/// The progress of compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Compaction {
    /// The number of documents that are waiting for compaction.
    pub waiting: usize,
    /// The number of compactions since the peer started.
    pub done: u64,
    /// The total size of the compacted deltas, in bytes.
    pub bytes_before: u64,
    /// The total size of the snapshots that replaced them, in bytes.
    pub bytes_after: u64,
}

/// A snapshot of a document, which replaces its deltas up to number `last`.
#[derive(Debug)]
pub(super) struct Snapshot {
    pub(super) doc: DocId,
    /// The document's number in the tables.
    pub(super) number: u64,
    pub(super) last: u64,
    /// How many deltas it replaces, and their size.
    pub(super) deltas: u64,
    pub(super) before: usize,
    pub(super) bytes: Vec<u8>,
    pub(super) trim: Option<Trim>,
    /// Those who have asked for an erasure that it includes.
    pub(super) waiting: Vec<oneshot::Sender<()>>,
}

impl Snapshot {
    /// Whether the document was due for trimming, but is stored as one delta that has nothing to drop or to remove by an edit.
    pub(super) fn is_needless(&self) -> bool {
        self.trim.as_ref().is_some_and(|trim| trim.erased == 0 && !trim.has_dead_marks)
            && self.deltas == 1
            && self.bytes.len() == self.before
    }
}

/// The state of the compactor thread.
pub(super) struct Compactor {
    db: Arc<SharedDatabase>,
    state: Arc<StoreState>,
    queue: threads::Receiver<DocId>,
    tasks: mpsc::WeakSender<Task>,
}

impl Compactor {
    pub(super) fn new(checkpointer: &mut Checkpointer, tasks: mpsc::WeakSender<Task>) -> Self {
        let queue = checkpointer.compacts.take().unwrap_or_else(|| threads::channel().1);
        Compactor {
            db: Arc::clone(&checkpointer.shared),
            state: Arc::clone(&checkpointer.state),
            queue,
            tasks,
        }
    }

    /// Runs until the thread that writes the tables has ended.
    #[cfg(not(feature = "simulation"))]
    pub(super) fn run(self) {
        while let Ok(doc) = self.queue.recv() {
            // A closing store does not need it.
            let Some(tasks) = self.tasks.upgrade() else { continue };
            let _ = tasks.blocking_send(Task::Forward(Job::Replace(self.snapshot(doc))));
        }
    }

    #[cfg(feature = "simulation")]
    pub(super) async fn run_simulated(self) {
        loop {
            match self.queue.try_recv() {
                Ok(doc) => {
                    let Some(tasks) = self.tasks.upgrade() else { continue };
                    let job = Job::Replace(self.snapshot(doc));
                    let _ = tasks.send(Task::Forward(job)).await;
                }
                Err(threads::TryRecvError::Empty) => tokio::time::sleep(super::POLL_INTERVAL).await,
                Err(threads::TryRecvError::Disconnected) => return,
            }
        }
    }

    /// Returns `None` if the document cannot be compacted. Its deltas then stay as they are.
    fn snapshot(&self, doc: DocId) -> Option<Snapshot> {
        let read = reading(|| read(&self.db.get(), &doc, self.state.retention()))
            .inspect_err(|error| self.state.mark_suspect(&doc, error));
        let snapshot = read.and_then(|(row, mut parts, trim)| {
            reading(|| {
                self.state.retention().policy().collect_garbage(&doc, &mut parts.doc);
                let waiting = self.state.erasures().apply(&doc, &mut parts.doc);
                Ok(Snapshot { waiting, ..encode_snapshot(doc.clone(), &row, parts, trim)? })
            })
        });
        snapshot
            .inspect_err(
                |error| tracing::error!(%doc, %error, "cannot compact a document; its deltas stay separate"),
            )
            .ok()
    }
}

fn read(db: &Database, doc: &DocId, retention: &Retention) -> Result<(Row, Loaded, Option<Trim>), Error> {
    let tx = db.begin_read()?;
    let row = tables::row_in(&tx, doc.as_str())?.ok_or("it is not in the index")?;
    let parts = tables::load_in(&tx, &row)?;
    let trim = marks::due_trim(&tx, retention, doc.as_str(), &row)?;
    Ok((row, parts, trim))
}

/// Loads a document and makes a snapshot of it, for tests.
#[cfg(any(test, feature = "simulation"))]
pub(super) fn snapshot(db: &Database, doc: DocId) -> Result<Snapshot, Error> {
    let (row, parts, trim) = read(db, &doc, &Retention::default())?;
    encode_snapshot(doc, &row, parts, trim)
}

/// Encodes a document as a snapshot. Fails if the snapshot does not load back to the same version, which
/// would be a bug and not a disk fault.
fn encode_snapshot(
    doc: DocId,
    row: &Row,
    mut parts: Loaded,
    mut trim: Option<Trim>,
) -> Result<Snapshot, Error> {
    if let Some(trim) = &mut trim {
        trim.erased = parts.doc.trim(&trim.before);
        trim.has_dead_marks = parts.doc.as_doc().is_some_and(|doc| doc.has_dead_marks(&trim.before));
    }
    let bytes = joined_delta(&parts.doc).to_bytes();
    check_joined(Delta::from_bytes(&bytes)?, &parts.doc)?;
    let Loaded { last, deltas, bytes: before, .. } = parts;
    Ok(Snapshot { doc, number: row.number, last, deltas, before, bytes, trim, waiting: Vec::new() })
}
