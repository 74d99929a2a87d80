//! `/v1/network`: the graph of all daemons, and the exchange of reports with daemons up to 0.4.0.

use futures_util::FutureExt;
use hyper::{StatusCode, header};
use serde::Serialize;
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_services::topology::{MAX_MESSAGE_BYTES, Message, ROUTE};
use sync_daemon_store::error::PeerError;

use super::Auth::{Metrics, Token};
use super::Method::{Get, Post};
use super::Path::Exact;
use super::response::{self, Response};
use super::{Request, Route, route};

pub(super) const ROUTES: &[Route] = &[
    route(Get, Exact("/v1/network"), Metrics, |r| get(r).boxed()),
    route(Post, Exact(ROUTE), Token, |r| exchange(r).boxed()).taking_any(),
];

static REQUESTS: Budget = Budget::new(16 * MAX_MESSAGE_BYTES);
static RESPONSES: Budget = response::json_budget();

async fn get(request: Request) -> Response {
    json(request.services().topology.network().await)
}

/// Takes the reports of a daemon that dials this one, and answers with those that are known here.
async fn exchange(mut request: Request) -> Response {
    // Browsers name an origin in every POST request.
    if !request.access().daemon || request.headers().contains_key(header::ORIGIN) {
        let reason = "this route is for daemons, and requires an access token that was made with --daemon";
        return request.forbid(StatusCode::FORBIDDEN, reason);
    }
    let mut permit = REQUESTS.permit();
    let mut theirs: Message = match request.json(MAX_MESSAGE_BYTES, &mut permit).await {
        Ok(message) => message,
        Err(refusal) => return *refusal,
    };
    let topology = &request.services().topology;
    // A daemon whose token covers only some documents speaks only for itself, and learns nothing.
    let ours = if request.may_read_all() {
        topology.message().await
    } else {
        theirs.keep_only_sender();
        Ok(Message::default())
    };
    topology.receive(theirs);
    json(ours)
}

fn json(result: Result<impl Serialize, PeerError>) -> Response {
    match result {
        Ok(value) => response::json(serde_json::to_string(&value).unwrap_or_default(), &RESPONSES),
        Err(error) => response::unavailable(error),
    }
}
