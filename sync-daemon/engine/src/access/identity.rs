//! How a member of a mesh that is dialed shows its access token. Any member can put an address into the table, so a
//! learned address proves nothing, unlike one that the operator has configured.
//!
//! A token that a shared key has signed is never handed over, because the dialer may have fewer rights. The dialer sends
//! a *challenge* with its [probe](super::belonging), and the answer has the token with an HMAC in the place of its
//! signature. The secret of that HMAC is the signature, so only a holder of the key can check it and complete the token.
//! All this happens before the dialer sends its own token.
//!
//! Any other token can only be checked whole. It is in the answer to the upgrade, if the dialer may write all documents.

use std::fmt;

use crdt::sync::Interest;
use data_encoding::BASE64URL_NOPAD;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue};
use ring::hmac;

use super::{AccessToken, Granted};

/// The header of a probe with a random text.
pub(crate) const CHALLENGE: &str = "sync-challenge";
/// The header of an upgrade that asks for the whole token.
pub(crate) const WANTS_TOKEN: &str = "sync-wants-token";
/// The header of either answer.
pub(crate) const SHOWN: &str = "sync-token";

/// Checks the tokens of other daemons.
pub trait Verifier: fmt::Debug + Send + Sync {
    /// Whether this daemon has shared keys, and this token is of their kind.
    fn has_keys_for(&self, token: &AccessToken) -> bool;

    /// The signature that each shared key would give a token, whose own signature does not matter.
    fn signatures(&self, token: &str) -> Vec<Vec<u8>>;

    /// What a token grants on a link, or why it is refused.
    fn check<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Granted, String>>;

    /// The name under which a token can be revoked.
    fn token_id(&self, token: &AccessToken) -> Option<String>;

    /// All rights, which end when this user or this token is revoked.
    fn trust_until_revoked(&self, user: Option<&str>, token_id: Option<&str>) -> Granted;
}

/// What a member that is dialed shows of its token.
#[derive(Debug)]
pub struct Identity {
    token: AccessToken,
    address: String,
}

impl Identity {
    /// The identity of the member that offers this address.
    pub(crate) fn new(token: AccessToken, address: &str) -> Self {
        Identity { token, address: address.to_owned() }
    }

    /// Answers the challenge of a probe, if it has one.
    pub fn answer_probe(&self, request: &HeaderMap, response: &mut HeaderMap) {
        let Some(challenge) = request.get(CHALLENGE).and_then(|value| value.to_str().ok()) else { return };
        let Some((signed, signature)) = self.token.signed_parts() else { return };
        let tag = hmac::sign(&secret(&signature), &message(&self.address, challenge));
        add(response, &format!("{signed}.{}", BASE64URL_NOPAD.encode(tag.as_ref())));
    }

    /// Hands the token to a dialer that asks for it, unless that would give it further documents.
    pub fn answer_upgrade(&self, request: &HeaderMap, dialer: &Granted, response: &mut HeaderMap) {
        if request.contains_key(WANTS_TOKEN) && is_full_member(dialer) {
            add(response, &self.token.to_string());
        }
    }
}

/// Whether these are the permissions of a daemon that may write all documents.
pub(crate) fn is_full_member(granted: &Granted) -> bool {
    granted.access().daemon && granted.access().write.includes_all(&Interest::everything())
}

/// The whole token of the member at `address`, if it has answered the challenge with a token that a key has signed.
pub(crate) fn complete(
    verifier: &dyn Verifier,
    shown: &str,
    address: &str,
    challenge: &str,
) -> Option<String> {
    let (signed, tag) = shown.rsplit_once('.')?;
    let tag = BASE64URL_NOPAD.decode(tag.as_bytes()).ok()?;
    let message = message(address, challenge);
    let is_proved = |signature: &Vec<u8>| hmac::verify(&secret(signature), &message, &tag).is_ok();
    let signature = verifier.signatures(shown).into_iter().find(is_proved)?;
    Some(format!("{signed}.{}", BASE64URL_NOPAD.encode(&signature)))
}

fn secret(signature: &[u8]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, signature)
}

/// With the address in it, a member that was shut out cannot pass the challenge on to another one. The first word keeps
/// it apart from a probe, for which every daemon makes an HMAC with the same secret.
fn message(address: &str, challenge: &str) -> Vec<u8> {
    format!("member {address} {challenge}").into_bytes()
}

fn add(response: &mut HeaderMap, shown: &str) {
    if let Ok(mut value) = HeaderValue::try_from(shown) {
        value.set_sensitive(true);
        response.insert(SHOWN, value);
    }
}
