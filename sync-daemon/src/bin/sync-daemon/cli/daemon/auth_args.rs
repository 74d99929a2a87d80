//! The flags of `run` for identity providers and the authorization endpoint.

use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use sync_daemon::{AuthOptions, Jwks, PeerOptions};

use crate::input;

#[derive(Debug, Args)]
pub(super) struct AuthArgs {
    /// Accept tokens of an identity provider (RS256, ES256, EdDSA), whose JSON Web Key Set is in this file
    /// or at this URL. Changes to the set take effect without a restart
    #[arg(long, value_name = "FILE|URL", env = "SYNC_JWKS")]
    jwks: Option<String>,
    /// Value that the `iss` claim of the provider's tokens must have
    #[arg(long, value_name = "URL", env = "SYNC_ISSUER")]
    issuer: Option<String>,
    /// Let every user of the provider read a document, or a prefix followed by *. {sub} stands for the user.
    /// Can be repeated
    #[arg(long, value_name = "PATTERN", env = "SYNC_GRANT_READ", value_delimiter = ',')]
    grant_read: Vec<String>,
    /// Let every user of the provider read and write these documents, such as 'notes/{sub}/*'. Can be
    /// repeated
    #[arg(long, value_name = "PATTERN", env = "SYNC_GRANT_WRITE", value_delimiter = ',')]
    grant_write: Vec<String>,
    /// Where the provider's tokens have the claims read, write, daemon, admin and metrics: an object such as
    /// app_metadata.sync, a prefix that ends in / or :, or . for the top level [default: only read and write,
    /// at the top level]
    #[arg(long, value_name = "PATH", env = "SYNC_CLAIMS")]
    claims: Option<String>,
    /// Accept tokens for this long before their `nbf` and after their `exp`, such as 30s; at most 1h
    /// [default: 0s]
    #[arg(long, value_name = "DURATION", env = "SYNC_CLOCK_LEEWAY", value_parser = leeway)]
    clock_leeway: Option<Duration>,
    /// Ask your backend at this URL what a client may do, given its token or cookies. Clients are refused
    /// while it does not answer
    #[arg(long, value_name = "URL", env = "SYNC_AUTH_URL")]
    auth_url: Option<String>,
}

impl AuthArgs {
    pub(super) fn has_provider(&self) -> bool {
        self.jwks.as_ref().is_some_and(|jwks| !jwks.is_empty())
    }

    pub(super) fn apply(&self, audience: Option<&str>, options: &mut PeerOptions) -> anyhow::Result<()> {
        // An empty value must not turn a check off without a word.
        for (flag, value) in
            [("--jwks", &self.jwks), ("--issuer", &self.issuer), ("--auth-url", &self.auth_url)]
        {
            ensure!(value.as_deref() != Some(""), "{flag} is empty");
        }
        let auth = &mut options.auth;
        auth.jwks = self.jwks.as_deref().map(source).transpose()?;
        auth.issuer.clone_from(&self.issuer);
        auth.audience = audience.filter(|audience| !audience.is_empty()).map(str::to_owned);
        auth.claims = self.claims.clone().filter(|claims| !claims.is_empty());
        auth.grant_read.clone_from(&self.grant_read);
        auth.grant_write.clone_from(&self.grant_write);
        auth.clock_leeway = self.clock_leeway.unwrap_or_default();
        auth.auth_url.clone_from(&self.auth_url);
        for (flag, is_set) in [
            ("--issuer", auth.issuer.is_some()),
            ("--claims", auth.claims.is_some()),
            ("--grant-read", !auth.grant_read.is_empty()),
            ("--grant-write", !auth.grant_write.is_empty()),
        ] {
            ensure!(
                !is_set || self.has_provider(),
                "{flag} needs --jwks: it applies to an identity provider's tokens"
            );
        }
        Ok(())
    }
}

fn source(text: &str) -> anyhow::Result<Jwks> {
    if text.contains("://") {
        return Ok(Jwks::Url(text.to_owned()));
    }
    input::expand_home(Path::new(text)).map(Jwks::File).map_err(anyhow::Error::msg)
}

/// A duration, or a number of seconds, as JWT libraries take it.
fn leeway(text: &str) -> Result<Duration, String> {
    text.parse().map(Duration::from_secs).or_else(|_| crate::input::duration(text))
}

/// What a client needs to get in, for the startup banner. `None` if it needs nothing.
pub(super) fn describe(has_keys: bool, auth: &AuthOptions) -> Option<String> {
    let ways = [
        (has_keys, "create a TOKEN with `sync-daemon access-token`"),
        (auth.jwks.is_some(), "get a TOKEN from the identity provider (--jwks)"),
        (auth.auth_url.is_some(), "use a TOKEN or cookies that your backend accepts (--auth-url)"),
    ];
    let ways = Vec::from_iter(ways.into_iter().filter_map(|(applies, way)| applies.then_some(way)));
    let required = if auth.auth_url.is_some() { "token or cookies" } else { "token" };
    (!ways.is_empty()).then(|| format!("{required} required; {}", ways.join(", or ")))
}
