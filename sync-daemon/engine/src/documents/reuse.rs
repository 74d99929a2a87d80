//! The methods of [`Documents`] that give the name of a deleted document to another one.

use std::sync::Arc;
use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::{Deleted, DocId, Document, Kind, OpenError};
use crdt::{Replicated, VersionVector};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::reserved;

use super::Documents;
use crate::lane::driver::Driver;

/// How long the store may take for one step.
const SAVE_WITHIN: Duration = Duration::from_secs(60);

impl Documents {
    /// Frees the name of a deleted document, on all peers. The next edit under that name creates a new document of any
    /// kind, which never gets the content, versions, attachments or late edits of the old one.
    ///
    /// Returns once that is on this peer's disk, if it has one. Returns `false` if this peer knows no deleted document
    /// with the name, so an app that may not have the deletion yet calls [`wait_synced`](Self::wait_synced) first.
    ///
    /// # Errors
    /// [`PeerError::NameInUse`] if the document exists; [`PeerError::NameTooLong`]; [`PeerError::Mirrored`].
    pub async fn reuse_name(&self, name: &DocId) -> Result<bool, PeerError> {
        let doc = &self.find(name).await?;
        self.check_writable(doc)?;
        // In a fleet, another member may just have deleted it.
        self.refresh(doc).await?;
        if self.is_deleted(doc).await {
            self.drop_unfinished_copy(doc).await?;
            self.pass_name_on(doc).await?;
            return Ok(true);
        }
        let is_free = self.by_id().version(doc).await?.is_empty();
        if is_free { Ok(false) } else { Err(PeerError::NameInUse) }
    }

    /// A copy that was interrupted has left a successor with the content of the deleted document. This deletes it too.
    async fn drop_unfinished_copy(&self, deleted: &DocId) -> Result<(), PeerError> {
        let successor = deleted.successor().ok_or(PeerError::NameTooLong)?;
        let (tombstone, copied) =
            (self.by_id().version(deleted).await?, self.by_id().version(&successor).await?);
        let has_edits = Deleted::identifying_writers(&copied).next().is_some();
        if has_edits && tombstone.covers(&copied) && !Deleted::is_name_reused(&tombstone) {
            self.by_id().delete(&successor).await?;
            self.pass_name_on(&successor).await?;
        }
        Ok(())
    }

    /// Ends a [`PeerError::DeletionConflict`] in favor of the local document. Copies it with its history and
    /// attachments, deletes the original, and gives the name to the copy, which no earlier deletion covers.
    ///
    /// Other devices are told that the original was deleted, so let them send their edits first. If another peer has
    /// reused the name already, the copy merges with the document that it has created.
    ///
    /// # Errors
    /// [`OpenError::Deleted`] if there is no document to copy, and those of [`apply`](Self::apply). The original stays.
    pub async fn copy_to_reused_name(&self, name: &DocId) -> Result<(), PeerError> {
        let doc = &self.find(name).await?;
        let target = self.begin_copy(doc).await?;
        self.move_document(doc, &target).await
    }

    /// Makes the copy that is to get a document's name, and returns its id.
    #[doc(hidden)]
    pub async fn begin_copy(&self, doc: &DocId) -> Result<DocId, PeerError> {
        self.check_writable(doc)?;
        self.refresh(doc).await?;
        let target = self.next_open(doc).await?;
        self.copy_events(doc, &target).await?.ok_or(OpenError::Deleted)?;
        Ok(target)
    }

    /// The first successor of a document that is not deleted. Those before it pass the name on.
    pub(super) async fn next_open(&self, doc: &DocId) -> Result<DocId, PeerError> {
        let mut next = doc.successor().ok_or(PeerError::NameTooLong)?;
        while self.is_deleted(&next).await {
            next = self.pass_name_on(&next).await?;
        }
        Ok(next)
    }

    /// Copies a document with its attachments. Once the copy is saved, deletes the original and passes its name on.
    #[doc(hidden)]
    pub async fn move_document(&self, from: &DocId, to: &DocId) -> Result<(), PeerError> {
        // If the original is gone, another call has moved it.
        while let Some(copied) = self.copy_events(from, to).await? {
            self.copy_attachments(from, to).await?;
            let (id, names) = (from.clone(), Arc::clone(&self.0.names));
            let replace = move |driver: &mut Driver, now| {
                // An edit that has arrived since calls for another round.
                if driver.node.version(&id) != Some(&copied) {
                    return Ok(());
                }
                if !driver.node.delete(now, &id) {
                    return Err(OpenError::Lost);
                }
                // All its edits are in the copy, so there is nothing to rescue.
                driver.node.take_deleted(&id);
                driver.node.reuse_name(now, &id);
                names.record_reuse(&id);
                Ok(())
            };
            self.with_doc(from, replace).await??;
        }
        self.save(from).await
    }

    /// Merges a document into another, and returns the version that it had. Returns `None` if it is empty or deleted.
    async fn copy_events(&self, from: &DocId, to: &DocId) -> Result<Option<VersionVector>, PeerError> {
        let export =
            |doc: &AnyDoc| (doc.kind(), doc.version().clone(), doc.delta_since(&VersionVector::new()));
        let Some((kind, version, delta)) = self.by_id().read_any(from, export).await? else {
            return Ok(None);
        };
        if kind == Kind::DELETED || version.is_empty() {
            return Ok(None);
        }
        if !self.by_id().version(to).await?.covers(&version) {
            self.by_id().apply(to, kind, delta).await?;
        }
        self.save(to).await?;
        Ok(Some(version))
    }

    async fn copy_attachments(&self, from: &DocId, to: &DocId) -> Result<(), PeerError> {
        let Some(old_prefix) = reserved::prefix_of(from) else { return Ok(()) };
        for part in self.list_parts(&old_prefix).await?.keys() {
            let new_prefix = reserved::prefix_of(to).ok_or(PeerError::NameTooLong)?;
            let name = part.as_str().replacen(&old_prefix, &new_prefix, 1);
            let copy = name.parse().map_err(|_| PeerError::NameTooLong)?;
            self.copy_events(part, &copy).await?;
        }
        Ok(())
    }

    /// Gives the name of a deleted document to its successor, and returns the id of that.
    async fn pass_name_on(&self, doc: &DocId) -> Result<DocId, PeerError> {
        let successor = doc.successor().ok_or(PeerError::NameTooLong)?;
        let (id, names) = (doc.clone(), Arc::clone(&self.0.names));
        let reuse = move |driver: &mut Driver, now| {
            names.record_reuse(&id);
            driver.node.reuse_name(now, &id)
        };
        if !self.with_doc(doc, reuse).await? {
            return Err(OpenError::TooManyWriters.into());
        }
        self.save(doc).await?;
        Ok(successor)
    }

    /// Waits until all of a document is on this peer's disk, if it has one.
    async fn save(&self, doc: &DocId) -> Result<(), PeerError> {
        let version = self.by_id().version(doc).await?;
        let is_saved = self.wait_saved(doc, &version, SAVE_WITHIN).await?;
        if is_saved { Ok(()) } else { Err(self.store().no_answer()) }
    }
}
