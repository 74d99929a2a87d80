//! [`Upload`]: the part of a file that one HTTP request brings. It continues the copy that earlier requests have begun.

use std::sync::Arc;

use crdt::sync::DocId;
use futures_util::future::BoxFuture;

use super::layout::{self, FileCopy, FileHash, Hasher, Origin, PIECE_BYTES};
use super::parts::Writer;
use super::{Attachment, AttachmentError, Attachments};
use crate::quota::{Exceeded, Reservation};

/// At most how many bytes a part takes in the store besides its value.
const OVERHEAD: u64 = 128;

/// Why an upload has failed.
#[derive(Debug, thiserror::Error)]
pub enum UploadError {
    /// A quota does not allow the file.
    #[error(transparent)]
    Quota(#[from] Exceeded),
    /// An error that other operations on attachments can have too.
    #[error(transparent)]
    Attachment(#[from] AttachmentError),
}

/// The part of a file that one HTTP request brings. It continues what earlier requests have stored.
pub struct Upload {
    attachments: Attachments,
    writer: Writer,
    subject: Option<Arc<str>>,
    media_type: String,
    copy: FileCopy,
    /// Whether the copy's head is stored.
    has_begun: bool,
    stored: u64,
}

impl Upload {
    /// Finds out how much of the file is stored, and checks that the rest fits into the quotas. It writes nothing.
    pub fn open(
        attachments: Attachments,
        (hash, size): (FileHash, u64),
        media_type: String,
        subject: Option<Arc<str>>,
    ) -> BoxFuture<'static, Result<Self, UploadError>> {
        Box::pin(async move {
            let copy = FileCopy::new(&attachments.prefix()?, hash, size, Origin::Upload, attachments.only)?;
            attachments.check_document().await?;
            let writer = Writer::new(attachments.documents.clone());
            let mut upload =
                Upload { attachments, writer, subject, media_type, copy, has_begun: false, stored: 0 };
            upload.find_copy().await?;
            if !upload.is_complete() {
                let parts = upload.copy.piece_count() - upload.stored / PIECE_BYTES + 1;
                upload.reserve(upload.copy.head(), size - upload.stored + parts * OVERHEAD).await?.release();
            }
            Ok(upload)
        })
    }

    /// Switches to a complete copy, or else to the furthest one that uploads may continue, if there is one.
    async fn find_copy(&mut self) -> Result<(), AttachmentError> {
        let mut copies = self.attachments.copies(Some(&self.copy.hash())).await?;
        // The store lists a copy until its deletion is on disk. An upload that relied on that copy would be lost with it.
        for copy in copies.iter_mut().filter(|copy| copy.is_live()) {
            if self.attachments.documents.is_deleted(copy.head()).await {
                copy.mark_dead();
            }
        }
        if self.attachments.only.is_some() && copies.iter().any(|copy| !copy.is_live()) {
            return Err(AttachmentError::Deleted);
        }
        let is_usable = |copy: &&FileCopy| {
            copy.size() == self.copy.size() && (copy.is_complete() || copy.has_origin(Origin::Upload))
        };
        let found = layout::best(copies.iter().filter(is_usable));
        (self.has_begun, self.stored) = (found.is_some(), found.map_or(0, FileCopy::stored));
        if let Some(copy) = found {
            self.copy = copy.clone();
        }
        Ok(())
    }

    /// How many bytes are stored, from the start of the file.
    pub fn stored(&self) -> u64 {
        self.stored
    }

    /// Whether the copy's head and all its bytes are stored.
    pub fn is_complete(&self) -> bool {
        self.has_begun && self.stored == self.copy.size()
    }

    /// Stores the whole piece that starts at `offset`, which must not be beyond [`stored`](Self::stored), unless it is
    /// there already. The one piece of an empty file is empty.
    pub fn write(&mut self, offset: u64, bytes: Vec<u8>) -> BoxFuture<'_, Result<(), UploadError>> {
        Box::pin(async move {
            let (index, end) = (offset / PIECE_BYTES, offset + bytes.len() as u64);
            // Later pieces may have come from another daemon, so it need not be the last one that completes the copy.
            if !self.is_complete() && (end > self.stored || end == 0) && self.copy.has_all_after(index) {
                self.check_hash(index, &bytes).await?;
            }
            if !self.has_begun {
                self.begin().await?;
            }
            if end > self.stored {
                let piece = self.copy.piece(index).map_err(UploadError::from)?;
                let mut room = self.reserve(&piece, bytes.len() as u64).await?;
                room.keep();
                self.writer.write_piece(piece, bytes).await.inspect_err(|_| room.clear())?;
                self.stored = end;
            }
            Ok(())
        })
    }

    /// Waits until everything is durable, and describes the attachment.
    pub fn finish(mut self) -> BoxFuture<'static, Result<Attachment, AttachmentError>> {
        Box::pin(async move {
            self.writer.flush().await?;
            self.attachments.check_document().await?;
            let written = self.stored;
            self.find_copy().await?;
            if self.stored < written {
                return Err(AttachmentError::Deleted);
            } else if self.has_begun {
                return self.attachments.describe(&self.copy).await;
            }
            let (hash, size) = (self.copy.hash(), self.copy.size());
            Ok(Attachment { hash, size, media_type: self.media_type, stored: 0, confirmed: 0 })
        })
    }

    async fn begin(&mut self) -> Result<(), UploadError> {
        let documents = self.attachments.documents.clone();
        let turns = documents.upload_turns();
        let _turn = turns[usize::from(self.copy.hash().as_bytes()[0]) % turns.len()].lock().await;
        self.find_copy().await?;
        if !self.has_begun {
            self.reserve(self.copy.head(), self.media_type.len() as u64).await?.keep();
            self.writer.write_head(&self.copy, &self.media_type).await?;
            self.has_begun = true;
        }
        Ok(())
    }

    /// Checks the stored pieces together with the missing one, and deletes the copy if they are not the file. They are read
    /// back, because other requests may have written them.
    async fn check_hash(&mut self, index: u64, missing: &[u8]) -> Result<(), AttachmentError> {
        self.writer.flush().await?;
        let mut hasher = Hasher::default();
        for number in 0..self.copy.piece_count() {
            if number == index {
                hasher.update(missing);
                continue;
            }
            match self.attachments.read_piece(&self.copy, number).await {
                Err(AttachmentError::Damaged) => break,
                piece => hasher.update(&piece?),
            }
        }
        if hasher.finish() == self.copy.hash() {
            return Ok(());
        }
        // Another request may have completed the copy with the right piece.
        let copies = self.attachments.copies(Some(&self.copy.hash())).await?;
        if copies.iter().any(|copy| copy.head() == self.copy.head() && !copy.is_complete()) {
            self.attachments.documents.delete_parts(self.copy.names().collect()).await?;
        }
        Err(AttachmentError::HashMismatch)
    }

    async fn reserve(&self, part: &DocId, bytes: u64) -> Result<Reservation, Exceeded> {
        let documents = &self.attachments.documents;
        documents.prepare_quotas(part).await;
        let mut room = Reservation::new(documents.quotas().clone(), self.subject.clone(), part.clone());
        room.add(usize::try_from(bytes).unwrap_or(usize::MAX)).map(|()| room)
    }
}
