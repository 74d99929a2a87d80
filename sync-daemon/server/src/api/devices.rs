//! Pairing: `/v1/tickets` makes a ticket, and `/v1/devices` lists, joins and unpairs devices.

use std::time::Duration;

use futures_util::FutureExt;
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::json;
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_services::auth::Grant;
use sync_daemon_services::devices::{PairError, TICKET_LIFETIME, Ticket};

use super::Auth::Admin;
use super::Method::{Delete, Get, Post};
use super::Path::Exact;
use super::peers::json_response;
use super::response::{Response, text};
use super::{Request, Route, route};

pub(super) const ROUTES: &[Route] = &[
    route(Post, Exact("/v1/tickets"), Admin, |r| pair(r).boxed()),
    route(Get, Exact("/v1/devices"), Admin, |r| list(r).boxed()),
    route(Post, Exact("/v1/devices"), Admin, |r| join(r).boxed()),
    route(Delete, Exact("/v1/devices"), Admin, |r| unpair(r).boxed()).taking(&["device"]),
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

async fn list(request: Request) -> Response {
    let devices = &request.services().devices;
    json_response(StatusCode::OK, &json!({ "id": devices.id(), "devices": devices.statuses() }))
}

async fn join(mut request: Request) -> Response {
    let Joining { ticket, addresses } = match request.json(MAX_BODY, &mut BODIES.permit()).await {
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
        request.services().devices.join(&ticket).await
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
    match request.services().devices.unpair(&name).await {
        Ok(device) => {
            json_response(StatusCode::OK, &json!({ "device": device, "saved": is_saved(&request) }))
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
        PairError::Unknown => StatusCode::NOT_FOUND,
        // A proxy or the console would take a 502 for a daemon that is down.
        PairError::Unreachable(_) | PairError::Refused(_) | PairError::Listen { .. } => StatusCode::CONFLICT,
        PairError::Stopped => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    text(status, &format!("{error}\n"))
}
