//! [`Target`]: a user or a token, as a revocation names it.

use jsonwebtoken::dangerous::insecure_decode_claims;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use sync_daemon_engine::access::fingerprint;

/// The longest name in the list, in bytes. OpenID Connect limits subjects to this length.
const MAX_NAME: usize = 255;

/// A user or a token, as a revocation names it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// Every token and session with this subject.
    User(String),
    /// The token with this `jti` claim or, if it has none, with this hash.
    TokenId(String),
}

impl Target {
    /// Names a user by subject, in a form of bounded length.
    pub fn user(subject: &str) -> Target {
        Target::User(bounded(subject))
    }

    /// Names a token by its `jti` claim or hash, in a form of bounded length.
    pub fn token_id(id: &str) -> Target {
        Target::TokenId(bounded(id))
    }

    /// Whether the constructors could have made this target.
    pub(super) fn is_valid(&self) -> bool {
        let (Target::User(name) | Target::TokenId(name)) = self;
        is_plain(name)
    }
}

fn is_plain(name: &str) -> bool {
    name.len() <= MAX_NAME && !name.contains(char::is_control)
}

/// Replaces an unwieldy name with its hash, so that every user can be revoked and the list stays small.
fn bounded(name: &str) -> String {
    if is_plain(name) { name.to_owned() } else { fingerprint(name) }
}

/// What a token says about itself, whether or not it is valid. None of this is secret.
pub struct TokenFacts {
    /// How a revocation names this token.
    pub target: Target,
    /// How a revocation names its subject.
    pub user: Option<Target>,
    /// In seconds since 1970.
    pub expires: Option<u64>,
    /// Whether it can be decoded as a JWT. If not, it is known only by its hash.
    pub is_jwt: bool,
}

impl TokenFacts {
    /// Reads a token without checking its signature.
    pub fn of(token: &str) -> TokenFacts {
        let token = token.trim();
        let claims = insecure_decode_claims::<Map<String, Value>>(token).ok();
        let Some((claims, (signed, _))) = claims.zip(token.rsplit_once('.')) else {
            let target = Target::TokenId(fingerprint(token));
            return TokenFacts { target, user: None, expires: None, is_jwt: false };
        };
        let target = match claims.get("jti").and_then(Value::as_str).filter(|id| !id.is_empty()) {
            Some(id) => Target::token_id(id),
            // The hash leaves out the signature, because anyone can turn one ECDSA signature into another.
            None => Target::TokenId(fingerprint(signed)),
        };
        let expires = claims.get("exp").and_then(Value::as_f64).map(|seconds| seconds as u64);
        let user = claims.get("sub").and_then(Value::as_str).map(Target::user);
        TokenFacts { target, user, expires, is_jwt: true }
    }
}
