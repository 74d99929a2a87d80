//! [`LeaseError`].

use sync_daemon_store::error::PeerError;
use thiserror::Error;

use super::Lease;

/// A call about a lease failed. Nothing has changed, except perhaps after [`Unavailable`](Self::Unavailable).
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum LeaseError {
    /// Another holder has the lease.
    #[error("the lease is held by {:?} for another {:.1} s", .0.holder, .0.remaining.as_secs_f64())]
    Held(Lease),
    /// The lease is not held under this fencing number.
    #[error("the lease has expired, was released, or has another fencing number")]
    Lost,
    /// The name, the holder or the time limit is not valid.
    #[error("{0}")]
    Invalid(String),
    /// No daemon decides.
    #[error("{0}")]
    NoDecider(String),
    /// The deciding daemon keeps nothing on disk, so its fencing numbers would repeat after a restart.
    #[error("leases need a data directory or a database, but the deciding daemon has neither")]
    NoStore,
    /// The daemon has refused the request for another reason, such as the access token.
    #[error("{reason}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The daemon's explanation.
        reason: String,
    },
    /// The decider or its store did not answer. The call may have taken effect, and can be repeated.
    #[error("{0}")]
    Unavailable(String),
    /// This peer has been shut down.
    #[error("the peer has been shut down")]
    Stopped,
}

impl From<PeerError> for LeaseError {
    fn from(error: PeerError) -> Self {
        match error {
            PeerError::NoStore => LeaseError::NoStore,
            PeerError::Stopped => LeaseError::Stopped,
            error => LeaseError::Unavailable(error.to_string()),
        }
    }
}
