//! [`Key`]: one key of a key file, which is a shared secret or an Ed25519 key.

use std::sync::Arc;

use data_encoding::{BASE64, BASE64URL_NOPAD};
use jsonwebtoken::{Algorithm, DecodingKey};
use ring::hmac;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use sync_daemon_engine::access::short_fingerprint;

use super::claims::Jwt;
use super::possession;

/// What precedes the 32 bytes of an Ed25519 key in DER (RFC 8410). In base64, such a key is the middle line of its PEM file.
pub(super) const PRIVATE_DER: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
pub(super) const PUBLIC_DER: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";
/// The start of the `kid` in the tokens that are signed here, which tells them from those of an identity provider.
pub(super) const NAME_PREFIX: &str = "keys:";

/// Identifies a key without revealing it.
pub(super) type KeyId = [u8; 32];

#[derive(Clone, Debug)]
pub(super) enum Key {
    Secret { key: Box<hmac::Key>, verifies: DecodingKey, id: KeyId },
    Ed25519 { public: [u8; 32], private: Option<Arc<Ed25519KeyPair>> },
}

/// The Ed25519 key in a line, if it has this form.
pub(super) fn decode(form: &[u8], line: &str) -> Option<[u8; 32]> {
    BASE64.decode(line.as_bytes()).ok()?.strip_prefix(form)?.try_into().ok()
}

pub(super) fn encode(form: &[u8], key: &[u8; 32]) -> String {
    BASE64.encode(&[form, key].concat())
}

impl Key {
    /// The keys in a line. The text of a private key is also a shared secret, so that a backend can sign with any JWT
    /// library. That of a public key never is.
    pub(super) fn of_line(line: &str) -> Option<Vec<Key>> {
        if let Some(public) = decode(PUBLIC_DER, line) {
            return Some(vec![Key::Ed25519 { public, private: None }]);
        }
        let mut keys = Vec::new();
        if let Some(seed) = decode(PRIVATE_DER, line) {
            let pair = Ed25519KeyPair::from_seed_unchecked(&seed).ok()?;
            let public = pair.public_key().as_ref().try_into().ok()?;
            keys.push(Key::Ed25519 { public, private: Some(Arc::new(pair)) });
        }
        let key = Box::new(hmac::Key::new(hmac::HMAC_SHA256, line.as_bytes()));
        let id = hmac::sign(&key, b"which key it is").as_ref().try_into().ok()?;
        keys.push(Key::Secret { key, verifies: DecodingKey::from_secret(line.as_bytes()).ok()?, id });
        Some(keys)
    }

    pub(super) fn id(&self) -> KeyId {
        let (Key::Secret { id, .. } | Key::Ed25519 { public: id, .. }) = self;
        *id
    }

    /// The `kid` of its tokens.
    pub(super) fn name(&self) -> Option<String> {
        let Key::Ed25519 { public, .. } = self else { return None };
        Some(format!("{NAME_PREFIX}{}", short_fingerprint(&encode(PUBLIC_DER, public))))
    }

    /// A token with these claims; `None` from a public key.
    pub(super) fn sign(&self, claims: &[u8]) -> Option<String> {
        let header = match self.name() {
            Some(name) => format!(r#"{{"alg":"EdDSA","kid":"{name}"}}"#),
            None => r#"{"alg":"HS256"}"#.to_owned(),
        };
        let signed = [header.as_bytes(), claims].map(|json| BASE64URL_NOPAD.encode(json)).join(".");
        let signature = match self {
            Key::Secret { key, .. } => hmac::sign(key, signed.as_bytes()).as_ref().to_vec(),
            Key::Ed25519 { private, .. } => private.as_ref()?.sign(signed.as_bytes()).as_ref().to_vec(),
        };
        Some(format!("{signed}.{}", BASE64URL_NOPAD.encode(&signature)))
    }

    /// The algorithm follows from the key, never from the token.
    pub(super) fn has_signed(&self, token: &Jwt<'_>) -> bool {
        match self {
            Key::Secret { verifies, .. } => token.is_signed_by(verifies, Algorithm::HS256),
            Key::Ed25519 { public, .. } => {
                let key = UnparsedPublicKey::new(&ED25519, public);
                token.algorithm() == Some(Algorithm::EdDSA)
                    && token.signature().is_some_and(|it| key.verify(token.signed().as_bytes(), &it).is_ok())
            }
        }
    }

    /// The same for a token that has a [proof](possession) in the place of its signature.
    pub(super) fn has_signed_proved(&self, shown: &Jwt<'_>, message: &[u8]) -> bool {
        match self {
            Key::Secret { key, .. } => possession::is_proved_for_secret(key, shown, message),
            Key::Ed25519 { public, .. } => possession::is_proved_for_public(public, shown, message),
        }
    }
}
