//! The calls of [`Peer`] on documents. Most are those of [`Documents`]; the ones here need more than the engine.

use std::ops::Deref;

use crdt::sync::DocId;
use crdt::typed::DocType;

use super::Peer;
use crate::versions::VersionError;
use crate::{Documents, Observer};

impl Deref for Peer {
    type Target = Documents;

    fn deref(&self) -> &Documents {
        self.documents()
    }
}

impl Peer {
    /// Follows a typed document. The [`Observer`] yields what `read` makes of its value: first of the current
    /// one, and then after each local or remote edit.
    ///
    /// ```
    /// use crdt::counter::PnCounter;
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let (peer, likes) = (Peer::start(PeerConfig::new("app")).await?, "likes/a".parse()?);
    /// let mut observer = peer.observe(&likes, PnCounter::get);
    /// peer.update(&likes, |n: &mut PnCounter, cx| n.add(1, cx)).await?.into_value();
    /// assert_eq!(observer.next().await?, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn observe<T: DocType, R: Send + 'static>(
        &self,
        doc: &DocId,
        read: impl Fn(&T) -> R + Send + Sync + 'static,
    ) -> Observer<R> {
        self.documents().observe(doc, read).keeping(self.clone())
    }

    /// Ends a [`PeerError::DeletionConflict`](crate::PeerError::DeletionConflict) in favor of the local document. Copies it with its history, its attachments
    /// and this peer's saved versions, deletes the original, and gives the name to the copy.
    ///
    /// Other devices are told that the original was deleted, so let them send their edits first. If another peer has
    /// reused the name already, the copy merges with the document that it has created.
    ///
    /// # Errors
    /// If there is no document to copy, or a part of it cannot be copied. The original then stays.
    pub async fn copy_to_reused_name(&self, name: &DocId) -> Result<(), VersionError> {
        let doc = self.documents().resolve(name).await?;
        self.0.versions.copy_to_reused_name(&doc).await
    }
}
