//! The connection options that all client commands share, and requests to a daemon's HTTP API.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use hyper::{Method, StatusCode};
use sync_daemon::internal::http;
use sync_daemon::{AccessToken, Credentials, StartError, Status};

use crate::output::escape;

const DEFAULT_ADDRESS: &str = "127.0.0.1:7420";
/// Longer timeouts are cut to this, so that adding them to a time cannot overflow.
const MAX_TIMEOUT: Duration = Duration::from_hours(365 * 24);
/// How much of an error response is shown, in characters.
const MAX_REASON_CHARS: usize = 2000;

/// The address of a daemon and the options for connecting to it.
// Flatten this struct last: clap applies its heading to all arguments that follow.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Connection")]
pub(super) struct Client {
    /// Address of the daemon: host:port, ws://host:port, or wss://host/prefix behind a proxy
    #[arg(long = "to", value_name = "ADDRESS", default_value = DEFAULT_ADDRESS, env = "SYNC_TO", value_parser = parse_address)]
    address: Address,
    #[command(flatten)]
    credentials: CredentialArgs,
    /// How long to wait for the daemon, in seconds
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = parse_timeout)]
    timeout: Duration,
}

#[derive(Clone, Debug)]
struct Address {
    given: String,
    /// The form for messages.
    shown: String,
}

fn parse_address(text: &str) -> Result<Address, StartError> {
    // An empty variable counts as unset.
    let given = Some(text.trim()).filter(|text| !text.is_empty()).unwrap_or(DEFAULT_ADDRESS);
    Ok(Address { given: given.to_owned(), shown: http::display_address(given)? })
}

/// Parses a number of seconds, or a duration with a unit.
pub(super) fn parse_timeout(text: &str) -> Result<Duration, String> {
    Ok(crdt_input::seconds_or_duration(text)?.min(MAX_TIMEOUT))
}

/// The credentials for outgoing connections.
#[derive(Clone, Debug, Args)]
pub(super) struct CredentialArgs {
    /// Access token to send when connecting to a daemon. Prefer the environment variable, because other users
    /// can see command lines
    #[arg(long, value_name = "TOKEN", env = "SYNC_ACCESS_TOKEN", hide_env_values = true)]
    pub(super) access_token: Option<String>,
    /// PEM file with CA certificates, or self-signed certificates, to trust in addition to the system's
    #[arg(long, value_name = "FILE", env = "SYNC_CA")]
    pub(super) ca: Option<PathBuf>,
}

impl From<CredentialArgs> for Credentials {
    fn from(args: CredentialArgs) -> Self {
        let token = args.access_token.as_deref().filter(|token| !token.trim().is_empty());
        Credentials { access_token: token.map(AccessToken::from), authority: args.ca }
    }
}

impl Client {
    /// The address as the user gave it.
    pub(super) fn address(&self) -> &str {
        &self.address.given
    }

    /// The address for messages: `host:port`, and the path prefix if there is one.
    pub(super) fn host(&self) -> &str {
        &self.address.shown
    }

    pub(super) fn credentials(&self) -> Credentials {
        self.credentials.clone().into()
    }

    pub(super) fn has_token(&self) -> bool {
        self.credentials().access_token.is_some()
    }

    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns a copy without the access token, for daemons that must not see it.
    pub(super) fn without_token(&self) -> Client {
        let credentials = CredentialArgs { access_token: None, ..self.credentials.clone() };
        Client { credentials, ..self.clone() }
    }

    /// Returns a copy that connects to another daemon.
    pub(super) fn with_address(&self, address: &str) -> Client {
        let shown = http::display_address(address).unwrap_or_else(|_| escape(address));
        Client { address: Address { given: address.to_owned(), shown }, ..self.clone() }
    }

    /// Fetches the daemon's status.
    pub(super) async fn status(&self) -> anyhow::Result<Status> {
        self.fetch_status("/v1/status").await
    }

    /// The daemon's `--cluster-size`. Unlike the status, any token may read it.
    pub(super) async fn cluster_size(&self) -> anyhow::Result<Option<usize>> {
        #[derive(serde::Deserialize)]
        struct Cluster {
            cluster_size: Option<usize>,
        }
        let (status, body) = self.request(Method::GET, "/v1/cluster", self.timeout).await?;
        Ok(self.parse::<Cluster>(status, &body)?.cluster_size)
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
        self.parse(status, &body)
    }

    /// The JSON of a response, or the daemon's refusal.
    fn parse<T: serde::de::DeserializeOwned>(&self, status: StatusCode, body: &str) -> anyhow::Result<T> {
        if !status.is_success() {
            return Err(self.refused(status, body));
        }
        serde_json::from_str(body)
            .with_context(|| format!("unexpected response from {}; is it a sync-daemon?", self.host()))
    }

    /// Sends a request and returns the status code and body of the response.
    pub(super) async fn request(
        &self,
        method: Method,
        path: &str,
        timeout: Duration,
    ) -> Result<(StatusCode, String), Unreachable> {
        self.reached(http::ask(&self.credentials(), self.address(), method, path, timeout).await)
    }

    /// Like [`request`](Self::request), with a JSON body.
    pub(super) async fn send_json(
        &self,
        method: Method,
        path: &str,
        body: &impl serde::Serialize,
        timeout: Duration,
    ) -> Result<(StatusCode, String), Unreachable> {
        let body = serde_json::to_vec(body).unwrap_or_default();
        self.reached(http::send_json(&self.credentials(), self.address(), method, path, body, timeout).await)
    }

    /// Sends a request whose response is read as it arrives. The timeout applies to each silence.
    pub(super) async fn stream(&self, method: Method, path: &str) -> Result<http::Answer, Unreachable> {
        let answer = http::stream(&self.credentials(), self.address(), method, path, self.timeout).await;
        answer.map_err(|error| self.unreachable(Some(error)))
    }

    /// Passes a response on, unless it is that of a proxy whose daemon is down.
    fn reached(
        &self,
        response: anyhow::Result<(StatusCode, String)>,
    ) -> Result<(StatusCode, String), Unreachable> {
        let (status, body) = response.map_err(|error| self.unreachable(Some(error)))?;
        match self.proxy_failure(status, &body) {
            Some(unreachable) => Err(unreachable),
            None => Ok((status, plain_reason(status, body))),
        }
    }

    fn proxy_failure(&self, status: StatusCode, body: &str) -> Option<Unreachable> {
        let is_from_proxy = [StatusCode::BAD_GATEWAY, StatusCode::GATEWAY_TIMEOUT].contains(&status)
            || status == StatusCode::SERVICE_UNAVAILABLE && is_not_from_daemon(body);
        is_from_proxy.then(|| self.unreachable(Some(anyhow::anyhow!("its proxy answered {status}"))))
    }

    /// The error for a response that reports a failure, with a hint where one helps.
    pub(super) fn refused(&self, status: StatusCode, body: &str) -> anyhow::Error {
        if let Some(unreachable) = self.proxy_failure(status, body) {
            return unreachable.into();
        }
        let body = plain_reason(status, body.to_owned());
        let reason: String = body.trim().chars().take(MAX_REASON_CHARS).collect();
        let hint = match status {
            StatusCode::NOT_FOUND if reason == "not found" => {
                "; check the path in --to, and that the daemon's release has this command"
            }
            _ => "",
        };
        Refused {
            host: self.host().to_owned(),
            status,
            reason: escape(&reason) + self.token_hint(status) + hint,
        }
        .into()
    }

    /// What to add to the reason of a response that asks for a token which was not given.
    pub(super) fn token_hint(&self, status: StatusCode) -> &'static str {
        if status == StatusCode::UNAUTHORIZED && !self.has_token() {
            "; pass one with --access-token or SYNC_ACCESS_TOKEN"
        } else {
            ""
        }
    }

    /// The error for a connection that could not be made.
    pub(super) fn unreachable(&self, cause: Option<anyhow::Error>) -> Unreachable {
        Unreachable { host: self.host().to_owned(), source: cause }
    }
}

/// A daemon explains each error in plain text or JSON. Proxies send HTML or nothing.
fn is_not_from_daemon(body: &str) -> bool {
    body.trim().is_empty() || body.trim_start().starts_with('<')
}

/// Replaces the error page of another server with a sentence.
fn plain_reason(status: StatusCode, body: String) -> String {
    if status.is_success() || !is_not_from_daemon(&body) {
        return body;
    }
    format!("a proxy or another server answered {status}; check the scheme and the path in --to")
}

/// The daemon cannot be reached. This error has its own exit code.
#[derive(Debug, thiserror::Error)]
#[error("cannot reach the daemon at {host}")]
pub(super) struct Unreachable {
    host: String,
    source: Option<anyhow::Error>,
}

/// The daemon answered a request with an error.
#[derive(Debug, thiserror::Error)]
#[error("the daemon at {host} refused: {reason}")]
pub(super) struct Refused {
    host: String,
    status: StatusCode,
    reason: String,
}

impl Refused {
    pub(super) fn status(&self) -> StatusCode {
        self.status
    }

    pub(super) fn is_unavailable(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.status == StatusCode::GONE
    }

    pub(super) fn is_unauthorized(&self) -> bool {
        self.status == StatusCode::UNAUTHORIZED
    }
}
