//! The response to each [`Refusal`].

use hyper::StatusCode;
use sync_daemon_engine::quota::{Exceeded, Limit};
use sync_daemon_services::auth::Denied;
use sync_daemon_services::content::native::NativeError;
use sync_daemon_services::decision::refusal::Refusal;

use crate::api::docs::{gone, not_found, not_yet};
use crate::api::problem::Problem;
use crate::api::response::{self, Response, problem};

/// A 4xx status means that nothing was written.
pub(in crate::api) fn refused(refusal: Refusal) -> Box<Response> {
    match refusal {
        Refusal::NotFound => not_found().into(),
        Refusal::Deleted => gone().into(),
        Refusal::OtherVersion(detail) => {
            problem(StatusCode::PRECONDITION_FAILED, "precondition_failed", detail).into()
        }
        Refusal::UnknownBase => {
            let detail = "this daemon does not have that version of the document; read it again with `keep=true`, and \
                          write within an hour to the same daemon or fleet";
            problem(StatusCode::CONFLICT, "unknown_base", detail).into()
        }
        Refusal::BaseUnavailable => not_yet("unavailable", "the database has not answered in time"),
        Refusal::CatchingUp => {
            let detail =
                "other daemons may have this document, and have not sent it yet; nothing was written";
            not_yet("catching_up", detail)
        }
        Refusal::KeyReused => {
            let detail = "this Idempotency-Key was used for another request to this document";
            problem(StatusCode::UNPROCESSABLE_ENTITY, "idempotency_key_reused", detail).into()
        }
        Refusal::Withdrawn => response::unauthorized(Denied::Revoked).into(),
        Refusal::OverQuota(exceeded) => over_quota(&exceeded),
        Refusal::Json(error) => Problem::from(error).into(),
        Refusal::Native(error) => Problem::from(error).into(),
        Refusal::Command(error) => problem(StatusCode::UNPROCESSABLE_ENTITY, "unprocessable", error).into(),
        Refusal::Restore(error) => Problem::from(error).into(),
        Refusal::Peer(error) => Problem::from(error).into(),
        Refusal::Undecided(outage) => {
            let cause = outage.map(|reason| format!(" ({reason})")).unwrap_or_default();
            let detail =
                format!("the database has not decided in time{cause}; the write may or may not be made");
            not_yet("outcome_unknown", &detail)
        }
    }
}

/// 429 if the request can be repeated soon, and 403 if the quota is used up.
pub(in crate::api) fn over_quota(exceeded: &Exceeded) -> Box<Response> {
    Box::new(if exceeded.limit == Limit::Edits {
        response::with_retry_after(1, problem(StatusCode::TOO_MANY_REQUESTS, "rate_limited", exceeded))
    } else {
        problem(StatusCode::FORBIDDEN, "quota_exceeded", exceeded)
    })
}

impl From<NativeError> for Problem {
    fn from(error: NativeError) -> Self {
        let (status, code) = match error {
            NativeError::Invalid { .. } => (StatusCode::BAD_REQUEST, "invalid_update"),
            NativeError::ForeignAuthor(_) => (StatusCode::FORBIDDEN, "foreign_author"),
            NativeError::UnsupportedKind(_) => (StatusCode::CONFLICT, "wrong_kind"),
            NativeError::MissingDependencies => (StatusCode::CONFLICT, "missing_dependencies"),
            NativeError::Conflict(_) => (StatusCode::CONFLICT, "conflict"),
            NativeError::ClockSkew => (StatusCode::CONFLICT, "clock_skew"),
            NativeError::OverLimit(_) => (StatusCode::UNPROCESSABLE_ENTITY, "over_limit"),
        };
        Problem::new(status, code, error)
    }
}
