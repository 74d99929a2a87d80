//! `GET /v1/status`: the peer's [`Status`](crate::Status) as JSON.

use super::Request;
use super::response::{self, Response};
use crate::net::budget::Budget;
use crate::status::{DEFAULT_LISTED, MAX_LISTED};

static BUDGET: Budget = response::json_budget();

/// `?within=PREFIX` selects documents by prefix, and `?list=N` sets how many of them are listed.
pub(super) async fn get(request: Request) -> Response {
    let prefix = request.query("within").unwrap_or_default();
    let list = request.query("list").and_then(|list| list.parse().ok()).unwrap_or(DEFAULT_LISTED);
    match request.peer().status_within(&prefix, list.min(MAX_LISTED)).await {
        Ok(status) => response::json(serde_json::to_string(&status).unwrap_or_default(), &BUDGET),
        Err(error) => response::unavailable(error),
    }
}
