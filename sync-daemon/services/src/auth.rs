//! Authentication and authorization.
//!
//! The [`Authenticator`] turns a client's token or cookies into [`Granted`], the permissions that its connection holds until
//! they expire or are revoked. It has three ways to do so, which can be combined:
//!
//! | credentials | checked by | with |
//! |---|---|---|
//! | a JSON Web Token (RFC 7519) signed with a key of the key file | `keys` | `key`, `key_file`, `possession`, `grant`, `separate_rights` |
//! | a token of an identity provider | `provider` | `key_cache`, `key_set`, `discovery`, `mapping`, `pattern` |
//! | any other token, cookies or a query | `backend`, which asks the app | `forwarded`, `endpoint`, `question`, `consultation` |
//!
//! The backend can also be asked about signed tokens. [`revocations`] apply to all three. With none of them, every
//! client may do everything, except one that `proxies` report as remote.

mod authenticator;
mod backend;
mod claims;
mod conditions;
mod consultation;
mod denied;
mod discovery;
mod endpoint;
mod forwarded;
mod grant;
mod key;
mod key_cache;
mod key_file;
mod key_set;
mod keys;
mod mapping;
mod options;
mod pattern;
mod possession;
mod provider;
mod proxies;
mod question;
pub mod revocations;
mod ring_backend;
mod separate_rights;
mod verifier;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use sync_daemon_engine::access::{Granted, Withdrawable};
use sync_daemon_store::error::StartError;
use sync_daemon_store::platform;

pub use authenticator::Authenticator;
use claims::Claims;
pub use denied::Denied;
pub use forwarded::Forwarded;
pub(crate) use grant::interest;
pub use grant::{BadGrant, Grant, Rights};
use key::KeyId;
use key_set::PublicKey;
pub use keys::{BadKeys, Keys};
pub use options::{AuthOptions, Jwks};
pub use proxies::reports_remote_client;
pub use question::{Action, Question};
pub use separate_rights::SeparateRights;

/// The maximum length of a token, in bytes. It must fit into the headers of a request.
pub const MAX_TOKEN: usize = 8 << 10;

/// The key that has signed a token.
#[derive(Clone, Debug)]
enum Signer {
    /// The daemon's keys, and the id of one of them.
    Shared(Keys, KeyId),
    Provider(Arc<PublicKey>),
}

impl Withdrawable for Signer {
    fn is_withdrawn(&self) -> bool {
        match self {
            Signer::Shared(keys, id) => !keys.contains(id),
            Signer::Provider(key) => key.is_removed(),
        }
    }
}

/// A token whose signature and claims are valid.
#[derive(Debug)]
struct Verified {
    granted: Granted,
    claims: Claims,
}

/// What a token or an answer of the backend says about its holder.
#[derive(Debug)]
struct Statement {
    grant: Grant,
    separate: SeparateRights,
    rights: Rights,
}

/// The permissions in a statement that is authentic, if it is valid now.
fn permissions(statement: &Statement, leeway: Duration, signer: Option<Signer>) -> Result<Granted, Denied> {
    let Statement { grant, separate, rights } = statement;
    let permissions = separate.with(grant, *rights).map_err(Denied::claims)?;
    let ms = |seconds: u64| seconds.saturating_mul(1_000);
    let leeway = leeway.as_millis() as u64;
    if grant.nbf.is_some_and(|from| ms(from).saturating_sub(leeway) > platform::wall_clock_ms()) {
        return Err(Denied::Early);
    }
    let expires_at = grant.exp.map(|exp| ms(exp).saturating_add(leeway));
    let granted = Granted::new(permissions, grant.sub.as_deref().map(Into::into), expires_at);
    let granted = granted.with_rights(rights.admin, rights.metrics).with_messages(rights.messages);
    let granted = signer.into_iter().fold(granted, Granted::depending_on);
    if granted.has_expired() { Err(Denied::Expired) } else { Ok(granted) }
}

/// The error for a setting, named by its flag, that cannot be used.
fn invalid(flag: &str, cause: impl fmt::Display) -> StartError {
    StartError::Auth { reason: format!("cannot use {flag}: {cause}") }
}
