//! The methods of [`Peer`] with which a daemon deletes all documents under a prefix.

use sync_daemon_services::prefixes;

use super::Peer;
use crate::PeerError;

impl Peer {
    /// Deletes all documents under a prefix that ends in `/` or `:`, on every daemon and app, with their tombstones, attachments
    /// and versions. One small record stands for them, and writes under the prefix fail until it is [reused](Self::reuse_prefix).
    ///
    /// Returns the number of documents that this daemon had there, once the record is on its disk. They leave the store in the
    /// background. A peer with edits that no other daemon has confirmed keeps those as [dropped copies](crate::Documents::dropped_copies).
    ///
    /// ```
    /// # use sync_daemon::{Peer, PeerConfig, PeerError};
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let daemon = Peer::start(PeerConfig::new("hub")).await?;
    /// let reading = "readings/2026-11/1".parse()?;
    /// daemon.transact(&reading, |tx| tx.put("temp", 21)).await?.into_value();
    /// assert_eq!(daemon.count_prefix("readings/2026-11/").await?, 1);
    /// assert_eq!(daemon.delete_prefix("readings/2026-11/").await?, 1);
    ///
    /// let late = daemon.transact(&reading, |tx| tx.put("temp", 22)).await;
    /// assert!(matches!(late, Err(PeerError::PrefixDeleted { .. })));
    /// daemon.reuse_prefix("readings/2026-11/").await?;
    /// daemon.transact(&reading, |tx| tx.put("temp", 22)).await?.into_value();
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`PeerError::InvalidPrefix`], also on an app; [`OpenError::NotCarried`](crdt::sync::OpenError::NotCarried) unless this
    /// daemon carries the whole prefix; [`PeerError::Mirrored`]; [`PeerError::Stopped`]; the errors of the store.
    pub async fn delete_prefix(&self, prefix: &str) -> Result<usize, PeerError> {
        prefixes::delete(self.0.engine.documents(), &self.0.feed, prefix).await
    }

    /// The number of documents that [`delete_prefix`](Self::delete_prefix) would delete on this daemon.
    ///
    /// # Errors
    /// Those of that method.
    pub async fn count_prefix(&self, prefix: &str) -> Result<usize, PeerError> {
        prefixes::count(self.0.engine.documents(), prefix).await
    }

    /// Allows writes under a deleted prefix again, on all peers. The new documents never get the content or the late edits of
    /// the old ones. Returns `false` if the prefix is not deleted.
    ///
    /// # Errors
    /// [`PeerError::PrefixDeleted`] if it is within another deleted prefix, and those of [`delete_prefix`](Self::delete_prefix).
    pub async fn reuse_prefix(&self, prefix: &str) -> Result<bool, PeerError> {
        prefixes::reuse(self.0.engine.documents(), prefix).await
    }
}
