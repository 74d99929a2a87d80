//! Proves that one has the signature of a token, without giving it away. Such a proof is bound to a message.
//!
//! For HS256, it is an HMAC of the message, whose secret is the signature.
//!
//! An Ed25519 signature is a point R and a scalar s, with sB = R + H(R, A, token)A for the public key A. So s is the
//! private key of a point that anybody can compute from R. The proof is R, and an Ed25519 signature of the message with s.
//! This is the identity-based signature of Galindo and Garcia (2009), with the token as the identity.

use curve25519_dalek::edwards::CompressedEdwardsY;
use curve25519_dalek::{EdwardsPoint, Scalar};
use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::Algorithm;
use ring::signature::{ED25519, UnparsedPublicKey};
use ring::{digest, hmac};

use super::claims::Jwt;

/// The token with a proof in the place of its signature.
pub(super) fn prove(token: &Jwt<'_>, message: &[u8]) -> Option<String> {
    let signature = token.signature()?;
    let proof = match token.algorithm()? {
        Algorithm::HS256 => hmac::sign(&secret(&signature), message).as_ref().to_vec(),
        Algorithm::EdDSA => prove_ed25519(&signature, message)?,
        _ => return None,
    };
    Some(format!("{}.{}", token.signed(), BASE64URL_NOPAD.encode(&proof)))
}

fn prove_ed25519(signature: &[u8], message: &[u8]) -> Option<Vec<u8>> {
    let (point, scalar) = signature.split_first_chunk::<32>()?;
    let private = Scalar::from_bytes_mod_order(scalar.try_into().ok()?);
    // As in RFC 8032, the nonce depends on a secret and the message, so two messages never share one.
    let nonce = hash(&[b"nonce", signature, message])?;
    let [commitment, public] = [nonce, private].map(|it| EdwardsPoint::mul_base(&it).compress().to_bytes());
    let response = nonce + hash(&[&commitment, &public, message])? * private;
    Some([*point, commitment, response.to_bytes()].concat())
}

/// Whether the proof in `shown` comes from the holder of the signature that this shared secret gives the token.
pub(super) fn is_proved_for_secret(key: &hmac::Key, shown: &Jwt<'_>, message: &[u8]) -> bool {
    let signature = hmac::sign(key, shown.signed().as_bytes());
    shown.algorithm() == Some(Algorithm::HS256)
        && shown
            .signature()
            .is_some_and(|proof| hmac::verify(&secret(signature.as_ref()), message, &proof).is_ok())
}

/// The same for the Ed25519 key with this public half.
pub(super) fn is_proved_for_public(key: &[u8; 32], shown: &Jwt<'_>, message: &[u8]) -> bool {
    let verify = || {
        let proof = shown.signature()?;
        let (point, signature) = proof.split_first_chunk::<32>()?;
        let factor = hash(&[point, key, shown.signed().as_bytes()])?;
        let public =
            CompressedEdwardsY(*point).decompress()? + factor * CompressedEdwardsY(*key).decompress()?;
        UnparsedPublicKey::new(&ED25519, public.compress().to_bytes()).verify(message, signature).ok()
    };
    shown.algorithm() == Some(Algorithm::EdDSA) && verify().is_some()
}

fn secret(signature: &[u8]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, signature)
}

fn hash(parts: &[&[u8]]) -> Option<Scalar> {
    let hash = digest::digest(&digest::SHA512, &parts.concat());
    Some(Scalar::from_bytes_mod_order_wide(hash.as_ref().try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::auth::{Grant, Keys};

    #[test]
    fn a_proof_holds_only_for_its_token_its_key_and_its_message_and_is_no_token() {
        let secret: Keys = "0123456789abcdef0123456789abcdef".parse().unwrap();
        let generate = || {
            let private: Keys = Keys::generate().unwrap().parse().unwrap();
            let public: Keys = private.public_half().unwrap().parse().unwrap();
            (private, public)
        };
        let (_, other) = generate();
        for (signer, checker) in std::iter::repeat_with(generate).take(4).chain([(secret.clone(), secret)]) {
            let [token, second] = [(); 2].map(|()| signer.sign(&Grant::default()).unwrap().to_string());
            let shown = prove(&Jwt::parse(&token).unwrap(), b"asked").unwrap();
            let holds = |keys: &Keys, shown: &str, message: &[u8]| {
                keys.verify_proof(&Jwt::parse(shown).unwrap(), message, Duration::ZERO).is_ok()
            };
            assert!(holds(&checker, &shown, b"asked"));
            assert!(!holds(&checker, &shown, b"other") && !holds(&other, &shown, b"asked"));
            assert!(!holds(&checker, &token, b"asked"));
            assert!(checker.verify(&Jwt::parse(&shown).unwrap(), Duration::ZERO).is_err());

            let (signed, proof) = shown.rsplit_once('.').unwrap();
            assert!(!holds(&checker, &format!("{}.{proof}", second.rsplit_once('.').unwrap().0), b"asked"));
            let proof = BASE64URL_NOPAD.decode(proof.as_bytes()).unwrap();
            for at in (0..proof.len()).step_by(15) {
                let mut changed = proof.clone();
                changed[at] ^= 1;
                for bad in [&changed[..], &proof[..at]] {
                    assert!(!holds(&checker, &format!("{signed}.{}", BASE64URL_NOPAD.encode(bad)), b"asked"));
                }
            }
        }
    }
}
