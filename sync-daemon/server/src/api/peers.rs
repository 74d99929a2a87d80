//! Changing a running daemon: `/v1/peers` for the peers that it dials and its members, and `/v1/reload`.

use futures_util::FutureExt;
use hyper::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sync_daemon_engine::members::{Members, RetireError};
use sync_daemon_engine::net::address::Target;
use sync_daemon_engine::net::budget::Budget;
use sync_daemon_engine::peers::{Peers, ReconfigureError, Source};
use sync_daemon_engine::status::PeerStatus;
use tokio::sync::oneshot;

use super::Auth::Admin;
use super::Method::{Delete, Get, Post};
use super::Path::Exact;
use super::response::{self, Response, text};
use super::{Request, Route, route};

pub(super) const ROUTES: &[Route] = &[
    route(Get, Exact("/v1/peers"), Admin, |r| list(r).boxed()),
    route(Post, Exact("/v1/peers"), Admin, |r| add(r).boxed()),
    route(Delete, Exact("/v1/peers"), Admin, |r| remove(r).boxed()).taking(&["url", "member"]),
    route(Post, Exact("/v1/reload"), Admin, |r| reload(r).boxed()),
];

/// The longest request to add a peer.
const MAX_BODY: usize = 1 << 20;
/// The bodies of all such requests that are being received.
static BODIES: Budget = Budget::new(8 * MAX_BODY);

#[derive(Serialize)]
struct Listed {
    url: String,
    connected: bool,
    error: Option<String>,
    source: Source,
    /// Whether this is the daemon's own address.
    ignored: bool,
}

#[derive(Deserialize)]
struct NewPeer {
    url: String,
}

async fn list(request: Request) -> Response {
    let members = match request.services().monitor.brief_status().await {
        Ok(status) => status.all_members(),
        Err(error) => return response::unavailable(error),
    };
    let mut answer = json!({ "peers": Vec::from_iter(listed(&request.services().peers)) });
    if !members.is_empty() {
        answer["members"] = json!(members);
    }
    json_response(StatusCode::OK, &answer)
}

async fn add(mut request: Request) -> Response {
    let NewPeer { url } = match request.json(MAX_BODY, &mut BODIES.permit()).await {
        Ok(body) => body,
        Err(refusal) => return *refusal,
    };
    let peers = &request.services().peers;
    match peers.add(&url).await {
        Ok(is_new) => {
            let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
            json_response(
                status,
                &json!({ "peer": find(peers, &url), "saved": request.store().embedded().is_some() }),
            )
        }
        Err(error) => failure(&error),
    }
}

async fn remove(request: Request) -> Response {
    let url = match (request.query("url"), request.query("member")) {
        (Some(url), None) => url,
        (None, Some(name)) => return retire(request.services().monitor.members(), &name).await,
        _ => {
            let usage = "name the peer to remove with ?url=ADDRESS, or a member with ?member=NAME\n";
            return text(StatusCode::BAD_REQUEST, usage);
        }
    };
    let removed = find(&request.services().peers, &url);
    match request.services().peers.remove(&url).await {
        Ok(true) => json_response(StatusCode::OK, &json!({ "peer": removed })),
        Ok(false) => text(
            StatusCode::NOT_FOUND,
            "this daemon does not dial that peer; name it by its address, as `peers list` shows it\n",
        ),
        Err(error) => failure(&error),
    }
}

async fn retire(members: &Members, name: &str) -> Response {
    match members.retire(name).await {
        Ok(member) => json_response(StatusCode::OK, &json!({ "member": member })),
        Err(RetireError::Store(error)) => response::unavailable(error),
        Err(error @ RetireError::Unknown) => text(StatusCode::NOT_FOUND, &format!("{error}\n")),
        Err(error) => text(StatusCode::CONFLICT, &format!("{error}\n")),
    }
}

/// Passes the request to the program, which owns the configuration file.
async fn reload(request: Request) -> Response {
    let Some(requests) = &request.services().reload_requests else {
        return text(
            StatusCode::NOT_IMPLEMENTED,
            "this peer is part of an app, and has no configuration to reload\n",
        );
    };
    let (reply, outcome) = oneshot::channel();
    // If the program has stopped listening, this drops `reply`.
    let _ = requests.send(reply).await;
    match outcome.await {
        Ok(Ok(report)) => json_response(StatusCode::OK, &json!(report)),
        Ok(Err(message)) => text(StatusCode::UNPROCESSABLE_ENTITY, &format!("{message}\n")),
        Err(_) => response::stopping(),
    }
}

fn listed(peers: &Peers) -> impl Iterator<Item = Listed> + use<> {
    peers.statuses_with_sources().into_iter().map(|(status, source)| {
        let (ignored, PeerStatus { url, connected, error, .. }) = (status.is_own(), status);
        Listed { url, connected, error, source, ignored }
    })
}

/// If the name has several addresses, this describes the link to the first.
fn find(peers: &Peers, address: &str) -> Option<Listed> {
    let url = Target::parse(address.trim()).ok()?.status().url;
    let listed = listed(peers).find(|listed| listed.url.split('#').next() == Some(&url))?;
    Some(Listed { url, ..listed })
}

pub(super) fn json_response(status: StatusCode, body: &serde_json::Value) -> Response {
    let mut response = response::ok("application/json", body.to_string());
    *response.status_mut() = status;
    response
}

fn failure(error: &ReconfigureError) -> Response {
    let status = match error {
        ReconfigureError::Invalid(_) => StatusCode::BAD_REQUEST,
        ReconfigureError::TooManyPeers => StatusCode::CONFLICT,
        ReconfigureError::Stopped => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    text(status, &format!("{error}\n"))
}
