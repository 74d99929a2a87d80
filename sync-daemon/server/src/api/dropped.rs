//! `?dropped=`: listing, exporting and discarding the copies with edits that a deletion has dropped.
//!
//! These requests are for operators, because whoever may read a reused name must not get its earlier document.

use crdt::sync::DocId;
use futures_util::FutureExt;
use hyper::StatusCode;
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_services::content::native;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;

use super::Auth::Admin;
use super::Method::{Delete, Get};
use super::Path::{Exact, Prefix};
use super::problem::Problem;
use super::response;
use super::write::{Handled, either};
use super::{Request, Route, docs, query, route};

const PARAMETER: &str = "dropped";
const LISTING: &str = "/v1/docs";

const LIST: &Route =
    &route(Get, Exact(LISTING), Admin, |r| list(r).map(either).boxed()).taking(&[PARAMETER, "prefix"]);
const EXPORT: &Route = &route(Get, Prefix(docs::ROUTE), Admin, |r| export(r).map(either).boxed())
    .taking(&[PARAMETER, "format", "view"]);
const DISCARD: &Route =
    &route(Delete, Prefix(docs::ROUTE), Admin, |r| discard(r).map(either).boxed()).taking(&[PARAMETER]);

static BUDGET: Budget = response::json_budget();

/// The route that serves a request with this query, in the place of the one that its path has `matched`.
pub(super) fn reroute(matched: &'static Route, query: &str) -> &'static Route {
    if query::values(query, PARAMETER).next().is_none() {
        return matched;
    }
    match (matched.method, matched.path) {
        (Get, Exact(LISTING)) => LIST,
        (Get, Prefix(docs::ROUTE)) => EXPORT,
        (Delete, Prefix(docs::ROUTE)) => DISCARD,
        _ => matched,
    }
}

async fn list(request: Request) -> Handled {
    if !docs::flag(&request, PARAMETER)? {
        return Err(Problem::parameter(PARAMETER, "true, or left out").into());
    }
    let prefix = request.query("prefix").unwrap_or_default();
    let copies = request.documents().dropped().list(&prefix).await.map_err(Problem::from)?;
    Ok(response::json(serde_json::json!({ "copies": copies }).to_string(), &BUDGET))
}

async fn export(request: Request) -> Handled {
    let (name, id) = name_and_id(&request)?;
    let is_native = docs::wants_native(&request)?;
    let view = docs::json_view(&request)?;
    let found = request.documents().dropped().read(&name, &id).await.map_err(Problem::from)?;
    let mut content = found.ok_or_else(not_found)?;
    let encode = move || -> Handled {
        if !is_native {
            return Ok(response::json(docs::to_json(&mut content, view, "")?, &BUDGET));
        }
        let bytes = native::encode(&mut content, false).map_err(Problem::from)?;
        Ok(response::charged(response::BINARY, bytes, &BUDGET))
    };
    platform::offload(encode).await.ok_or_else(|| Problem::from(PeerError::Panicked))?
}

async fn discard(request: Request) -> Handled {
    let (name, id) = name_and_id(&request)?;
    if !request.documents().dropped().discard(&name, &id).await.map_err(Problem::from)? {
        return Err(not_found().into());
    }
    Ok(response::text(StatusCode::OK, "discarded\n"))
}

fn name_and_id(request: &Request) -> Result<(DocId, String), Problem> {
    let Ok(name) = request.tail().parse::<DocId>() else {
        return Err(Problem::new(StatusCode::BAD_REQUEST, "invalid_name", "not a document name"));
    };
    Ok((name, request.query(PARAMETER).unwrap_or_default()))
}

fn not_found() -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "not_found", "no such dropped copy")
}
