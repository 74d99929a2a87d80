//! [`AuthOptions`]: the settings for identity providers and for the app's authorization endpoint.

use std::path::PathBuf;
use std::time::Duration;

/// The longest [clock leeway](AuthOptions::clock_leeway).
pub(super) const MAX_LEEWAY: Duration = Duration::from_secs(3_600);

/// Settings for authentication besides `PeerConfig::keys`, with which they can be combined.
///
/// ```
/// use sync_daemon::{Jwks, PeerOptions};
/// let mut options = PeerOptions::default();
/// options.auth.jwks = Some(Jwks::Url("https://id.example/.well-known/jwks.json".into()));
/// options.auth.issuer = Some("https://id.example/".into());
/// options.auth.audience = Some("sync".into());
/// options.auth.grant_write.push("notes/{sub}/*".into());
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct AuthOptions {
    /// The public keys of an identity provider, whose tokens are then accepted.
    pub jwks: Option<Jwks>,
    /// The value that the `iss` claim of the provider's tokens must have.
    pub issuer: Option<String>,
    /// The name that the `aud` claim of the provider's tokens must contain. Without it, tokens with that claim are refused.
    /// [`Keys`](crate::auth::Keys) have their [own](crate::auth::Keys::with_audience).
    pub audience: Option<String>,
    /// How long a token is accepted before its `nbf` and after its `exp`; at most one hour.
    pub clock_leeway: Duration,
    /// Where the provider's tokens have the claims `read`, `write`, `daemon`, `admin` and `metrics`: the name or the dotted path
    /// of an object, a prefix that ends in `/` or `:`, or `.` for the top level. By default only `read` and `write` count, at
    /// the top level.
    pub claims: Option<String>,
    /// Documents that every user of the provider may read, as in a [`Grant`](crate::auth::Grant). `{sub}` stands for the user.
    pub grant_read: Vec<String>,
    /// Documents that every user of the provider may read and write, in the same form.
    pub grant_write: Vec<String>,
    /// The URL at which the app's backend decides about cookies, and about tokens that no key has signed.
    pub auth_url: Option<String>,
}

/// Where a JSON Web Key Set (RFC 7517) comes from. Changes to it take effect while the peer runs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Jwks {
    /// A file, which must be valid when the peer starts.
    File(PathBuf),
    /// An `https://` or `http://` URL. The peer starts even if it does not answer.
    Url(String),
}
