//! [`Grant`] and [`Rights`]: the claims of an access token.
//!
//! Nothing here depends on how a token is signed.

use crdt::sync::{DocId, Interest};
use data_encoding::HEXLOWER;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use sync_daemon_store::platform;
use thiserror::Error;

use super::SeparateRights;

/// The claims of an access token: which documents its holder may read and write, and for how long.
///
/// ```
/// use sync_daemon::{Grant, Keys};
/// let keys: Keys = "a secret of at least thirty-two bytes".parse()?;
/// // Ada can read the menu, and read and write all of her orders.
/// let grant = Grant { sub: Some("ada".into()), read: vec!["menu".into()], write: vec!["orders/ada/*".into()], ..Grant::default() };
/// println!("{}", keys.sign(&grant)?);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Grant {
    /// A human-readable name for the token's holder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sub: Option<String>,
    /// Documents that the holder may read: a name or, with `*` or `/` at the end, all names that start like this.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub read: Vec<String>,
    /// Documents that the holder may read and write, in the same form.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub write: Vec<String>,
    /// Whether the holder may be a daemon, which is trusted to pass on edits of others and to report what is on its disk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub daemon: bool,
    /// When the token becomes valid, in seconds since 1970.
    #[serde(deserialize_with = "seconds", skip_serializing_if = "Option::is_none")]
    pub nbf: Option<u64>,
    /// When the token expires, in seconds since 1970. Its connections are closed then.
    #[serde(deserialize_with = "seconds", skip_serializing_if = "Option::is_none")]
    pub exp: Option<u64>,
}

/// What the holder of a token may do with the daemon itself. A [`Grant`] says what it may do with documents.
///
/// ```
/// use sync_daemon::{Grant, Keys, Rights};
/// let keys: Keys = "a secret of at least thirty-two bytes".parse()?;
/// let prometheus = Grant { sub: Some("prometheus".into()), ..Grant::default() };
/// println!("{}", keys.sign_with(&prometheus, Rights::METRICS)?);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Rights {
    /// Whether the holder may operate the daemon: read its status and metrics, take backups, change peers and revoke tokens.
    // The claims have a prefix, because the tokens of many apps have an `admin` claim with another meaning.
    #[serde(rename = "sync_admin")]
    #[serde(deserialize_with = "is_true", skip_serializing_if = "std::ops::Not::not")]
    pub admin: bool,
    /// Whether the holder may read the metrics.
    #[serde(rename = "sync_metrics")]
    #[serde(deserialize_with = "is_true", skip_serializing_if = "std::ops::Not::not")]
    pub metrics: bool,
    /// Whether the holder may send and receive stateless messages as the backend of the Yjs rooms that it may write.
    /// Operators and daemons may do so anyway.
    #[serde(rename = "sync_messages")]
    #[serde(deserialize_with = "is_true", skip_serializing_if = "std::ops::Not::not")]
    pub messages: bool,
}

impl Rights {
    /// The rights of an operator.
    pub const ADMIN: Rights = Rights { admin: true, metrics: false, messages: false };
    /// The right to read the metrics, and no other.
    pub const METRICS: Rights = Rights { admin: false, metrics: true, messages: false };
    /// The right of a backend to the stateless messages of its rooms, and no other.
    pub const MESSAGES: Rights = Rights { admin: false, metrics: false, messages: true };
}

/// An app may use a claim of the same name for something else, so other values than `true` are ignored.
fn is_true<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    Ok(Value::deserialize(from)? == true)
}

/// JWT times may have fractions.
fn seconds<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    Ok(Option::<f64>::deserialize(from)?.map(|seconds| seconds as u64))
}

/// The claims of a token that is being signed.
#[derive(Serialize)]
struct Claims<'a> {
    #[serde(flatten)]
    grant: &'a Grant,
    #[serde(flatten)]
    separate: &'a SeparateRights,
    #[serde(flatten)]
    rights: Rights,
    iat: u64,
    jti: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    aud: Option<&'a str>,
}

impl Grant {
    /// Checks the names and prefixes.
    pub(crate) fn check(&self) -> Result<(), BadGrant> {
        SeparateRights::default().with(self, Rights::default()).map(drop)
    }

    /// The claims of a token with this grant, as JSON.
    pub(super) fn to_claims(
        &self,
        separate: &SeparateRights,
        rights: Rights,
        audience: Option<&str>,
    ) -> Vec<u8> {
        let (iat, jti) =
            (platform::wall_clock_ms() / 1_000, HEXLOWER.encode(platform::new_identity().as_bytes()));
        serde_json::to_vec(&Claims { grant: self, separate, rights, iat, jti, aud: audience })
            .unwrap_or_default()
    }
}

pub(crate) fn interest(named: &[String]) -> Result<Interest, BadGrant> {
    let mut interest = Interest::default();
    for name in named {
        match name.strip_suffix('*').or_else(|| name.ends_with('/').then_some(name)) {
            Some("") => interest.prefixes.push(String::new()),
            begins => {
                let bad = |_| BadGrant::Name { name: name.clone() };
                let valid: DocId = begins.unwrap_or(name).parse().map_err(bad)?;
                match begins {
                    Some(prefix) => interest.prefixes.push(prefix.to_owned()),
                    None => interest.names.push(valid),
                }
            }
        }
    }
    Ok(interest)
}

/// The reason why a [`Grant`] cannot be signed.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum BadGrant {
    /// Neither a valid document name nor a valid prefix.
    #[error("{name:?} is neither a document name nor a prefix followed by *")]
    Name {
        /// The invalid name.
        name: String,
    },
    /// The grant has too many names.
    #[error("a token can have at most 256 names: use a common prefix followed by * instead")]
    TooMany,
    /// The grants of an identity provider's user, or an answer of the app's backend, have too many names.
    #[error("at most 4,096 names and prefixes can be granted at once: use a common prefix followed by *")]
    TooManyInAll,
    /// The names are too long for a token.
    #[error("a token can have at most 8 KiB: use a common prefix followed by * instead of many names")]
    TooLong,
    /// The keys are only public halves, or have all been removed.
    #[error("these keys can only verify tokens: sign with the key file that has the private key")]
    NoPrivateKey,
}
