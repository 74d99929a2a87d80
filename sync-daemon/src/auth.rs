//! Authentication and authorization.
//!
//! The [`Authenticator`] turns a client's token or cookies into [`Granted`], the permissions that its connection holds until
//! they expire or are revoked. It has three ways to do so, which can be combined:
//!
//! | credentials | checked by | with |
//! |---|---|---|
//! | a JSON Web Token (RFC 7519) signed with a shared secret | `keys` | `key_file`, `grant` |
//! | a token of an identity provider | `provider` | `key_cache`, `key_set`, `mapping` |
//! | any other token, or cookies | `backend`, which asks the app | `endpoint` |
//!
//! [`revocations`] apply to all three.

mod authenticator;
mod backend;
mod endpoint;
mod grant;
mod key_cache;
mod key_file;
mod key_set;
mod keys;
mod mapping;
mod options;
mod provider;
pub(crate) mod revocations;
mod ring_backend;
mod text_file;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crdt::sync::{Access, Interest};
use thiserror::Error;

use crate::error::StartError;
use crate::platform;
pub(crate) use authenticator::Authenticator;
pub use grant::{BadGrant, Grant, Rights};
use key_set::PublicKey;
use keys::KeyId;
pub use keys::{BadKeys, Keys};
pub use options::{AuthOptions, Jwks};
use revocations::Holder;
pub use text_file::read_text;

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
    /// The identity provider may have added the key since it was last asked, a moment ago. The client should try again.
    #[error("the access token is not signed by a key that this daemon knows at the moment")]
    UnknownKey,
}

impl Denied {
    /// A short name for logs and metrics.
    pub(crate) fn cause(self) -> &'static str {
        match self {
            Denied::NoToken => "no_token",
            Denied::Unknown | Denied::UnknownKey => "bad_signature",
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
    signer: Option<Signer>,
    holder: Option<Arc<Holder>>,
}

/// The key that has signed a token.
#[derive(Clone, Debug)]
enum Signer {
    /// The daemon's keys, and the id of one of them.
    Shared(Keys, KeyId),
    Provider(Arc<PublicKey>),
}

impl Signer {
    fn is_removed(&self) -> bool {
        match self {
            Signer::Shared(keys, id) => !keys.contains(id),
            Signer::Provider(key) => key.is_removed(),
        }
    }
}

impl Granted {
    /// The permissions in claims that are authentic, if they are valid now.
    fn new(grant: &Grant, rights: Rights, leeway: Duration, signer: Option<Signer>) -> Result<Self, Denied> {
        let access = grant.access().map_err(|_| Denied::Grant)?;
        let (ms, leeway) = (|seconds: u64| seconds.saturating_mul(1_000), leeway.as_millis() as u64);
        if grant.nbf.is_some_and(|from| ms(from).saturating_sub(leeway) > platform::wall_clock_ms()) {
            return Err(Denied::Early);
        }
        let subject = grant.sub.as_deref().map(Into::into);
        let expires_at = grant.exp.map(|exp| ms(exp).saturating_add(leeway));
        let granted = Granted { access, subject, rights, expires_at, signer, holder: None };
        if granted.has_expired() { Err(Denied::Expired) } else { Ok(granted) }
    }

    pub(crate) fn everything() -> Self {
        Granted { access: Access::everything(), rights: Rights::ADMIN, ..Granted::default() }
    }

    /// The user that the token names.
    pub(crate) fn subject(&self) -> Option<&Arc<str>> {
        self.subject.as_ref()
    }

    /// When the token expires, in milliseconds since 1970.
    pub(crate) fn expires_at(&self) -> Option<u64> {
        self.expires_at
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

    /// Whether the token has expired, it or its user has been revoked, or the key that signed it has been removed.
    pub(crate) fn has_expired(&self) -> bool {
        self.expires_at.is_some_and(|at| at <= platform::wall_clock_ms())
            || self.signer.as_ref().is_some_and(Signer::is_removed)
            || self.holder.as_deref().is_some_and(Holder::is_revoked)
    }
}

/// The error for a setting, named by its flag, that cannot be used.
fn invalid(flag: &str, cause: impl fmt::Display) -> StartError {
    StartError::Auth { reason: format!("cannot use {flag}: {cause}") }
}

/// A name for a text that does not reveal it.
pub(crate) fn fingerprint(text: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    format!("sha256:{}", data_encoding::HEXLOWER.encode(hash.as_ref()))
}
