//! The connection options that all client commands share, and requests to a daemon's HTTP API.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use hyper::{Method, StatusCode};
use sync_daemon::{AccessToken, Credentials, Status, http};

use crate::output::escape;

/// The address of a daemon and the options for connecting to it.
// Flatten this struct last: clap applies its heading to all arguments that follow.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Connection")]
pub(super) struct Client {
    /// Address of the daemon: host:port, ws://host:port or wss://host
    #[arg(long = "to", value_name = "ADDRESS", default_value = "127.0.0.1:7420", env = "SYNC_TO")]
    address: String,
    #[command(flatten)]
    credentials: CredentialArgs,
    /// How long to wait for the daemon, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 10.0)]
    timeout: f64,
}

/// The credentials for outgoing connections.
#[derive(Clone, Debug, Args)]
pub(super) struct CredentialArgs {
    /// Access token to send when connecting to a daemon. Prefer the environment variable, because other users
    /// can see command lines
    #[arg(long, value_name = "TOKEN", env = "SYNC_ACCESS_TOKEN", hide_env_values = true)]
    pub(super) access_token: Option<String>,
    /// PEM file with CA certificates to trust in addition to the system's
    #[arg(long, value_name = "FILE", env = "SYNC_CA")]
    pub(super) ca: Option<PathBuf>,
}

impl From<CredentialArgs> for Credentials {
    fn from(args: CredentialArgs) -> Self {
        Credentials { access_token: args.access_token.as_deref().map(AccessToken::from), authority: args.ca }
    }
}

impl Client {
    /// The address as the user gave it.
    pub(super) fn address(&self) -> &str {
        &self.address
    }

    /// The `host:port` part of the address.
    pub(super) fn host(&self) -> &str {
        let rest = self.address.split_once("://").map_or(self.address.as_str(), |(_, rest)| rest);
        rest.split_once('/').map_or(rest, |(host, _)| host)
    }

    /// Whether the address has no path, or the one that a daemon serves by default.
    pub(super) fn has_default_path(&self) -> bool {
        let rest = self.address.split_once("://").map_or(self.address.as_str(), |(_, rest)| rest);
        rest.split_once('/').is_none_or(|(_, path)| matches!(path, "" | "sync" | "sync/"))
    }

    pub(super) fn credentials(&self) -> Credentials {
        self.credentials.clone().into()
    }

    pub(super) fn has_token(&self) -> bool {
        self.credentials.access_token.is_some()
    }

    pub(super) fn timeout(&self) -> Duration {
        Duration::try_from_secs_f64(self.timeout).unwrap_or(Duration::from_secs(10))
    }

    /// Returns a copy without the access token, for daemons that must not see it.
    pub(super) fn without_token(&self) -> Client {
        let credentials = CredentialArgs { access_token: None, ..self.credentials.clone() };
        Client { credentials, ..self.clone() }
    }

    /// Returns a copy that connects to another daemon.
    pub(super) fn with_address(&self, address: &str) -> Client {
        Client { address: address.to_owned(), ..self.clone() }
    }

    /// Fetches the daemon's status.
    pub(super) async fn status(&self) -> anyhow::Result<Status> {
        self.fetch_status("/v1/status").await
    }

    /// Fetches the status of the documents whose names start with `prefix`, listing at most `limit` of them.
    pub(super) async fn status_of_prefix(&self, prefix: &str, limit: usize) -> anyhow::Result<Status> {
        self.fetch_status(&format!("/v1/status?list={limit}&within={}", http::encode_percent(prefix))).await
    }

    async fn fetch_status(&self, path: &str) -> anyhow::Result<Status> {
        let (status, mut body) = self.request(Method::GET, path, self.timeout()).await?;
        // A daemon with a crashed shard cannot collect its status, but its readiness check names the cause.
        if status == StatusCode::SERVICE_UNAVAILABLE
            && let Ok((StatusCode::SERVICE_UNAVAILABLE, cause)) =
                self.request(Method::GET, "/readyz", self.timeout()).await
        {
            body = cause;
        }
        if !status.is_success() {
            bail!(Refused { host: self.address.clone(), status, reason: escape(body.trim()) });
        }
        serde_json::from_str(&body)
            .with_context(|| format!("unexpected response from {}; is it a sync-daemon?", self.address))
    }

    /// Sends a request and returns the status code and body of the response.
    pub(super) async fn request(
        &self,
        method: Method,
        path: &str,
        timeout: Duration,
    ) -> Result<(StatusCode, String), Unreachable> {
        let response = http::ask(&self.credentials(), &self.address, method, path, timeout).await;
        response.map_err(|error| self.unreachable(Some(error)))
    }

    /// The error for a connection that could not be made.
    pub(super) fn unreachable(&self, cause: Option<anyhow::Error>) -> Unreachable {
        Unreachable { host: self.host().to_owned(), source: cause }
    }
}

/// The daemon cannot be reached. This error has its own exit code.
#[derive(Debug, thiserror::Error)]
#[error("cannot reach the daemon at {host}")]
pub(super) struct Unreachable {
    host: String,
    source: Option<anyhow::Error>,
}

/// The daemon answered a status request with an error.
#[derive(Debug, thiserror::Error)]
#[error("the daemon at {host} refused: {reason}")]
pub(super) struct Refused {
    host: String,
    status: StatusCode,
    reason: String,
}

impl Refused {
    pub(super) fn is_unauthorized(&self) -> bool {
        self.status == StatusCode::UNAUTHORIZED
    }
}
