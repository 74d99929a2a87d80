//! A short-lived replica of one document, synced with a daemon. `watch` and interactive edits use it, and so
//! do other writes if the daemon cannot run them itself.

use std::time::{Duration, Instant};

use anyhow::bail;
use crdt::VersionVector;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document, Interest, Kind};
use futures_util::FutureExt as _;
use hyper::{Method, StatusCode};
use sync_daemon::internal::command::{CommandOutcome, CommandReply};
use sync_daemon::internal::http;
use sync_daemon::internal::pulse::{FIRST_SIGN_WITHIN, unless};
use sync_daemon::{Event, Outcome, Peer, PeerConfig, PeerError, Phase, WriteConcern};
use tokio::sync::Mutex;
use tokio::sync::broadcast::{self, error::RecvError};

use super::client::Client;
use crate::output::escape;

/// How often to ask a daemon why a write is not durable yet. A healthy daemon acknowledges a write sooner.
const HEALTH_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often to look whether a download advances.
const PROGRESS_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// So many bytes between two looks are progress. Fewer may be the digests of an idle link.
const PROGRESS_BYTES: u64 = 512;
/// A link that has sent this much within one time limit is uploading, and not only asking for acknowledgements.
const UPLOAD_BYTES: u64 = 2 << 10;

/// An in-memory peer that has synced one document with a daemon.
pub(super) struct Session {
    peer: Peer,
    doc: DocId,
    client: Client,
    /// The peer's events since the document was loaded.
    events: Mutex<broadcast::Receiver<Event>>,
}

impl Session {
    /// Connects to the daemon, and waits for its current version of the document, until that stalls for `timeout`.
    pub(super) async fn connect(doc: DocId, client: Client, timeout: Duration) -> anyhow::Result<Session> {
        let config = PeerConfig {
            credentials: client.credentials(),
            dial_backoff_max: Duration::from_millis(500),
            // The daemon has checked the timestamps already, and this machine's clock may be the wrong one.
            max_drift: Duration::MAX,
            ..PeerConfig::app("command line", client.address(), Interest::one(doc.clone()))
        };
        let peer = Peer::start(config).await?;
        let mut events = peer.events();
        let rejected = async {
            loop {
                match events.recv().await {
                    Ok(Event::TurnedAway { reason, .. }) => return reason,
                    Err(RecvError::Closed) => return "the client has shut down".to_owned(),
                    _ => {}
                }
            }
        };
        let synced = tokio::select! {
            synced = unless(stalled(&peer, timeout), peer.wait_synced(&doc)) => synced,
            reason = rejected => {
                // A failed TLS handshake counts as unreachable, as it does for the commands that use HTTP.
                client.without_token().request(Method::GET, "/healthz", client.timeout()).await?;
                let needs_token = matches!(peer.until_token_is_needed().now_or_never(), Some(Ok(())));
                let hint = if needs_token { client.token_hint(StatusCode::UNAUTHORIZED) } else { "" };
                bail!("cannot connect to the daemon at {}: {reason}{hint}", client.host())
            }
        };
        let Some(synced) = synced else {
            if matches!(peer.progress().await?.phase, Phase::Offline | Phase::Connecting) {
                let cause = peer.status().await?.peers.into_iter().find_map(|peer| peer.error);
                return Err(client.unreachable(cause.map(anyhow::Error::msg)).into());
            }
            bail!("timed out loading {doc} from {}; use --timeout to wait longer", client.host());
        };
        if let Err(PeerError::NotCarried { carried }) = &synced {
            // On a link, a document that the token does not allow looks like one that is not carried.
            let path = format!("/v1/doc/{}", http::encode_percent(doc.as_str()));
            if let Ok(answer) = client.stream(Method::GET, &path).await
                && answer.status() == StatusCode::MISDIRECTED_REQUEST
                && let Ok(problem) = answer.problem().await
                && problem.code == "forbidden"
            {
                bail!("{doc}: {}; nothing was written", escape(&problem.detail));
            }
            bail!(
                "the daemon at {} does not carry {doc}, but only {}; nothing was written",
                client.host(),
                escape(carried)
            );
        }
        synced?;
        Ok(Session { events: Mutex::new(peer.events()), peer, doc, client })
    }

    pub(super) fn peer(&self) -> &Peer {
        &self.peer
    }

    pub(super) fn doc(&self) -> &DocId {
        &self.doc
    }

    /// The kind of the document, or `None` if it does not exist.
    pub(super) async fn kind(&self) -> anyhow::Result<Option<Kind>> {
        Ok(self.peer.read_any(&self.doc, AnyDoc::kind).await?)
    }

    /// Waits until `disks` daemons have the `events` of a local write on disk, and ends the session.
    pub(super) async fn finish_write(
        &self,
        events: &VersionVector,
        disks: usize,
    ) -> anyhow::Result<CommandReply> {
        if events.is_empty() {
            return Ok(CommandReply::new(CommandOutcome::Unchanged));
        }
        let concern = if disks == 1 { WriteConcern::Local } else { WriteConcern::N(disks) };
        let waited = tokio::select! {
            biased;
            waited = self.wait_while_sending(events, concern) => waited,
            reason = self.refusal() => bail!("cannot write to {} at {}: {}", self.doc, self.client.host(), escape(&reason)),
            reason = self.storage_unavailable(), if disks == 1 => return Ok(CommandReply::in_memory(events, reason)),
        };
        if let Err(PeerError::Refused { reason }) = &waited {
            bail!("cannot write to {} at {}: {}", self.doc, self.client.host(), escape(reason));
        }
        if let Err(PeerError::ReadOnly { .. }) = waited {
            // On a link, a read-only daemon looks like a token that may only read.
            let readiness = self.client.request(Method::GET, "/readyz", self.client.timeout()).await;
            if readiness.is_ok_and(|(_, body)| body.starts_with("ok, read-only")) {
                bail!("the daemon at {} is read-only; nothing was written", self.client.host());
            }
            bail!(
                "you may read {} but not write to it; nothing was written at {}",
                self.doc,
                self.client.host()
            );
        }
        let reply = CommandReply::after_wait(events, &waited?);
        if reply.outcome == CommandOutcome::Durable {
            self.peer.shutdown().await;
        }
        Ok(reply)
    }

    /// Waits for the disks, and starts the time limit again for as long as a large write is still going out.
    async fn wait_while_sending(
        &self,
        events: &VersionVector,
        concern: WriteConcern,
    ) -> Result<Outcome, PeerError> {
        let mut sent = 0;
        loop {
            let outcome = self.peer.wait_for(&self.doc, events, concern, self.client.timeout()).await?;
            if let Outcome::Acked { .. } = outcome {
                return Ok(outcome);
            }
            let links = self.peer.status().await?.links;
            let total: u64 = links.iter().map(|link| link.traffic.bytes_out).sum();
            if total < sent + UPLOAD_BYTES {
                return Ok(outcome);
            }
            sent = total;
        }
    }

    /// Completes, with the reason, if the daemon refuses the write, for example because of a quota.
    async fn refusal(&self) -> String {
        let mut events = self.events.lock().await;
        loop {
            match events.recv().await {
                Ok(Event::Refused { doc, reason, .. }) if doc == self.doc => return reason,
                Err(RecvError::Closed) => return std::future::pending().await,
                _ => {}
            }
        }
    }

    /// Completes, with the reason, once the daemon has received all writes and reports that it cannot store
    /// them.
    async fn storage_unavailable(&self) -> String {
        let client = self.client.without_token();
        loop {
            tokio::time::sleep(HEALTH_POLL_INTERVAL).await;
            if !self.peer.progress().await.is_ok_and(|progress| progress.unsynced == 0) {
                continue;
            }
            match client.request(Method::GET, "/readyz", client.timeout()).await {
                Ok((StatusCode::SERVICE_UNAVAILABLE, reason)) => return reason.trim().to_owned(),
                Ok((_, body)) if body.contains("in memory only") => {
                    return "the daemon was started with --in-memory".to_owned();
                }
                _ => {}
            }
        }
    }
}

/// Completes when the peer has neither got on with its first handshake nor received content for `timeout`.
async fn stalled(peer: &Peer, timeout: Duration) {
    let mut advanced = Instant::now();
    let mut received = 0;
    loop {
        tokio::time::sleep(PROGRESS_POLL_INTERVAL).await;
        let Ok(status) = peer.status().await else { return };
        let total: u64 = status.links.iter().map(|link| link.traffic.bytes_in).sum();
        let is_linked = !status.links.is_empty();
        if is_linked && (received == 0 || total >= received + PROGRESS_BYTES) {
            advanced = Instant::now();
        }
        received = received.max(total);
        // An attempt ends by itself on silence, so only a shorter timeout cuts it off.
        let is_dialing = !is_linked && status.peers.iter().all(|peer| peer.error.is_none());
        let may_go_on = is_dialing && timeout >= FIRST_SIGN_WITHIN;
        if !may_go_on && advanced.elapsed() >= timeout {
            return;
        }
    }
}
