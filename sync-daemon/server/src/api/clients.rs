//! `GET /v1/clients`: the connected clients, a page at a time.

use futures_util::FutureExt;
use hyper::StatusCode;
use sync_daemon_engine::net::budget::Budget;

use super::Method::Get;
use super::Path::Exact;
use super::response::{self, Response};
use super::{Auth, Request, Route, route};

pub(super) const ROUTES: &[Route] =
    &[route(Get, Exact("/v1/clients"), Auth::ReadAll, |r| list(r).boxed()).taking(&["after", "limit"])];

/// How many clients a page has by default, and at most.
const DEFAULT_PAGE: u64 = 100;
const MAX_PAGE: u64 = 1_000;

static BUDGET: Budget = response::json_budget();

/// `?limit=N` sets the size of the page, and `?after=ID` continues from the `next` of an earlier one.
async fn list(request: Request) -> Response {
    let number = |name, default| {
        let value = request.query(name).filter(|value| !value.is_empty());
        value.map_or(Ok(default), |value| value.parse::<u64>().map_err(|_| name))
    };
    match (number("after", 0), number("limit", DEFAULT_PAGE)) {
        (Ok(after), Ok(limit)) => {
            let page = request.services().sockets.clients().page(after, limit.min(MAX_PAGE) as usize);
            response::json(serde_json::to_string(&page).unwrap_or_default(), &BUDGET)
        }
        (Err(name), _) | (_, Err(name)) => {
            response::text(StatusCode::BAD_REQUEST, &format!("the parameter {name} must be a whole number\n"))
        }
    }
}
