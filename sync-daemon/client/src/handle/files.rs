//! The attachments of a [`Handle`], and [`AttachmentRef`], which a document stores for each.

use std::io::Cursor;
use std::mem::DropGuard;
use std::path::Path;

use serde::{Deserialize, Serialize};
use sync_daemon_engine::attachments::{Attachment, AttachmentError, Attachments, FileHash};
use sync_daemon_store::platform::{self, private, runtime};
use tokio::fs::{File, OpenOptions};

use super::Handle;
use crate::options::Content;

/// The reference to an attached file, in the form that the npm package reads and writes. Make it a field of your struct.
///
/// It is written as a whole, so concurrent writes never give the hash of one file the type of another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "$crdt::atomic", expecting = "a reference to an attachment")]
pub struct AttachmentRef {
    /// The SHA-256 of the file.
    pub hash: FileHash,
    /// Its size in bytes.
    pub size: u64,
    /// Its media type, such as `image/png`. The sender has chosen it.
    #[serde(rename = "type")]
    pub media_type: String,
    /// The npm package names the copy that it has uploaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    copy: Option<String>,
}

impl From<Attachment> for AttachmentRef {
    fn from(Attachment { hash, size, media_type, .. }: Attachment) -> Self {
        AttachmentRef { hash, size, media_type, copy: None }
    }
}

impl<T: Content> Handle<T> {
    /// Attaches bytes to the document, and returns the reference to write into it. This works offline: the call returns once
    /// they are on this device's disk, and they are sent in the background.
    ///
    /// # Errors
    /// Those of [`Attachments::add`].
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// let photo = note.attach(b"<svg/>", "image/svg+xml").await?;
    /// note.now().update(|note| Ok(note.photo = Some(photo)))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn attach(&self, bytes: &[u8], media_type: &str) -> Result<AttachmentRef, AttachmentError> {
        let attachment = self.attachments().add(Cursor::new(bytes), media_type).await?;
        Ok(self.track_upload(attachment).await)
    }

    /// Like [`attach`](Self::attach), for a file of up to 1 GiB, which is not read into memory as a whole.
    ///
    /// # Errors
    /// Those of [`Attachments::add`].
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// # let path = dir.path().join("map.svg");
    /// # std::fs::write(&path, "<svg/>")?;
    /// assert_eq!(note.attach_file(&path, "image/svg+xml").await?.size, 6);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn attach_file(&self, path: &Path, media_type: &str) -> Result<AttachmentRef, AttachmentError> {
        let add = async { self.attachments().add(File::open(path).await?, media_type).await };
        let attachment = runtime::enter(add).await?;
        Ok(self.track_upload(attachment).await)
    }

    /// Makes the status say "unsent" until a daemon has the attachment.
    async fn track_upload(&self, attachment: Attachment) -> AttachmentRef {
        // A shutdown just now must not turn a file that was attached into an error.
        let _ = self.binding().refresh_uploads().await;
        attachment.into()
    }

    /// The bytes of an attachment. It waits while they have not arrived, even offline.
    ///
    /// # Errors
    /// Those of [`Attachments::read`].
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// let photo = note.attach(b"<svg/>", "image/svg+xml").await?;
    /// assert_eq!(note.attachment(&photo).await?, b"<svg/>");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn attachment(&self, reference: &AttachmentRef) -> Result<Vec<u8>, AttachmentError> {
        self.attachments().read(&reference.hash).await
    }

    /// Like [`attachment`](Self::attachment), but writes a file. That appears, or replaces an older one, only when it is complete.
    /// On Unix, only its owner can read it.
    ///
    /// # Errors
    /// Those of [`Attachments::read_into`].
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// # let path = dir.path().join("map.svg");
    /// let photo = note.attach(b"<svg/>", "image/svg+xml").await?;
    /// note.download(&photo, &path).await?;
    /// assert_eq!(std::fs::read(&path)?, b"<svg/>");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn download(&self, reference: &AttachmentRef, to: &Path) -> Result<(), AttachmentError> {
        let partial = to.with_file_name(format!(".{:016x}.part", platform::new_number()));
        // A download that fails or is cancelled leaves no file. A complete one has another name by then.
        let partial = DropGuard::new(partial, |path| _ = std::fs::remove_file(path));
        let download = async {
            let mut file =
                OpenOptions::from(private::options()).write(true).create_new(true).open(&*partial).await?;
            self.attachments().read_into(&reference.hash, &mut file).await?;
            file.sync_all().await?;
            Ok(tokio::fs::rename(&*partial, to).await?)
        };
        runtime::enter(download).await
    }

    /// The other calls on the document's attachments, such as listing and deleting them.
    ///
    /// ```
    #[doc = include_str!("../doctest.txt")]
    /// let photo = note.attach(b"<svg/>", "image/svg+xml").await?;
    /// note.attachments().delete(&photo.hash).await?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn attachments(&self) -> Attachments {
        self.shared.engine.documents_by_name().attachments(self.binding().name())
    }
}
