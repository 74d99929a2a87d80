//! The methods of [`Peer`] for edits that a deletion has dropped.

use crdt::doc::AnyDoc;
use crdt::sync::DocId;

use super::Peer;
use crate::{DroppedCopy, PeerError};

/// Edits that a deletion has dropped.
impl Peer {
    /// Lists the dropped copies of the documents whose names start with `prefix`, in the order of the names.
    ///
    /// If another peer deletes a document without having seen all the edits that this daemon has, the daemon keeps
    /// its copy. That stays until it is discarded, or until its [retention period](crate::PeerOptions::retention) ends.
    /// An app keeps its unsent work in the same way, but only discarding removes that.
    ///
    /// # Errors
    /// [`PeerError::NoStore`]; [`PeerError::Stopped`]; the errors of the store.
    pub async fn dropped_copies(&self, prefix: &str) -> Result<Vec<DroppedCopy>, PeerError> {
        self.documents().dropped_copies(prefix).await
    }

    /// The content of the dropped copy with this name and [id](DroppedCopy::id), if it exists.
    ///
    /// # Errors
    /// Those of [`dropped_copies`](Self::dropped_copies).
    pub async fn read_dropped_copy(&self, name: &DocId, id: &str) -> Result<Option<AnyDoc>, PeerError> {
        self.documents().read_dropped_copy(name, id).await
    }

    /// Removes a dropped copy for good, and returns whether it existed.
    ///
    /// # Errors
    /// Those of [`dropped_copies`](Self::dropped_copies).
    pub async fn discard_dropped_copy(&self, name: &DocId, id: &str) -> Result<bool, PeerError> {
        self.documents().discard_dropped_copy(name, id).await
    }
}
