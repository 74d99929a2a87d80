//! [`Erasures`]: the requests to erase deleted text with the next compaction of a document.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crdt::doc::AnyDoc;
use crdt::sync::DocId;
use crdt::{Replicated, VersionVector};
use tokio::sync::oneshot;

#[derive(Debug)]
struct Request {
    doc: DocId,
    before: VersionVector,
    done: oneshot::Sender<()>,
}

#[derive(Debug, Default)]
pub(in crate::embedded) struct Erasures(Mutex<Vec<Request>>);

impl Erasures {
    fn requests(&self) -> MutexGuard<'_, Vec<Request>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(in crate::embedded) fn add(&self, doc: DocId, before: VersionVector) -> oneshot::Receiver<()> {
        let (done, installed) = oneshot::channel();
        let mut requests = self.requests();
        requests.retain(|request| !request.done.is_closed());
        requests.push(Request { doc, before, done });
        installed
    }

    /// Erases what was requested of a document. Returns whom to tell once its snapshot is installed.
    pub(super) fn apply(&self, id: &DocId, content: &mut AnyDoc) -> Vec<oneshot::Sender<()>> {
        let Some(doc) = content.as_doc_mut() else { return Vec::new() };
        // A compaction that began earlier may lack the deletions, and another one follows it.
        let is_due = |request: &mut Request| request.doc == *id && doc.version().covers(&request.before);
        let due = Vec::from_iter(self.requests().extract_if(.., is_due));
        let mut waiting = Vec::new();
        for request in due {
            doc.erase_deleted(&request.before);
            waiting.push(request.done);
        }
        waiting
    }
}
