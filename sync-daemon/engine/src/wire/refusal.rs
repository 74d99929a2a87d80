//! [`Refusal`]: why the daemon ends a connection or a document on it, and whether the client should try again.

use std::fmt;

use crdt::sync::{Kind, OpenError};
use sync_daemon_store::error::PeerError;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use crate::access::Granted;
use crate::quota::{Exceeded, Limit};

/// The code of a close frame. y-websocket stops reconnecting after a code from 4400 to 4499, and retries after all others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u16)]
pub enum Code {
    /// The daemon is stopping.
    Stopping = 1001,
    /// Any other condition that may pass.
    Retry = 1008,
    /// There is no room for the connection or for a message of this length now, or not before the client has shown a token.
    NoRoom = 1013,
    /// A document name or a message is not valid.
    Invalid = 4400,
    /// The access token is missing or not valid.
    Unauthorized = 4401,
    /// The access token does not allow the document.
    Forbidden = 4403,
    /// The document is of another kind.
    OtherKind = 4409,
    /// The document was deleted.
    Deleted = 4410,
    /// A message or a document exceeds a limit.
    OverLimit = 4413,
    /// The client speaks a protocol, or a version of one, that its path does not serve.
    Unsupported = 4415,
    /// This daemon does not carry the document.
    NotCarried = 4421,
    /// The access token is not valid at this time; the app can get another one.
    Expired = 4501,
}

impl Code {
    /// A refusal with this code.
    pub fn because(self, reason: impl fmt::Display) -> Refusal {
        Refusal { code: self, reason: reason.to_string() }
    }
}

impl From<Code> for CloseCode {
    fn from(code: Code) -> Self {
        (code as u16).into()
    }
}

/// What a client is told when the daemon ends its connection, or one of its documents.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal {
    code: Code,
    reason: String,
}

impl Refusal {
    /// What clients are told when the daemon shuts down.
    pub fn stopping() -> Self {
        Code::Stopping.because("the daemon is stopping")
    }

    /// The refusal for a client whose permissions have ended.
    pub fn expired(granted: &Granted) -> Self {
        Code::Expired.because(match granted.needs_new_answer() {
            true => "the permissions have to be checked again; reconnect",
            false => "the access token has expired or was revoked",
        })
    }

    /// The refusal for a Yjs client whose document turns out to be of this kind.
    pub fn not_yjs(kind: Kind) -> Self {
        match kind {
            Kind::DELETED => Code::Deleted.because("the document was deleted"),
            Kind::DOC | Kind::AUTOMERGE | Kind::TYPED => {
                Code::OtherKind.because("it is not a Yjs document here")
            }
            // The store reports an unknown kind for a document that it cannot read.
            _ => Code::Retry.because("the document cannot be read at the moment"),
        }
    }

    /// The kind of refusal, from which follows whether to try again.
    pub fn code(&self) -> Code {
        self.code
    }

    /// The explanation for people to read.
    pub fn reason(&self) -> &str {
        &self.reason
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

impl From<Exceeded> for Refusal {
    fn from(exceeded: Exceeded) -> Self {
        let code = match exceeded.limit {
            Limit::Connections => Code::NoRoom,
            Limit::Documents | Limit::Bytes | Limit::Edits | Limit::Mirrored => Code::OverLimit,
        };
        code.because(exceeded)
    }
}

/// An error without a code of its own, such as a failed write to the socket, lets the client retry.
impl From<String> for Refusal {
    fn from(reason: String) -> Self {
        Refusal { code: Code::Retry, reason }
    }
}

impl From<OpenError> for Refusal {
    fn from(error: OpenError) -> Self {
        let code = match error {
            OpenError::Deleted => Code::Deleted,
            OpenError::OtherKind(kind) => Refusal::not_yjs(kind).code,
            OpenError::NotCarried => Code::NotCarried,
            OpenError::AmbiguousName => Code::Invalid,
            OpenError::TooManyWriters => Code::OverLimit,
            _ => Code::Retry,
        };
        code.because(error)
    }
}

impl From<PeerError> for Refusal {
    fn from(error: PeerError) -> Self {
        match error {
            PeerError::Stopped => Refusal::stopping(),
            PeerError::Open(error) => error.into(),
            error => Code::Retry.because(error),
        }
    }
}
