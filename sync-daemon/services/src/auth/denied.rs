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
    #[error("an access token is required")]
    NoToken,
    #[error("the access token is not signed by any of this daemon's keys")]
    Unknown,
    #[error("the access token's alg is {0}, for which this daemon has no key")]
    Algorithm(Received),
    #[error("the access token has expired")]
    Expired,
    #[error("the access token is not valid yet")]
    Early,
    #[error("the access token has invalid claims: {0}")]
    Claims(String),
    #[error("the access token's exp or nbf claim is {0}, which is not a number")]
    Time(Received),
    #[error("the access token has no exp claim, which an identity provider's token needs")]
    NoExpiry,
    #[error("this is a logout or security event token, not an access token")]
    Event,
    #[error("the access token's aud claim is {0}, but this daemon runs without --audience for such tokens")]
    NoAudience(Received),
    #[error("the access token's aud claim is {0}, which does not name this daemon's audience")]
    OtherAudience(Received),
    #[error("the access token's iss claim is {0}, which does not name this daemon's issuer")]
    OtherIssuer(Received),
    /// As above, for a token that no known key has signed.
    #[error("the access token's iss claim is {0}, which does not name this daemon's issuer")]
    UnknownIssuer(Received),
    #[error("the access token's {0} claim is {1}, which --require-claim does not allow")]
    Required(String, Received),
    #[error("the access token or its user has been revoked")]
    Revoked,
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
