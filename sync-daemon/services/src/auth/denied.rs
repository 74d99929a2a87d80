//! [`Denied`]: why credentials were rejected.

use std::fmt;

use serde_json::Value;
use sync_daemon_engine::wire::{Code, Refusal};
use thiserror::Error;

/// How much of a value from a token a message quotes, in characters.
const MAX_QUOTED: usize = 100;

/// Why an access token was rejected. Close frames have room for 123 bytes, so a message starts with the received value.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum Denied {
    /// The daemon requires a token, and the client has sent none.
    #[error("an access token is required")]
    NoToken,
    /// The daemon has no authentication, and its operator has not chosen to serve other machines that way.
    #[error(
        "a proxy reports a remote client, and the daemon has no authentication: run it with --keys, or with --no-auth"
    )]
    Remote,
    /// None of the daemon's keys has signed it.
    #[error("the access token is not signed by any of this daemon's keys")]
    Unknown,
    /// The daemon has no key for this `alg`.
    #[error("the access token's alg is {0}, for which this daemon has no key")]
    Algorithm(Received),
    /// Its expiry time has passed.
    #[error("the access token has expired")]
    Expired,
    /// The time in its `nbf` claim is still to come.
    #[error("the access token is not valid yet")]
    Early,
    /// Its claims are invalid, for this reason.
    #[error("the access token has invalid claims: {0}")]
    Claims(String),
    /// Its `exp` or `nbf` claim has this value, which is not a number.
    #[error("the access token's exp or nbf claim is {0}, which is not a number")]
    Time(Received),
    /// It comes from an identity provider and lacks `exp`.
    #[error("the access token has no exp claim, which an identity provider's token needs")]
    NoExpiry,
    /// It reports a logout or a security event, and grants no access.
    #[error("this is a logout or security event token, not an access token")]
    Event,
    /// It has this `aud`, but the daemon has no audience for such tokens.
    #[error("the access token's aud claim is {0}, but this daemon runs without --audience for such tokens")]
    NoAudience(Received),
    /// It has this `aud`, which does not name the daemon's audience.
    #[error("the access token's aud claim is {0}, which does not name this daemon's audience")]
    OtherAudience(Received),
    /// It has this `iss`, which is not the daemon's issuer.
    #[error("the access token's iss claim is {0}, which does not name this daemon's issuer")]
    OtherIssuer(Received),
    /// As above, for a token that no known key has signed.
    #[error("the access token's iss claim is {0}, which does not name this daemon's issuer")]
    UnknownIssuer(Received),
    /// The name and value of a claim that `--require-claim` does not allow.
    #[error("the access token's {0} claim is {1}, which --require-claim does not allow")]
    Required(String, Received),
    /// The token or its user is on the list of revocations.
    #[error("the access token or its user has been revoked")]
    Revoked,
    /// The app's backend was asked, and has refused.
    #[error("the app's backend has refused these credentials")]
    Backend,
    /// The identity provider or the app's backend did not answer. The client should try again.
    #[error("the credentials cannot be checked at the moment; try again later")]
    Unavailable,
    /// The identity provider may have added the key since it was last asked, a moment ago. The client should try again.
    #[error("the access token's key {0} is not known to this daemon at the moment; try again later")]
    UnknownKey(Received),
}

impl Denied {
    pub(super) fn claims(cause: impl fmt::Display) -> Self {
        Denied::Claims(printable(&cause.to_string(), 2 * MAX_QUOTED))
    }

    /// A short name for logs and metrics.
    pub fn cause(&self) -> &'static str {
        match self {
            Denied::NoToken => "no_token",
            Denied::Remote => "remote",
            Denied::Unknown | Denied::UnknownKey(_) | Denied::Algorithm(_) => "bad_signature",
            Denied::Expired => "expired",
            Denied::Early => "not_yet_valid",
            Denied::Claims(_) | Denied::Time(_) | Denied::NoExpiry | Denied::Event | Denied::Required(..) => {
                "bad_claims"
            }
            Denied::NoAudience(_) | Denied::OtherAudience(_) => "audience",
            Denied::OtherIssuer(_) | Denied::UnknownIssuer(_) => "issuer",
            Denied::Revoked => "revoked",
            Denied::Backend => "backend",
            Denied::Unavailable => "auth_unavailable",
        }
    }

    /// Whether the same credentials may be accepted in a moment.
    pub fn is_temporary(&self) -> bool {
        matches!(self, Denied::Unavailable | Denied::UnknownKey(_))
    }

    /// Whether the credentials are not a token that a known key has signed, so that the app's backend may know them.
    pub(super) fn is_unsigned(&self) -> bool {
        matches!(self, Denied::NoToken | Denied::Unknown | Denied::Algorithm(_) | Denied::UnknownIssuer(_))
    }
}

impl From<Denied> for Refusal {
    fn from(denied: Denied) -> Self {
        match denied {
            Denied::Expired | Denied::Early => Code::Expired.because(denied),
            _ if denied.is_temporary() => Code::Retry.because(denied),
            _ => Code::Unauthorized.because(denied),
        }
    }
}

/// A value from a token, in a form that is safe for logs and terminals.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Received(String);

impl Received {
    pub(super) fn of(value: Option<&Value>) -> Self {
        Received(
            value.map_or_else(|| "missing".to_owned(), |value| printable(&value.to_string(), MAX_QUOTED)),
        )
    }
}

impl fmt::Display for Received {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

fn printable(text: &str, most: usize) -> String {
    let visible = |c: char| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c };
    let ellipsis = text.chars().nth(most).map(|_| '…');
    text.chars().take(most).map(visible).chain(ellipsis).collect()
}
