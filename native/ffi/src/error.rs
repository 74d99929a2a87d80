//! [`RawError`]: why a call has failed, as a kind that an app can act on and a sentence that it can show.

use std::error::Error;
use std::fmt::{Display, Write};

use crdt::doc::{MoveError, ValueError, ValueErrorKind};
use crdt::sync::{BadDocId, ForgetError, OpenError};
use sync_daemon_client::{
    AttachmentError, DroppedEdits, HandleError, LogOutError, PeerError, StartError, UserError,
};

pub(crate) type Result<T> = std::result::Result<T, RawError>;

/// The error of every call.
#[derive(Debug, thiserror::Error, uniffi::Error)]
pub enum RawError {
    /// UniFFI passes errors only as enums.
    #[error("{reason}")]
    Failed {
        /// What an app can do about it.
        kind: RawErrorKind,
        /// The cause, in English.
        reason: String,
    },
}

/// The kinds of errors that each language tells apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, uniffi::Enum)]
pub enum RawErrorKind {
    /// An argument, a value or the shape is wrong.
    Invalid,
    /// The record, key or attachment is not there.
    NotFound,
    /// The document has been deleted.
    Deleted,
    /// The document exists already.
    Exists,
    /// Something else is using the directory or the document, or the call would lose edits.
    Busy,
    /// The daemon does not take the edits.
    Refused,
    /// A file cannot be read or written.
    Storage,
    /// The client, the document or the field has been closed, or belongs to another process.
    Closed,
    /// The caller has stopped waiting.
    Cancelled,
    /// None of the above, such as a fault of this library.
    Other,
}

use RawErrorKind::{Busy, Closed, Deleted, Exists, Invalid, NotFound, Other, Refused, Storage};

impl RawErrorKind {
    pub(crate) fn because(self, reason: impl Display) -> RawError {
        RawError::Failed { kind: self, reason: reason.to_string() }
    }

    /// The other languages get one string, so it names all causes.
    fn caused_by(self, error: &dyn Error) -> RawError {
        let mut reason = error.to_string();
        let mut next = error.source();
        while let Some(cause) = next {
            let _ = write!(reason, ": {cause}");
            next = cause.source();
        }
        self.because(reason)
    }
}

impl From<PeerError> for RawError {
    fn from(error: PeerError) -> Self {
        let kind = match &error {
            PeerError::Stopped => return Closed.because("the client has been closed; nothing was done"),
            PeerError::Open(OpenError::Deleted) | PeerError::PrefixDeleted { .. } => Deleted,
            PeerError::NameInUse => Exists,
            PeerError::Forget(ForgetError::Busy | ForgetError::Subscribed | ForgetError::Unsynced) => Busy,
            PeerError::NotCarried { .. }
            | PeerError::ReadOnly { .. }
            | PeerError::Incompatible
            | PeerError::DeletionConflict
            | PeerError::Refused { .. } => Refused,
            PeerError::Store(_) | PeerError::Open(OpenError::Lost) => Storage,
            PeerError::Edit(_)
            | PeerError::OtherKind
            | PeerError::Open(OpenError::OtherKind(_) | OpenError::AmbiguousName)
            | PeerError::TooManyInterests
            | PeerError::NameTooLong => Invalid,
            _ => Other,
        };
        kind.caused_by(&error)
    }
}

impl From<HandleError> for RawError {
    fn from(error: HandleError) -> Self {
        let kind = match error {
            HandleError::Peer(error) => return error.into(),
            HandleError::Value(error) => return error.into(),
            HandleError::Unreadable(_) => Deleted,
            HandleError::Exists => Exists,
            HandleError::FieldGone => NotFound,
            HandleError::NoField { .. } | HandleError::Position { .. } | HandleError::Presence(_) => Invalid,
            _ => Other,
        };
        kind.caused_by(&error)
    }
}

impl From<AttachmentError> for RawError {
    fn from(error: AttachmentError) -> Self {
        let kind = match error {
            AttachmentError::Peer(error) => return error.into(),
            AttachmentError::NotFound | AttachmentError::Deleted => NotFound,
            AttachmentError::DocumentDeleted => Deleted,
            AttachmentError::Io(_) | AttachmentError::Damaged | AttachmentError::HashMismatch => Storage,
            AttachmentError::Name
            | AttachmentError::Hash
            | AttachmentError::MediaType
            | AttachmentError::TooLarge => Invalid,
            _ => Other,
        };
        kind.caused_by(&error)
    }
}

impl From<StartError> for RawError {
    fn from(error: StartError) -> Self {
        let kind = match &error {
            StartError::InUse { path } => {
                return Busy
                    .because(format_args!("another client is using the directory {}", path.display()));
            }
            StartError::DataDir { .. } | StartError::Store { .. } => Storage,
            _ => Invalid,
        };
        kind.caused_by(&error)
    }
}

impl From<UserError> for RawError {
    fn from(error: UserError) -> Self {
        let kind = match &error {
            UserError::DataDir { .. } => Storage,
            UserError::Ended => Closed,
            _ => Invalid,
        };
        kind.caused_by(&error)
    }
}

impl From<LogOutError> for RawError {
    fn from(error: LogOutError) -> Self {
        match error {
            LogOutError::Peer(error) => error.into(),
            LogOutError::User(error) => error.into(),
            unsent => Busy.because(unsent),
        }
    }
}

impl From<ValueError> for RawError {
    fn from(error: ValueError) -> Self {
        let kind = if matches!(error.kind(), ValueErrorKind::NotFound) { NotFound } else { Invalid };
        kind.caused_by(&error)
    }
}

impl From<MoveError> for RawError {
    fn from(error: MoveError) -> Self {
        NotFound.caused_by(&error)
    }
}

impl From<DroppedEdits> for RawError {
    fn from(error: DroppedEdits) -> Self {
        Storage.caused_by(&error)
    }
}

impl From<BadDocId> for RawError {
    fn from(error: BadDocId) -> Self {
        Invalid.caused_by(&error)
    }
}

impl From<serde_json::Error> for RawError {
    fn from(error: serde_json::Error) -> Self {
        Invalid.caused_by(&error)
    }
}
