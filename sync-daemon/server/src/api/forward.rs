//! Takes strong requests to the daemon that decides them. So the handlers see a request for a
//! lease, a conditional or fenced write, or a linearizable read only at that daemon.

use std::time::Duration;

use axum::body::Body;
use crdt::sync::{DocId, MAX_TRANSFER};
use http_body_util::Full;
use hyper::StatusCode;
use hyper::header::{self, HeaderValue};
use sync_daemon_services::auth::Denied;
use sync_daemon_services::command::ROUTE as COMMAND_ROUTE;
use sync_daemon_services::lease::decider::Authority;
use sync_daemon_services::lease::remote::{ROUTE as LEASE_ROUTE, Remote};

use super::docs::{self, deletable_doc, readable_doc, wait_time};
use super::problem::Problem;
use super::response::{self, Response};
use super::write::{Handled, either, writable_doc};
use super::{Auth, Method, Path, Request, Route, attachments, body, lease, versions};

/// Marks a request that has been forwarded. It is not forwarded again, which rules out loops.
const FORWARDED: &str = "sync-forwarded";
const NOT_THE_DECIDER: &str = "this request was forwarded to a daemon that does not decide; \
     `--decider URL` must name a member of a fleet, or a daemon that runs with `--decider self`";
/// The headers that the decider gets. This daemon has checked the origin and the host name itself.
const REQUEST_HEADERS: [&str; 8] = [
    "accept",
    "authorization",
    "content-type",
    "cookie",
    "idempotency-key",
    "if-match",
    "if-none-match",
    "x-forwarded-for",
];
/// The headers of the decider's response that are about its connection.
const HOP_HEADERS: [&str; 3] = ["connection", "keep-alive", "transfer-encoding"];
/// A request may take a second longer for each this many bytes of its body.
const SLOWEST_BYTES_PER_SECOND: u64 = 100_000;
/// How long a fleet's database has to say which document has a name, even if the client waits for nothing else.
const LEAST_PATIENCE: Duration = Duration::from_secs(1);
/// How often the permissions of a client that waits for a lease are checked.
const CHECK_EVERY: Duration = Duration::from_millis(20);

/// Runs the handler of a route, unless the request is strong and this daemon does not decide.
pub(super) async fn handle(route: &Route, request: Request) -> Response {
    if !is_strong(route, &request) {
        return handle_here(route, request).await;
    }
    let leases = request.services().leases.clone();
    let decider = match leases.authority().await {
        Authority::Local => return handle_here(route, request).await,
        _ if request.headers().contains_key(FORWARDED) => Err(NOT_THE_DECIDER),
        Authority::Nobody(reason) => Err(reason),
        Authority::Remote(remote) => Ok(remote),
    };
    match (authorize(route, &request), decider) {
        (Err(refusal), _) => *refusal,
        (Ok(()), Err(reason)) => response::problem(StatusCode::CONFLICT, "no_decider", reason),
        (Ok(()), Ok(remote)) => either(forward(request, remote).await),
    }
}

/// Finds the document that the request names, and runs the handler.
async fn handle_here(route: &Route, mut request: Request) -> Response {
    if let Some(name) = name_to_resolve(route, &request) {
        let store = request.store().clone();
        let wait = request.query("wait").and_then(|wait| wait.trim().parse().ok());
        let patience = if wait.is_some() { wait_time(wait).max(LEAST_PATIENCE) } else { Duration::MAX };
        if let Err(error) = store.ask(patience, request.resolve(&name)).await {
            return Problem::from(error).into();
        }
    }
    (route.handler)(request).await
}

/// The name of the document in the path of a request. The handler refuses one that is invalid or forbidden.
fn name_to_resolve(route: &Route, request: &Request) -> Option<DocId> {
    let name = match route.path {
        Path::Prefix(LEASE_ROUTE) => return None,
        // Only its body tells whether the request is about the document.
        Path::Prefix(COMMAND_ROUTE) => return None,
        // Only devices choose their copies. They upload in the background, and so may still mean a deleted document.
        Path::Prefix(attachments::ONE) if route.method != Method::Get && request.query("copy").is_some() => {
            return None;
        }
        Path::Prefix(attachments::ONE) => request.tail().split_once('/')?.1,
        Path::Prefix(prefix) if prefix.starts_with("/v1/") && route.auth == Auth::Token => request.tail(),
        _ => return None,
    };
    let name = name.parse().ok()?;
    let is_served = request.access().reads(&name) && request.documents().config().carries(&name);
    is_served.then_some(name)
}

fn is_strong(route: &Route, request: &Request) -> bool {
    match route.path {
        Path::Prefix(LEASE_ROUTE) => true,
        Path::Prefix(attachments::ALL | attachments::ONE) => false,
        Path::Prefix(prefix) if prefix.starts_with("/v1/") && request.method().is_safe() => request
            .query("consistency")
            .is_some_and(|level| level.trim().eq_ignore_ascii_case("linearizable")),
        Path::Prefix(prefix) if prefix.starts_with("/v1/") => {
            [header::IF_MATCH, header::IF_NONE_MATCH].iter().any(|name| request.headers().contains_key(name))
                || request.query("lease").is_some()
        }
        _ => false,
    }
}

/// Checks the client's permissions here too, because the decider may trust everyone who can reach it.
fn authorize(route: &Route, request: &Request) -> Result<(), Box<Response>> {
    let name = match route.path {
        Path::Prefix(LEASE_ROUTE) => lease::authorize(request),
        Path::Prefix(docs::ROUTE | versions::ONE) if route.method == Method::Delete => deletable_doc(request),
        _ if request.method().is_safe() => readable_doc(request, request.tail()),
        _ => writable_doc(request),
    };
    name.map(drop)
}

/// Sends the request on with the client's credentials, and returns the decider's response.
async fn forward(mut request: Request, decider: Remote) -> Handled {
    let mut permit = body::WRITES.permit();
    let body = request.body(MAX_TRANSFER, &mut permit).await?;
    let wait = wait_time(request.query("wait").and_then(|wait| wait.trim().parse().ok()))
        + Duration::from_secs(body.len() as u64 / SLOWEST_BYTES_PER_SECOND);

    let mut onward = hyper::Request::builder().method(request.method()).uri(request.path_and_query());
    for name in REQUEST_HEADERS {
        for value in request.headers().get_all(name) {
            onward = onward.header(name, value);
        }
    }
    let onward = onward
        .header("x-forwarded-for", request.address().ip().to_string())
        .header(FORWARDED, HeaderValue::from_static("1"))
        .body(Full::from(body))
        .map_err(|error| Problem::general(StatusCode::BAD_REQUEST, &error.to_string()))?;

    // The decider may trust everyone who can reach it, so a wait for a lease has to be broken off here.
    let (decider, is_lease) = (decider.without_token(), request.path_and_query().starts_with(LEASE_ROUTE));
    let granted = request.granted().map_err(response::unauthorized)?.clone();
    let withdrawn = async {
        while !granted.is_withdrawn() {
            tokio::time::sleep(CHECK_EVERY).await;
        }
    };
    let mut response = tokio::select! {
        biased;
        response = decider.send(onward, wait) => response.map_err(|cause| unavailable(&cause))?,
        () = withdrawn, if is_lease => return Ok(response::unauthorized(Denied::Revoked)),
    };
    for name in HOP_HEADERS {
        response.headers_mut().remove(name);
    }
    Ok(response.map(Body::new))
}

fn unavailable(cause: &str) -> Box<Response> {
    let detail = format!("this request needs the decider, and its outcome is unknown, because {cause}");
    let response = response::problem(StatusCode::SERVICE_UNAVAILABLE, "decider_unavailable", detail);
    Box::new(response::with_retry_after(1, response))
}
