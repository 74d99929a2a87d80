//! `/v1/network`: the graph of all daemons.

use futures_util::FutureExt;
use sync_daemon_engine::net::budget::Budget;

use super::Auth::Metrics;
use super::Method::Get;
use super::Path::Exact;
use super::response::{self, Response};
use super::{Request, Route, route};

pub(super) const ROUTES: &[Route] = &[route(Get, Exact("/v1/network"), Metrics, |r| get(r).boxed())];

static RESPONSES: Budget = response::json_budget();

async fn get(request: Request) -> Response {
    match request.services().topology.network().await {
        Ok(network) => response::json(serde_json::to_string(&network).unwrap_or_default(), &RESPONSES),
        Err(error) => response::unavailable(error),
    }
}
