//! The method of [`Peer`] with which a daemon frees the documents that it no longer carries.

use sync_daemon_services::freeing;

use super::Peer;
use crate::{Freed, PeerError};

impl Peer {
    /// Removes the stored documents that are outside this daemon's [interest](crate::PeerConfig::interest), with their
    /// attachments, and gives the space back to the file system.
    ///
    /// A document is freed only if a linked daemon carries it, and has all of it in its store. It comes back when this
    /// daemon carries it again. Nothing is freed without a data directory, or on an app, which uses [`forget`](crate::Documents::forget).
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`PeerError::Store`] if the store has failed, or has no room to be compacted. Documents may
    /// have been freed by then, and the call can be repeated.
    pub async fn free_documents(&self) -> Result<Freed, PeerError> {
        let documents = self.0.engine.documents();
        let freed = freeing::free(documents, &self.0.versions, self.0.engine.peers()).await?;
        if let Some(store) = documents.store().embedded() {
            store.reclaim().await.map_err(|error| PeerError::Store(error.to_string()))?;
        }
        Ok(freed)
    }
}
