//! Recovering the edits that a deletion has dropped.

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Role};
use sync_daemon_store::error::PeerError;

use super::Documents;
use crate::dropped::DroppedCopy;
use crate::lane::driver::Driver;

/// Edits that a deletion has dropped.
impl Documents {
    /// Returns the last local state of a deleted document, so that an app can copy unsynced edits into
    /// another document.
    ///
    /// Each state can be taken only once, the latest of a name first. If someone else has deleted unsent work of an
    /// app with a data directory, this reads and discards its [dropped copy](Self::dropped_copies), also after a restart.
    /// Any other state is kept in memory, until sixteen further deletions. Returns `None` on a daemon, and if this peer
    /// deleted the document while it was not in memory.
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; the errors of the store.
    pub async fn take_deleted(&self, doc: &DocId) -> Result<Option<AnyDoc>, PeerError> {
        let has_copies = self.config().role == Role::Client && self.store().exists();
        // The name may have been reused since the deletion.
        let mut candidate = Some(self.find(doc).await?);
        while let Some(doc) = candidate {
            let id = doc.clone();
            let take = move |driver: &mut Driver, _| {
                driver.handle_outputs(); // a copy may still be among these
                driver.node.take_deleted(&id)
            };
            let mut last_state = self.with(&doc, take).await?;
            if last_state.is_none() && has_copies {
                let tombstone = self.by_id().version(&doc).await?;
                last_state = self.dropped().take(&doc.name(), &tombstone).await?;
            }
            if last_state.is_some() {
                return Ok(last_state);
            }
            candidate = doc.predecessor();
        }
        Ok(None)
    }

    /// Lists the dropped copies of the documents whose names start with `prefix`, in the order of the names.
    ///
    /// If another peer deletes a document without having seen all the edits that this daemon has, the daemon keeps
    /// its copy. That stays until it is discarded, or until its retention period ends.
    /// An app keeps its unsent work in the same way, but only discarding removes that.
    ///
    /// # Errors
    /// [`PeerError::NoStore`]; [`PeerError::Stopped`]; the errors of the store.
    pub async fn dropped_copies(&self, prefix: &str) -> Result<Vec<DroppedCopy>, PeerError> {
        // The caller may have seen a deletion whose copy has not left its lane yet.
        self.lanes().with_each(|driver: &mut Driver| driver.handle_outputs()).await?;
        self.dropped().list(prefix).await
    }

    /// The content of the dropped copy with this name and [id](DroppedCopy::id), if it exists. The copy stays.
    ///
    /// # Errors
    /// Those of [`dropped_copies`](Self::dropped_copies).
    pub async fn read_dropped_copy(&self, name: &DocId, id: &str) -> Result<Option<AnyDoc>, PeerError> {
        self.dropped().read(name, id).await
    }

    /// Removes a dropped copy for good, and returns whether it existed.
    ///
    /// # Errors
    /// Those of [`dropped_copies`](Self::dropped_copies).
    pub async fn discard_dropped_copy(&self, name: &DocId, id: &str) -> Result<bool, PeerError> {
        self.dropped().discard(name, id).await
    }
}
