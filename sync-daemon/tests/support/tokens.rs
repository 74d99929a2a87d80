//! Signing keys and access tokens.

use sync_daemon::{AccessToken, Credentials, Grant, Keys, Rights};

pub(crate) const KEY: &str = "0123456789abcdef0123456789abcdef";

/// The keys that sign the tokens of this module.
pub(crate) fn keys() -> Keys {
    KEY.parse().unwrap()
}

/// Keys that nobody else has.
pub(crate) fn new_keys() -> Keys {
    Keys::generate().unwrap().parse().unwrap()
}

/// The grant of a user who may write every document.
pub(crate) fn writer(subject: &str) -> Grant {
    Grant { sub: Some(subject.into()), write: vec!["*".into()], ..Grant::default() }
}

pub(crate) fn admin_token() -> AccessToken {
    keys().sign_with(&Grant::default(), Rights::ADMIN).unwrap()
}

pub(crate) fn credentials(grant: &Grant) -> Credentials {
    Credentials { access_token: Some(keys().sign(grant).unwrap()), ..Credentials::default() }
}

/// The `Authorization` header with a token for this grant.
pub(crate) fn bearer(grant: &Grant) -> String {
    format!("authorization: Bearer {}", keys().sign(grant).unwrap())
}
