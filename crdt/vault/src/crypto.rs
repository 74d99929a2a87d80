//! The primitives: SHA-256, HKDF, XChaCha20-Poly1305, Ed25519 and HPKE. Other modules only combine these functions.

use std::convert::Infallible;

use chacha20poly1305::XChaCha20Poly1305;
use chacha20poly1305::aead::{Aead, KeyInit};
use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use hkdf::Hkdf;
use hpke::aead::ChaCha20Poly1305;
use hpke::kdf::HkdfSha256;
use hpke::kem::X25519HkdfSha256 as Exchange;
use hpke::rand_core::{TryCryptoRng, TryRng, utils};
use hpke::{Deserializable, Kem, OpModeR, OpModeS, Serializable};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

/// The first byte of each record, entry, invitation and saved device.
pub(crate) const FORMAT: u8 = 1;
pub(crate) const SIGNATURE_BYTES: usize = 64;
const NONCE_BYTES: usize = 24;
/// An encapsulated key, a secret and a tag.
pub(crate) type Wrap = [u8; 80];

/// Fills a buffer with bytes from a cryptographically secure generator.
pub type Random<'a> = &'a mut dyn FnMut(&mut [u8]);

pub(crate) fn hash(bytes: &[u8]) -> [u8; 32] {
    Sha256::digest(bytes).into()
}

/// Keeps the keys and signatures for different purposes apart.
fn labelled(purpose: &str, parts: &[&[u8]]) -> Vec<u8> {
    [b"crdt-vault/1/", purpose.as_bytes(), &[0], &parts.concat()].concat()
}

/// A key or a seed. It is wiped when it is dropped, and has no `Debug`.
#[derive(Clone)]
pub(crate) struct Secret(Zeroizing<[u8; 32]>);

impl From<[u8; 32]> for Secret {
    fn from(bytes: [u8; 32]) -> Self {
        Secret(bytes.into())
    }
}

impl Secret {
    pub(crate) fn generate(random: Random<'_>) -> Self {
        let mut secret = Secret::from([0; 32]);
        random(&mut *secret.0);
        secret
    }

    pub(crate) fn expose(&self) -> &[u8; 32] {
        &self.0
    }

    pub(crate) fn derive(&self, purpose: &str, context: &[u8]) -> Secret {
        let mut derived = Secret::from([0; 32]);
        // This fails only for an output of thousands of bytes.
        let _ = Hkdf::<Sha256>::new(None, &*self.0).expand(&labelled(purpose, &[context]), &mut *derived.0);
        derived
    }

    /// A public value by which all recipients can check that they have got the same key.
    pub(crate) fn commitment(&self) -> [u8; 32] {
        *self.derive("commitment", &[]).0
    }

    pub(crate) fn cipher(&self) -> XChaCha20Poly1305 {
        XChaCha20Poly1305::new(self.expose().into())
    }

    /// Returns a random nonce, the ciphertext and its tag.
    pub(crate) fn encrypt(&self, plaintext: &[u8], random: Random<'_>) -> Vec<u8> {
        let mut nonce = [0; NONCE_BYTES];
        random(&mut nonce);
        // This fails only for hundreds of gigabytes.
        [&nonce[..], &self.cipher().encrypt(&nonce.into(), plaintext).unwrap_or_default()].concat()
    }

    pub(crate) fn decrypt(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, ciphertext) = sealed.split_first_chunk::<NONCE_BYTES>()?;
        self.cipher().decrypt(nonce.into(), ciphertext).ok()
    }
}

/// The public keys of a device.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct PublicKeys {
    pub(crate) signing: [u8; 32],
    pub(crate) exchange: [u8; 32],
}

impl PublicKeys {
    /// Encrypts a secret for the device. One with an invalid key gets zeros, so that it cannot block a rotation.
    pub(crate) fn wrap(&self, secret: &Secret, context: &[u8], random: Random<'_>) -> Wrap {
        let sealed = Deserializable::from_bytes(&self.exchange).and_then(|key| {
            hpke::single_shot_seal_with_rng::<ChaCha20Poly1305, HkdfSha256, Exchange>(
                &OpModeS::Base,
                &key,
                &labelled("wrap", &[context]),
                secret.expose(),
                &[],
                &mut Generator(random),
            )
        });
        let bytes = sealed.map(|(key, ciphertext)| [&key.to_bytes()[..], &ciphertext].concat());
        bytes.unwrap_or_default().try_into().unwrap_or([0; 80])
    }
}

/// The private keys that one seed stands for.
#[derive(Clone)]
pub(crate) struct PrivateKeys {
    signing: SigningKey,
    exchange: <Exchange as Kem>::PrivateKey,
    public: PublicKeys,
}

impl PrivateKeys {
    pub(crate) fn of(seed: &Secret) -> Self {
        let signing = SigningKey::from_bytes(seed.derive("signing", &[]).expose());
        let (exchange, public) = Exchange::derive_keypair(seed.derive("exchange", &[]).expose());
        let public =
            PublicKeys { signing: signing.verifying_key().to_bytes(), exchange: public.to_bytes().into() };
        PrivateKeys { signing, exchange, public }
    }

    pub(crate) fn public(&self) -> PublicKeys {
        self.public
    }

    /// Appends a signature that also covers a context which the receiver knows.
    pub(crate) fn sign(&self, purpose: &str, context: &[u8], mut message: Vec<u8>) -> Vec<u8> {
        let signature = self.signing.sign(&labelled(purpose, &[context, &message]));
        message.extend(signature.to_bytes());
        message
    }

    pub(crate) fn unwrap(&self, wrap: &Wrap, context: &[u8]) -> Option<Secret> {
        let (key, ciphertext) = wrap.split_at(32);
        let opened = hpke::single_shot_open::<ChaCha20Poly1305, HkdfSha256, Exchange>(
            &OpModeR::Base,
            &self.exchange,
            &Deserializable::from_bytes(key).ok()?,
            &labelled("wrap", &[context]),
            ciphertext,
            &[],
        );
        <[u8; 32]>::try_from(&Zeroizing::new(opened.ok()?)[..]).ok().map(Secret::from)
    }
}

/// Checks a result of [`PrivateKeys::sign`].
pub(crate) fn is_signed(key: &[u8; 32], purpose: &str, context: &[u8], signed: &[u8]) -> bool {
    let (Ok(key), Some((message, signature))) = (VerifyingKey::from_bytes(key), signed.split_last_chunk())
    else {
        return false;
    };
    key.verify_strict(&labelled(purpose, &[context, message]), &Signature::from_bytes(signature)).is_ok()
}

struct Generator<'a>(Random<'a>);

impl TryRng for Generator<'_> {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        utils::next_word_via_fill(self)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        utils::next_word_via_fill(self)
    }

    fn try_fill_bytes(&mut self, buffer: &mut [u8]) -> Result<(), Infallible> {
        (self.0)(buffer);
        Ok(())
    }
}

impl TryCryptoRng for Generator<'_> {}
