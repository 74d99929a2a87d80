//! Access tokens: who may read and write what.
//!
//! A token is a JSON Web Token (RFC 7519) signed with HMAC-SHA-256, which libraries in every language support: an app's backend
//! authenticates its users in any way it likes and issues tokens to them. The claims are those of a [`Grant`].

use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use crdt::sync::{Access, DocId, Interest};
use data_encoding::BASE64URL_NOPAD;
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use thiserror::Error;

use crate::platform;

mod key_file;

/// The shortest key, in bytes: as long as the signature (RFC 7518, section 3.2).
const LEAST_KEY: usize = 32;
/// The maximum number of names and prefixes in a token.
const MAX_NAMED: usize = 256;
/// The maximum length of a token, in bytes: it must fit into the headers of a request.
pub(crate) const MAX_TOKEN: usize = 8 << 10;
/// The only signature algorithm that is accepted.
const SIGNED_BY: &str = "HS256";

/// What a token allows: its claims.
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
    /// The name of the token's holder, for people to read.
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
    #[serde(skip_serializing_if = "Option::is_none")]
    aud: Option<&'a str>,
}

impl Grant {
    fn access(&self) -> Result<Access, BadGrant> {
        if self.read.len() + self.write.len() > MAX_NAMED {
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

/// A grant for which no token can be signed.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum BadGrant {
    /// Neither a valid document name nor a valid prefix.
    #[error("{name:?} is not a document name, nor a prefix of names followed by *")]
    Name {
        /// What was given.
        name: String,
    },
    /// The grant has too many names.
    #[error("a token can have at most 256 names: use a common prefix followed by * instead")]
    TooMany,
    /// The names are too long for a token.
    #[error("a token can have at most 8 KiB: use a common prefix followed by * instead of many names")]
    TooLong,
}

/// The secrets that sign and verify tokens: one per line, at least 32 bytes each, used exactly as written. The first one signs,
/// and all of them verify. To rotate a key, add a new one at the top and remove the old one when its tokens have expired. To
/// revoke a key's tokens, remove it at once.
///
/// Lines that start with `#` are comments. White space around a key and a byte order mark are ignored. Text that other people
/// know, such as a public key or a certificate, is [refused](BadKeys::NotSecret).
///
/// ```
/// use sync_daemon::Keys;
/// let keys: Keys = Keys::generate()?.parse()?;
/// assert!("too short".parse::<Keys>().is_err());
/// # drop(keys);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct Keys {
    keys: Arc<RwLock<Vec<Key>>>,
    audience: Option<Arc<str>>,
}

#[derive(Clone, Debug)]
struct Key {
    key: hmac::Key,
    /// Identifies the key without revealing it.
    id: [u8; 32],
}

/// An error in a key file.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum BadKeys {
    /// The file has no key.
    #[error(
        "there is no key: write one per line, with at least 32 bytes; lines that start with # are comments"
    )]
    None,
    /// A key is so short that it could be guessed.
    #[error("the key in line {line} is too short: it needs at least 32 bytes")]
    Short {
        /// The line, from 1.
        line: usize,
    },
    /// A line is evidently not a shared secret. Anyone who knows its text could sign tokens with it.
    #[error("line {line} is {what}, not a shared secret: anyone who knows it could sign tokens; remove it")]
    NotSecret {
        /// The line, from 1.
        line: usize,
        /// What the line looks like, such as "an SSH key".
        what: &'static str,
    },
}

impl FromStr for Keys {
    type Err = BadKeys;

    fn from_str(text: &str) -> Result<Self, BadKeys> {
        let key = |secret: &str| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
            let mut id = [0; 32];
            id.copy_from_slice(hmac::sign(&key, b"which key it is").as_ref());
            Key { key, id }
        };
        let keys = key_file::secrets(text)?.into_iter().map(key).collect();
        Ok(Keys { keys: Arc::new(RwLock::new(keys)), audience: None })
    }
}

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

/// Why a connection is refused.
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
    #[error("the access token has claims that are not valid")]
    Grant,
    #[error("the access token has an exp or nbf claim that is not a number")]
    Time,
    #[error("the access token has an aud claim, but this daemon runs without --audience")]
    NoAudience,
    #[error("the access token's aud claim does not name this daemon's audience")]
    OtherAudience,
}

/// What a connection may do, and for how long.
#[derive(Clone, Debug, Default)]
pub(crate) struct Granted {
    pub(crate) access: Access,
    /// Milliseconds since 1970.
    until: Option<u64>,
    /// The daemon's keys, and the id of the one that signed the token.
    by: Option<(Keys, [u8; 32])>,
}

impl Granted {
    pub(crate) fn everything() -> Self {
        Granted { access: Access::everything(), until: None, by: None }
    }

    /// Everything, until this time in milliseconds since 1970.
    #[cfg(test)]
    pub(crate) fn until(until: u64) -> Self {
        Granted { until: Some(until), ..Self::everything() }
    }

    pub(crate) fn has_expired(&self) -> bool {
        let revoked = |(keys, by): &(Keys, [u8; 32])| !keys.all().iter().any(|key| key.id == *by);
        self.until.is_some_and(|until| until <= platform::wall_clock_ms())
            || self.by.as_ref().is_some_and(revoked)
    }
}

#[derive(Serialize, Deserialize)]
struct Header {
    alg: String,
    /// Extensions that a reader must understand. None is supported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    crit: Option<Value>,
}

impl Keys {
    fn all(&self) -> RwLockReadGuard<'_, Vec<Key>> {
        self.keys.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the name by which tokens address this service in their `aud` claim (RFC 7519, section 4.1.3). A token with that
    /// claim is accepted only if it names the audience; a token without it is accepted either way. Tokens that these keys
    /// [sign](Self::sign) get the claim.
    ///
    /// ```
    /// # use sync_daemon::{Keys, PeerConfig};
    /// let keys: Keys = Keys::generate()?.parse()?;
    /// let config = PeerConfig { keys: Some(keys.with_audience("sync.example")), ..PeerConfig::new("daemon") };
    /// assert_eq!(config.keys.as_ref().and_then(Keys::audience), Some("sync.example"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn with_audience(self, audience: &str) -> Keys {
        Keys { audience: Some(audience.into()), ..self }
    }

    /// The audience that was set with [`with_audience`](Self::with_audience).
    pub fn audience(&self) -> Option<&str> {
        self.audience.as_deref()
    }

    /// Replaces these keys, wherever they are in use. Connections whose tokens none of the new keys has signed are closed. The
    /// audience does not change.
    ///
    /// ```
    /// # use sync_daemon::Keys;
    /// let in_use: Keys = Keys::generate()?.parse()?;
    /// in_use.replace(&Keys::generate()?.parse()?); // every token was revoked
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn replace(&self, others: &Keys) {
        let others = others.all().clone();
        *self.keys.write().unwrap_or_else(PoisonError::into_inner) = others;
    }

    /// Removes all keys, wherever they are in use: no connection is accepted until there are others.
    ///
    /// ```
    /// # use sync_daemon::Keys;
    /// let in_use: Keys = Keys::generate()?.parse()?;
    /// in_use.revoke_all();
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn revoke_all(&self) {
        self.keys.write().unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// Generates a key, as a line for a key file.
    ///
    /// # Errors
    /// If the system has no randomness.
    pub fn generate() -> std::io::Result<String> {
        let mut key = [0; LEAST_KEY];
        SystemRandom::new().fill(&mut key).map_err(|_| std::io::Error::other("no randomness"))?;
        Ok(BASE64URL_NOPAD.encode(&key))
    }

    /// Signs a token.
    ///
    /// # Errors
    /// See [`BadGrant`].
    pub fn sign(&self, grant: &Grant) -> Result<AccessToken, BadGrant> {
        grant.access()?;
        let header = Header { alg: SIGNED_BY.to_owned(), crit: None };
        let part = |json: Result<Vec<u8>, _>| BASE64URL_NOPAD.encode(&json.unwrap_or_default());
        let claims = Claims { grant, aud: self.audience() };
        let signed = format!("{}.{}", part(serde_json::to_vec(&header)), part(serde_json::to_vec(&claims)));
        let all = self.all();
        let Some(Key { key, .. }) = all.first() else { return Ok(AccessToken(signed)) };
        let signature = BASE64URL_NOPAD.encode(hmac::sign(key, signed.as_bytes()).as_ref());
        let token = format!("{signed}.{signature}");
        if token.len() > MAX_TOKEN { Err(BadGrant::TooLong) } else { Ok(AccessToken(token)) }
    }

    /// Verifies a token and returns what it allows.
    pub(crate) fn check(&self, token: &str) -> Result<Granted, Denied> {
        let decode = |part: &str| BASE64URL_NOPAD.decode(part.as_bytes()).ok();
        let (signed, signature) = token.rsplit_once('.').ok_or(Denied::Unknown)?;
        let signature = decode(signature).ok_or(Denied::Unknown)?;
        let has_signed = |key: &&Key| hmac::verify(&key.key, signed.as_bytes(), &signature).is_ok();
        let by = self.all().iter().find(has_signed).map(|key| key.id).ok_or(Denied::Unknown)?;
        let (header, claims) = signed.split_once('.').ok_or(Denied::Unknown)?;
        let header = decode(header).and_then(|json| serde_json::from_slice::<Header>(&json).ok());
        if header.is_none_or(|header| header.alg != SIGNED_BY || header.crit.is_some()) {
            return Err(Denied::Unknown);
        }
        let claims = decode(claims).ok_or(Denied::Grant)?;
        serde_json::from_slice::<Validity>(&claims).map_err(|_| Denied::Grant)?.check(self.audience())?;
        let grant: Grant = serde_json::from_slice(&claims).map_err(|_| Denied::Grant)?;
        let access = grant.access().map_err(|_| Denied::Grant)?;
        let ms = |seconds: u64| seconds.saturating_mul(1_000);
        if grant.nbf.is_some_and(|from| ms(from) > platform::wall_clock_ms()) {
            return Err(Denied::Early);
        }
        let granted = Granted { access, until: grant.exp.map(ms), by: Some((self.clone(), by)) };
        if granted.has_expired() { Err(Denied::Expired) } else { Ok(granted) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "0123456789abcdef0123456789abcdef";

    fn token(header: &str, claims: &str) -> String {
        let signed = [header, claims].map(|part| BASE64URL_NOPAD.encode(part.as_bytes())).join(".");
        let key = hmac::Key::new(hmac::HMAC_SHA256, KEY.as_bytes());
        format!("{signed}.{}", BASE64URL_NOPAD.encode(hmac::sign(&key, signed.as_bytes()).as_ref()))
    }

    #[test]
    fn a_token_of_another_library_is_read() {
        // The example on jwt.io with its key. It has claims that a daemon does not know.
        let made = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJzdWIiOiIxMjM0NTY3ODkwIiwibmFtZSI6IkpvaG4gRG9lIiwiYWRtaW4iOnRydWUsImlhdCI6MTUxNjIzOTAyMn0.KMUFsIDTnFmyG3nMiGM6H9FNFUROf3wh7SmqJp-QV30";
        let keys: Keys = "a-string-secret-at-least-256-bits-long".parse().unwrap();
        assert_eq!(keys.check(made).unwrap().access, Access::default(), "which allows nothing");
    }

    #[test]
    fn what_was_granted_is_allowed() {
        let keys: Keys = format!("{KEY}\n").parse().unwrap();
        let named = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        let grant = Grant { read: named(&["menu", "news/"]), write: named(&["a*"]), ..Grant::default() };
        let access = keys.check(&keys.sign(&grant).unwrap().0).unwrap().access;
        let may = |name: &str| {
            let doc = name.parse().unwrap();
            (access.reads(&doc), access.writes(&doc))
        };
        assert_eq!(["menu", "news/1", "ab"].map(may), [(true, false), (true, false), (true, true)]);
        assert_eq!(["menu2", "news", "b"].map(may), [(false, false); 3]);
        assert!(!access.daemon);
        let all = Grant { write: named(&["*"]), daemon: true, ..Grant::default() };
        let all = keys.check(&keys.sign(&all).unwrap().0).unwrap().access;
        assert!(all.daemon && all.writes(&"any".parse().unwrap()));
        let bad = Grant { read: named(&[""]), ..Grant::default() };
        assert!(matches!(keys.sign(&bad), Err(BadGrant::Name { .. })));
    }

    #[test]
    fn tokens_of_others_and_of_other_times_are_not_taken() {
        let header = r#"{"alg":"HS256","typ":"JWT"}"#;
        let keys: Keys = format!("a new key, which has signed nothing so far\n{KEY}").parse().unwrap();
        let good = token(header, r#"{"write":["*"],"exp":99999999999.5}"#);
        assert!(keys.check(&good).is_ok());
        let now = platform::wall_clock_ms() / 1_000;
        assert_eq!(keys.check(&token(header, &format!("{{\"exp\":{now}}}"))).unwrap_err(), Denied::Expired);
        let early = format!("{{\"nbf\":{}}}", now + 60);
        assert_eq!(keys.check(&token(header, &early)).unwrap_err(), Denied::Early);
        assert_eq!(keys.check(&token(header, r#"{"write":"*"}"#)).unwrap_err(), Denied::Grant);
        let unsigned = good.rsplit_once('.').unwrap().0;
        let none = token(r#"{"alg":"none"}"#, "{}");
        let critical = token(r#"{"alg":"HS256","crit":["b64"]}"#, "{}");
        let other = "0123456789abcdef0123456789abcdeF".parse::<Keys>().unwrap();
        let others = other.sign(&Grant::default()).unwrap().0;
        let mut changed = good.clone().into_bytes();
        changed[50] ^= 1;
        let changed = String::from_utf8(changed).unwrap();
        for bad in ["", ".", "..", unsigned, &format!("{unsigned}."), &none, &critical, &others, &changed] {
            assert_eq!(keys.check(bad).unwrap_err(), Denied::Unknown, "{bad}");
        }
    }

    /// A backend that computed `exp` as `NaN` wrote `null`, and the token never expired.
    #[test]
    fn times_must_be_numbers() {
        let keys: Keys = KEY.parse().unwrap();
        for claim in ["exp", "nbf"] {
            for value in ["null", "\"99999999999\"", "false", "[]", "{}"] {
                let token = token(r#"{"alg":"HS256"}"#, &format!("{{\"{claim}\":{value}}}"));
                assert_eq!(keys.check(&token).unwrap_err(), Denied::Time, "{claim}: {value}");
            }
        }
    }

    /// A token for another service that shares the key was accepted.
    #[test]
    fn a_token_with_an_audience_must_name_this_one() {
        let plain: Keys = KEY.parse().unwrap();
        let named = plain.clone().with_audience("sync");
        named.replace(&KEY.parse().unwrap());
        let with = |aud: &str| token(r#"{"alg":"HS256"}"#, &format!("{{\"aud\":{aud}}}"));
        for token in [with(r#""sync""#), with(r#"["mail","sync"]"#), named.sign(&Grant::default()).unwrap().0]
        {
            assert!(named.check(&token).is_ok());
            assert_eq!(plain.check(&token).unwrap_err(), Denied::NoAudience);
        }
        for aud in [r#""mail""#, r#""Sync""#, r#""sync2""#, r#"["mail"]"#, "[]", "null", "7", r#"[["sync"]]"#]
        {
            assert_eq!(named.check(&with(aud)).unwrap_err(), Denied::OtherAudience, "{aud}");
        }
        assert!(named.check(&plain.sign(&Grant::default()).unwrap().0).is_ok());
    }

    #[test]
    fn tokens_end_with_their_key() {
        let [old, new] = [KEY, "another key, of thirty-two bytes or more"];
        let keys: Keys = format!("{old}\n{new}").parse().unwrap();
        let [of_old, of_new] = [old, new].map(|key| {
            let token = key.parse::<Keys>().unwrap().sign(&Grant::default()).unwrap();
            keys.check(&token.0).unwrap()
        });
        keys.replace(&new.parse().unwrap());
        assert!(of_old.has_expired() && !of_new.has_expired());
    }

    #[test]
    fn keys_that_can_be_guessed_are_refused() {
        assert_eq!("\n \n".parse::<Keys>().unwrap_err(), BadKeys::None);
        assert_eq!(format!("{KEY}\nshort").parse::<Keys>().unwrap_err(), BadKeys::Short { line: 2 });
    }
}
