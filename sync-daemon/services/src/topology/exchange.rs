//! The task that exchanges reports with each peer that a daemon dials.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{Config, Role};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, header};
use sync_daemon_engine::internal::dial::Dialer;
use sync_daemon_engine::internal::net::address::Target;
use sync_daemon_engine::internal::peers::Peers;
use sync_daemon_engine::internal::tasks::Tasks;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use super::{MAX_MESSAGE_BYTES, Message, Topology};
use crate::http_client::daemon::send_once;

/// It is not under `/v1/`, because a daemon may be dialed by a host name that it does not know itself.
pub const ROUTE: &str = "/sync/network";

const WATCHED_PAUSE: Duration = Duration::from_secs(1);
const IDLE_PAUSE: Duration = Duration::from_secs(5);
/// Each time that the network has this many more daemons, the pause grows by its length. That limits the
/// traffic, because a message has a report for each daemon.
const DAEMONS_PER_PAUSE: usize = 32;
const TIMEOUT: Duration = Duration::from_secs(45);
/// After an exchange that was slower than [`WATCHED_PAUSE`], a peer rests this many times as long. Reports would
/// otherwise fill a narrow line.
const REST_FACTOR: u32 = 20;
/// The pause after a refusal, such as that of an older daemon, which does not have the route.
const REFUSED_PAUSE: Duration = Duration::from_secs(60);

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Starts the task for a daemon. It ends when the daemon stops.
pub fn spawn(topology: &Arc<Topology>, own: &Config, peers: &Peers, tasks: &Tasks) {
    // Nobody watches a simulated network.
    if own.role == Role::Daemon && !cfg!(feature = "simulation") {
        tasks.spawn(run(Arc::clone(topology), own.id.to_string(), peers.clone()));
    }
}

async fn run(topology: Arc<Topology>, own_id: String, peers: Peers) {
    let mut running: SortedMap<String, AbortHandle> = SortedMap::new();
    let mut exchanges = JoinSet::new();
    // The first pauses are short, so that a daemon soon knows the network.
    for round in 1.. {
        let is_watched = !topology.watched_for().is_zero();
        let pause =
            if is_watched { WATCHED_PAUSE } else { WATCHED_PAUSE.saturating_mul(round).min(IDLE_PAUSE) };
        let size = 1 + topology.state().reports.len() / DAEMONS_PER_PAUSE;
        let _ = tokio::time::timeout(pause * size as u32, topology.now_watched.notified()).await;

        while exchanges.try_join_next().is_some() {}
        running.retain(|_, exchange| !exchange.is_finished());
        let mut targets = peers.connected();
        for (url, exchange) in &running {
            // A peer that comes back should not have to wait for the end of an exchange or a rest.
            if !targets.iter().any(|target| target.status().url == *url) {
                exchange.abort();
            }
        }
        // A slow peer misses rounds, and does not hold up the others.
        targets.retain(|target| !running.contains_key(&target.status().url));
        if targets.is_empty() {
            continue;
        }
        let Ok(message) = topology.message().await else { continue };
        let body = Bytes::from(serde_json::to_vec(&message).unwrap_or_default());
        for target in targets {
            let (url, own_id) = (target.status().url, own_id.clone());
            let (topology, dialer, body) = (Arc::clone(&topology), peers.dialer().clone(), body.clone());
            let exchange = async move {
                let began = Instant::now();
                let Some(message) = exchange(&dialer, &target, body).await else { return };
                topology.receive(&own_id, message);
                if began.elapsed() > WATCHED_PAUSE {
                    tokio::time::sleep(began.elapsed() * REST_FACTOR).await;
                }
            };
            running.insert(url, exchanges.spawn(exchange));
        }
    }
}

/// Sends this daemon's message, and returns the peer's.
async fn exchange(dialer: &Dialer, target: &Target, body: Bytes) -> Option<Message> {
    let error = match tokio::time::timeout(TIMEOUT, post(dialer, target, body)).await {
        Ok(Ok(Some(message))) => return Some(message),
        Ok(Ok(None)) => {
            tracing::debug!(peer = %target.display(), "a peer refuses to exchange reports about the network");
            tokio::time::sleep(REFUSED_PAUSE).await;
            return None;
        }
        Ok(Err(error)) => error,
        Err(timeout) => timeout.into(),
    };
    tracing::debug!(peer = %target.display(), %error, "cannot exchange reports about the network");
    None
}

/// Returns `None` if the peer refuses the request.
async fn post(dialer: &Dialer, target: &Target, body: Bytes) -> Result<Option<Message>, Error> {
    let request = Request::post(ROUTE).header(header::CONTENT_TYPE, "application/json");
    let response = send_once(dialer, target, request.body(Full::new(body))?).await?;
    match response.status() {
        status if status.is_client_error() => return Ok(None),
        status if !status.is_success() => return Err(status.to_string().into()),
        _ => {}
    }
    let body = Limited::new(response.into_body(), MAX_MESSAGE_BYTES).collect().await?;
    Ok(Some(serde_json::from_slice(&body.to_bytes())?))
}
