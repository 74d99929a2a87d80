//! [`HandleError`]: why a call on an open document has failed.

use crdt::doc::ValueError;
use sync_daemon_store::internal::error::PeerError;

/// Any error with which a closure aborts an update.
pub type Abort = Box<dyn std::error::Error + Send + Sync>;

/// Why a call on a [`Handle`](crate::Handle) has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HandleError {
    /// The client has failed, as the error describes.
    #[error(transparent)]
    Peer(#[from] PeerError),
    /// The document, the shape and the app's type do not fit together. Nothing was written.
    #[error(transparent)]
    Value(#[from] ValueError),
    /// The app's closure returned this error. Nothing was written.
    #[error(transparent)]
    Aborted(Abort),
    /// There is no content to read, as when the document was deleted before it was opened.
    #[error("the document cannot be read: {0}")]
    Unreadable(String),
    /// The document has a handle of another type.
    #[error("the document is already open as another type")]
    OpenAsOtherType,
}
