//! The reader threads: they load documents from the tables and the memtable, and quarantine those that cannot
//! be read.

use std::sync::{Arc, Mutex, PoisonError, mpsc as threads};

use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedSet;
use crdt::sync::{DocId, Document, Kind};
use crdt::{Replicated, VersionVector};
use tokio::sync::{mpsc, oneshot};

use super::checkpoint::Job;
use super::recovery::quarantine::Report;
use super::tables::shared::SharedDatabase;
use super::tables::{self, Loaded, Row};
use super::{Error, RESET, StoreState, Task, reading};
use crate::storage::Read;

/// How many documents are compacted for their long tails between two starts. It bounds the memory for their names.
const MAX_SHORTENED: usize = 10_000;

/// A document to read, the version that it must have at least, and where to send it.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) doc: DocId,
    pub(super) expected: VersionVector,
    pub(super) tell: oneshot::Sender<Read>,
}

/// The store does not have a document. That is a fault only if the caller knows that nobody has removed it.
#[derive(Debug, thiserror::Error)]
#[error("it is not in the index")]
struct Absent;

/// Reads documents.
#[derive(Clone, Debug)]
pub(super) struct Reader {
    db: Arc<SharedDatabase>,
    state: Arc<StoreState>,
    /// The documents that have been compacted for their long tails since the start.
    shortened: Arc<Mutex<SortedSet<DocId>>>,
}

impl Reader {
    pub(super) fn new(db: Arc<SharedDatabase>, state: Arc<StoreState>) -> Self {
        Reader { db, state, shortened: Arc::default() }
    }

    #[cfg(not(feature = "simulation"))]
    pub(super) fn run(&self, requests: &Mutex<threads::Receiver<Request>>, tasks: &mpsc::WeakSender<Task>) {
        loop {
            let next = requests.lock().unwrap_or_else(PoisonError::into_inner).recv();
            let Ok(Request { doc, expected, tell }) = next else { return };
            let (read, task) = self.answer(doc, expected);
            if let (Some(task), Some(tasks)) = (task, tasks.upgrade()) {
                let _ = tasks.blocking_send(task);
            }
            let _ = tell.send(read);
        }
    }

    #[cfg(feature = "simulation")]
    pub(super) async fn run_simulated(
        self,
        requests: threads::Receiver<Request>,
        tasks: mpsc::WeakSender<Task>,
    ) {
        loop {
            match requests.try_recv() {
                Ok(Request { doc, expected, tell }) => {
                    let (read, task) = self.answer(doc, expected);
                    if let (Some(task), Some(tasks)) = (task, tasks.upgrade()) {
                        let _ = tasks.send(task).await;
                    }
                    let _ = tell.send(read);
                }
                Err(threads::TryRecvError::Empty) => tokio::time::sleep(super::POLL_INTERVAL).await,
                Err(threads::TryRecvError::Disconnected) => return,
            }
        }
    }

    /// Reads a document. Also returns what to tell the writer before the answer is sent: that reading has failed, or that
    /// a compaction would make it faster.
    fn answer(&self, doc: DocId, expected: VersionVector) -> (Read, Option<Task>) {
        let error = match reading(|| self.load(&doc, &expected)) {
            Ok(parts) => {
                let is_slow = parts.lacks_blocks() || parts.has_long_tail() && self.may_shorten(&doc);
                let task = is_slow.then(|| Task::Forward(Job::Compact(doc)));
                return (Some((Box::new(parts.doc), parts.weight)), task);
            }
            Err(error) => error,
        };
        let logged = self.state.memtable().get(&doc).map(|logged| logged.version()).unwrap_or_default();
        let listed =
            reading(|| tables::find(&self.db.get(), &doc)).ok().flatten().map(|(_, row)| row.version);
        let report = Report::new(error, expected.merged(&logged).merged(&listed.unwrap_or_default()));
        (None, Some(Task::Append(self.state.quarantine(doc, report), None)))
    }

    /// A compaction checks the whole document, which costs more than several slow loads. So a document that is loaded
    /// again and again gets only one for this reason.
    fn may_shorten(&self, doc: &DocId) -> bool {
        let mut shortened = self.shortened.lock().unwrap_or_else(PoisonError::into_inner);
        shortened.len() < MAX_SHORTENED && shortened.insert(doc.clone())
    }

    pub(super) fn read(&self, doc: &DocId, expected: &VersionVector) -> Result<(Box<AnyDoc>, usize), Error> {
        self.load(doc, expected).map(|parts| (Box::new(parts.doc), parts.weight))
    }

    /// Returns `None` for a document that has been removed since the caller learned of it.
    pub(super) fn read_if_present(&self, doc: &DocId) -> Result<Option<Box<AnyDoc>>, Error> {
        match self.read(doc, &VersionVector::new()) {
            Err(error) if error.is::<Absent>() => Ok(None),
            read => read.map(|(content, _)| Some(content)),
        }
    }

    fn load(&self, doc: &DocId, expected: &VersionVector) -> Result<Loaded, Error> {
        // Read the log first: what is moved into the tables meanwhile is then seen twice, rather than missed.
        let logged = self.state.memtable().get(doc);
        // Read both in one transaction, because the deltas of a deleted document are soon removed.
        let tx = self.db.begin_read()?;
        let row = match (tables::row_in(&tx, doc.as_str())?, &logged) {
            (_, Some(logged)) if logged.is_removed => return Err(Absent.into()),
            (_, Some(logged)) if logged.kind == RESET => return Err("it is in quarantine".into()),
            // The tables have nothing of it yet, or it was deleted or quarantined meanwhile.
            (row, Some(logged)) if !row.as_ref().is_some_and(|row| logged.continues(row.kind)) => {
                Row::new(u64::MAX, logged.kind)
            }
            (Some(row), _) => row,
            (None, _) => return Err(Absent.into()),
        };
        let mut parts = tables::load_in(&tx, &row)?;
        for delta in logged.into_iter().flat_map(|logged| logged.deltas) {
            parts.weight += parts.doc.weight(&delta);
            parts.doc.apply_stored(&delta)?;
        }
        if row.kind != Kind::DELETED && !parts.doc.version().covers(expected) {
            return Err("it lacks edits that were stored earlier".into());
        }
        Ok(parts)
    }
}
