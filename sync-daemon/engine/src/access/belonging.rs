//! How a daemon that requires tokens finds out whether a dialed peer belongs with it, before it sends its own token.
//!
//! It first connects with a *probe*, which is its token with a random signature. An open daemon accepts that, and is
//! refused. Any other refuses the probe. If its keys could have signed the token, it adds a proof for each key: an HMAC of
//! the probe, whose secret is the signature that this key gives the token. Only the holders of the token or of the key know
//! that signature.
//!
//! A daemon that leaves the token to a provider or a backend gives no proof. A refusal has to be enough then. The same holds
//! for a token of an Ed25519 key, except that a daemon without the key that it names answers with an empty list of proofs.

use data_encoding::BASE64URL_NOPAD;
use ring::hmac;
use sync_daemon_store::platform;

use super::AccessToken;

/// The header that marks a probe, so that its refusal is not logged.
pub const PROBE: &str = "sync-probe";
/// The header with the proofs, which commas separate.
pub const PROOFS: &str = "sync-proofs";

/// The proof for a probe, by a key that gives the token this signature.
pub fn proof(signature: &[u8], probe: &str) -> String {
    BASE64URL_NOPAD
        .encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, signature), probe.as_bytes()).as_ref())
}

/// A probe, and the proof that it calls for.
pub(crate) struct Probe {
    token: AccessToken,
    expected: Option<String>,
}

impl Probe {
    pub(crate) fn of(token: &AccessToken) -> Probe {
        let random = [platform::new_identity(), platform::new_identity()].map(|id| *id.as_bytes());
        let random = BASE64URL_NOPAD.encode(random.as_flattened());
        let Some((signed, signature)) = token.signed_parts() else {
            return Probe { token: AccessToken(random), expected: None };
        };
        let probe = format!("{signed}.{random}");
        Probe { expected: Some(proof(&signature, &probe)), token: AccessToken(probe) }
    }

    pub(crate) fn token(&self) -> &AccessToken {
        &self.token
    }

    pub(crate) fn is_proved_by(&self, proofs: &str) -> bool {
        proofs.split(',').any(|proof| Some(proof.trim()) == self.expected.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_keeps_the_secret_and_only_its_own_proof_counts() {
        let signature = BASE64URL_NOPAD.encode(b"signature");
        let token = AccessToken(format!("eyJ9.e30.{signature}"));
        let (probe, other) = (Probe::of(&token), Probe::of(&token));
        assert!(probe.token.0.starts_with("eyJ9.e30.") && !probe.token.0.contains(&signature));
        assert!(probe.is_proved_by(&format!("first, {}", proof(b"signature", &probe.token.0))));
        assert!(!probe.is_proved_by(&proof(b"signature", &other.token.0)));
        assert!(!probe.is_proved_by(&proof(b"another key's", &probe.token.0)));
        assert!(!Probe::of(&"opaque.secret.1".into()).token.0.contains("secret"));
    }
}
