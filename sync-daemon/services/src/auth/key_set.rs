//! Parses a JSON Web Key Set into the [`PublicKey`]s that can verify tokens.

use std::sync::atomic::{AtomicBool, Ordering};

use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyOperations, PublicKeyUse};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind};
use serde::Deserialize;
use serde_json::Value;

use super::claims::{self, Jwt};
use super::ring_backend::unpadded;

/// The maximum number of usable keys in a set. A token without a `kid` is tried with each.
const MAX_KEYS: usize = 100;
/// The length of the shortest RSA modulus, 2,048 bits (RFC 7518, section 3.3).
const MIN_RSA_BYTES: usize = 256;

/// A key of an identity provider.
#[derive(Debug)]
pub(super) struct PublicKey {
    id: Option<String>,
    /// The algorithms that the key is used with. They follow from the key, never from a token.
    algorithms: Vec<Algorithm>,
    parameters: AlgorithmParameters,
    key: DecodingKey,
    removed: AtomicBool,
}

impl PublicKey {
    /// Returns `None` for a key that is not for signatures with a supported algorithm. A set may contain any others.
    fn new(jwk: &Value) -> Option<PublicKey> {
        let mut jwk = jwk.as_object()?.clone();
        let named = jwk.remove("alg").filter(|name| !name.is_null());
        let jwk = Jwk::deserialize(&jwk).ok()?;
        let mut algorithms = match &jwk.algorithm {
            AlgorithmParameters::RSA(_) => AlgorithmFamily::Rsa.algorithms().to_vec(),
            AlgorithmParameters::EllipticCurve(key) if key.curve == EllipticCurve::P256 => {
                vec![Algorithm::ES256]
            }
            AlgorithmParameters::EllipticCurve(key) if key.curve == EllipticCurve::P384 => {
                vec![Algorithm::ES384]
            }
            AlgorithmParameters::OctetKeyPair(key) if key.curve == EllipticCurve::Ed25519 => {
                vec![Algorithm::EdDSA]
            }
            _ => return None,
        };
        if let Some(named) = named {
            algorithms.retain(|algorithm| named.as_str().and_then(claims::algorithm) == Some(*algorithm));
        }
        let key = DecodingKey::from_jwk(&jwk).ok()?;
        let is_weak = matches!(key.kind(), DecodingKeyKind::RsaModulusExponent { n, .. } if unpadded(n).len() < MIN_RSA_BYTES);
        let Jwk { common, algorithm: parameters } = jwk;
        let is_usable = !is_weak
            && !algorithms.is_empty()
            && common.public_key_use.is_none_or(|purpose| purpose == PublicKeyUse::Signature)
            && common.key_operations.is_none_or(|operations| operations.contains(&KeyOperations::Verify));
        is_usable.then(|| PublicKey { id: common.key_id, algorithms, parameters, key, removed: false.into() })
    }

    pub(super) fn has_signed(&self, token: &Jwt<'_>) -> bool {
        let may_be_meant =
            token.header("kid").is_none_or(Value::is_null) || self.id.is_none() || self.is_named_by(token);
        may_be_meant && self.algorithms.iter().any(|algorithm| token.is_signed_by(&self.key, *algorithm))
    }

    pub(super) fn is_named_by(&self, token: &Jwt<'_>) -> bool {
        self.id.as_ref().is_some_and(|id| token.header("kid").is_some_and(|named| named == id))
    }

    pub(super) fn is_same_as(&self, other: &PublicKey) -> bool {
        self.id == other.id && self.parameters == other.parameters && self.algorithms == other.algorithms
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
    let set: Value =
        serde_json::from_str(text).map_err(|error| format!("{EXPECTED}, but this is not JSON ({error})"))?;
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
