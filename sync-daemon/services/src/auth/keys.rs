//! [`Keys`]: the Ed25519 keys and shared secrets that sign and verify access tokens.

use std::str::FromStr;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use jsonwebtoken::Algorithm;
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use serde::Deserialize;
use sync_daemon_engine::access::{AccessToken, belonging};
use thiserror::Error;

use super::claims::Jwt;
use super::key::{self, Key, KeyId, NAME_PREFIX, PRIVATE_DER, PUBLIC_DER};
use super::{
    BadGrant, Denied, Grant, MAX_TOKEN, Rights, SeparateRights, Signer, Statement, Verified, key_file,
};

/// The minimum length of a key, in bytes, which is that of the signature (RFC 7518, section 3.2).
pub(super) const MIN_KEY_BYTES: usize = 32;
/// The maximum number of names and prefixes in a token.
const MAX_NAMES: usize = 256;

/// The keys that sign and verify tokens, one per line. A line is an Ed25519 key as [`generate`](Self::generate) makes it, the
/// [public half](Self::public_half) of one, or a shared secret of at least 32 bytes. The first key that can sign does so, and
/// all of them verify. To rotate a key, add a new one at the top and remove the old one when its tokens have expired. To
/// revoke a key's tokens, remove it at once.
///
/// Lines that start with `#` are comments. White space around a key and a byte order mark are ignored. Other text that
/// people know, such as an SSH key or a certificate, is [refused](BadKeys::NotSecret).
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
        let lines: Option<Vec<_>> = key_file::secrets(text)?.into_iter().map(Key::of_line).collect();
        let keys = lines.ok_or(BadKeys::None)?.concat();
        Ok(Keys { keys: Arc::new(RwLock::new(keys)), audiences: Arc::default() })
    }
}

impl Keys {
    fn all(&self) -> RwLockReadGuard<'_, Vec<Key>> {
        self.keys.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the key with this id is still in use.
    pub(super) fn contains(&self, id: &KeyId) -> bool {
        self.all().iter().any(|key| key.id() == *id)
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

    /// Generates a private Ed25519 key, as a line for a key file.
    ///
    /// # Errors
    /// If the system's random number generator fails.
    pub fn generate() -> std::io::Result<String> {
        let mut key = [0; MIN_KEY_BYTES];
        SystemRandom::new()
            .fill(&mut key)
            .map_err(|_| std::io::Error::other("the system's random number generator failed"))?;
        Ok(key::encode(PRIVATE_DER, &key))
    }

    /// The text of a key file that verifies the tokens of these keys, but cannot sign any. It is `None` if one of them is a
    /// shared secret, which has no such half.
    ///
    /// ```
    /// # use sync_daemon::{Grant, Keys};
    /// let private: Keys = Keys::generate()?.parse()?;
    /// let public: Keys = private.public_half().ok_or("a shared secret")?.parse()?;
    /// assert!(public.sign(&Grant::default()).is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn public_half(&self) -> Option<String> {
        let (all, mut lines) = (self.all(), Vec::new());
        let mut keys = all.iter();
        while let Some(next) = keys.next() {
            let Key::Ed25519 { public, private } = next else { return None };
            lines.push(key::encode(PUBLIC_DER, public));
            if private.is_some() {
                keys.next(); // the same line as a shared secret
            }
        }
        Some(lines.join("\n"))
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
        let claims = grant.to_claims(separate, rights, self.audience());
        let token = self.all().iter().find_map(|key| key.sign(&claims)).ok_or(BadGrant::NoPrivateKey)?;
        if token.len() > MAX_TOKEN { Err(BadGrant::TooLong) } else { Ok(AccessToken::from(&*token)) }
    }

    /// Whether a token is of a kind that no identity provider signs.
    pub(super) fn is_meant_by(token: &Jwt<'_>) -> bool {
        let name = token.header("kid").and_then(|name| name.as_str());
        token.algorithm() == Some(Algorithm::HS256) || name.is_some_and(|name| name.starts_with(NAME_PREFIX))
    }

    /// Whether a token is left to these keys, although they may refuse it.
    pub(super) fn decide_on(&self, token: &Jwt<'_>) -> bool {
        Keys::is_meant_by(token) || self.all().iter().any(|key| key.has_signed(token))
    }

    /// The [proofs](belonging) for a daemon's probe; `None` if these keys cannot rule its token out.
    pub(super) fn proofs(&self, probe: &str) -> Option<String> {
        let token = Jwt::parse(probe).filter(Keys::is_meant_by)?;
        let all = self.all();
        if token.algorithm() != Some(Algorithm::HS256) {
            // A public key cannot compute the signature that a proof needs. It can only say that the token names another key.
            let name = token.header("kid")?;
            return (!all.iter().filter_map(Key::name).any(|own| *name == own)).then(String::new);
        }
        let prove = |key: &Key| {
            let Key::Secret { key, .. } = key else { return None };
            Some(belonging::proof(hmac::sign(key, token.signed().as_bytes()).as_ref(), probe))
        };
        Some(Vec::from_iter(all.iter().filter_map(prove)).join(","))
    }

    /// Verifies a token and returns what it allows.
    pub(super) fn verify(&self, token: &Jwt<'_>, leeway: Duration) -> Result<Verified, Denied> {
        self.verify_by(|key| key.has_signed(token), token, leeway)
    }

    /// The same for a token that has a [proof](super::possession) for this message in the place of its signature.
    pub(super) fn verify_proof(
        &self,
        shown: &Jwt<'_>,
        message: &[u8],
        leeway: Duration,
    ) -> Result<Verified, Denied> {
        self.verify_by(|key| key.has_signed_proved(shown, message), shown, leeway)
    }

    fn verify_by(
        &self,
        has_signed: impl Fn(&Key) -> bool,
        token: &Jwt<'_>,
        leeway: Duration,
    ) -> Result<Verified, Denied> {
        let by = self.all().iter().find(|key| has_signed(key)).map(Key::id).ok_or(Denied::Unknown)?;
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
    use data_encoding::BASE64URL_NOPAD;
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
        token_with_secret(KEY, header, claims)
    }

    fn token_with_secret(secret: &str, header: &str, claims: &str) -> String {
        let signed = [header, claims].map(|part| BASE64URL_NOPAD.encode(part.as_bytes())).join(".");
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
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
    fn a_public_half_verifies_tokens_and_signs_none() {
        let line = Keys::generate().unwrap();
        let private: Keys = line.parse().unwrap();
        let public_line = private.public_half().unwrap();
        let public: Keys = public_line.parse().unwrap();
        let granted = public.check(&private.sign(&Grant::default()).unwrap().to_string()).unwrap();
        assert_eq!(public.sign(&Grant::default()), Err(BadGrant::NoPrivateKey));
        assert_eq!(public.public_half().as_ref(), Some(&public_line));
        assert_eq!(format!("{line}\n{KEY}").parse::<Keys>().unwrap().public_half(), None);

        for header in [r#"{"alg":"HS256"}"#, r#"{"alg":"EdDSA"}"#] {
            let token = token_with_secret(&public_line, header, "{}");
            assert!(public.check(&token).is_err() && private.check(&token).is_err(), "{header}");
        }
        let of_backend = token_with_secret(&line, r#"{"alg":"HS256"}"#, "{}");
        assert!(private.check(&of_backend).is_ok() && public.check(&of_backend).is_err());

        assert!(!granted.has_expired());
        public.replace(&Keys::generate().unwrap().parse().unwrap());
        assert!(granted.has_expired());
    }

    #[test]
    fn an_ed25519_key_and_token_of_another_library_are_read() {
        let private: Keys =
            "MC4CAQAwBQYDK2VwBCIEIEdD2y5Y5v3EFOxrfd0sFmmljIhWozK/jO3YNqfjc166".parse().unwrap();
        assert_eq!(
            private.public_half().unwrap(),
            "MCowBQYDK2VwAyEAxqKGd0ezIw4UqguPXovm7ZS974lUolQ+9tUOtMDybgI="
        );
        let made = "eyJhbGciOiJFZERTQSJ9.eyJkYWVtb24iOnRydWV9.j30A3fP5LUhMmpfwOra8h5DZdqLZJGlcNdENIwl58cqa5klT-C4KbXWr7g1cSeR1HwfEJIhW6JnEDsdx3DqWCw";
        assert!(private.check(made).unwrap().access().daemon);
    }

    #[test]
    fn keys_that_can_be_guessed_are_refused() {
        assert_eq!("\n \n".parse::<Keys>().unwrap_err(), BadKeys::None);
        assert_eq!(format!("{KEY}\nshort").parse::<Keys>().unwrap_err(), BadKeys::Short { line: 2 });
    }
}
