//! [`Problem`]: an error response, as problem details (RFC 9457) or as plain text.
//!
//! A handler returns every error as text, with its `Problem` attached. The router then calls [`into_details`]
//! for every path under `/v1/`. The other routes keep the text, for probes and for WebSocket clients.

use axum::body::Body;
use crdt::sync::OpenError;
use hyper::StatusCode;
use hyper::header::{self, HeaderValue};
use serde::Serialize;
use sync_daemon_services::content::json::Conflict;
use sync_daemon_store::error::PeerError;

use super::response::{self, Response};

pub(super) const MEDIA_TYPE: &str = "application/problem+json";
pub(super) const QUARANTINED: &str =
    "the stored document is damaged, and is in quarantine until a peer restores it";
/// How much of an error message is returned, in characters. It may quote the request.
const MAX_DETAIL_CHARS: usize = 1024;

/// Why a request has failed.
#[derive(Clone, Debug)]
pub(crate) struct Problem {
    status: StatusCode,
    /// A stable name for programs. `docs/backend/errors.md` lists them all.
    code: &'static str,
    detail: String,
    /// The places in which a write with a base conflicts with the document.
    conflicts: Vec<Conflict>,
}

impl Problem {
    pub(crate) fn new(status: StatusCode, code: &'static str, detail: impl std::fmt::Display) -> Self {
        Problem { status, code, detail: shorten(detail.to_string().trim_end()), conflicts: Vec::new() }
    }

    pub(super) fn with_conflicts(self, conflicts: &[Conflict]) -> Self {
        Problem { conflicts: conflicts.to_vec(), ..self }
    }

    /// The problem of a query parameter that is not what is `expected`.
    pub(super) fn parameter(name: &str, expected: impl std::fmt::Display) -> Self {
        Problem::new(StatusCode::BAD_REQUEST, "invalid_parameter", format!("`{name}` must be {expected}"))
    }

    /// A problem with the general code of its status.
    pub(super) fn general(status: StatusCode, detail: &str) -> Self {
        let code = match status {
            StatusCode::UNAUTHORIZED => "unauthorized",
            StatusCode::FORBIDDEN => "forbidden",
            StatusCode::NOT_FOUND => "not_found",
            StatusCode::METHOD_NOT_ALLOWED => "method_not_allowed",
            StatusCode::CONFLICT => "conflict",
            StatusCode::UNPROCESSABLE_ENTITY => "unprocessable",
            StatusCode::SERVICE_UNAVAILABLE => "unavailable",
            StatusCode::INSUFFICIENT_STORAGE => "disk_full",
            status if status.is_server_error() => "internal_error",
            _ => "invalid_request",
        };
        Problem { status, code, detail: detail.trim_end().to_owned(), conflicts: Vec::new() }
    }

    /// The problem that an error response reports.
    pub(super) fn of(response: &Response) -> Self {
        let attached = response.extensions().get::<Problem>().cloned();
        attached.unwrap_or_else(|| Problem::general(response.status(), ""))
    }

    /// The reason, if the request is well-formed but cannot be carried out.
    pub(super) fn unprocessable(&self) -> Option<&str> {
        (self.status == StatusCode::UNPROCESSABLE_ENTITY).then_some(&self.detail)
    }

    fn to_json(&self) -> Vec<u8> {
        #[derive(Serialize)]
        struct Details<'a> {
            r#type: &'a str,
            title: &'a str,
            status: u16,
            code: &'a str,
            detail: &'a str,
            #[serde(skip_serializing_if = "<[_]>::is_empty")]
            conflicts: &'a [Conflict],
        }
        let Problem { status, code, detail, conflicts } = self;
        let title = status.canonical_reason().unwrap_or_default();
        let details =
            Details { r#type: "about:blank", title, status: status.as_u16(), code, detail, conflicts };
        serde_json::to_vec(&details).unwrap_or_default()
    }
}

impl From<PeerError> for Problem {
    fn from(error: PeerError) -> Self {
        let (status, code) = match error {
            PeerError::Stopped => {
                return Problem::general(StatusCode::SERVICE_UNAVAILABLE, "the daemon is stopping");
            }
            PeerError::Open(OpenError::Lost) => {
                return Problem::new(StatusCode::CONFLICT, "quarantined", QUARANTINED);
            }
            PeerError::Panicked => {
                return Problem::general(
                    StatusCode::INTERNAL_SERVER_ERROR,
                    "the daemon has failed; see its log",
                );
            }
            PeerError::Conflict => {
                let detail = "other daemons kept changing the document; nothing was written, so try again";
                return Problem::new(StatusCode::SERVICE_UNAVAILABLE, "contended", detail);
            }
            PeerError::Fenced => (StatusCode::PRECONDITION_FAILED, "fenced"),
            PeerError::Open(OpenError::Deleted) | PeerError::PrefixDeleted { .. } => {
                (StatusCode::GONE, "deleted")
            }
            PeerError::InvalidPrefix { .. } => (StatusCode::BAD_REQUEST, "invalid_parameter"),
            PeerError::NameInUse => (StatusCode::CONFLICT, "name_in_use"),
            PeerError::NameTooLong | PeerError::Open(OpenError::AmbiguousName) => {
                (StatusCode::BAD_REQUEST, "invalid_name")
            }
            PeerError::Mirrored => (StatusCode::FORBIDDEN, "read_only"),
            PeerError::Open(OpenError::NotCarried) => (StatusCode::MISDIRECTED_REQUEST, "not_carried"),
            PeerError::Open(OpenError::UnknownKind(_) | OpenError::OtherKind(_)) | PeerError::OtherKind => {
                (StatusCode::CONFLICT, "wrong_kind")
            }
            PeerError::Open(OpenError::TooMany | OpenError::TooManyWriters) | PeerError::Edit(_) => {
                (StatusCode::UNPROCESSABLE_ENTITY, "over_limit")
            }
            _ => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
        };
        Problem::new(status, code, error)
    }
}

impl From<Problem> for Response {
    fn from(problem: Problem) -> Self {
        let mut response = response::ok(response::PLAIN_TEXT, format!("{}\n", problem.detail));
        *response.status_mut() = problem.status;
        response.extensions_mut().insert(problem);
        response
    }
}

impl From<Problem> for Box<Response> {
    fn from(problem: Problem) -> Self {
        Box::new(problem.into())
    }
}

/// Leaves out the middle of a long message, whose start and end name the cause.
pub(super) fn shorten(message: &str) -> String {
    let (length, half) = (message.chars().count(), MAX_DETAIL_CHARS / 2);
    if length <= MAX_DETAIL_CHARS {
        return message.to_owned();
    }
    message.chars().take(half).chain(['…']).chain(message.chars().skip(length - half)).collect()
}

/// Replaces the text of an error response with problem details. Any other response stays as it is.
pub(super) fn into_details(mut response: Response) -> Response {
    if let Some(problem) = response.extensions_mut().remove::<Problem>() {
        *response.body_mut() = Body::from(problem.to_json());
        response.headers_mut().remove(header::CONTENT_LENGTH);
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
    }
    response
}
