//! How a daemon that is dialed shows its access token. Any member of a mesh can put an address into the table, so a
//! learned address proves nothing. The operator vouches for a configured one, but only until its daemon is revoked.
//!
//! A token that a key of the key file has signed is never handed over, because the dialer may have fewer rights. The dialer
//! sends a *challenge* with its [probe](super::belonging), and the answer has the token with a proof in the place of its
//! signature. All this happens before the dialer sends its own token. Outside a mesh, only a daemon that proves its own token
//! in the probe gets that answer, because it shows the token's claims.
//!
//! Any other token can only be checked whole. A member puts it into the answer to the upgrade, if the dialer may write all
//! documents. A configured peer only names its [`Holder`] there.

use std::fmt;
use std::sync::Arc;

use crdt::sync::Interest;
use data_encoding::BASE64URL_NOPAD;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue};
use serde::{Deserialize, Serialize};

use super::{AccessToken, Granted};

/// The header of a probe with a random text.
pub(crate) const CHALLENGE: &str = "sync-challenge";
/// The header of an upgrade that asks for the whole token.
pub(crate) const WANTS_TOKEN: &str = "sync-wants-token";
/// The header of either answer.
pub(crate) const SHOWN: &str = "sync-token";
/// The header beside a proof, with the address that the proof is for.
pub(crate) const ADDRESS: &str = "sync-address";
/// The header of a daemon's probe and upgrade at a configured peer. In the probe, it has a proof for [`DIALER`].
pub(crate) const WANTS_HOLDER: &str = "sync-wants-holder";
/// The message of a dialer's proof. It differs from every [`message`], so the proof answers no challenge.
pub(crate) const DIALER: &[u8] = b"dialer";
/// The header of the answer to that upgrade.
const HOLDER: &str = "sync-holder";

/// Checks the tokens of other daemons.
pub trait Verifier: fmt::Debug + Send + Sync {
    /// Whether this daemon has a key file, and this token is of its kind.
    fn has_keys_for(&self, token: &AccessToken) -> bool;

    /// The token with a proof for this message in the place of its signature.
    fn prove(&self, token: &AccessToken, message: &[u8]) -> Option<String>;

    /// What a token with such a proof grants, or why it is refused. The permissions of a revoked one have ended already.
    fn check_proof(&self, shown: &str, message: &[u8]) -> Result<Granted, String>;

    /// What a token grants on a link, or why it is refused.
    fn check<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Granted, String>>;

    /// Whose a token says it is. Its signature does not matter.
    fn holder_in(&self, token: &str) -> Holder;

    /// All rights, which end when this user or this token is revoked.
    fn trust_until_revoked(&self, user: Option<&str>, token_id: Option<&str>) -> Granted;
}

/// The names under which a token can be revoked.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Holder {
    /// The subject.
    pub user: Option<String>,
    /// The `jti` claim, or a hash.
    pub token_id: Option<String>,
}

impl Holder {
    /// The holder that the answer to an upgrade names.
    pub(crate) fn read(answer: &HeaderMap) -> Option<Holder> {
        serde_json::from_slice(&BASE64URL_NOPAD.decode(answer.get(HOLDER)?.as_bytes()).ok()?).ok()
    }
}

/// What a daemon that is dialed shows of its token.
#[derive(Debug)]
pub struct Identity {
    pub(crate) token: AccessToken,
    /// The address that it offers.
    pub(crate) address: String,
    /// Whether it is a member of a mesh and requires tokens. No other daemon may be dialed at a learned address.
    pub(crate) is_closed_member: bool,
    pub(crate) verifier: Arc<dyn Verifier>,
}

impl Identity {
    /// Answers the challenge of a probe, if it has one.
    pub fn answer_probe(&self, request: &HeaderMap, response: &mut HeaderMap) {
        let Some(challenge) = request.get(CHALLENGE).and_then(|value| value.to_str().ok()) else { return };
        let answers = if let Some(proof) = request.get(WANTS_HOLDER) {
            let is_from_daemon = || {
                let dialer = self.verifier.check_proof(proof.to_str().unwrap_or_default(), DIALER);
                dialer.is_ok_and(|dialer| dialer.access().daemon && !dialer.is_withdrawn())
            };
            self.verifier.has_keys_for(&self.token) && (self.is_closed_member || is_from_daemon())
        } else {
            self.is_closed_member
        };
        if answers && let Some(shown) = self.verifier.prove(&self.token, &message(&self.address, challenge)) {
            add(response, SHOWN, &shown);
            add(response, ADDRESS, &self.address);
        }
    }

    /// Names the holder to a daemon that asks, and hands the token to one, unless that would give it further documents.
    pub async fn answer_upgrade(&self, request: &HeaderMap, dialer: &Granted, response: &mut HeaderMap) {
        if request.contains_key(WANTS_TOKEN) && self.is_closed_member && is_full_member(dialer) {
            add(response, SHOWN, &self.token.to_string());
        }
        if request.contains_key(WANTS_HOLDER) && dialer.access().daemon {
            let json = serde_json::to_vec(&self.holder().await).unwrap_or_default();
            add(response, HOLDER, &BASE64URL_NOPAD.encode(&json));
        }
    }

    pub(crate) async fn holder(&self) -> Holder {
        let token = self.token.to_string();
        let mut holder = self.verifier.holder_in(&token);
        // A provider or the app's backend may call the user something else than the token does.
        if !self.verifier.has_keys_for(&self.token)
            && let Ok(granted) = self.verifier.check(&token).await
        {
            holder.user = granted.subject().map(ToString::to_string).or(holder.user);
        }
        holder
    }
}

/// Whether these are the permissions of a daemon that may write all documents.
pub(crate) fn is_full_member(granted: &Granted) -> bool {
    granted.access().daemon && granted.access().write.includes_all(&Interest::everything())
}

/// With the address in it, a member that was shut out cannot pass the challenge on to another one. The first word keeps
/// it apart from a probe, for which every daemon makes an HMAC with the same secret.
pub(crate) fn message(address: &str, challenge: &str) -> Vec<u8> {
    format!("member {address} {challenge}").into_bytes()
}

fn add(response: &mut HeaderMap, name: &'static str, text: &str) {
    if let Ok(mut value) = HeaderValue::try_from(text) {
        value.set_sensitive(true);
        response.insert(name, value);
    }
}
