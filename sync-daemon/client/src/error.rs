//! Why a call on an open document, or a log-out, has failed.

use crdt::doc::ValueError;
use sync_daemon_engine::lane::driver::DirectError;
use sync_daemon_store::error::{PeerError, UserError};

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
    /// [`Client::create`](crate::Client::create) has found edits of the document. Nothing was written.
    #[error("the document exists already; open it instead")]
    Exists,
    /// A call that works at once was made inside a closure that edits or reads a document. Nothing was written.
    #[error("this call cannot be made inside a closure that has a document; make it before or afterwards")]
    Nested,
    /// A large change is being merged, and the client runs on this very thread, which therefore cannot wait. Nothing was written.
    #[error(
        "the document is busy, and the client's runtime has only this thread; use the call that is awaited"
    )]
    Busy,
    /// A text field cannot be opened at this path, for this reason.
    #[error("there is no text field at {path:?}: {reason}")]
    NoField {
        /// The path that the app has given.
        path: String,
        /// Why it leads to no text.
        reason: &'static str,
    },
    /// The record or the document of a text field has been deleted. The field keeps its last text, and works again if the record is
    /// restored.
    #[error("the record of the text field has been deleted")]
    FieldGone,
    /// A position is past the end of a field's text or inside a character, or a range ends before it starts. Nothing was written.
    #[error("position {position} does not fit the text, whose length is {len}, or is inside a character")]
    Position {
        /// The position, in the field's unit.
        position: usize,
        /// The length of the text, in the same unit.
        len: usize,
    },
    /// A state cannot be a presence, for this reason. The earlier one stays.
    #[error("the presence cannot be set: {0}")]
    Presence(String),
}

/// Why [`Client::log_out`](crate::Client::log_out) has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LogOutError {
    /// These documents have changes that exist only on this device. Nothing was removed, and the client keeps running.
    #[error("no daemon has the latest changes of {}; let them sync, or force the log-out to drop them", some_of(.0))]
    Unsent(Vec<String>),
    /// The client has stopped, or its store has failed. Nothing was removed.
    #[error(transparent)]
    Peer(#[from] PeerError),
    /// The data cannot be removed. The client has stopped.
    #[error(transparent)]
    User(#[from] UserError),
}

fn some_of(names: &[String]) -> String {
    const MAX_NAMED: usize = 10;
    names[..names.len().min(MAX_NAMED)].join(", ") + if names.len() > MAX_NAMED { " and others" } else { "" }
}

impl HandleError {
    pub(crate) fn of_direct_call(error: DirectError) -> Self {
        match error {
            DirectError::Nested => HandleError::Nested,
            DirectError::Busy => HandleError::Busy,
            DirectError::Peer(error) => HandleError::Peer(error),
        }
    }
}
