//! `GET /v1/status`: the peer's `Status` as JSON.

use hyper::StatusCode;
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_engine::status::{DEFAULT_LISTED, MAX_LISTED};
use sync_daemon_services::survey::{Subject, Unanswered};

use super::Request;
use super::response::{self, Response};

static BUDGET: Budget = response::json_budget();

/// `?within=PREFIX` selects documents by prefix, and `?list=N` sets how many of them are listed.
pub(super) async fn get(request: Request) -> Response {
    let prefix = request.query("within").unwrap_or_default();
    let list = request.query("list").and_then(|list| list.parse().ok()).unwrap_or(DEFAULT_LISTED);
    if let Some(via) = request.query("via") {
        return relay(request, &via, Subject::Status { within: prefix, list: list.min(MAX_LISTED) }).await;
    }
    match request.services().monitor.status(&prefix, list.min(MAX_LISTED)).await {
        Ok(status) => {
            let status = request.services().devices.complete(status);
            response::json(serde_json::to_string(&status).unwrap_or_default(), &BUDGET)
        }
        Err(error) => response::unavailable(error),
    }
}

/// Asks another daemon through the links. That uses this daemon's own rights, so only its admin may do it.
pub(super) async fn relay(request: Request, via: &str, subject: Subject) -> Response {
    if !request.granted().is_ok_and(Granted::is_admin) {
        return response::text(
            StatusCode::FORBIDDEN,
            "`via` requires an access token that was made with --admin\n",
        );
    }
    let via = via.split(',').map(str::to_owned).collect();
    let error = match request.services().survey.ask(via, subject).await {
        Ok(answer) => return response::json(answer.to_string(), &BUDGET),
        Err(error) => error,
    };
    let status = match error {
        Unanswered::Limited => StatusCode::CONFLICT,
        _ => StatusCode::NOT_FOUND,
    };
    response::text(status, &format!("{error}\n"))
}
