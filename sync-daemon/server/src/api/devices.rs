//! Pairing: `/v1/tickets` for the tickets of this daemon, and `/v1/devices` for the devices that it is paired with.

use std::time::Duration;

use futures_util::FutureExt;
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::json;
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_services::auth::Grant;
use sync_daemon_services::devices::{PairError, TICKET_LIFETIME, Ticket};
use sync_daemon_services::survey::Subject;

use super::Auth::{Admin, ReadAll};
use super::Method::{Delete, Get, Patch, Post};
use super::Path::Exact;
use super::docs::flag;
use super::peers::json_response;
use super::response::{Response, problem, text, unavailable};
use super::{Request, Route, route};

pub(super) const ROUTES: &[Route] = &[
    route(Post, Exact("/v1/tickets"), Admin, |r| pair(r).boxed()),
    route(Get, Exact("/v1/tickets"), Admin, |r| tickets(r).boxed()),
    route(Delete, Exact("/v1/tickets"), Admin, |r| cancel(r).boxed()).taking(&["id"]),
    route(Get, Exact("/v1/devices/comparison"), ReadAll, |r| compare(r).boxed()).taking(&["via", "peer"]),
    route(Patch, Exact("/v1/devices"), Admin, |r| share(r).boxed()).taking(&["device"]),
    route(Get, Exact("/v1/devices"), Admin, |r| list(r).boxed()),
    route(Post, Exact("/v1/devices"), Admin, |r| join(r).boxed()),
    route(Delete, Exact("/v1/devices"), Admin, |r| unpair(r).boxed()).taking(&["device", "here_only"]),
];

const MAX_BODY: usize = 64 << 10;
/// The bodies of all such requests that are being received.
static BODIES: Budget = Budget::new(64 * MAX_BODY);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewTicket {
    #[serde(default)]
    read: Vec<String>,
    #[serde(default)]
    write: Vec<String>,
    /// In seconds.
    lifetime: Option<f64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Joining {
    ticket: String,
    #[serde(default)]
    addresses: Vec<String>,
    #[serde(default)]
    here_only: bool,
}

async fn pair(mut request: Request) -> Response {
    let NewTicket { read, write, lifetime } = match request.json(MAX_BODY, &mut BODIES.permit()).await {
        Ok(body) => body,
        Err(refusal) => return *refusal,
    };
    let lifetime = lifetime.map_or(TICKET_LIFETIME, |it| Duration::try_from_secs_f64(it).unwrap_or_default());
    let maker = request.granted().cloned().unwrap_or_default();
    match request.services().devices.pair(&Grant { read, write, ..Grant::default() }, lifetime, maker).await {
        Ok(ticket) => {
            let body = json!({
                "ticket": ticket.to_string(),
                "addresses": ticket.addresses(),
                "expires_ms": ticket.expires_ms(),
                "saved": is_saved(&request),
            });
            json_response(StatusCode::CREATED, &body)
        }
        Err(error) => failure(&error),
    }
}

async fn tickets(request: Request) -> Response {
    json_response(StatusCode::OK, &json!({ "tickets": request.services().devices.tickets() }))
}

async fn cancel(request: Request) -> Response {
    let Some(id) = request.query("id") else {
        return text(StatusCode::BAD_REQUEST, "name the ticket to cancel with ?id=ID\n");
    };
    match request.services().devices.cancel_ticket(&id) {
        Ok(ticket) => json_response(StatusCode::OK, &json!(ticket)),
        Err(error) => failure(&error),
    }
}

async fn list(request: Request) -> Response {
    let id = request.services().devices.id();
    match request.services().monitor.brief_status().await {
        Ok(status) => json_response(StatusCode::OK, &json!({ "id": id, "devices": status.devices })),
        Err(error) => unavailable(error),
    }
}

async fn compare(request: Request) -> Response {
    let peer = request.query("peer");
    if let Some(via) = request.query("via") {
        return super::status::relay(request, &via, Subject::Comparison { peer }).await;
    }
    let comparison = request.services().devices.compare_with(peer.as_deref()).await;
    json_response(StatusCode::OK, &json!(comparison))
}

async fn share(mut request: Request) -> Response {
    let Some(name) = request.query("device") else {
        return text(StatusCode::BAD_REQUEST, "name the device with ?device=ID\n");
    };
    let change = match request.json(MAX_BODY, &mut BODIES.permit()).await {
        Ok(change) => change,
        Err(refusal) => return *refusal,
    };
    match request.services().devices.share(&name, change).await {
        Ok(device) => {
            json_response(StatusCode::OK, &json!({ "device": device, "saved": is_saved(&request) }))
        }
        Err(error) => failure(&error),
    }
}

async fn join(mut request: Request) -> Response {
    let Joining { ticket, addresses, here_only } = match request.json(MAX_BODY, &mut BODIES.permit()).await {
        Ok(body) => body,
        Err(refusal) => return *refusal,
    };
    let ticket = match ticket.parse::<Ticket>() {
        Ok(ticket) => ticket,
        Err(error) => return text(StatusCode::BAD_REQUEST, &format!("{error}\n")),
    };
    let joining = async {
        let ticket =
            addresses.iter().rev().try_fold(ticket, |ticket, address| ticket.with_address(address))?;
        let user = request.granted().ok().and_then(|granted| granted.subject()).cloned();
        request.services().devices.join(&ticket, user, here_only).await
    };
    match joining.await {
        Ok(device) => {
            json_response(StatusCode::CREATED, &json!({ "device": device, "saved": is_saved(&request) }))
        }
        Err(error) => failure(&error),
    }
}

async fn unpair(request: Request) -> Response {
    let Some(name) = request.query("device") else {
        return text(StatusCode::BAD_REQUEST, "name the device to unpair with ?device=ID\n");
    };
    let here_only = match flag(&request, "here_only") {
        Ok(here_only) => here_only,
        Err(problem) => return problem.into(),
    };
    let devices = &request.services().devices;
    match devices.unpair(&name, here_only).await {
        Ok(device) => {
            let banned = devices.is_banned(&device.id);
            json_response(
                StatusCode::OK,
                &json!({ "device": device, "banned": banned, "saved": is_saved(&request) }),
            )
        }
        Err(error) => failure(&error),
    }
}

fn is_saved(request: &Request) -> bool {
    request.store().embedded().is_some()
}

fn failure(error: &PairError) -> Response {
    let status = match error {
        PairError::Invalid(_) | PairError::Grant(_) => StatusCode::BAD_REQUEST,
        PairError::Unknown | PairError::UnknownTicket => StatusCode::NOT_FOUND,
        // A proxy or the console would take a 502 for a daemon that is down.
        PairError::Unreachable(_) | PairError::Refused(_) | PairError::Listen { .. } => StatusCode::CONFLICT,
        PairError::Remains(_) => return problem(StatusCode::CONFLICT, "access_remains", error),
        PairError::Stopped => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    text(status, &format!("{error}\n"))
}
