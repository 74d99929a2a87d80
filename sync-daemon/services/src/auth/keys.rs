//! [`Keys`]: the shared secrets that sign and verify access tokens with HMAC-SHA-256.

use std::str::FromStr;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::{Algorithm, DecodingKey};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use serde::Deserialize;
use sync_daemon_engine::access::AccessToken;
use thiserror::Error;

use super::claims::Jwt;
use super::{
    BadGrant, Denied, Grant, MAX_TOKEN, Rights, SeparateRights, Signer, Statement, Verified, key_file,
};

/// The minimum length of a key, in bytes, which is that of the signature (RFC 7518, section 3.2).
pub(super) const MIN_KEY_BYTES: usize = 32;
/// The header of the tokens that are signed here. No other algorithm is accepted.
const HEADER: &[u8] = br#"{"alg":"HS256"}"#;
/// The maximum number of names and prefixes in a token.
const MAX_NAMES: usize = 256;

/// Identifies a key without revealing it.
pub(super) type KeyId = [u8; 32];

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
    audiences: Arc<[String]>,
}

#[derive(Clone, Debug)]
struct Key {
    key: hmac::Key,
    verifies: DecodingKey,
    id: KeyId,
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
            Ok(Key {
                key,
                verifies: DecodingKey::from_secret(secret.as_bytes()).map_err(|_| BadKeys::None)?,
                id,
            })
        };
        let keys = key_file::secrets(text)?.into_iter().map(key).collect::<Result<_, _>>()?;
        Ok(Keys { keys: Arc::new(RwLock::new(keys)), audiences: Arc::default() })
    }
}

impl Keys {
    fn all(&self) -> RwLockReadGuard<'_, Vec<Key>> {
        self.keys.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the key with this id is still in use.
    pub(super) fn contains(&self, id: &KeyId) -> bool {
        self.all().iter().any(|key| key.id == *id)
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
        self.with_audiences(&[audience])
    }

    /// Like [`with_audience`](Self::with_audience), for a service with several names. Signed tokens get the first.
    #[must_use]
    pub fn with_audiences(self, audiences: &[impl AsRef<str>]) -> Keys {
        Keys { audiences: audiences.iter().map(|name| name.as_ref().to_owned()).collect(), ..self }
    }

    /// The audience that was set with [`with_audience`](Self::with_audience).
    pub fn audience(&self) -> Option<&str> {
        self.audiences.first().map(String::as_str)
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
    /// If the system's random number generator fails.
    pub fn generate() -> std::io::Result<String> {
        let mut key = [0; MIN_KEY_BYTES];
        SystemRandom::new()
            .fill(&mut key)
            .map_err(|_| std::io::Error::other("the system's random number generator failed"))?;
        Ok(BASE64URL_NOPAD.encode(&key))
    }

    /// Signs a token. It gets the time of issue (`iat`), and a unique id (`jti`) by which it can be revoked.
    ///
    /// # Errors
    /// See [`BadGrant`].
    pub fn sign(&self, grant: &Grant) -> Result<AccessToken, BadGrant> {
        self.sign_with(grant, Rights::default())
    }

    /// Signs a token that also has [rights](Rights) to the daemon itself.
    ///
    /// # Errors
    /// See [`BadGrant`].
    pub fn sign_with(&self, grant: &Grant, rights: Rights) -> Result<AccessToken, BadGrant> {
        self.sign_with_separate(grant, rights, &SeparateRights::default())
    }

    /// Signs a token that also has [separate rights](SeparateRights) to documents.
    ///
    /// # Errors
    /// See [`BadGrant`].
    pub fn sign_with_separate(
        &self,
        grant: &Grant,
        rights: Rights,
        separate: &SeparateRights,
    ) -> Result<AccessToken, BadGrant> {
        if separate.count_with(grant) > MAX_NAMES {
            return Err(BadGrant::TooMany);
        }
        separate.with(grant, rights)?;
        let parts = [HEADER.to_vec(), grant.to_claims(separate, rights, self.audience())];
        let signed = parts.map(|json| BASE64URL_NOPAD.encode(&json)).join(".");
        let all = self.all();
        let Some(Key { key, .. }) = all.first() else { return Ok(AccessToken::from(&*signed)) };
        let signature = BASE64URL_NOPAD.encode(hmac::sign(key, signed.as_bytes()).as_ref());
        let token = format!("{signed}.{signature}");
        if token.len() > MAX_TOKEN { Err(BadGrant::TooLong) } else { Ok(AccessToken::from(&*token)) }
    }

    /// The signature that each key would give a token.
    pub(super) fn signatures(&self, token: &Jwt<'_>) -> Vec<hmac::Tag> {
        self.all().iter().map(|key| hmac::sign(&key.key, token.signed().as_bytes())).collect()
    }

    /// Verifies a token and returns what it allows.
    pub(super) fn verify(&self, token: &Jwt<'_>, leeway: Duration) -> Result<Verified, Denied> {
        let has_signed = |key: &&Key| token.is_signed_by(&key.verifies, Algorithm::HS256);
        let by = self.all().iter().find(has_signed).map(|key| key.id).ok_or(Denied::Unknown)?;
        let claims = token.claims()?;
        token.check_purpose(&claims)?;
        claims.check_times()?;
        claims.check_audience(&self.audiences)?;
        let statement = Statement {
            grant: Grant::deserialize(claims.all()).map_err(Denied::claims)?,
            separate: SeparateRights::deserialize(claims.all()).map_err(Denied::claims)?,
            rights: Rights::deserialize(claims.all()).unwrap_or_default(),
        };
        if statement.separate.count_with(&statement.grant) > MAX_NAMES {
            return Err(Denied::claims(BadGrant::TooMany));
        }
        let granted = super::permissions(&statement, leeway, Some(Signer::Shared(self.clone(), by)))?;
        Ok(Verified { granted, claims })
    }
}

#[cfg(test)]
mod tests {
    use crdt::sync::Access;
    use sync_daemon_engine::access::Granted;

    use super::*;
    use sync_daemon_store::platform;

    impl Keys {
        fn check(&self, token: &str) -> Result<Granted, Denied> {
            Ok(self.verify(&Jwt::parse(token).ok_or(Denied::Unknown)?, Duration::ZERO)?.granted)
        }
    }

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
        assert_eq!(keys.check(made).unwrap().access().clone(), Access::default(), "which allows nothing");
    }

    #[test]
    fn an_apps_own_admin_claim_does_not_make_an_operator() {
        let keys: Keys = KEY.parse().unwrap();
        let check = |claims| keys.check(&token(r#"{"alg":"HS256"}"#, claims)).unwrap();
        let own = check(r#"{"admin":true,"metrics":true}"#);
        assert!(!own.is_admin() && !own.may_read_metrics());
        assert!(check(r#"{"sync_admin":true}"#).is_admin());
    }

    #[test]
    fn a_signed_token_allows_its_grant() {
        let keys: Keys = format!("{KEY}\n").parse().unwrap();
        let named = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        let grant = Grant { read: named(&["menu", "news/"]), write: named(&["a*"]), ..Grant::default() };
        let access = keys.check(&keys.sign(&grant).unwrap().to_string()).unwrap().access().clone();
        let may = |name: &str| {
            let doc = name.parse().unwrap();
            (access.reads(&doc), access.writes(&doc))
        };
        assert_eq!(["menu", "news/1", "ab"].map(may), [(true, false), (true, false), (true, true)]);
        assert_eq!(["menu2", "news", "b"].map(may), [(false, false); 3]);
        assert!(!access.daemon);
        let all = Grant { write: named(&["*"]), daemon: true, ..Grant::default() };
        let all = keys.check(&keys.sign(&all).unwrap().to_string()).unwrap().access().clone();
        assert!(all.daemon && all.writes(&"any".parse().unwrap()));
        let bad = Grant { read: named(&[""]), ..Grant::default() };
        assert!(matches!(keys.sign(&bad), Err(BadGrant::Name { .. })));
    }

    #[test]
    fn forged_tokens_and_those_outside_their_validity_are_refused() {
        let header = r#"{"alg":"HS256","typ":"JWT"}"#;
        let keys: Keys = format!("a new key, which has signed nothing so far\n{KEY}").parse().unwrap();
        let good = token(header, r#"{"write":["*"],"exp":99999999999.5}"#);
        assert!(keys.check(&good).is_ok());
        let now = platform::wall_clock_ms() / 1_000;
        assert_eq!(keys.check(&token(header, &format!("{{\"exp\":{now}}}"))).unwrap_err(), Denied::Expired);
        let early = format!("{{\"nbf\":{}}}", now + 60);
        assert_eq!(keys.check(&token(header, &early)).unwrap_err(), Denied::Early);
        assert!(matches!(keys.check(&token(header, r#"{"write":"*"}"#)), Err(Denied::Claims(_))));
        let unsigned = good.rsplit_once('.').unwrap().0;
        let none = token(r#"{"alg":"none"}"#, "{}");
        let critical = token(r#"{"alg":"HS256","crit":["b64"]}"#, "{}");
        let other = "0123456789abcdef0123456789abcdeF".parse::<Keys>().unwrap();
        let others = other.sign(&Grant::default()).unwrap().to_string();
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
                let expected =
                    format!("the access token's exp or nbf claim is {value}, which is not a number");
                assert_eq!(keys.check(&token).unwrap_err().to_string(), expected);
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
        for token in [
            with(r#""sync""#),
            with(r#"["mail","sync"]"#),
            named.sign(&Grant::default()).unwrap().to_string(),
        ] {
            assert!(named.check(&token).is_ok());
            assert!(matches!(plain.check(&token), Err(Denied::NoAudience(_))));
        }
        for aud in [r#""mail""#, r#""Sync""#, r#""sync2""#, r#"["mail"]"#, "[]", "null", "7", r#"[["sync"]]"#]
        {
            let refusal = named.check(&with(aud)).unwrap_err();
            assert!(
                matches!(&refusal, Denied::OtherAudience(named) if named.to_string() == aud),
                "{refusal}"
            );
        }
        assert!(named.check(&plain.sign(&Grant::default()).unwrap().to_string()).is_ok());
    }

    #[test]
    fn tokens_end_with_their_key() {
        let [old, new] = [KEY, "another key, of thirty-two bytes or more"];
        let keys: Keys = format!("{old}\n{new}").parse().unwrap();
        let [of_old, of_new] = [old, new].map(|key| {
            let token = key.parse::<Keys>().unwrap().sign(&Grant::default()).unwrap();
            keys.check(&token.to_string()).unwrap()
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
