//! `GET /v1/docs` and `GET /v1/docs/NAME`: which documents there are, and their kinds, sizes and versions.

use crdt::sync::Interest;
use futures_util::FutureExt;
use hyper::StatusCode;
use serde::Serialize;
use sync_daemon_engine::documents::listing::{DocInfo, DocQuery};
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_store::version_token::VersionToken;

use super::Auth::Token;
use super::Method::Get;
use super::Path::{Exact, Prefix};
use super::docs::{not_found, readable_doc};
use super::problem::Problem;
use super::response::{self, Response};
use super::{Request, Route, route};

pub(super) const ROUTES: &[Route] = &[
    route(Get, Exact("/v1/docs"), Token, |r| list(r).boxed())
        .taking(&["prefix", "contains", "after", "limit"]),
    route(Get, Prefix("/v1/docs/"), Token, |r| describe(r).boxed()),
];

static BUDGET: Budget = response::json_budget();

/// Returns one page of the documents that the client may list. The parameters are the fields of [`DocQuery`].
async fn list(request: Request) -> Response {
    let parameter = |name| request.query(name).unwrap_or_default();
    let mut query = DocQuery::starting_with(&parameter("prefix"));
    (query.contains, query.after) = (parameter("contains"), parameter("after"));
    match parameter("limit").trim() {
        "" => {}
        limit => match limit.parse() {
            Ok(limit @ 1..) => query.limit = limit,
            _ => return Problem::parameter("limit", "a whole number, at least 1").into(),
        },
    }
    if let Err(refusal) = check_listable(&request) {
        return *refusal;
    }
    match request.documents().list_docs_within(&request.listable(), &query).await {
        Ok(page) => json(&page),
        Err(error) => response::unavailable(error),
    }
}

/// Refuses to show an empty list to a client that may open documents with the prefix, but only by their names.
pub(super) fn check_listable(request: &Request) -> Result<(), Box<Response>> {
    let Some(prefix) = request.query("prefix").filter(|prefix| !prefix.is_empty()) else { return Ok(()) };
    let asked = Interest { prefixes: vec![prefix], names: Vec::new() };
    let has_some = |docs: Interest| docs.meet(&asked) != Interest::default();
    if has_some(request.access().readable()) && !has_some(request.listable()) {
        let reason =
            "you may open these documents by name but not list them; that takes the right `sync_list`";
        return Err(Box::new(request.forbid(StatusCode::FORBIDDEN, reason)));
    }
    Ok(())
}

#[derive(Serialize)]
struct Described {
    #[serde(flatten)]
    info: DocInfo,
    /// The version, in the form that `?covers=` takes.
    version: String,
}

/// Describes one document, without loading it.
async fn describe(request: Request) -> Response {
    if request.tail().is_empty() {
        return list(request).await;
    }
    let doc = match readable_doc(&request, request.tail()) {
        Ok(doc) => doc,
        Err(refusal) => return *refusal,
    };
    match request.documents().doc_info_with_version(&doc).await {
        Ok(Some((info, version))) => {
            json(&Described { info, version: VersionToken::short(version).to_string() })
        }
        Ok(None) => not_found(),
        Err(error) => response::unavailable(error),
    }
}

fn json(value: &impl Serialize) -> Response {
    response::json(serde_json::to_string(value).unwrap_or_default(), &BUDGET)
}
