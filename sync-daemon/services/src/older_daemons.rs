//! Polls the dialed peers of release 0.4.0 and earlier over HTTP, because their links carry neither revocations nor reports.
//!
//! Such a daemon does the same with the peers that it dials.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::Role;
use futures_util::future::join;
use http_body_util::{BodyExt, Limited};
use hyper::{Request, StatusCode, header};
use serde::de::DeserializeOwned;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::neighbours::Neighbour;
use sync_daemon_engine::net::address::Target;
use sync_daemon_engine::peers::Peers;
use sync_daemon_engine::tasks::Tasks;
use tokio::time::{Instant, sleep, timeout};

use crate::auth::Authenticator;
use crate::auth::revocations::{self, exchange};
use crate::http_client::daemon::send_once;
use crate::topology::{self, Topology};

/// The pause between two exchanges of reports while somebody watches the network, and while nobody does.
const WATCHED_PAUSE: Duration = Duration::from_secs(1);
const IDLE_PAUSE: Duration = Duration::from_secs(5);
/// The pause grows by its length for this many bytes, because a message has a report for each daemon.
const BYTES_PER_PAUSE: usize = 32 << 10;
/// After a slow exchange, the pause is this many times as long as that took. Reports would otherwise fill a narrow line.
const REST_FACTOR: u32 = 20;
const FAILED_PAUSE: Duration = Duration::from_secs(60);
const REPORTS_WITHIN: Duration = Duration::from_secs(45);

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Starts the task for a daemon. It ends when the daemon stops.
pub fn spawn(
    documents: &Documents,
    authenticator: &Authenticator,
    topology: &Arc<Topology>,
    peers: &Peers,
    tasks: &Tasks,
) {
    if documents.config().role != Role::Daemon {
        return;
    }
    let poller =
        Poller { authenticator: authenticator.clone(), topology: Arc::clone(topology), peers: peers.clone() };
    tasks.spawn(documents.lanes().neighbours().for_each(move |neighbour| poller.clone().run(neighbour)));
}

#[derive(Clone)]
struct Poller {
    authenticator: Authenticator,
    topology: Arc<Topology>,
    peers: Peers,
}

impl Poller {
    async fn run(self, neighbour: Neighbour) {
        if neighbour.can_answer() {
            return;
        }
        let Some(url) = neighbour.url() else { return };
        let Some(target) = self.peers.targets().into_iter().find(|target| target.status().url == url) else {
            return;
        };
        join(self.follow_revocations(&target), self.follow_reports(&target)).await;
    }

    async fn follow_revocations(&self, target: &Target) {
        if !self.authenticator.uses_tokens(&self.peers) {
            return;
        }
        let send = |poll: exchange::Poll| async move {
            let body = serde_json::to_vec(&poll).unwrap_or_default();
            let reply =
                self.post::<exchange::Reply>(target, exchange::ROUTE, body, revocations::MAX_BYTES).await;
            reply.map_err(|error| error.to_string())
        };
        exchange::follow(self.authenticator.revocations(), target.status().url, send).await;
    }

    async fn follow_reports(&self, target: &Target) {
        loop {
            let pause = self.exchange_reports(target).await.unwrap_or_else(|error| {
                tracing::debug!(peer = %target.display(), %error, "cannot exchange reports about the network");
                FAILED_PAUSE
            });
            sleep(pause).await;
        }
    }

    /// Returns the pause before the next exchange.
    async fn exchange_reports(&self, target: &Target) -> Result<Duration, Error> {
        let ours = self.topology.message().await?;
        let body = serde_json::to_vec(&ours)?;
        let pauses = 1 + body.len() / BYTES_PER_PAUSE;
        let began = Instant::now();
        let posting =
            self.post::<topology::Message>(target, topology::ROUTE, body, topology::MAX_MESSAGE_BYTES);
        if let Ok(theirs) = timeout(REPORTS_WITHIN, posting).await {
            self.topology.receive(theirs?);
        }
        if began.elapsed() > WATCHED_PAUSE {
            return Ok(began.elapsed() * REST_FACTOR);
        }
        let pause = if self.topology.is_watched() { WATCHED_PAUSE } else { IDLE_PAUSE };
        Ok(pause * pauses as u32)
    }

    /// Posts JSON, and reads an answer of at most `limit` bytes.
    async fn post<T: DeserializeOwned>(
        &self,
        target: &Target,
        route: &str,
        body: Vec<u8>,
        limit: usize,
    ) -> Result<T, Error> {
        let request =
            Request::post(route).header(header::CONTENT_TYPE, "application/json").body(body.into())?;
        let response = send_once(self.peers.dialer(), target, request).await?;
        match response.status() {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED => {
                return Err(format!(
                    "it does not serve POST {route}: upgrade it, or let its proxy pass that route"
                )
                .into());
            }
            status => return Err(format!("it answered {status}").into()),
        }
        let body = Limited::new(response.into_body(), limit).collect().await?;
        serde_json::from_slice(&body.to_bytes()).map_err(|_| "its answer is not valid".into())
    }
}
