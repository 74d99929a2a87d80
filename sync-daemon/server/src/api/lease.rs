//! `/v1/lease/NAME`: acquiring, renewing, releasing and looking up a [lease](sync_daemon_services::lease). Only requests that this
//! daemon decides get here (see [`forward`](super::forward)).

use std::time::Duration;

use crdt::sync::DocId;
use futures_util::FutureExt;
use hyper::StatusCode;
use serde::Serialize;
use sync_daemon_services::lease::operation::Operation;
use sync_daemon_services::lease::remote::{LeaseJson, ROUTE};
use sync_daemon_services::lease::{DEFAULT_TTL, Lease, LeaseError, random_holder};
use sync_daemon_store::error::PeerError;

use super::Auth::Token;
use super::Method::{Delete, Get, Post, Put};
use super::Path::Prefix;
use super::docs::{permitted_name, wait_time};
use super::problem::{self, Problem};
use super::response::{self, Response};
use super::write::{Handled, either, over_quota};
use super::{Request, Route, route};

pub(super) const ROUTES: &[Route] = &[
    route(Get, Prefix(ROUTE), Token, |r| get(r).map(either).boxed()),
    route(Post, Prefix(ROUTE), Token, |r| acquire(r).map(either).boxed()).taking(&["holder", "ttl", "wait"]),
    route(Put, Prefix(ROUTE), Token, |r| renew(r).map(either).boxed()).taking(&["fence", "ttl"]),
    route(Delete, Prefix(ROUTE), Token, |r| release(r).map(either).boxed()).taking(&["fence"]),
];

async fn get(request: Request) -> Handled {
    run(&request, &authorize(&request)?, Operation::Get).await
}

async fn acquire(request: Request) -> Handled {
    let name = authorize(&request)?;
    let holder = request.query("holder").unwrap_or_else(random_holder);
    let ttl = seconds(&request, "ttl")?.unwrap_or(DEFAULT_TTL);
    let wait = wait_time(Some(seconds(&request, "wait")?.unwrap_or_default().as_secs_f64()));
    // Renewals are not counted, so that a burst of edits cannot cost a client its lease.
    let subject = request.granted().map_err(response::unauthorized)?.subject();
    request.documents().quotas().admit_edit(subject, &name).map_err(|exceeded| over_quota(&exceeded))?;
    run(&request, &name, Operation::Acquire { holder: &holder, ttl, wait }).await
}

async fn renew(request: Request) -> Handled {
    let name = authorize(&request)?;
    let (fence, ttl) = (fence(&request)?, seconds(&request, "ttl")?.unwrap_or(DEFAULT_TTL));
    run(&request, &name, Operation::Renew { fence, ttl }).await
}

async fn release(request: Request) -> Handled {
    let (name, fence) = (authorize(&request)?, fence(&request)?);
    run(&request, &name, Operation::Release { fence }).await
}

/// The name of the lease, if the client could do the same to a document of that name.
pub(super) fn authorize(request: &Request) -> Result<DocId, Box<Response>> {
    let name = permitted_name(request, request.tail())?;
    if !request.method().is_safe() && !request.access().writes(&name) {
        return Err(Box::new(
            request.forbid(StatusCode::FORBIDDEN, "you may look this lease up but not change it"),
        ));
    }
    Ok(name)
}

fn seconds(request: &Request, name: &str) -> Result<Option<Duration>, Problem> {
    let parse = |text: String| Duration::try_from_secs_f64(text.trim().parse().ok()?).ok();
    let parsed = request.query(name).map(parse);
    parsed.map(|seconds| seconds.ok_or_else(|| Problem::parameter(name, "a number of seconds"))).transpose()
}

fn fence(request: &Request) -> Result<u64, Problem> {
    let fence = request.query("fence").and_then(|text| text.trim().parse().ok());
    fence.ok_or_else(|| Problem::parameter("fence", "the fencing number of the lease"))
}

async fn run(request: &Request, name: &DocId, operation: Operation<'_>) -> Handled {
    let leases = &request.services().leases;
    let outcome = leases.decide(name.as_str(), operation, || request.check_not_withdrawn().is_err()).await;
    if let (Err(refusal), Operation::Acquire { .. }, Ok(Some(lease))) =
        (request.check_not_withdrawn(), operation, &outcome)
    {
        // The permissions were withdrawn during the last attempt. A failure leaves the lease to expire.
        let _ = leases.decide(name.as_str(), Operation::Release { fence: lease.fence }, || false).await;
        return Err(refusal);
    }
    Ok(match outcome.map_err(|error| Box::new(refusal(error)))? {
        Some(lease) => {
            response::ok(response::JSON, serde_json::to_vec(&LeaseJson::from(lease)).unwrap_or_default())
        }
        None if matches!(operation, Operation::Get) => {
            response::problem(StatusCode::NOT_FOUND, "not_found", "nobody holds this lease")
        }
        None => response::ok(response::JSON, r#"{"outcome":"released"}"#),
    })
}

fn refusal(error: LeaseError) -> Response {
    match &error {
        LeaseError::Held(lease) => held(lease.clone(), error.to_string()),
        LeaseError::Lost => response::problem(StatusCode::CONFLICT, "lease_lost", error),
        LeaseError::NoStore => response::problem(StatusCode::CONFLICT, "no_store", error),
        LeaseError::Invalid(_) => response::problem(StatusCode::BAD_REQUEST, "invalid_parameter", error),
        LeaseError::Stopped => Problem::from(PeerError::Stopped).into(),
        _ => response::with_retry_after(1, response::unavailable(error)),
    }
}

/// Problem details that also have the members of the present lease.
fn held(lease: Lease, detail: String) -> Response {
    #[derive(Serialize)]
    struct Details {
        r#type: &'static str,
        title: &'static str,
        status: u16,
        code: &'static str,
        detail: String,
        #[serde(flatten)]
        lease: LeaseJson,
    }
    let details = Details {
        r#type: "about:blank",
        title: "Conflict",
        status: 409,
        code: "lease_held",
        detail,
        lease: lease.into(),
    };
    let mut response = response::ok(problem::MEDIA_TYPE, serde_json::to_vec(&details).unwrap_or_default());
    *response.status_mut() = StatusCode::CONFLICT;
    response
}
