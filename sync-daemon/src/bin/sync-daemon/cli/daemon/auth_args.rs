//! The flags of `run` for identity providers and the authorization endpoint.

use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use sync_daemon::{AuthOptions, Jwks, PeerOptions};

use crate::input;

#[derive(Debug, Args)]
pub(super) struct AuthArgs {
    /// Accept tokens of the identity provider with this `iss` claim. Without --jwks, its keys are found through its
    /// OpenID configuration. Can be repeated
    #[arg(long, value_name = "URL", env = "SYNC_ISSUER", value_delimiter = ',')]
    issuer: Vec<String>,
    /// Accept tokens of an identity provider whose JSON Web Key Set is in this file or at this URL. Changes to the set
    /// take effect without a restart
    #[arg(long, value_name = "FILE|URL", env = "SYNC_JWKS")]
    jwks: Option<String>,
    /// A claim that the provider's tokens must have, such as azp=web. Values for one claim are alternatives.
    /// ISSUER|CLAIM=VALUE applies only to that --issuer. Can be repeated
    #[arg(long, value_name = "CLAIM=VALUE", env = "SYNC_REQUIRE_CLAIM", value_delimiter = ',')]
    require_claim: Vec<String>,
    /// Let every user of the provider read a document, or a prefix followed by *. A claim in braces, such as {sub} or
    /// {groups}, stands for each of its values. Can be repeated
    #[arg(long, value_name = "PATTERN", env = "SYNC_GRANT_READ", value_delimiter = ',')]
    grant_read: Vec<String>,
    /// Let every user of the provider read and write these documents, such as 'notes/{sub}/*'. Can be
    /// repeated
    #[arg(long, value_name = "PATTERN", env = "SYNC_GRANT_WRITE", value_delimiter = ',')]
    grant_write: Vec<String>,
    /// Let every user of the provider read these documents by exact name only. Can be repeated
    #[arg(long, value_name = "PATTERN", env = "SYNC_GRANT_OPEN", value_delimiter = ',')]
    grant_open: Vec<String>,
    /// Let every user of the provider read and edit these documents by exact name only. Can be repeated
    #[arg(long, value_name = "PATTERN", env = "SYNC_GRANT_EDIT", value_delimiter = ',')]
    grant_edit: Vec<String>,
    /// Let every user of the provider list these documents, if the user may read them. Can be repeated
    #[arg(long, value_name = "PATTERN", env = "SYNC_GRANT_LIST", value_delimiter = ',')]
    grant_list: Vec<String>,
    /// Let every user of the provider delete these documents, if the user may edit them. Can be repeated
    #[arg(long, value_name = "PATTERN", env = "SYNC_GRANT_DELETE", value_delimiter = ',')]
    grant_delete: Vec<String>,
    /// Where the provider's tokens have the claims read, write, messages, daemon, admin and metrics: an object such as
    /// app_metadata.sync, a prefix that ends in / or :, or . for the top level [default: only read, write and sync_messages,
    /// at the top level]
    #[arg(long, value_name = "PATH", env = "SYNC_CLAIMS")]
    claims: Option<String>,
    /// Accept tokens for this long before their `nbf` and after their `exp`, such as 30s; at most 1h
    /// [default: 0s]
    #[arg(long, value_name = "DURATION", env = "SYNC_CLOCK_LEEWAY", value_parser = crdt_input::seconds_or_duration)]
    clock_leeway: Option<Duration>,
    /// Ask your backend at this URL what a client may do, given its token or cookies. Clients are refused
    /// while it does not answer
    #[arg(long, value_name = "URL", env = "SYNC_AUTH_URL")]
    auth_url: Option<String>,
    /// Also ask --auth-url whenever a signed token does not allow something by itself, and tell it the token's claims
    #[arg(long, env = "SYNC_ASK_BACKEND")]
    ask_backend: bool,
    /// Let anyone on other machines read and write all documents. Otherwise a daemon without authentication refuses a
    /// non-loopback --listen or --public-url, and every client that a proxy reports as remote
    #[arg(long, env = "SYNC_NO_AUTH")]
    no_auth: bool,
}

impl AuthArgs {
    pub(super) fn has_provider(&self) -> bool {
        self.jwks.iter().chain(&self.issuer).any(|source| !source.is_empty())
    }

    pub(super) fn apply(&self, audiences: &[String], options: &mut PeerOptions) -> anyhow::Result<()> {
        // An empty value must not turn a check off without a word.
        for (flag, values) in [
            ("--jwks", self.jwks.as_slice()),
            ("--issuer", &self.issuer),
            ("--auth-url", self.auth_url.as_slice()),
        ] {
            ensure!(values.iter().all(|value| !value.trim().is_empty()), "{flag} is empty");
        }
        for (flag, values) in [
            ("--claims", self.claims.as_slice()),
            ("--require-claim", &self.require_claim),
            ("--grant-read", &self.grant_read),
            ("--grant-write", &self.grant_write),
            ("--grant-open", &self.grant_open),
            ("--grant-edit", &self.grant_edit),
            ("--grant-list", &self.grant_list),
            ("--grant-delete", &self.grant_delete),
        ] {
            ensure!(
                values.iter().all(String::is_empty) || self.has_provider(),
                "{flag} needs --jwks or --issuer: it applies to an identity provider's tokens"
            );
        }
        let auth = &mut options.auth;
        auth.jwks = self.jwks.as_deref().map(source).transpose()?;
        let mut issuers = self.issuer.iter().map(|issuer| issuer.trim().to_owned());
        auth.issuer = issuers.next();
        auth.more_issuers = issuers.collect();
        auth.audience = audiences.first().cloned();
        auth.more_audiences = audiences.iter().skip(1).cloned().collect();
        auth.required_claims.clone_from(&self.require_claim);
        auth.claims = self.claims.clone().filter(|claims| !claims.is_empty());
        auth.grant_read.clone_from(&self.grant_read);
        auth.grant_write.clone_from(&self.grant_write);
        auth.grant_separately.open.clone_from(&self.grant_open);
        auth.grant_separately.edit.clone_from(&self.grant_edit);
        auth.grant_separately.list.clone_from(&self.grant_list);
        auth.grant_separately.delete.clone_from(&self.grant_delete);
        auth.clock_leeway = self.clock_leeway.unwrap_or_default();
        auth.auth_url.clone_from(&self.auth_url);
        auth.ask_backend = self.ask_backend;
        auth.no_auth = self.no_auth;
        Ok(())
    }
}

fn source(text: &str) -> anyhow::Result<Jwks> {
    if text.contains("://") {
        return Ok(Jwks::Url(text.to_owned()));
    }
    input::expand_home(Path::new(text)).map(Jwks::File).map_err(anyhow::Error::msg)
}

/// What a client needs to get in, for the startup banner. `None` if it needs nothing.
pub(super) fn describe(has_keys: bool, auth: &AuthOptions) -> Option<String> {
    let ways = [
        (has_keys, "create a TOKEN with `sync-daemon access-token`"),
        (auth.has_provider(), "get a TOKEN from the identity provider"),
        (auth.auth_url.is_some(), "use a TOKEN or cookies that your backend accepts (--auth-url)"),
    ];
    let ways = Vec::from_iter(ways.into_iter().filter_map(|(applies, way)| applies.then_some(way)));
    let required = if auth.auth_url.is_some() { "token or cookies" } else { "token" };
    (!ways.is_empty()).then(|| format!("{required} required; {}", ways.join(", or ")))
}
