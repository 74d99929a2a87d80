//! [`Problem`]: an error response, as problem details (RFC 9457) or as plain text.
//!
//! A handler returns every error as text, with its `Problem` attached. The router then calls [`Form::apply`],
//! so all routes under `/v1/` report errors in the same way.

use axum::body::Body;
use crdt::sync::OpenError;
use hyper::header::{self, HeaderValue};
use hyper::{Method, StatusCode};
use serde::Serialize;
use sync_daemon_services::content::json::Conflict;
use sync_daemon_store::error::PeerError;

use super::request::accepted_types;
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
            PeerError::NameTooLong => (StatusCode::BAD_REQUEST, "invalid_name"),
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

/// The form in which a client gets errors.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Form {
    Text,
    Details,
}

impl Form {
    /// Requests that the first release understood keep their text errors, unless they ask for JSON.
    pub(super) fn of<B>(request: &hyper::Request<B>) -> Self {
        let path = request.uri().path();
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
        let is_released = path == "/v1/status" && is_read
            || path.starts_with("/v1/doc/") && (is_read || request.method() == Method::DELETE);
        if path.starts_with("/v1/") && (!is_released || uses_newer_features(request)) {
            Form::Details
        } else {
            Form::Text
        }
    }

    pub(super) fn apply(self, mut response: Response) -> Response {
        if self == Form::Details
            && let Some(problem) = response.extensions_mut().remove::<Problem>()
        {
            *response.body_mut() = Body::from(problem.to_json());
            response.headers_mut().remove(header::CONTENT_LENGTH);
            response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
        }
        response
    }
}

fn uses_newer_features<B>(request: &hyper::Request<B>) -> bool {
    let (headers, query) = (request.headers(), request.uri().query().unwrap_or_default());
    let is_newer_type = |name: &str| name.ends_with("json") || name == response::BINARY;
    accepted_types(headers).any(|(name, _)| is_newer_type(&name))
        || ["if-match", "if-none-match", "idempotency-key"].iter().any(|name| headers.contains_key(*name))
        || ["format", "disks", "durable", "consistency", "lease", "fence"]
            .iter()
            .any(|name| super::query::values(query, name).next().is_some())
}
