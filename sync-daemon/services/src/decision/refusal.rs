//! [`Refusal`]: why a write has no receipt.

use crdt::sync::OpenError;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::quota::Exceeded;
use sync_daemon_store::error::PeerError;

use crate::command::CommandError;
use crate::content::json::{JsonError, JsonErrorKind};
use crate::content::native::NativeError;
use crate::versions::VersionError;

/// Why a write was not made, or is not known to be.
#[derive(Debug)]
pub enum Refusal {
    /// The document does not exist.
    NotFound,
    /// The document was deleted.
    Deleted,
    /// A precondition does not hold, for this reason.
    OtherVersion(&'static str),
    /// This daemon does not have the version that the writer has read.
    UnknownBase,
    /// The database has not said in time whether it has that version.
    BaseUnavailable,
    /// Other daemons may have the document, and have not sent it yet.
    CatchingUp,
    /// The idempotency key was used for another request.
    KeyReused,
    /// The writer's rights were taken away while it waited.
    Withdrawn,
    /// A quota does not allow the write.
    OverQuota(Exceeded),
    /// The JSON edit does not fit the document.
    Json(JsonError),
    /// The native update does not fit the document.
    Native(NativeError),
    /// The command does not fit the document.
    Command(CommandError),
    /// The saved version does not fit the document.
    Restore(VersionError),
    /// The peer or its store has refused the write, or has failed.
    Peer(PeerError),
    /// The database has not decided in time, so the write may still be made. Has the reason of an outage.
    Undecided(Option<String>),
}

/// What a refusal rests on, which says how it is confirmed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cause {
    /// Exactly this state of the document, as with a failed `test` of a JSON patch.
    State,
    /// Something that later edits do not undo, such as a deletion.
    Lasting,
    /// This daemon has not found the document.
    Absence,
    /// The request itself, or the rights and quotas of its client.
    Request,
    /// The daemon cannot do the work at the moment.
    Daemon,
}

impl Refusal {
    /// The refusal of a write that the database has not decided in time.
    pub fn undecided(documents: &Documents) -> Self {
        Refusal::Undecided(documents.store().outage())
    }

    pub(super) fn cause(&self) -> Cause {
        match self {
            Refusal::OtherVersion(_) | Refusal::Deleted => Cause::Lasting,
            Refusal::NotFound => Cause::Absence,
            Refusal::UnknownBase => Cause::State,
            Refusal::KeyReused | Refusal::Withdrawn | Refusal::OverQuota(_) => Cause::Request,
            Refusal::Command(_) | Refusal::Restore(_) => Cause::Request,
            Refusal::BaseUnavailable | Refusal::CatchingUp | Refusal::Undecided(_) => Cause::Daemon,
            Refusal::Json(error) => json_cause(error.kind()),
            Refusal::Native(error) => native_cause(error),
            Refusal::Peer(error) => peer_cause(error),
        }
    }
}

impl From<PeerError> for Refusal {
    fn from(error: PeerError) -> Self {
        Refusal::Peer(error)
    }
}

fn json_cause(kind: JsonErrorKind) -> Cause {
    use JsonErrorKind::*;
    match kind {
        TestFailed | PathNotFound | UnsupportedKind | Conflict | UnknownBase => Cause::State,
        Malformed | InvalidValue | TooDeep | TooLarge => Cause::Request,
    }
}

fn native_cause(error: &NativeError) -> Cause {
    use NativeError::*;
    match error {
        UnsupportedKind(_) | MissingDependencies | Conflict(_) | ClockSkew => Cause::State,
        Invalid { .. } | ForeignAuthor(_) | OverLimit(_) => Cause::Request,
    }
}

fn peer_cause(error: &PeerError) -> Cause {
    match error {
        PeerError::Fenced | PeerError::Open(OpenError::Deleted) => Cause::Lasting,
        PeerError::Open(OpenError::Lost | OpenError::UnknownKind(_) | OpenError::OtherKind(_)) => {
            Cause::State
        }
        PeerError::OtherKind | PeerError::NameInUse => Cause::State,
        PeerError::Open(OpenError::NotCarried | OpenError::TooMany | OpenError::TooManyWriters) => {
            Cause::Request
        }
        PeerError::Open(OpenError::AmbiguousName) => Cause::Request,
        PeerError::NameTooLong | PeerError::Mirrored | PeerError::Edit(_) => Cause::Request,
        _ => Cause::Daemon,
    }
}
