//! Parses a JSON Web Key Set into the [`PublicKey`]s that can verify tokens.

use std::sync::atomic::{AtomicBool, Ordering};

use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyAlgorithm, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind, Header};
use serde::Deserialize;
use serde_json::Value;

use super::ring_backend::unpadded;

/// The maximum number of usable keys in a set. A token without a `kid` is tried with each.
const MAX_KEYS: usize = 100;
/// The length of the shortest RSA modulus, 2,048 bits (RFC 7518, section 3.3).
const MIN_RSA_BYTES: usize = 256;

/// A key of an identity provider.
#[derive(Debug)]
pub(super) struct PublicKey {
    id: Option<String>,
    /// The only algorithm that the key is used with. It follows from the key, never from a token.
    algorithm: Algorithm,
    parameters: AlgorithmParameters,
    key: DecodingKey,
    removed: AtomicBool,
}

impl PublicKey {
    /// Returns `None` for a key that is not for RS256, ES256 or EdDSA signatures. A set may contain any others.
    fn new(jwk: &Value) -> Option<PublicKey> {
        let jwk = Jwk::deserialize(jwk).ok()?;
        let algorithm = match &jwk.algorithm {
            AlgorithmParameters::RSA(_) => Algorithm::RS256,
            AlgorithmParameters::EllipticCurve(key) if key.curve == EllipticCurve::P256 => Algorithm::ES256,
            AlgorithmParameters::OctetKeyPair(key) if key.curve == EllipticCurve::Ed25519 => Algorithm::EdDSA,
            _ => return None,
        };
        let key = DecodingKey::from_jwk(&jwk).ok()?;
        let is_weak = matches!(key.kind(), DecodingKeyKind::RsaModulusExponent { n, .. } if unpadded(n).len() < MIN_RSA_BYTES);
        let Jwk { common, algorithm: parameters } = jwk;
        let is_usable = !is_weak
            && common.key_algorithm.is_none_or(|named| named == KeyAlgorithm::from(algorithm))
            && common.public_key_use.is_none_or(|purpose| purpose == PublicKeyUse::Signature)
            && common.key_operations.is_none_or(|operations| operations.contains(&KeyOperations::Verify));
        is_usable.then(|| PublicKey { id: common.key_id, algorithm, parameters, key, removed: false.into() })
    }

    pub(super) fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    pub(super) fn decoding_key(&self) -> &DecodingKey {
        &self.key
    }

    /// Whether a token with this header may have been signed with this key.
    pub(super) fn fits(&self, header: &Header) -> bool {
        header.alg == self.algorithm
            && (header.kid.is_none() || self.id.is_none() || self.is_named_by(header))
    }

    pub(super) fn is_named_by(&self, header: &Header) -> bool {
        self.id.is_some() && self.id == header.kid
    }

    pub(super) fn is_same_as(&self, other: &PublicKey) -> bool {
        self.id == other.id && self.parameters == other.parameters
    }

    /// Ends the connections whose tokens this key has signed.
    pub(super) fn mark_removed(&self) {
        self.removed.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Relaxed)
    }
}

/// The usable keys of a set; there may be none. Errors do not quote the text, which may be a secret that was given by mistake.
pub(super) fn parse(text: &str) -> Result<Vec<PublicKey>, String> {
    const EXPECTED: &str = r#"expected a JSON Web Key Set, {"keys": [...]}"#;
    let set: Value = serde_json::from_str(text.trim_start_matches('\u{feff}'))
        .map_err(|error| format!("{EXPECTED}, but this is not JSON ({error})"))?;
    let Some(Value::Array(keys)) = set.get("keys") else {
        return Err(match set.get("jwks_uri").and_then(Value::as_str) {
            Some(url) => format!("this is an OpenID configuration; its key set is at {url:?}"),
            None => EXPECTED.to_owned(),
        });
    };
    let keys: Vec<_> = keys.iter().filter_map(PublicKey::new).collect();
    if keys.len() > MAX_KEYS {
        return Err(format!("the set has more than {MAX_KEYS} keys"));
    }
    Ok(keys)
}
