//! Attaches a local file.

use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeek, AsyncSeekExt};

use super::layout::{self, FileCopy, FileHash, Hasher, MAX_SIZE, Origin, PIECE_BYTES, is_media_type};
use super::parts::Writer;
use super::{Attachment, AttachmentError, Attachments};
use crate::documents::Documents;

impl Attachments {
    /// Attaches a file of up to 1 GiB, which is read twice from its start. This works offline: the call returns once the
    /// file is on this peer's disk, and it is sent in the background. See [`wait_durable`](Self::wait_durable).
    ///
    /// An app cannot know whether a copy that it has is still alive elsewhere, so each call stores and sends the file again.
    ///
    /// # Errors
    /// See [`AttachmentError`]. Nothing is attached after an error, or if the call is cancelled.
    pub async fn add(
        &self,
        mut file: impl AsyncRead + AsyncSeek + Unpin,
        media_type: &str,
    ) -> Result<Attachment, AttachmentError> {
        let files = self.of_current_document().await?;
        if !is_media_type(media_type) {
            return Err(AttachmentError::MediaType);
        }
        files.check_document().await?;
        files.check_writable().await?;
        let (hash, size) = measure(&mut file).await?;
        if !files.is_app()
            && let Ok(copy) = layout::complete(&files.copies(Some(&hash)).await?)
        {
            return files.describe(copy).await;
        }
        let mut copy = FileCopy::new(&files.prefix()?, hash, size, Origin::Peer, None)?;
        let mut unfinished = Unfinished(Some((files.documents.clone(), copy.clone())));
        files.write(&copy, file, media_type).await?;
        unfinished.0 = None;
        copy.add_pieces(&files.documents.list_parts(copy.pieces_prefix()).await?);
        files.describe(&copy).await
    }

    async fn write(
        &self,
        copy: &FileCopy,
        mut file: impl AsyncRead + AsyncSeek + Unpin,
        media_type: &str,
    ) -> Result<(), AttachmentError> {
        let (mut writer, mut hasher) = (Writer::new(self.documents.clone()), Hasher::default());
        file.rewind().await?;
        writer.write_head(copy, media_type).await?;
        for index in 0..copy.piece_count() {
            let mut bytes = vec![0; copy.piece_len(index)];
            file.read_exact(&mut bytes).await?;
            hasher.update(&bytes);
            if index + 1 == copy.piece_count() && hasher.finish() != copy.hash() {
                return Err(AttachmentError::HashMismatch);
            }
            writer.write_piece(copy.piece(index)?, bytes).await?;
        }
        writer.flush().await
    }
}

/// The hash and the size of a file.
async fn measure(
    file: &mut (impl AsyncRead + AsyncSeek + Unpin),
) -> Result<(FileHash, u64), AttachmentError> {
    let (mut hasher, mut size, mut buffer) = (Hasher::default(), 0, Vec::with_capacity(PIECE_BYTES as usize));
    file.rewind().await?;
    while file.read_buf(&mut buffer).await? > 0 {
        hasher.update(&buffer);
        size += buffer.len() as u64;
        buffer.clear();
        if size > MAX_SIZE {
            return Err(AttachmentError::TooLarge);
        }
    }
    Ok((hasher.finish(), size))
}

/// A copy that is deleted when this is dropped, because nobody else can complete it.
struct Unfinished(Option<(Documents, FileCopy)>);

impl Drop for Unfinished {
    fn drop(&mut self) {
        if let Some((documents, copy)) = self.0.take() {
            documents.clone().spawn(async move { _ = documents.delete_parts(copy.names().collect()).await });
        }
    }
}
