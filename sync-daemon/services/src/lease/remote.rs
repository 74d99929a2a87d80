//! [`Remote`]: HTTP requests to the daemon that decides, and the form in which leases travel.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::{Method, Request, Response, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use sync_daemon_engine::net::address::Target;
use tokio::time::timeout;

use super::operation::{Operation, Outcome};
use super::{Lease, LeaseError};
use crate::http_client::daemon::DaemonClient;
use crate::http_client::read_body;

/// The path of the routes, which the name of the lease follows.
pub const ROUTE: &str = "/v1/lease/";
/// How much longer than the wait that it asks for a request may take.
const GRACE: Duration = Duration::from_secs(15);

/// A lease as JSON.
#[derive(Debug, Serialize, Deserialize)]
pub struct LeaseJson {
    name: String,
    holder: String,
    fence: u64,
    remaining_ms: u64,
}

impl From<Lease> for LeaseJson {
    fn from(Lease { name, holder, fence, remaining, .. }: Lease) -> Self {
        LeaseJson { name, holder, fence, remaining_ms: remaining.as_millis().try_into().unwrap_or(u64::MAX) }
    }
}

impl From<LeaseJson> for Lease {
    fn from(LeaseJson { name, holder, fence, remaining_ms }: LeaseJson) -> Self {
        Lease::new(name, holder, fence, Duration::from_millis(remaining_ms))
    }
}

/// A daemon that decides, or that knows which one does.
#[derive(Clone, Debug)]
pub struct Remote {
    client: DaemonClient,
    target: Target,
}

impl Remote {
    pub(super) fn new(client: DaemonClient, target: Target) -> Self {
        Remote { client, target }
    }

    /// The same daemon, for requests that bring their own credentials.
    pub fn without_token(self) -> Self {
        Remote { client: self.client.without_token(), ..self }
    }

    /// Sends a request that may take `wait` longer than others, at most once. The error is a sentence.
    pub async fn send(
        &self,
        request: Request<Full<Bytes>>,
        wait: Duration,
    ) -> Result<Response<Incoming>, String> {
        let limit = GRACE + wait;
        let sent = timeout(limit, self.client.send(&self.target, request)).await;
        let sent = sent.map_err(|_| self.no_answer(&format!("timed out after {} s", limit.as_secs())))?;
        sent.map_err(|error| self.no_answer(&error.to_string()))
    }

    fn no_answer(&self, cause: &str) -> String {
        format!("the daemon at {} does not answer: {cause}", self.target.display())
    }

    pub(super) async fn run(&self, name: &str, operation: Operation<'_>) -> Outcome {
        operation.check(name)?;
        let wait = if let Operation::Acquire { wait, .. } = operation { wait } else { Duration::ZERO };
        let request = encode(name, operation).map_err(|error| LeaseError::Invalid(error.to_string()))?;
        let response = self.send(request, wait).await.map_err(LeaseError::Unavailable)?;
        let status = response.status();
        let body = timeout(GRACE, read_body(response)).await.unwrap_or_else(|_| Err("timed out".to_owned()));
        decode(operation, status, &body.map_err(|cause| LeaseError::Unavailable(self.no_answer(&cause)))?)
    }
}

fn encode(name: &str, operation: Operation<'_>) -> hyper::http::Result<Request<Full<Bytes>>> {
    let escape = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    let (method, query) = match operation {
        Operation::Get => (Method::GET, String::new()),
        Operation::Acquire { holder, ttl, wait } => {
            let (ttl, wait) = (ttl.as_secs_f64(), wait.as_secs_f64());
            (Method::POST, format!("?holder={}&ttl={ttl}&wait={wait}", escape(holder)))
        }
        Operation::Renew { fence, ttl } => (Method::PUT, format!("?fence={fence}&ttl={}", ttl.as_secs_f64())),
        Operation::Release { fence } => (Method::DELETE, format!("?fence={fence}")),
    };
    Request::builder().method(method).uri(format!("{ROUTE}{}{query}", escape(name))).body(Full::default())
}

fn decode(operation: Operation<'_>, status: StatusCode, body: &[u8]) -> Outcome {
    #[derive(Deserialize)]
    struct Problem {
        code: String,
        detail: String,
    }
    let unexpected =
        || format!("unexpected response with the status {status}; is that a sync-daemon with leases?");
    let lease = || match serde_json::from_slice::<LeaseJson>(body) {
        Ok(lease) => Ok(Lease::from(lease)),
        Err(_) => Err(LeaseError::Unavailable(unexpected())),
    };
    if status.is_success() {
        return if matches!(operation, Operation::Release { .. }) { Ok(None) } else { lease().map(Some) };
    }
    let Problem { code, detail } = match serde_json::from_slice::<Problem>(body) {
        Ok(problem) if problem.code != "no_route" => problem,
        _ => Problem { code: String::new(), detail: unexpected() },
    };
    Err(match code.as_str() {
        "not_found" if matches!(operation, Operation::Get) => return Ok(None),
        "lease_held" => LeaseError::Held(lease()?),
        "lease_lost" => LeaseError::Lost,
        "no_decider" => LeaseError::NoDecider(detail),
        "no_store" => LeaseError::NoStore,
        _ if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS => {
            LeaseError::Unavailable(detail)
        }
        _ => LeaseError::Refused { status: status.as_u16(), reason: detail },
    })
}
