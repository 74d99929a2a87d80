//! `GET /v1/changes`: the change feed, as JSON pages or as server-sent [`events`].

mod events;
mod reader;

use std::time::Duration;

use futures_util::FutureExt;
use hyper::StatusCode;
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_services::auth::Denied;
use sync_daemon_store::feed::{ChangePage, ChangeQuery, Cursor, FeedError};
use tokio::time::Instant;

use super::docs::wait_time;
use super::problem::Problem;
use super::response::{self, Response};
use super::{Auth, Method, Path, Request, Route, event_stream, route};
use reader::{Reader, Stop};

pub(super) const ROUTES: &[Route] =
    &[route(Method::Get, Path::Exact("/v1/changes"), Auth::Token, |r| get(r).boxed()).taking(&[
        "prefix",
        "cursor",
        "limit",
        "wait",
        "lastEventId",
    ])];

static BUDGET: Budget = response::json_budget();

async fn get(request: Request) -> Response {
    if let Err(refusal) = super::listing::check_listable(&request) {
        return *refusal;
    }
    let is_stream = request.accepts(event_stream::MEDIA_TYPE);
    let (mut query, wait) = match query(&request).await.and_then(|query| Ok((query, wait(&request)?))) {
        Ok(parameters) => parameters,
        Err(problem) => return problem.into(),
    };
    if is_stream {
        query.limit = events::BATCH;
    }
    let mut reader = Reader::new(request, query);
    // A stream, too, starts with a page, so that its first error has a status.
    match poll(&mut reader, if is_stream { Duration::ZERO } else { wait }).await {
        Ok(page) if is_stream => events::stream(reader, page),
        Ok(page) => response::json(serde_json::to_string(&page).unwrap_or_default(), &BUDGET),
        Err(Stop::Expired) => response::unauthorized(Denied::Expired),
        Err(Stop::Stopping) => response::stopping(),
        Err(Stop::Feed(error)) => problem(error).into(),
    }
}

/// Reads a page. If it is empty, waits this long for a change.
async fn poll(reader: &mut Reader, wait: Duration) -> Result<ChangePage, Stop> {
    let deadline = Instant::now() + wait;
    let page = reader.read().await?;
    if !page.changes.is_empty() || wait.is_zero() {
        return Ok(page);
    }
    match reader.next(deadline).await {
        Ok(Some(page)) => Ok(page),
        Ok(None) | Err(Stop::Stopping) => Ok(page),
        Err(stop) => Err(stop),
    }
}

async fn query(request: &Request) -> Result<ChangeQuery, Problem> {
    let mut query = ChangeQuery::starting_with(&request.query("prefix").unwrap_or_default());
    query.cursor = cursor(request).await?;
    if let Some(limit) = parameter(request, "limit") {
        let limit = limit.parse().ok().filter(|limit| *limit > 0);
        query.limit = limit.ok_or_else(|| Problem::parameter("limit", "a whole number, at least 1"))?;
    }
    Ok(query)
}

/// Where the client wants to start. An `EventSource` that reconnects repeats its URL, so its header comes first.
/// Polyfills send `lastEventId` instead of the header.
async fn cursor(request: &Request) -> Result<Option<Cursor>, Problem> {
    let header = request.headers().get("last-event-id").map(|id| id.as_bytes().trim_ascii());
    let header = header.filter(|id| !id.is_empty()).map(|id| String::from_utf8_lossy(id).into_owned());
    let Some(text) =
        header.or_else(|| ["lastEventId", "cursor"].iter().find_map(|name| parameter(request, name)))
    else {
        return Ok(None);
    };
    if text.eq_ignore_ascii_case("now") {
        return request.services().feed.read_feed_end().await.map(Some).map_err(problem);
    }
    text.parse().map(Some).map_err(|error| Problem::new(StatusCode::BAD_REQUEST, "invalid_cursor", error))
}

fn wait(request: &Request) -> Result<Duration, Problem> {
    let Some(seconds) = parameter(request, "wait") else { return Ok(Duration::ZERO) };
    match seconds.parse::<f64>() {
        Ok(seconds) if seconds >= 0.0 => Ok(wait_time(Some(seconds))),
        _ => Err(Problem::parameter("wait", "a number of seconds")),
    }
}

/// A parameter that is empty counts as absent.
fn parameter(request: &Request, name: &str) -> Option<String> {
    request.query(name).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

fn problem(error: FeedError) -> Problem {
    match error {
        FeedError::NoStore => Problem::new(StatusCode::CONFLICT, "no_feed", error),
        FeedError::UnknownCursor => Problem::new(StatusCode::GONE, "unknown_cursor", error),
        error => Problem::general(StatusCode::SERVICE_UNAVAILABLE, &error.to_string()),
    }
}
