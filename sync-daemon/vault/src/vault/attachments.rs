//! The methods of [`Vault`] for attachments, which are those of the carrier after encryption.

use std::fmt;
use std::io::Cursor;

use crdt::sync::DocId;
use crdt_vault::{FileKey, VaultError};
use serde::{Deserialize, Serialize};
use sync_daemon_client::{AttachmentError, FileHash};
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
}

impl fmt::Debug for Attachment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attachment").field("hash", &self.hash).finish_non_exhaustive()
    }
}

impl Attachment {
    fn file_hash(&self) -> Result<FileHash, Error> {
        self.hash.parse().map_err(|_| VaultError::BadFile.into())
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
        let (files, key) = (self.files_of(doc)?, FileKey::generate(&mut random));
        let hash = files.add(Cursor::new(key.seal(file)), UNKNOWN_TYPE).await?.hash.to_string();
        Ok(Attachment { hash, size: file.len() as u64, media_type: media_type.to_owned(), key: key.reveal() })
    }

    /// Reads an attached file, and downloads it first if need be. It waits while no daemon can deliver the file.
    ///
    /// # Errors
    /// [`Error::Attachment`]; [`VaultError::BadFile`].
    pub async fn attachment(&self, doc: &DocId, attachment: &Attachment) -> Result<Vec<u8>, Error> {
        let key: FileKey = attachment.key.parse()?;
        Ok(key.open(&self.files_of(doc)?.read(&attachment.file_hash()?).await?)?)
    }

    /// Deletes an attached file everywhere. The document is not changed.
    ///
    /// # Errors
    /// As for [`attach`](Self::attach).
    pub async fn delete_attachment(&self, doc: &DocId, attachment: &Attachment) -> Result<(), Error> {
        self.keyring().check_writer()?;
        Ok(self.files_of(doc)?.delete(&attachment.file_hash()?).await?)
    }

    fn files_of(&self, doc: &DocId) -> Result<sync_daemon_client::Attachments, Error> {
        Ok(self.0.carriers.client().attachments(&self.carrier_of(doc)?.1))
    }
}
