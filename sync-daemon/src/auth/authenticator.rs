//! [`Authenticator`]: decides who a client is and what it may do.

use hyper::HeaderMap;

use super::{Denied, Granted, Keys};
use crate::config::PeerConfig;
use crate::error::StartError;
use crate::options::PeerOptions;

/// Settings for authentication besides [`PeerConfig::keys`].
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct AuthOptions {}

/// Checks the credentials of clients. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct Authenticator {
    keys: Option<Keys>,
}

impl Authenticator {
    pub(crate) async fn new(config: &PeerConfig, _options: &PeerOptions) -> Result<Self, StartError> {
        Ok(Authenticator { keys: config.keys.clone() })
    }

    /// Whether clients have to authenticate.
    pub(crate) fn is_required(&self) -> bool {
        self.keys.is_some()
    }

    /// Returns the permissions of a client that shows this token and these request headers.
    pub(crate) async fn check(&self, token: Option<&str>, _headers: &HeaderMap) -> Result<Granted, Denied> {
        let Some(keys) = &self.keys else { return Ok(Granted::everything()) };
        keys.check(token.ok_or(Denied::NoToken)?)
    }
}
