//! The responses that handlers return.

use std::fmt::Display;

use axum::body::Body;
use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{self, HeaderValue};
use sync_daemon_engine::net::budget::{Budget, Permit};
use sync_daemon_services::auth::Denied;

use super::problem::Problem;

/// How many bytes of large JSON responses may wait for clients to read them, for each [`json_budget`].
const MAX_UNREAD_BYTES: usize = 256 << 20;
/// A response up to this length is not charged to a budget. The connection limit bounds their number.
const SMALL_BODY: usize = 64 << 10;

pub(super) const PLAIN_TEXT: &str = "text/plain; charset=utf-8";
pub(super) const JSON: &str = "application/json";
pub(super) const BINARY: &str = "application/octet-stream";

pub(crate) type Response = hyper::Response<Body>;

/// Marks a response that refuses a request because of this limit, so that the router counts it.
#[derive(Clone, Copy)]
pub(super) struct LimitHit(pub(super) &'static str);

/// A 200 response with this content type.
pub(crate) fn ok(content_type: &'static str, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(Body::from(body.into()));
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// A plain text response. By convention the body ends with a newline. With the status of an error, this is a
/// [`problem`] that has the general code of that status.
pub(crate) fn text(status: StatusCode, body: &str) -> Response {
    let mut response = ok(PLAIN_TEXT, body.to_owned());
    *response.status_mut() = status;
    if status.is_client_error() || status.is_server_error() {
        response.extensions_mut().insert(Problem::general(status, body));
    }
    response
}

/// An error response with a stable `code` for programs, which `docs/backend/errors.md` must list.
pub(crate) fn problem(status: StatusCode, code: &'static str, detail: impl Display) -> Response {
    Problem::new(status, code, detail).into()
}

/// A budget for the [`json`] responses of one route, so that slow readers of one cannot starve another.
pub(super) const fn json_budget() -> Budget {
    Budget::new(MAX_UNREAD_BYTES)
}

/// A JSON response, or 503 if too many large responses in `budget` are still waiting to be read.
pub(super) fn json(body: String, budget: &'static Budget) -> Response {
    charged(JSON, body.into_bytes(), budget)
}

/// Like [`json`], for a body of any type.
pub(super) fn charged(content_type: &'static str, body: Vec<u8>, budget: &'static Budget) -> Response {
    match ChargedBody::charge(body, budget) {
        Some(body) => ok(content_type, body),
        None => {
            let mut response = retry_after(1, "too many large responses are in progress; try again later\n");
            response.extensions_mut().insert(LimitHit("response_memory"));
            response
        }
    }
}

/// A 503 response that tells the client after how many seconds to retry.
pub(super) fn retry_after(seconds: u64, body: &str) -> Response {
    with_retry_after(seconds, text(StatusCode::SERVICE_UNAVAILABLE, body))
}

pub(super) fn with_retry_after(seconds: u64, mut response: Response) -> Response {
    response.headers_mut().insert(header::RETRY_AFTER, seconds.into());
    response
}

pub(super) fn unavailable(cause: impl Display) -> Response {
    text(StatusCode::SERVICE_UNAVAILABLE, &format!("{cause}\n"))
}

pub(super) fn stopping() -> Response {
    unavailable("the daemon is stopping")
}

pub(crate) fn unauthorized(denied: Denied) -> Response {
    if denied.is_temporary() {
        return retry_after(1, &format!("{denied}\n"));
    } else if denied == Denied::Remote {
        // After a 401, the client would ask its user for a token, and none would help.
        return problem(StatusCode::FORBIDDEN, "remote_client", format!("{denied}\n"));
    }
    let mut response = text(StatusCode::UNAUTHORIZED, &format!("{denied}\n"));
    response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    response
}

/// The response to a plain HTTP request for a WebSocket endpoint.
pub(crate) fn upgrade_required() -> Response {
    let mut response = text(StatusCode::UPGRADE_REQUIRED, "this path is for WebSocket connections\n");
    response.headers_mut().extend([
        (header::UPGRADE, HeaderValue::from_static("websocket")),
        (header::CONNECTION, HeaderValue::from_static("upgrade")),
        (header::SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13")),
    ]);
    response
}

/// A large body, which is charged to a budget until it has been sent. There may be thousands of clients,
/// and each may take minutes to read its response.
struct ChargedBody {
    body: Vec<u8>,
    _permit: Permit,
}

impl ChargedBody {
    /// Returns `None` if the budget is exhausted.
    fn charge(body: Vec<u8>, budget: &'static Budget) -> Option<Bytes> {
        if body.len() <= SMALL_BODY {
            return Some(body.into());
        }
        let mut permit = budget.permit();
        // The charge is capped so that a document larger than the budget can still be read.
        let fits = permit.resize(body.len().min(MAX_UNREAD_BYTES / 2));
        fits.then(|| Bytes::from_owner(ChargedBody { body, _permit: permit }))
    }
}

impl AsRef<[u8]> for ChargedBody {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

/// Marks a response that streams until the daemon stops, so a client that does not read it is not waited for.
#[derive(Clone, Copy)]
pub(crate) struct Endless;

#[cfg(test)]
mod tests {
    use super::*;

    /// Clients that requested a large document and did not read it could use up the memory, as each had its
    /// own JSON. After that was limited, they could still keep others from reading small documents.
    #[test]
    fn unread_large_responses_share_a_budget() {
        const LARGE: usize = SMALL_BODY + 1;
        static BUDGET: Budget = Budget::new(2 * LARGE);
        let large = || ChargedBody::charge(vec![0; LARGE], &BUDGET);
        let (first, second) = (large().unwrap(), large().unwrap());
        assert_eq!((first.len(), large()), (LARGE, None));
        assert!(ChargedBody::charge(vec![0; SMALL_BODY], &BUDGET).is_some());
        drop(second);
        assert!(large().is_some());
    }
}
