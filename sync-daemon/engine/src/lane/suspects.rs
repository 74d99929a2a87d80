//! [`Suspects`]: where the lanes note which documents may have attachments that nobody can read any more.

use std::sync::{Arc, Mutex, PoisonError};

use crdt::internal::sorted::SortedSet;
use crdt::sync::DocId;
use sync_daemon_store::reserved;
use tokio::sync::Notify;

/// The documents whose attachments may need a sweep.
#[derive(Clone, Debug, Default)]
pub(crate) struct Suspects {
    docs: Arc<Mutex<SortedSet<DocId>>>,
    added: Arc<Notify>,
}

impl Suspects {
    /// Notes a document, or the one that a part belongs to.
    pub(crate) fn add(&self, name: &DocId) {
        let doc = reserved::owner(name).unwrap_or_else(|| name.clone());
        self.docs.lock().unwrap_or_else(PoisonError::into_inner).insert(doc);
        self.added.notify_one();
    }

    /// Waits until some have been noted.
    pub(crate) async fn take(&self) -> SortedSet<DocId> {
        self.added.notified().await;
        std::mem::take(&mut self.docs.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
