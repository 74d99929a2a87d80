//! [`Backend`]: asks the app's backend what a client with a token or cookies may do.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hyper::StatusCode;
use hyper::header::{self, HeaderMap, HeaderValue};
use serde::Deserialize;
use serde_json::Value;
use sync_daemon_engine::access::{Granted, fingerprint};
use sync_daemon_engine::metrics::Recorder;
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::Instant;

use super::endpoint::{self, Endpoint};
use super::{Denied, Grant, MAX_TOKEN, Rights};
use crate::metrics::Instruments;

/// How long a client waits for a decision, including its wait for a free call. Apps give up a connection after five seconds.
const DECIDE_WITHIN: Duration = Duration::from_secs(4);
/// The maximum number of calls in progress.
const MAX_CALLS: usize = 64;
/// How long a decision is used for further requests with the same credentials.
const REMEMBER_FOR: Duration = Duration::from_secs(5);
/// The maximum number of remembered decisions.
const MAX_REMEMBERED: usize = 10_000;

#[derive(Debug)]
pub(super) struct Backend {
    endpoint: Endpoint,
    leeway: Duration,
    calls: Semaphore,
    recent: Mutex<Recent>,
    metrics: Arc<Instruments>,
}

/// A decision that was made or is being made. Concurrent requests with the same credentials wait for one call.
type Decision = Arc<OnceCell<Result<Granted, Denied>>>;

/// The decisions since a point in time, by a hash of the credentials. They are forgotten all at once.
#[derive(Debug)]
struct Recent {
    since: Instant,
    decisions: BTreeMap<String, Decision>,
}

impl Backend {
    pub(super) fn new(endpoint: Endpoint, leeway: Duration, metrics: Arc<Instruments>) -> Self {
        let recent = Mutex::new(Recent { since: Instant::now(), decisions: BTreeMap::new() });
        Backend { endpoint, leeway, calls: Semaphore::new(MAX_CALLS), recent, metrics }
    }

    /// The backend's decision. It is not asked about a client that has neither a token nor cookies.
    pub(super) async fn check(&self, token: Option<&str>, headers: &HeaderMap) -> Result<Granted, Denied> {
        let mut credentials = forwarded(headers);
        if let Some(token) = token {
            let bearer =
                HeaderValue::try_from(format!("Bearer {token}")).ok().filter(|_| token.len() <= MAX_TOKEN);
            credentials.insert(header::AUTHORIZATION, bearer.ok_or(Denied::Unknown)?);
        } else if !credentials.contains_key(header::COOKIE) {
            return Err(Denied::NoToken);
        }
        let deadline = Instant::now() + DECIDE_WITHIN;
        self.decision(&credentials).get_or_init(|| self.decide(credentials, deadline)).await.clone()
    }

    fn decision(&self, credentials: &HeaderMap) -> Decision {
        let lines =
            credentials.iter().map(|(name, value)| format!("{name}: {}\n", value.as_bytes().escape_ascii()));
        let key = fingerprint(&lines.collect::<String>());
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        if recent.since.elapsed() > REMEMBER_FOR || recent.decisions.len() >= MAX_REMEMBERED {
            *recent = Recent { since: Instant::now(), decisions: BTreeMap::new() };
        }
        let decision = recent.decisions.entry(key).or_default();
        let is_stale = match decision.get() {
            Some(Ok(granted)) => granted.has_expired(),
            Some(Err(denied)) => *denied == Denied::Unavailable,
            None => false,
        };
        if is_stale {
            *decision = Decision::default();
        }
        Arc::clone(decision)
    }

    async fn decide(&self, credentials: HeaderMap, deadline: Instant) -> Result<Granted, Denied> {
        match self.ask(credentials, deadline).await {
            Ok(Some((grant, rights))) => super::permissions(&grant, rights, self.leeway, None),
            Ok(None) => Err(Denied::Backend),
            Err(error) => {
                self.metrics.identity_failed("auth_url");
                warn_throttled!(url = %self.endpoint, error, "the app's backend gave no decision; refusing the client");
                Err(Denied::Unavailable)
            }
        }
    }

    /// Returns `None` if the backend says no.
    async fn ask(
        &self,
        credentials: HeaderMap,
        deadline: Instant,
    ) -> Result<Option<(Grant, Rights)>, String> {
        let Ok(_call) = tokio::time::timeout_at(deadline, self.calls.acquire()).await else {
            self.metrics.limit_hit("auth_calls");
            return Err(format!("{MAX_CALLS} calls are in progress already"));
        };
        match self.endpoint.get(credentials, deadline.saturating_duration_since(Instant::now())).await? {
            (StatusCode::OK, body) => parse(&body).map(Some),
            (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, _) => Ok(None),
            (status, _) => Err(endpoint::unexpected(status)),
        }
    }
}

/// Copies the headers of a client's request that the backend gets. The copies do not keep the request's buffer alive.
pub(super) fn forwarded(headers: &HeaderMap) -> HeaderMap {
    let mut copies = HeaderMap::new();
    for name in [header::COOKIE, header::ORIGIN] {
        // A proxy that speaks HTTP/2 to the browser may pass each cookie in a line of its own.
        let lines = headers.get_all(&name).iter().map(HeaderValue::as_bytes).filter(|line| !line.is_empty());
        let value = HeaderValue::from_bytes(&Vec::from_iter(lines).join(&b"; "[..]));
        copies.extend(value.ok().filter(|value| !value.is_empty()).map(|value| (name, value)));
    }
    copies
}

/// Parses a positive answer. Errors do not quote it, because it may contain a user's data.
fn parse(body: &[u8]) -> Result<(Grant, Rights), String> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let answer = serde_json::from_slice(body).ok().filter(Value::is_object);
    let answer = answer.ok_or("the response is not a JSON object")?;
    if ["exp", "nbf"].iter().filter_map(|name| answer.get(name)).any(|time| !time.is_number()) {
        return Err("`exp` or `nbf` in the response is not a number".to_owned());
    }
    let grant = Grant::deserialize(&answer).map_err(
        |_| "in the response, `sub` must be a string, `read` and `write` lists of strings, and `daemon` a boolean",
    )?;
    grant.access().map_err(|error| format!("the response is invalid: {error}"))?;
    let rights = Rights::deserialize(&answer).unwrap_or_default();
    if ["read", "write", "sync_admin", "sync_metrics"].iter().all(|name| answer.get(name).is_none()) {
        return Err(
            "the response has neither `read` nor `write`; to refuse a client, answer 401 or 403".to_owned()
        );
    }
    Ok((grant, rights))
}
