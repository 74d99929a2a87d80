//! `/sync`: the WebSocket endpoint for daemons and apps that speak the native sync protocol.

use hyper::{HeaderMap, StatusCode};
use sync_daemon_engine::access::belonging::{PROBE, PROOFS};
use sync_daemon_engine::conn;
use sync_daemon_engine::net::admission::RetryAfter;
use sync_daemon_engine::net::greeting::{Conflict, Greeting};
use sync_daemon_services::auth::Denied;

use super::Request;
use super::request::access_token;
use super::response::{self, Response, text};
use crate::caller::Caller;
use crate::services::Services;

pub(super) const ROUTE: &str = "/sync";

/// Answers the upgrades that need no check of their token: those of this daemon itself or of another cluster, and
/// [probes](sync_daemon_engine::access::belonging).
pub(super) fn screen<B>(services: &Services, caller: &Caller, http: &hyper::Request<B>) -> Option<Response> {
    if let Err(conflict) = services.greeting.check(&Greeting::read(http.headers())) {
        if conflict != Conflict::Itself {
            caller.refused_cluster(&conflict);
        }
        return Some(refuse(services, &conflict));
    }
    if !http.headers().contains_key(PROBE) || !services.authenticator.is_required() {
        return None;
    }
    let mut response = response::unauthorized(Denied::Unknown);
    let proofs = access_token(http).and_then(|probe| services.authenticator.proofs(&probe));
    if let Some(proofs) = proofs.and_then(|proofs| proofs.try_into().ok()) {
        response.headers_mut().insert(PROOFS, proofs);
    }
    if let Some(identity) = services.peers.identity() {
        identity.answer_probe(http.headers(), response.headers_mut());
    }
    Some(response)
}

fn refuse(services: &Services, conflict: &Conflict) -> Response {
    let mut response = text(StatusCode::CONFLICT, &format!("{conflict}\n"));
    services.greeting.refusal().write(response.headers_mut());
    response
}

/// Upgrades the connection to a link, unless it comes from a daemon that is too old or of another cluster.
/// Answers 503 with `Retry-After` while too many clients are connecting.
pub(super) async fn connect(request: Request) -> Response {
    if !request.is_upgrade() {
        return response::upgrade_required();
    }
    let granted = request.granted().cloned().unwrap_or_default();
    let theirs = Greeting::read(request.headers());
    // This follows the check of the token, so that strangers cannot put themselves into the status.
    if let Err(conflict) = request.services().greeting.check_release(&theirs) {
        request.caller().refused_release(granted.subject().map(AsRef::as_ref), &conflict);
        return refuse(request.services(), &conflict);
    }
    if let Err(conflict) = request.services().greeting.join(&theirs, granted.access().daemon).await {
        request.caller().refused_cluster(&conflict);
        return refuse(request.services(), &conflict);
    }
    let ticket = match request.admission().admit().await {
        Ok(ticket) => ticket,
        Err(RetryAfter { seconds }) => {
            request.documents().metrics().limit_hit("admission");
            return response::retry_after(seconds, "too many clients are connecting; try again later\n");
        }
    };
    let lanes = request.documents().lanes().clone();
    let own = request.services().greeting.answer_to(&theirs);
    let terms = own.terms_with(&theirs);
    let mut answer = HeaderMap::new();
    own.write(&mut answer);
    if let Some(identity) = request.services().peers.identity() {
        identity.answer_upgrade(request.headers(), &granted, &mut answer).await;
    }
    let mut response = request.upgrade(granted, move |socket| async move {
        socket.wire().agree(terms);
        let ws = socket.into_websocket(conn::settings()).await;
        conn::serve(ws, false, Some(ticket), lanes).await;
    });
    response.headers_mut().extend(answer);
    response
}
