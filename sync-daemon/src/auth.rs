//! Authentication and authorization with access tokens.
//!
//! An access token is a JSON Web Token (RFC 7519) signed with HMAC-SHA-256, for which every language has a
//! library. An app's backend authenticates its users in any way it likes, and issues tokens to them.
//! [`Keys`] verifies the signature, the claims are a [`Grant`], and a connection holds the result as
//! [`Granted`].

mod authenticator;
mod grant;
mod key_file;
mod keys;

use std::fmt;
use std::sync::Arc;

use crdt::sync::{Access, Interest};
use thiserror::Error;

use crate::platform;
pub use authenticator::AuthOptions;
pub(crate) use authenticator::Authenticator;
pub use grant::{BadGrant, Grant, Rights};
use keys::KeyId;
pub use keys::{BadKeys, Keys};

/// The maximum length of a token, in bytes. It must fit into the headers of a request.
pub(crate) const MAX_TOKEN: usize = 8 << 10;

/// An access token. Anyone who has it may do what it allows, so `Debug` does not show it.
///
/// ```
/// use sync_daemon::AccessToken;
/// let token = AccessToken::from("a.b.c");
/// assert_eq!(format!("{token:?} {token}"), "AccessToken(…) a.b.c");
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct AccessToken(String);

impl From<&str> for AccessToken {
    fn from(text: &str) -> Self {
        AccessToken(text.trim().to_owned())
    }
}

impl fmt::Display for AccessToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for AccessToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AccessToken(…)")
    }
}

/// Why an access token was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub(crate) enum Denied {
    #[error("an access token is required")]
    NoToken,
    #[error("the access token is not signed by any of this daemon's keys")]
    Unknown,
    #[error("the access token has expired")]
    Expired,
    #[error("the access token is not valid yet")]
    Early,
    #[error("the access token has invalid claims")]
    Grant,
    #[error("the access token has an exp or nbf claim that is not a number")]
    Time,
    #[error("the access token has an aud claim, but this daemon runs without --audience")]
    NoAudience,
    #[error("the access token's aud claim does not name this daemon's audience")]
    OtherAudience,
    #[error("the access token's iss claim does not name this daemon's issuer")]
    OtherIssuer,
    #[error("the access token or its user has been revoked")]
    Revoked,
    #[error("the app's backend has refused these credentials")]
    Backend,
    /// The identity provider or the app's backend did not answer. The client should try again.
    #[error("the credentials cannot be checked at the moment; try again later")]
    Unavailable,
}

impl Denied {
    /// A short name for logs and metrics.
    pub(crate) fn cause(self) -> &'static str {
        match self {
            Denied::NoToken => "no_token",
            Denied::Unknown => "bad_signature",
            Denied::Expired => "expired",
            Denied::Early => "not_yet_valid",
            Denied::Grant | Denied::Time => "bad_claims",
            Denied::NoAudience | Denied::OtherAudience => "audience",
            Denied::OtherIssuer => "issuer",
            Denied::Revoked => "revoked",
            Denied::Backend => "backend",
            Denied::Unavailable => "auth_unavailable",
        }
    }
}

/// The permissions of a connection, and what ends them. The default allows nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Granted {
    pub(crate) access: Access,
    /// The `sub` claim.
    subject: Option<Arc<str>>,
    rights: Rights,
    /// Milliseconds since 1970.
    expires_at: Option<u64>,
    /// The daemon's keys, and the id of the one that signed the token.
    signed_by: Option<(Keys, KeyId)>,
}

impl Granted {
    pub(crate) fn everything() -> Self {
        Granted { access: Access::everything(), rights: Rights::ADMIN, ..Granted::default() }
    }

    /// The user that the token names.
    pub(crate) fn subject(&self) -> Option<&Arc<str>> {
        self.subject.as_ref()
    }

    /// Whether the holder may operate the daemon: take backups, change peers and revoke tokens.
    pub(crate) fn is_admin(&self) -> bool {
        self.rights.admin
    }

    /// Whether the holder may see the daemon's status, which names documents, peers and clients.
    pub(crate) fn may_read_status(&self) -> bool {
        self.rights.admin || self.access.readable().includes_all(&Interest::everything())
    }

    pub(crate) fn may_read_metrics(&self) -> bool {
        self.rights.metrics || self.may_read_status()
    }

    /// Allows everything until this time, in milliseconds since 1970.
    #[cfg(test)]
    pub(crate) fn until(expires_at: u64) -> Self {
        Granted { expires_at: Some(expires_at), ..Self::everything() }
    }

    /// Whether the token has expired, or the key that signed it has been removed.
    pub(crate) fn has_expired(&self) -> bool {
        self.expires_at.is_some_and(|at| at <= platform::wall_clock_ms())
            || self.signed_by.as_ref().is_some_and(|(keys, id)| !keys.contains(id))
    }
}
