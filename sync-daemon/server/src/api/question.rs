//! What the app's backend is asked about a request, and what becomes of a request whose permissions are withdrawn.

use hyper::StatusCode;
use sync_daemon_services::auth::{Action, Denied, Question};
use sync_daemon_services::lease::remote::ROUTE as LEASE_ROUTE;

use super::response::{self, Response};
use super::{Auth, MESSAGES, Method, Path, Request, Route, attachments, docs, forward, versions};

/// The question about a request for this route. `tail` is the part of its path after the route's prefix.
pub(super) fn of(route: &Route, tail: &str) -> Question {
    let prefix = match route.path {
        Path::Exact("/v1/docs" | "/v1/changes" | "/v1/messages") => return Question::List,
        Path::Endpoint("/sync") => return Question::Link,
        Path::Prefix("/v1/docs/") if tail.is_empty() => return Question::List,
        Path::Prefix("/yjs/") => return Question::about(&format!("yjs/{tail}"), Action::Open),
        Path::Prefix(prefix) if route.auth == Auth::Token => prefix,
        _ => return Question::Identify,
    };
    let action = match (route.method, prefix) {
        (_, MESSAGES) => Action::Write,
        (Method::Get, versions::ALL | versions::ONE | versions::DIFF) => Action::Write,
        (Method::Get, _) => Action::Read,
        (Method::Delete, docs::ROUTE | versions::ONE) => Action::Delete,
        _ => Action::Write,
    };
    let name =
        if prefix == attachments::ONE { tail.split_once('/').map_or("", |(_, name)| name) } else { tail };
    Question::about(name, action)
}

/// Runs the handler of a route, and keeps its answer from a client whose permissions have been withdrawn meanwhile.
pub(super) async fn handle(route: &Route, request: Request) -> Response {
    let Ok(granted) = request.granted().cloned() else { return forward::handle(route, request).await };
    // A fenced write needs the permission to write a second name.
    if let Some(lease) =
        request.query("lease").and_then(|name| name.parse().ok()).filter(|_| !request.is_upgrade())
        && (granted.decide([&lease]).await.is_err() || granted.is_undecided(&lease))
    {
        return response::unauthorized(Denied::Unavailable);
    }
    // A write checks the permissions just before it takes effect, and its answer must say whether it has.
    let only_informs = route.method == Method::Get || matches!(route.path, Path::Prefix(LEASE_ROUTE));
    let response = forward::handle(route, request).await;
    match response.status() {
        StatusCode::SWITCHING_PROTOCOLS => response,
        status if (only_informs || status == StatusCode::UNAUTHORIZED) && granted.needs_new_answer() => {
            response::retry_after(1, "the permissions have changed during this request; send it again\n")
        }
        _ if only_informs && route.auth != Auth::Optional && granted.is_withdrawn() => {
            response::unauthorized(Denied::Revoked)
        }
        _ => response,
    }
}
