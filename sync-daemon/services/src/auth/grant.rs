//! [`Grant`]: the claims of an access token, and how they are validated and turned into permissions.
//!
//! Nothing here depends on how a token is signed.

use crdt::sync::{Access, DocId, Interest};
use data_encoding::HEXLOWER;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use sync_daemon_store::platform;
use thiserror::Error;

use super::Denied;

/// The maximum number of names and prefixes in a token.
const MAX_NAMES: usize = 256;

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
}

impl Rights {
    /// The rights of an operator.
    pub const ADMIN: Rights = Rights { admin: true, metrics: false };
    /// The right to read the metrics, and no other.
    pub const METRICS: Rights = Rights { admin: false, metrics: true };
}

/// An app may use a claim of the same name for something else, so other values than `true` are ignored.
fn is_true<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    Ok(Value::deserialize(from)? == true)
}

/// JWT times may have fractions.
fn seconds<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    Ok(Option::<f64>::deserialize(from)?.map(|seconds| seconds as u64))
}

/// The claims that decide whether a token is valid here, but are not part of a [`Grant`] or are stricter than there.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Validity {
    #[serde(deserialize_with = "present")]
    exp: Option<Value>,
    #[serde(deserialize_with = "present")]
    nbf: Option<Value>,
    #[serde(deserialize_with = "present")]
    aud: Option<Value>,
}

/// Tells a claim that is `null` from one that is missing. JavaScript writes `NaN` as `null`.
fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(from).map(Some)
}

impl Validity {
    fn check(&self, audience: Option<&str>) -> Result<(), Denied> {
        if [&self.exp, &self.nbf].into_iter().flatten().any(|time| !time.is_number()) {
            return Err(Denied::Time);
        }
        match (&self.aud, audience) {
            (None, _) => Ok(()),
            (Some(_), None) => Err(Denied::NoAudience),
            (Some(Value::String(named)), Some(own)) if named == own => Ok(()),
            (Some(Value::Array(named)), Some(own)) if named.iter().any(|named| named == own) => Ok(()),
            (Some(_), Some(_)) => Err(Denied::OtherAudience),
        }
    }
}

/// The claims of a token that is being signed.
#[derive(Serialize)]
struct Claims<'a> {
    #[serde(flatten)]
    grant: &'a Grant,
    #[serde(flatten)]
    rights: Rights,
    iat: u64,
    jti: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    aud: Option<&'a str>,
}

impl Grant {
    /// Parses the claims of a token whose signature is valid, and checks that it is meant for `audience`.
    pub(super) fn from_claims(json: &[u8], audience: Option<&str>) -> Result<Grant, Denied> {
        serde_json::from_slice::<Validity>(json).map_err(|_| Denied::Grant)?.check(audience)?;
        serde_json::from_slice(json).map_err(|_| Denied::Grant)
    }

    /// The claims of a token with this grant, as JSON.
    pub(super) fn to_claims(&self, rights: Rights, audience: Option<&str>) -> Vec<u8> {
        let (iat, jti) =
            (platform::wall_clock_ms() / 1_000, HEXLOWER.encode(platform::new_identity().as_bytes()));
        serde_json::to_vec(&Claims { grant: self, rights, iat, jti, aud: audience }).unwrap_or_default()
    }

    pub(super) fn access(&self) -> Result<Access, BadGrant> {
        if self.read.len() + self.write.len() > MAX_NAMES {
            return Err(BadGrant::TooMany);
        }
        Ok(Access { read: interest(&self.read)?, write: interest(&self.write)?, daemon: self.daemon })
    }
}

fn interest(named: &[String]) -> Result<Interest, BadGrant> {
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
    /// The names are too long for a token.
    #[error("a token can have at most 8 KiB: use a common prefix followed by * instead of many names")]
    TooLong,
}
