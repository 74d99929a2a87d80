//! [`AuthOptions`]: the settings for identity providers and for the app's authorization endpoint.

use std::path::PathBuf;
use std::time::Duration;

use super::SeparateRights;

/// The longest [clock leeway](AuthOptions::clock_leeway).
pub(super) const MAX_LEEWAY: Duration = Duration::from_hours(1);

/// Settings for authentication besides `PeerConfig::keys`, with which they can be combined.
///
/// ```
/// use sync_daemon::PeerOptions;
/// let mut options = PeerOptions::default();
/// options.auth.issuer = Some("https://id.example/".into());
/// options.auth.audience = Some("sync".into());
/// options.auth.grant_write.push("notes/{sub}/*".into());
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct AuthOptions {
    /// The public keys of an identity provider, whose tokens are then accepted.
    pub jwks: Option<Jwks>,
    /// The value that the `iss` claim of the provider's tokens must have. Without [`jwks`](Self::jwks), the provider's keys are
    /// found through its OpenID configuration.
    pub issuer: Option<String>,
    /// Further issuers. With [`jwks`](Self::jwks), they are other names of the same provider. Without it, each has keys of its
    /// own, and its user `SUB` is called `ISSUER|SUB` here.
    pub more_issuers: Vec<String>,
    /// The name that the `aud` claim of the provider's tokens must contain. Without it, tokens with that claim are refused.
    /// [`Keys`](crate::auth::Keys) have their [own](crate::auth::Keys::with_audience).
    pub audience: Option<String>,
    /// Further names of which the `aud` claim may contain one instead. `ISSUER|NAME` applies only to that issuer.
    pub more_audiences: Vec<String>,
    /// Claims that the provider's tokens must have: `CLAIM=VALUE`, or `CLAIM` for any value. Values of one claim are alternatives.
    /// `ISSUER|CLAIM=VALUE` applies only to that issuer.
    pub required_claims: Vec<String>,
    /// How long a token is accepted before its `nbf` and after its `exp`; at most one hour.
    pub clock_leeway: Duration,
    /// Where the provider's tokens have the claims `read`, `write`, `messages`, `daemon`, `admin` and `metrics`: the name or the
    /// dotted path of an object, a prefix that ends in `/` or `:`, or `.` for the top level. By default only `read`, `write`
    /// and `sync_messages` count, at the top level.
    pub claims: Option<String>,
    /// Documents that every user of the provider may read, as in a [`Grant`](crate::auth::Grant). A claim in braces, such as
    /// `{sub}` or `{org.teams}`, stands for each of its values.
    pub grant_read: Vec<String>,
    /// Documents that every user of the provider may read and write, in the same form.
    pub grant_write: Vec<String>,
    /// The separate rights that every user of the provider has, in the same form.
    pub grant_separately: SeparateRights,
    /// The URL at which the app's backend decides about cookies, and about tokens that no key has signed.
    pub auth_url: Option<String>,
    /// Whether the backend is also asked when a signed token does not allow something by itself.
    pub ask_backend: bool,
    /// Lets anyone on other machines read and write every document. Unless this is set, a peer without authentication
    /// refuses a listen address or public URL beyond loopback, and every client that a proxy reports as remote.
    pub no_auth: bool,
}

impl AuthOptions {
    /// Whether the tokens of an identity provider are accepted.
    pub fn has_provider(&self) -> bool {
        self.jwks.is_some() || !self.issuers().is_empty()
    }

    /// All issuers, each once.
    pub(super) fn issuers(&self) -> Vec<String> {
        let mut all = Vec::new();
        for issuer in self.issuer.iter().chain(&self.more_issuers) {
            if !all.contains(issuer) {
                all.push(issuer.clone());
            }
        }
        all
    }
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
