//! Lets the engine check the daemons that it dials, by the same rules as those that dial in.

use futures_util::future::BoxFuture;
use sync_daemon_engine::access::identity::{Holder, Verifier};
use sync_daemon_engine::access::{AccessToken, Granted};

use super::claims::Jwt;
use super::revocations::{Target, TokenFacts};
use super::{Authenticator, Forwarded, Question, possession};

impl Verifier for Authenticator {
    fn has_keys_for(&self, token: &AccessToken) -> bool {
        let token = token.to_string();
        self.keys().zip(Jwt::parse(&token)).is_some_and(|(keys, token)| keys.decide_on(&token))
    }

    fn prove(&self, token: &AccessToken, message: &[u8]) -> Option<String> {
        possession::prove(&Jwt::parse(&token.to_string())?, message)
    }

    fn check_proof(&self, shown: &str, message: &[u8]) -> Result<Granted, String> {
        self.check_proved(shown, message).map_err(|denied| denied.to_string())
    }

    fn check<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Granted, String>> {
        Box::pin(async move {
            let checked =
                Authenticator::check(self, Some(token), &Forwarded::default(), &Question::Link).await;
            checked.map_err(|denied| denied.to_string())
        })
    }

    fn holder_in(&self, token: &str) -> Holder {
        let claims = Jwt::parse(token).and_then(|token| token.claims().ok());
        let user = claims.and_then(|claims| claims.get("sub")?.as_str().map(str::to_owned));
        let token_id = match TokenFacts::of(token) {
            // The hash of any other token is that of a secret, which need not be a long one.
            TokenFacts { target: Target::TokenId(id), is_jwt: true, .. } => Some(id),
            _ => None,
        };
        Holder { user, token_id }
    }

    fn trust_until_revoked(&self, user: Option<&str>, token_id: Option<&str>) -> Granted {
        let targets = [user.map(Target::user), token_id.map(Target::token_id)];
        Granted::everything().depending_on(self.revocations().holder_of_all(targets))
    }
}
