//! [`AttachmentError`].

use sync_daemon_store::error::PeerError;
use thiserror::Error;

/// A call on [`Attachments`](super::Attachments) has failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AttachmentError {
    /// The document's name does not allow attachments.
    #[error("a document whose name has more than 512 bytes or contains U+FDD0 cannot have attachments")]
    Name,
    /// A text is not a hash.
    #[error("the hash of an attachment must be a SHA-256 in 64 lower-case hexadecimal digits")]
    Hash,
    /// The media type is not valid.
    #[error(
        "a media type must have the form type/subtype, with optional parameters, in at most 255 characters"
    )]
    MediaType,
    /// The file has more than 1 GiB.
    #[error("an attachment can have at most 1 GiB")]
    TooLarge,
    /// The file did not have the expected hash, for example because it changed while it was read. Nothing is attached.
    #[error("the file does not have the expected hash; it was not attached")]
    HashMismatch,
    /// This peer knows no attachment with that hash.
    #[error("the document has no attachment with this hash")]
    NotFound,
    /// This peer has only a part of the attachment.
    #[error("only {stored} of the attachment's {size} bytes have arrived")]
    Incomplete {
        /// How many bytes it has.
        stored: u64,
        /// The size of the file.
        size: u64,
    },
    /// The attachment was deleted.
    #[error("the attachment was deleted")]
    Deleted,
    /// The attachment's document was deleted.
    #[error("the document was deleted, and its attachments with it")]
    DocumentDeleted,
    /// What is stored is not the file that the hash names.
    #[error("the stored attachment does not match its hash; delete it, and attach the file again")]
    Damaged,
    /// The file could not be read, or the sink not written.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The peer, its store or its daemons have failed or refused.
    #[error(transparent)]
    Peer(#[from] PeerError),
}
