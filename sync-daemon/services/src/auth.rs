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
pub mod revocations;
mod ring_backend;
mod text_file;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crdt::sync::Access;
use sync_daemon_engine::access::{Granted, Withdrawable};
use sync_daemon_engine::wire::{Code, Refusal};
use sync_daemon_store::error::StartError;
use sync_daemon_store::{platform, reserved};
use thiserror::Error;

pub use authenticator::Authenticator;
pub use grant::{BadGrant, Grant, Rights};
use key_set::PublicKey;
use keys::KeyId;
pub use keys::{BadKeys, Keys};
pub use options::{AuthOptions, Jwks};
pub use text_file::read_text;

/// The maximum length of a token, in bytes. It must fit into the headers of a request.
pub const MAX_TOKEN: usize = 8 << 10;

/// Why an access token was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum Denied {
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
    pub fn cause(self) -> &'static str {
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

/// The key that has signed a token.
#[derive(Clone, Debug)]
enum Signer {
    /// The daemon's keys, and the id of one of them.
    Shared(Keys, KeyId),
    Provider(Arc<PublicKey>),
}

impl Withdrawable for Signer {
    fn is_withdrawn(&self) -> bool {
        match self {
            Signer::Shared(keys, id) => !keys.contains(id),
            Signer::Provider(key) => key.is_removed(),
        }
    }
}

/// The permissions in claims that are authentic, if they are valid now.
fn permissions(
    grant: &Grant,
    rights: Rights,
    leeway: Duration,
    signer: Option<Signer>,
) -> Result<Granted, Denied> {
    let access = grant.access().map_err(|_| Denied::Grant)?;
    let access =
        Access { read: reserved::extend(&access.read), write: reserved::extend(&access.write), ..access };
    let ms = |seconds: u64| seconds.saturating_mul(1_000);
    let leeway = leeway.as_millis() as u64;
    if grant.nbf.is_some_and(|from| ms(from).saturating_sub(leeway) > platform::wall_clock_ms()) {
        return Err(Denied::Early);
    }
    let expires_at = grant.exp.map(|exp| ms(exp).saturating_add(leeway));
    let granted = Granted::new(access, grant.sub.as_deref().map(Into::into), expires_at);
    let granted =
        signer.into_iter().fold(granted.with_rights(rights.admin, rights.metrics), Granted::depending_on);
    if granted.has_expired() { Err(Denied::Expired) } else { Ok(granted) }
}

impl From<Denied> for Refusal {
    fn from(denied: Denied) -> Self {
        match denied {
            Denied::Expired | Denied::Early => Code::Expired.because(denied),
            Denied::Unavailable | Denied::UnknownKey => Code::Retry.because(denied),
            _ => Code::Unauthorized.because(denied),
        }
    }
}

/// The error for a setting, named by its flag, that cannot be used.
fn invalid(flag: &str, cause: impl fmt::Display) -> StartError {
    StartError::Auth { reason: format!("cannot use {flag}: {cause}") }
}
