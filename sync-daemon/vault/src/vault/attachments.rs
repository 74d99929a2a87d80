//! The methods of [`Vault`] for attachments, which are those of the carrier after encryption.

use std::fmt;
use std::io::Cursor;

use crdt::sync::DocId;
use crdt_vault::{FileKey, VaultError};
use serde::{Deserialize, Serialize};
use sync_daemon_client::{AttachmentError, Attachments, FileHash};
use sync_daemon_engine::attachments::{UNKNOWN_TYPE, is_media_type};

use super::Vault;
use crate::carriers::random;
use crate::error::Error;

/// Refers to an attached file, and contains its key. Keep it in the document with `put_value`, as JavaScript does.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachment {
    /// The SHA-256 of the encrypted file, in hexadecimal.
    pub hash: String,
    /// The size of the file before encryption.
    pub size: u64,
    /// Its media type.
    #[serde(rename = "type")]
    pub media_type: String,
    key: String,
    /// The carrier of its document.
    of: String,
}

impl fmt::Debug for Attachment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attachment").field("hash", &self.hash).finish_non_exhaustive()
    }
}

impl Vault {
    /// Encrypts a file in memory, and stores it on this device. It is sent in the background.
    ///
    /// # Errors
    /// [`Error::Vault`] unless this device may write; [`Error::Attachment`].
    pub async fn attach(&self, doc: &DocId, file: &[u8], media_type: &str) -> Result<Attachment, Error> {
        self.keyring().check_writer()?;
        if !is_media_type(media_type) {
            return Err(AttachmentError::MediaType.into());
        }
        let key = FileKey::generate(&mut random);
        let sealed = key.seal(file);
        self.kept(doc).add(Cursor::new(&sealed), UNKNOWN_TYPE).await?;
        let hash = self.carried(doc)?.add(Cursor::new(&sealed), UNKNOWN_TYPE).await?.hash.to_string();
        let (size, of) = (file.len() as u64, self.carrier_of(doc)?.0.to_string());
        Ok(Attachment { hash, size, media_type: media_type.to_owned(), key: key.reveal(), of })
    }

    /// Reads an attached file, and downloads it first if need be. It waits while no daemon can deliver the file.
    ///
    /// # Errors
    /// [`Error::Attachment`]; [`VaultError::BadFile`].
    pub async fn attachment(&self, doc: &DocId, attachment: &Attachment) -> Result<Vec<u8>, Error> {
        let (key, hash) = (attachment.key.parse::<FileKey>()?, self.hash_in(doc, attachment)?);
        let (kept, carried) = (self.kept(doc), self.carried(doc)?);
        if kept.list().await?.iter().any(|file| file.hash == hash && file.stored == file.size) {
            return Ok(key.open(&kept.read(&hash).await?)?);
        }
        let sealed = carried.read(&hash).await?;
        let file = key.open(&sealed)?;
        // The file has been read all the same if there is no room to keep it. The carrier keeps its copy too, and
        // gives that back to a daemon which has lost it.
        let _ = kept.add(Cursor::new(&sealed), UNKNOWN_TYPE).await;
        Ok(file)
    }

    /// Deletes an attached file here and on the daemons. Devices that have read it keep it. The document is not changed.
    ///
    /// # Errors
    /// As for [`attach`](Self::attach).
    pub async fn delete_attachment(&self, doc: &DocId, attachment: &Attachment) -> Result<(), Error> {
        self.keyring().check_writer()?;
        let (hash, kept) = (self.hash_in(doc, attachment)?, self.kept(doc));
        self.carried(doc)?.delete(&hash).await?;
        if kept.list().await?.iter().any(|file| file.hash == hash) {
            kept.delete(&hash).await?;
        }
        Ok(())
    }

    fn hash_in(&self, doc: &DocId, attachment: &Attachment) -> Result<FileHash, Error> {
        if attachment.of != self.carrier_of(doc)?.0.to_string() {
            return Err(Error::ForeignAttachment);
        }
        attachment.hash.parse().map_err(|_| VaultError::BadFile.into())
    }

    fn carried(&self, doc: &DocId) -> Result<Attachments, Error> {
        Ok(self.0.carriers.client().attachments(&self.carrier_of(doc)?.1))
    }

    /// The encrypted files that this device has added or read, where no daemon can delete them.
    fn kept(&self, doc: &DocId) -> Attachments {
        self.0.plain.documents().attachments(doc)
    }
}
