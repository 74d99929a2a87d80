//! [`Backend`]: asks the app's backend what a client with a token, cookies or a query may do.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use crdt::internal::sorted::SortedMap;
use hyper::StatusCode;
use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use serde::Deserialize;
use serde_json::Value;
use sync_daemon_engine::access::{Granted, fingerprint};
use sync_daemon_engine::metrics::Recorder;
use sync_daemon_store::reserved;
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::Instant;

use super::claims::Claims;
use super::endpoint::{self, Endpoint};
use super::forwarded::{Forwarded, QUERY};
use super::revocations::Withdrawals;
use super::{Denied, Grant, MAX_TOKEN, Question, Rights, SeparateRights, Statement};
use crate::metrics::Instruments;

/// How long a client waits for a decision, including its wait for a free call. Apps give up a connection after five seconds.
const DECIDE_WITHIN: Duration = Duration::from_secs(4);
/// The maximum number of calls in progress.
const MAX_CALLS: usize = 64;
/// How long a decision is used for further requests with the same credentials and question.
const REMEMBER_FOR: Duration = Duration::from_secs(5);
/// The maximum number of remembered decisions.
const MAX_REMEMBERED: usize = 10_000;
/// The header with the verified claims of a signed token.
const CLAIMS: HeaderName = HeaderName::from_static("sync-claims");
/// A claim or a parameter with more bytes than this is left out for a backend that refuses the whole header.
const LONG_VALUE: usize = 1024;
/// An answer must have one of these, so that a page which happens to be JSON is not taken for one.
const PERMISSIONS: [&str; 6] = ["read", "write", "sync_open", "sync_edit", "sync_admin", "sync_metrics"];

#[derive(Debug)]
pub(super) struct Backend {
    endpoint: Endpoint,
    leeway: Duration,
    calls: Semaphore,
    recent: Mutex<Recent>,
    withdrawals: Arc<Withdrawals>,
    metrics: Arc<Instruments>,
}

/// The headers by which the backend recognizes a client.
#[derive(Clone)]
pub(super) struct Credentials(HeaderMap);

impl Credentials {
    /// The backend is not asked about a client that has no token, no cookies and no query.
    pub(super) fn new(
        token: Option<&str>,
        forwarded: &Forwarded,
        claims: Option<&Claims>,
    ) -> Result<Self, Denied> {
        let mut credentials = forwarded.headers().clone();
        if let Some(token) = token {
            let fits = token.len() <= MAX_TOKEN || claims.is_some();
            let bearer = HeaderValue::try_from(format!("Bearer {token}")).ok().filter(|_| fits);
            credentials.insert(header::AUTHORIZATION, bearer.ok_or(Denied::Unknown)?);
        } else if !forwarded.may_identify() {
            return Err(Denied::NoToken);
        }
        if let Some(claims) = claims {
            credentials
                .insert(CLAIMS, HeaderValue::try_from(ascii_json(claims.all())).map_err(Denied::claims)?);
        }
        Ok(Credentials(credentials))
    }
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Credentials(…)")
    }
}

/// What the backend has said.
#[derive(Clone, Debug)]
pub(super) enum Answer {
    Allowed(Arc<Granted>),
    /// The status 401.
    UnknownClient,
    /// The status 403, which may be about the client or about what it wants.
    Forbidden,
}

/// A decision that was made or is being made. Concurrent requests with the same credentials and question wait for one call.
type Decision = Arc<OnceCell<Result<Answer, Denied>>>;

/// The decisions since a point in time, by a hash of the request. They are forgotten all at once.
#[derive(Debug)]
struct Recent {
    since: Instant,
    /// How many withdrawals there had been by then.
    withdrawals: u64,
    decisions: SortedMap<String, Decision>,
    /// The latest answers that were for more than one document, by a hash of the credentials and the action.
    wide: SortedMap<String, Arc<Granted>>,
}

impl Recent {
    fn new(withdrawals: u64) -> Self {
        Recent { since: Instant::now(), withdrawals, decisions: SortedMap::new(), wide: SortedMap::new() }
    }

    fn decision(&mut self, key: String) -> Decision {
        let decision = self.decisions.entry(key).or_default();
        let is_stale = match decision.get() {
            Some(Ok(Answer::Allowed(granted))) => granted.has_expired(),
            Some(Err(denied)) => denied.is_temporary(),
            Some(Ok(_)) | None => false,
        };
        if is_stale {
            *decision = Decision::default();
        }
        Arc::clone(decision)
    }
}

impl Backend {
    pub(super) fn new(
        endpoint: Endpoint,
        leeway: Duration,
        withdrawals: Arc<Withdrawals>,
        metrics: Arc<Instruments>,
    ) -> Self {
        let recent = Mutex::new(Recent::new(withdrawals.count()));
        Backend { endpoint, leeway, calls: Semaphore::new(MAX_CALLS), recent, withdrawals, metrics }
    }

    pub(super) fn withdrawals(&self) -> &Withdrawals {
        &self.withdrawals
    }

    /// The backend's answer. It was asked for after all withdrawals that preceded this call.
    pub(super) async fn answer(
        &self,
        credentials: &Credentials,
        question: &Question,
    ) -> Result<Answer, Denied> {
        let mut request = credentials.0.clone();
        question.add_action_to(&mut request);
        let client_and_action = key_of(&request);
        question.add_document_to(&mut request);
        let (decision, withdrawals) = {
            let mut recent = self.recent();
            // A backend that ignores the document gives the same answer for all that a client opens.
            let wide = recent.wide.get(&client_and_action).filter(|_| question.doc().is_some());
            if let Some(granted) =
                wide.filter(|granted| question.is_settled_by(granted) && !granted.has_expired())
            {
                return Ok(Answer::Allowed(Arc::clone(granted)));
            }
            (recent.decision(key_of(&request)), recent.withdrawals)
        };
        let deadline = Instant::now() + DECIDE_WITHIN;
        let decide = async || {
            let answer = self.decide(request, deadline).await?;
            let mut recent = self.recent();
            if let Answer::Allowed(granted) = &answer
                && recent.withdrawals == withdrawals
                && is_wide(granted)
            {
                recent.wide.insert(client_and_action, Arc::clone(granted));
            }
            Ok(answer)
        };
        decision.get_or_init(decide).await.clone()
    }

    /// The decisions that may still be used.
    fn recent(&self) -> MutexGuard<'_, Recent> {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let withdrawals = self.withdrawals.count();
        if recent.since.elapsed() > REMEMBER_FOR
            || recent.decisions.len() >= MAX_REMEMBERED
            || recent.withdrawals != withdrawals
        {
            *recent = Recent::new(withdrawals);
        }
        recent
    }

    async fn decide(&self, request: HeaderMap, deadline: Instant) -> Result<Answer, Denied> {
        let statement = match self.ask_within_limit(request, deadline).await {
            Ok((StatusCode::OK, body)) => parse(&body),
            Ok((StatusCode::UNAUTHORIZED, _)) => return Ok(Answer::UnknownClient),
            Ok((StatusCode::FORBIDDEN, _)) => return Ok(Answer::Forbidden),
            Ok((status, _)) => Err(endpoint::unexpected(status)),
            Err(error) => Err(error),
        };
        match statement {
            Ok(statement) => {
                Ok(Answer::Allowed(Arc::new(super::permissions(&statement, self.leeway, None)?)))
            }
            Err(error) => {
                self.metrics.identity_failed("auth_url");
                warn_throttled!(url = %self.endpoint, error, "the app's backend gave no decision; refusing the client");
                Err(Denied::Unavailable)
            }
        }
    }

    /// A token with many groups and its claims together exceed what Node accepts by default. Such a backend is asked again
    /// without the long claims, which it can still read from the token, and without the long parameters of the query.
    async fn ask_within_limit(
        &self,
        mut request: HeaderMap,
        deadline: Instant,
    ) -> Result<(StatusCode, Bytes), String> {
        let answer = self.ask(request.clone(), deadline).await?;
        if answer.0 != StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE {
            return Ok(answer);
        }
        let claims = request.get(CLAIMS).and_then(without_long_claims);
        let query = request.get(QUERY).and_then(without_long_parameters);
        if claims.is_none() && query.is_none() {
            return Ok(answer);
        }
        if let Some(claims) = claims {
            warn_throttled!(url = %self.endpoint, "the backend refuses long headers; leaving long claims out of Sync-Claims");
            request.insert(CLAIMS, claims);
        }
        if let Some(query) = query {
            warn_throttled!(url = %self.endpoint, "the backend refuses long headers; leaving long parameters out of Sync-Query");
            request.insert(QUERY, query);
        }
        self.ask(request, deadline).await
    }

    async fn ask(&self, request: HeaderMap, deadline: Instant) -> Result<(StatusCode, Bytes), String> {
        let Ok(_call) = tokio::time::timeout_at(deadline, self.calls.acquire()).await else {
            self.metrics.limit_hit("auth_calls");
            return Err(format!("{MAX_CALLS} calls are in progress already"));
        };
        self.endpoint.get(request, deadline.saturating_duration_since(Instant::now())).await
    }
}

fn key_of(request: &HeaderMap) -> String {
    let lines = request.iter().map(|(name, value)| format!("{name}: {}\n", value.as_bytes().escape_ascii()));
    fingerprint(&lines.collect::<String>())
}

/// Whether an answer is about several documents. A bare `*` does not count, since a backend may send it to allow only the wanted one.
fn is_wide(granted: &Granted) -> bool {
    let docs = reserved::strip(&granted.access().readable());
    !docs.prefixes.iter().any(String::is_empty) && (!docs.prefixes.is_empty() || docs.names.len() > 1)
}

/// Parses a positive answer. Errors do not quote it, because it may contain a user's data.
fn parse(body: &[u8]) -> Result<Statement, String> {
    let text = crdt_input::decode(body).unwrap_or_default();
    let answer = serde_json::from_str(&text).ok().filter(Value::is_object);
    let answer = answer.ok_or("the response is not a JSON object")?;
    if ["exp", "nbf"].iter().filter_map(|name| answer.get(name)).any(|time| !time.is_number()) {
        return Err("`exp` or `nbf` in the response is not a number".to_owned());
    }
    let grant = Grant::deserialize(&answer).map_err(
        |_| "in the response, `sub` must be a string, `read` and `write` lists of strings, and `daemon` a boolean",
    )?;
    let separate = SeparateRights::deserialize(&answer).map_err(
        |_| "in the response, `sync_open`, `sync_edit`, `sync_list` and `sync_delete` must be lists of strings",
    )?;
    let rights = Rights::deserialize(&answer).unwrap_or_default();
    separate.with(&grant, rights).map_err(|error| format!("the response is invalid: {error}"))?;
    if PERMISSIONS.iter().all(|name| answer.get(name).is_none()) {
        return Err(
            "the response has neither `read` nor `write`; to refuse a client, answer 401 or 403".to_owned()
        );
    }
    Ok(Statement { grant, separate, rights })
}

/// Replaces the long claims in a header with `sync_omitted`, which lists their names.
fn without_long_claims(header: &HeaderValue) -> Option<HeaderValue> {
    let mut claims: serde_json::Map<_, _> = serde_json::from_slice(header.as_bytes()).ok()?;
    let long = claims.iter().filter(|(_, value)| value.to_string().len() > LONG_VALUE);
    let omitted = Vec::from_iter(long.map(|(name, _)| name.clone()));
    if omitted.is_empty() {
        return None;
    }
    claims.retain(|name, _| !omitted.contains(name));
    claims.insert("sync_omitted".to_owned(), omitted.into());
    HeaderValue::try_from(ascii_json(&claims)).ok()
}

/// Removes the long parameters from a query; `None` if it has none.
fn without_long_parameters(query: &HeaderValue) -> Option<HeaderValue> {
    let (short, long): (Vec<_>, Vec<_>) =
        query.to_str().ok()?.split('&').partition(|pair| pair.len() <= LONG_VALUE);
    if long.is_empty() {
        return None;
    }
    HeaderValue::try_from(short.join("&")).ok()
}

/// The claims as JSON that any HTTP server passes on unchanged.
fn ascii_json(claims: &impl serde::Serialize) -> String {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    serde_json::to_string(claims).unwrap_or_default().encode_utf16().map(escape).collect()
}
