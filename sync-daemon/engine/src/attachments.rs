//! [`Attachments`]: files that belong to a document, and are stored beside it.
//!
//! One *copy* of a file is a head and its pieces, which are ordinary documents under [reserved names](reserved). A deleted
//! name stays taken, so each copy has a random name. A copy with any tombstone is dead.
//!
//! | module | job |
//! |---|---|
//! | [`layout`] | names the parts of a copy, and groups stored names into copies, without I/O |
//! | [`parts`] | lists, reads, writes and deletes parts |
//! | [`reader`] | reads a copy piece by piece, and checks it |
//! | [`add`] | writes a new copy of a local file |
//! | [`upload`] | continues a copy for an HTTP client |
//! | [`fetch`] | subscribes an app to parts while it needs them |
//! | [`sweep`] | removes the parts of deleted documents and of dead copies |

mod add;
mod error;
mod fetch;
mod layout;
mod parts;
mod reader;
pub mod sweep;
pub mod upload;

use crdt::VersionVector;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Interest, Kind, Role};
use serde::Serialize;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::reserved;
use tokio::io::{AsyncWrite, AsyncWriteExt};

use crate::documents::Documents;
use crate::lane::driver::Driver;
pub use error::AttachmentError;
use layout::{FileCopy, Origin};
pub use layout::{FileHash, MAX_SIZE, PIECE_BYTES, is_media_type};
pub use reader::Reader;

/// The media type of a file whose type is unknown.
pub const UNKNOWN_TYPE: &str = "application/octet-stream";

/// A file that is attached to a document. An app usually writes its [`hash`](Self::hash) into the document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Attachment {
    /// The SHA-256 of the file, which identifies it within its document.
    pub hash: FileHash,
    /// Its size in bytes.
    pub size: u64,
    /// Its media type, such as `image/png`.
    #[serde(rename = "type")]
    pub media_type: String,
    /// How many bytes this peer has, from the start of the file and without a gap.
    pub stored: u64,
    /// How many bytes are known to be on the disk of a daemon.
    #[serde(skip)]
    pub confirmed: u64,
}

/// The attachments of one document. Cloning is cheap, and a clone does not keep the peer running.
///
/// ```
/// use sync_daemon::{Peer, PeerConfig};
///
/// # tokio::runtime::Runtime::new()?.block_on(async {
/// let peer = Peer::start(PeerConfig::new("alone, in memory")).await?;
/// let files = peer.attachments(&"notes/trip".parse()?);
/// let map = files.add(std::io::Cursor::new(b"<svg/>"), "image/svg+xml").await?;
/// assert_eq!(files.read(&map.hash).await?, b"<svg/>");
/// files.delete(&map.hash).await?;
/// assert!(files.list().await?.is_empty());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct Attachments {
    documents: Documents,
    doc: DocId,
    /// The number of the only copy that is seen.
    only: Option<u64>,
}

impl Documents {
    /// The files that are attached to a document, which need not exist yet.
    pub fn attachments(&self, doc: &DocId) -> Attachments {
        Attachments { documents: self.clone(), doc: doc.clone(), only: None }
    }
}

impl Attachments {
    /// The attachments that this peer knows of, ordered by hash, with their progress. An app knows those that it has added
    /// or read, and others after a [`refresh`](Self::refresh).
    ///
    /// # Errors
    /// See [`AttachmentError`].
    pub async fn list(&self) -> Result<Vec<Attachment>, AttachmentError> {
        let files = self.of_current_document().await?;
        files.check_document().await?;
        let mut by_hash = SortedMap::<FileHash, Vec<FileCopy>>::new();
        for copy in files.copies(None).await?.into_iter().filter(FileCopy::is_live) {
            by_hash.entry(copy.hash()).or_default().push(copy);
        }
        let mut all = Vec::new();
        for copies in by_hash.values() {
            let Some(best) = layout::best(copies) else { continue };
            let mut attachment = files.describe(best).await?;
            // A copy that was confirmed long ago may have been deleted since, so the newest one has to count.
            for copy in copies.iter().filter(|copy| copy.is_complete()) {
                attachment.confirmed = attachment.confirmed.min(files.confirmed(copy).await?);
            }
            all.push(attachment);
        }
        Ok(all)
    }

    /// Asks an app's daemons which attachments there are, without downloading them. It waits for a connection.
    ///
    /// An app that may only read the document finds the hashes in there, and hears only about the files that it knows.
    ///
    /// # Errors
    /// [`PeerError::NotCarried`] if the app may not read the document.
    pub async fn refresh(&self) -> Result<(), AttachmentError> {
        let files = self.of_current_document().await?;
        files.refresh_heads(None).await?;
        if files.check_writable().await.is_err() {
            for copy in files.copies(None).await? {
                if copy.is_live() {
                    files.refresh_heads(Some(&copy.hash())).await?;
                }
            }
        }
        Ok(())
    }

    async fn refresh_heads(&self, hash: Option<&FileHash>) -> Result<(), AttachmentError> {
        let mut heads = self.watch(layout::heads(&self.prefix()?, hash)).await?;
        while !heads.is_current().await? {
            heads.pause().await;
        }
        Ok(())
    }

    /// Reads a whole attachment into memory. See [`read_into`](Self::read_into).
    ///
    /// # Errors
    /// As for [`read_into`](Self::read_into).
    pub async fn read(&self, hash: &FileHash) -> Result<Vec<u8>, AttachmentError> {
        let mut bytes = Vec::new();
        self.read_into(hash, &mut bytes).await?;
        Ok(bytes)
    }

    /// Writes an attachment to `sink`, and checks its hash.
    ///
    /// An app first downloads what it lacks, and keeps that until it [forgets](Self::forget) it. The call waits while the
    /// app is offline or the file has not reached the daemon, since a hash can arrive before its bytes. Set a timeout to
    /// give up; the next call continues where that one has stopped.
    ///
    /// # Errors
    /// [`AttachmentError::Deleted`]; [`PeerError::NotCarried`] if the app
    /// may not read the document. After [`AttachmentError::Damaged`], `sink` has a part of the file that must be discarded.
    pub async fn read_into(
        &self,
        hash: &FileHash,
        mut sink: impl AsyncWrite + Unpin,
    ) -> Result<Attachment, AttachmentError> {
        let files = self.of_current_document().await?;
        let copy = files.fetch(hash).await?;
        let attachment = files.describe(&copy).await?;
        let mut reader = Reader::new(files.clone(), copy);
        while let Some(bytes) = reader.next().await? {
            sink.write_all(&bytes).await?;
        }
        sink.flush().await?;
        Ok(attachment)
    }

    /// Hides all copies but the one that an HTTP client has given this number.
    #[doc(hidden)]
    #[must_use]
    pub fn only_copy(self, number: Option<u64>) -> Self {
        Attachments { only: number, ..self }
    }

    /// Starts to read an attachment that is here completely.
    #[doc(hidden)]
    pub async fn open(&self, hash: &FileHash) -> Result<(Attachment, Reader), AttachmentError> {
        self.check_document().await?;
        let copy = layout::complete(&self.copies(Some(hash)).await?)?.clone();
        Ok((self.describe(&copy).await?, Reader::new(self.clone(), copy)))
    }

    /// Waits until an attachment that this peer has is on the disk of a daemon.
    ///
    /// # Errors
    /// [`AttachmentError::Deleted`], and the errors of [`Documents::wait_durable`], which give the reason of a refusal.
    pub async fn wait_durable(&self, hash: &FileHash) -> Result<(), AttachmentError> {
        let files = self.of_current_document().await?;
        loop {
            files.check_document().await?;
            let copies = files.copies(Some(hash)).await?;
            layout::complete(&copies)?;
            let mut is_alive = true;
            for part in copies.iter().filter(|copy| copy.is_complete()).flat_map(FileCopy::names) {
                is_alive = is_alive && files.wait_confirmed(&part).await?;
            }
            if is_alive {
                return Ok(());
            }
        }
    }

    /// Deletes an attachment on all peers, and frees its room in the quotas. The same file can be attached again, and
    /// survives if someone does so at the same time.
    ///
    /// An app that is offline deletes the copies that it knows. If it knows none, it waits for a connection.
    ///
    /// # Errors
    /// [`AttachmentError::NotFound`]; [`AttachmentError::Deleted`] if it is deleted already.
    pub async fn delete(&self, hash: &FileHash) -> Result<(), AttachmentError> {
        let files = self.of_current_document().await?;
        files.check_document().await?;
        files.check_writable().await?;
        let mut heads = files.watch(layout::heads(&files.prefix()?, Some(hash))).await?;
        let copies = loop {
            let (is_current, copies) = (heads.is_current().await?, files.copies(Some(hash)).await?);
            if is_current || !heads.is_linked() && copies.iter().any(FileCopy::is_live) {
                break copies;
            }
            heads.pause().await;
        };
        if files.only.is_some() && copies.is_empty() {
            // The tombstone ends the wait of readers, and refuses an upload that is still on its way.
            let copy = FileCopy::new(&files.prefix()?, *hash, 0, Origin::Upload, files.only)?;
            return Ok(files.documents.delete_parts(copy.names().collect()).await?);
        }
        if !copies.iter().any(FileCopy::is_live) {
            return Err(if copies.is_empty() { AttachmentError::NotFound } else { AttachmentError::Deleted });
        }
        Ok(files.documents.delete_parts(Vec::from_iter(copies.iter().flat_map(FileCopy::names))).await?)
    }

    /// Drops an app's local bytes of an attachment. Reading it downloads them again.
    ///
    /// # Errors
    /// Those of [`Documents::forget`]. If a part has not reached a daemon, nothing is dropped.
    pub async fn forget(&self, hash: &FileHash) -> Result<(), AttachmentError> {
        let files = self.of_current_document().await?;
        let copies = files.copies(Some(hash)).await?;
        Ok(files.documents.forget_all(Vec::from_iter(copies.iter().flat_map(FileCopy::names))).await?)
    }

    /// The attachments of the document that has the name now. A call stays with that document until it ends.
    /// For an app: the parts of the document's attachments that are on no daemon's disk yet.
    #[doc(hidden)]
    pub async fn unsent_parts(&self) -> Result<Vec<DocId>, PeerError> {
        let doc = self.documents.find(&self.doc).await?;
        let parts = Interest { prefixes: Vec::from_iter(reserved::prefix_of(&doc)), names: Vec::new() };
        let unsent = move |driver: &mut Driver| {
            driver.handle_outputs(); // the outbox learns from these
            let is_live = |kind, version: &VersionVector| kind == Kind::DOC && !version.is_empty();
            let live =
                driver.node.versions_within(&parts).filter(|(_, kind, version)| is_live(*kind, version));
            Vec::from_iter(live.map(|(part, ..)| part).filter(|part| !driver.is_replicated(part)).cloned())
        };
        Ok(self.documents.lanes().with_each(unsent).await?.concat())
    }

    /// Waits until the present [unsent parts](Self::unsent_parts) are on a daemon's disk, or deleted.
    #[doc(hidden)]
    pub async fn wait_sent(&self) -> Result<(), PeerError> {
        let files = Attachments { documents: self.documents.by_id(), ..self.clone() };
        for part in self.unsent_parts().await? {
            files.wait_confirmed(&part).await?;
        }
        Ok(())
    }

    async fn of_current_document(&self) -> Result<Attachments, AttachmentError> {
        let doc = self.documents.find(&self.doc).await?;
        Ok(Attachments { documents: self.documents.by_id(), doc, only: self.only })
    }

    fn prefix(&self) -> Result<String, AttachmentError> {
        reserved::prefix_of(&self.doc).ok_or(AttachmentError::Name)
    }

    fn is_app(&self) -> bool {
        self.documents.config().role == Role::Client
    }
}
