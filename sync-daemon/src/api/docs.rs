//! `/v1/doc/NAME`: reading a document as JSON, and deleting it.

use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind};
use hyper::StatusCode;
use tokio::sync::oneshot;

use super::Request;
use super::response::{self, Response, text};
use crate::builtin;
use crate::error::PeerError;
use crate::lane::driver::Driver;
use crate::net::budget::Budget;
use crate::peer::version_token::Token;
use crate::peer::write_concern::WriteConcern;
use crate::status::describe;

/// How long a request waits for a write by default, and at most.
const DEFAULT_WAIT: Duration = Duration::from_secs(5);
const MAX_WAIT: Duration = Duration::from_secs(60);

static BUDGET: Budget = response::json_budget();

/// Returns the document as JSON: 404 if it does not exist here, 410 if it was deleted, and 406 if only an
/// app can decode its type.
///
/// With `?covers=TOKEN`, first waits until the document includes the version in the [`Token`], for
/// `&wait=SECONDS`. Answers 503 with `Retry-After` if the time runs out.
pub(super) async fn get(request: Request) -> Response {
    let id = match readable_doc(&request, request.tail()) {
        Ok(id) => id,
        Err(refusal) => return *refusal,
    };
    if let Some(refusal) = wait_until_covered(&request, &id).await {
        return refusal;
    }
    let (doc, (reply, json)) = (id.clone(), oneshot::channel());
    let start_reading = move |driver: &mut Driver, now| {
        if driver.is_lost(&doc) {
            return false;
        }
        // Converting a Yjs document is slow, because the order of its items has to be computed first.
        let is_slow = driver.node.kind(&doc) == Some(Kind::YJS);
        driver.work_in(now, &doc, is_slow, move |lent| lent.edit(to_json), reply);
        true
    };
    match request.peer().with_doc(&id, start_reading).await {
        Ok(true) => {}
        Ok(false) => {
            let body = "the stored document is damaged, and is in quarantine until a peer restores it\n";
            return response::retry_after(5, body);
        }
        Err(error) => return response::unavailable(error),
    }
    match json.await {
        Ok(Ok(json)) => response::json(json, &BUDGET),
        Ok(Err(refusal)) => *refusal,
        Err(_) => not_found(),
    }
}

fn to_json(doc: &mut AnyDoc) -> Result<String, Box<Response>> {
    match doc {
        AnyDoc::Deleted(_) => Err(Box::new(gone())),
        AnyDoc::Typed(doc) => match builtin::to_json(doc) {
            Ok(json) => json.ok_or_else(|| Box::new(not_found())),
            Err(error) => Err(Box::new(text(StatusCode::NOT_ACCEPTABLE, &format!("{error}\n")))),
        },
        doc => Ok(doc.value().to_string()),
    }
}

/// Handles `?covers=`. Returns the error response if the document does not reach that version in time.
async fn wait_until_covered(request: &Request, id: &DocId) -> Option<Response> {
    let token = match request.query("covers")?.parse::<Token>() {
        Ok(token) => token,
        Err(error) => return Some(text(StatusCode::BAD_REQUEST, &format!("{error}\n"))),
    };
    let wait = wait_time(request.query("wait").and_then(|wait| wait.parse().ok()));
    match request.peer().wait_for(id, token.version(), WriteConcern::Memory, wait).await {
        Ok(outcome) if outcome.is_acked() => None,
        Ok(_) => {
            Some(response::retry_after(1, "the requested writes have not arrived yet; try again later\n"))
        }
        Err(error) => Some(response::unavailable(error)),
    }
}

/// How long to wait for a client that asks for this many seconds.
pub(super) fn wait_time(seconds: Option<f64>) -> Duration {
    let wait = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    wait.unwrap_or(DEFAULT_WAIT).min(MAX_WAIT)
}

/// Deletes the document on every peer. Answers once the deletion is on this daemon's disk, if it has one.
pub(super) async fn delete(request: Request) -> Response {
    let id = match readable_doc(&request, request.tail()) {
        Ok(id) => id,
        Err(refusal) => return *refusal,
    };
    if !request.access().writes(&id) {
        return request.forbid(StatusCode::FORBIDDEN, "you may read it but not delete it");
    }
    let peer = request.peer();
    let deleted = match peer.delete(&id).await {
        Ok(Some(version)) => peer.wait_durable(&id, &version).await,
        Ok(None) if peer.is_deleted(&id).await => return gone(),
        Ok(None) => return not_found(),
        Err(error) => Err(error),
    };
    match deleted {
        Ok(()) => text(StatusCode::OK, "durable\n"),
        Err(PeerError::NoStore) => text(StatusCode::OK, "in memory only\n"),
        Err(error) => response::unavailable(error),
    }
}

/// Parses a document name, and checks that the client may read the document and that the daemon carries it.
pub(crate) fn readable_doc(request: &Request, name: &str) -> Result<DocId, Box<Response>> {
    let Ok(id) = name.parse::<DocId>() else {
        return Err(Box::new(text(StatusCode::BAD_REQUEST, "not a document name\n")));
    };
    let (access, config) = (request.access(), request.peer().config());
    if !access.reads(&id) {
        let allowed = describe(&access.readable());
        let reason = format!("the access token does not allow this document; it allows {allowed}");
        return Err(Box::new(request.forbid(StatusCode::MISDIRECTED_REQUEST, &reason)));
    }
    if !config.carries(&id) {
        // A client learns only about the documents that it may read.
        let carried = describe(&config.interest.meet(&access.readable()));
        let reason = format!("this daemon does not carry it, but only {carried}; ask another daemon\n");
        return Err(Box::new(text(StatusCode::MISDIRECTED_REQUEST, &reason)));
    }
    Ok(id)
}

pub(crate) fn gone() -> Response {
    text(StatusCode::GONE, "it was deleted\n")
}

fn not_found() -> Response {
    text(StatusCode::NOT_FOUND, "no such document\n")
}
