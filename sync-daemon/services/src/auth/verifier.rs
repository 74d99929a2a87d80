//! Lets the engine check the members of a mesh that it dials, by the same rules as those that dial in.

use futures_util::future::BoxFuture;
use sync_daemon_engine::access::identity::Verifier;
use sync_daemon_engine::access::{AccessToken, Granted};

use super::revocations::{Target, TokenFacts};
use super::{Authenticator, Forwarded, Question};

impl Verifier for Authenticator {
    fn has_keys_for(&self, token: &AccessToken) -> bool {
        self.signatures_of(&token.to_string()).is_some()
    }

    fn signatures(&self, token: &str) -> Vec<Vec<u8>> {
        let signatures = self.signatures_of(token).unwrap_or_default();
        signatures.iter().map(|signature| signature.as_ref().to_vec()).collect()
    }

    fn check<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Granted, String>> {
        Box::pin(async move {
            let checked =
                Authenticator::check(self, Some(token), &Forwarded::default(), &Question::Link).await;
            checked.map_err(|denied| denied.to_string())
        })
    }

    fn token_id(&self, token: &AccessToken) -> Option<String> {
        match TokenFacts::of(&token.to_string()) {
            // The hash of any other token is that of a secret, which need not be a long one.
            TokenFacts { target: Target::TokenId(id), is_jwt: true, .. } => Some(id),
            _ => None,
        }
    }

    fn trust_until_revoked(&self, user: Option<&str>, token_id: Option<&str>) -> Granted {
        let targets = [user.map(Target::user), token_id.map(Target::token_id)];
        Granted::everything().depending_on(self.revocations().holder_of_all(targets))
    }
}
