//! `GET /v1/authors/NAME`: which subject wrote under which replica id.

use crdt::doc::AnyDoc;
use crdt::sync::{Document, Kind};
use futures_util::FutureExt;
use hyper::StatusCode;
use sync_daemon_engine::authors;
use sync_daemon_engine::net::budget::Budget;

use super::docs::{gone, readable_doc};
use super::response::{self, Response, text};
use super::{Auth, Method, Path, Request, Route, route};

/// How many authors are listed by default, and at most.
const DEFAULT_LIMIT: usize = 1000;
const MAX_LIMIT: usize = 100_000;

static BUDGET: Budget = response::json_budget();

pub(super) const ROUTES: &[Route] =
    &[route(Method::Get, Path::Prefix("/v1/authors/"), Auth::Token, |r| get(r).boxed()).taking(&["limit"])];

/// Lists the first `?limit=` authors: 404 if the document does not exist here, and 410 if it was deleted.
async fn get(request: Request) -> Response {
    let id = match readable_doc(&request, request.tail()) {
        Ok(id) => id,
        Err(refusal) => return *refusal,
    };
    let limit = request.query("limit").map_or(Some(DEFAULT_LIMIT), |limit| limit.trim().parse().ok());
    let Some(limit) = limit.filter(|limit| *limit <= MAX_LIMIT) else {
        return text(StatusCode::BAD_REQUEST, &format!("`limit` must be a number from 0 to {MAX_LIMIT}\n"));
    };
    let list = move |doc: &AnyDoc| (doc.kind() != Kind::DELETED).then(|| authors::list(doc, limit));
    match request.documents().read_any(&id, list).await {
        Ok(Some(Some(list))) => response::json(serde_json::to_string(&list).unwrap_or_default(), &BUDGET),
        Ok(Some(None)) => gone(),
        Ok(None) => text(StatusCode::NOT_FOUND, "there is no such document\n"),
        Err(error) => response::unavailable(error),
    }
}
