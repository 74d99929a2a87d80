//! Stopping a daemon in steps, so that load balancers, clients and other daemons are not surprised.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::Peer;
use crate::net::conn::{Refusal, Wire};

/// How long clients have to answer the close frame. What they send until then is still handed to daemons.
const CLIENTS_CLOSE_WITHIN: Duration = Duration::from_secs(1);
/// How often the progress of the daemons is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long daemons have to request the edits that were only announced to them.
const REQUEST_WITHIN: Duration = Duration::from_millis(500);

/// A peer has stopped with edits that its store lacks. The message names the cause.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("stopped with edits {0}")]
#[non_exhaustive]
pub struct DroppedEdits(String);

/// The open WebSocket connections of a peer, of every protocol. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sockets(watch::Sender<Open>);

#[derive(Debug, Default)]
struct Open {
    /// By the address of the wire.
    wires: BTreeMap<usize, Arc<Wire>>,
    /// Whether the peer is stopping, so that new connections are closed at once.
    is_closed: bool,
    /// Whether the peer will stop soon, and wants no new clients.
    is_leaving: bool,
}

/// Counts a connection as open until it is dropped.
#[derive(Debug)]
pub(crate) struct Registration {
    sockets: Sockets,
    key: usize,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.sockets.0.send_modify(|open| drop(open.wires.remove(&self.key)));
    }
}

fn key(wire: &Arc<Wire>) -> usize {
    Arc::as_ptr(wire).addr()
}

fn say_goodbye(wire: &Wire) {
    wire.leave(CloseCode::Away, Refusal::stopping().reason());
}

impl Sockets {
    pub(crate) fn register(&self, wire: &Arc<Wire>) -> Registration {
        self.0.send_modify(|open| drop(open.wires.insert(key(wire), Arc::clone(wire))));
        if self.are_closed() {
            say_goodbye(wire);
        }
        Registration { sockets: self.clone(), key: key(wire) }
    }

    pub(crate) fn are_closed(&self) -> bool {
        self.0.borrow().is_closed
    }

    /// Closes the connections that are open now. Their clients may come back.
    pub(super) fn send_away(&self, reason: &str) {
        for wire in Vec::from_iter(self.0.borrow().wires.values().cloned()) {
            wire.leave(CloseCode::Again, reason);
        }
    }

    /// Sends a close frame on every connection but those to keep, and waits at most this long for them to end.
    async fn close_except(&self, keep: &[Arc<Wire>], within: Duration) {
        let is_kept = |wire: &Arc<Wire>| keep.iter().any(|kept| Arc::ptr_eq(kept, wire));
        self.0.send_modify(|open| open.is_closed = true);
        let wires = Vec::from_iter(self.0.borrow().wires.values().filter(|wire| !is_kept(wire)).cloned());
        wires.into_iter().for_each(|wire| say_goodbye(&wire));
        let _ = timeout(within, self.0.subscribe().wait_for(|open| open.wires.values().all(is_kept))).await;
    }
}

impl Peer {
    pub(crate) fn sockets(&self) -> &Sockets {
        &self.0.sockets
    }

    /// Makes `/readyz` answer 503 from now on, so that load balancers send new clients elsewhere. The peer
    /// keeps serving.
    pub fn end_readiness(&self) {
        self.sockets().0.send_modify(|open| open.is_leaving = true);
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.sockets().0.borrow().is_leaving
    }

    /// Whether no task of this peer has died, and every lane still takes work. A watchdog can call this often,
    /// as its cost does not depend on the number of documents. It waits for as long as a lane is stuck.
    pub async fn is_alive(&self) -> bool {
        self.with_each(|_| ()).await.is_ok() && self.supervisor().death().is_none()
    }

    /// Like [`shutdown`](Self::shutdown), but first refuses new connections, lets HTTP requests finish, closes
    /// the connections of clients, and hands all edits to the linked daemons.
    ///
    /// These steps take at most `limit` together. Saving the edits to disk is never cut short, but a peer
    /// [gives up](Self::try_shutdown) on a full disk or a database that is away.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use sync_daemon::{Peer, PeerConfig};
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let peer = Peer::start(PeerConfig::new("daemon")).await?;
    /// peer.shutdown_gracefully(Duration::from_secs(5)).await;
    /// assert!(!peer.is_alive().await);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub async fn shutdown_gracefully(&self, limit: Duration) {
        let started = Instant::now();
        let left = || limit.saturating_sub(started.elapsed());
        self.end_readiness();
        self.supervisor().stopping();
        // A request that waits for a write may take a minute, and must leave time for the other steps.
        if let Some(server) = self.server()
            && timeout(limit - limit / 4, server.drain()).await.is_err()
            && !limit.is_zero()
        {
            tracing::warn!("some HTTP requests did not finish in time");
        }
        let daemons = timeout(left(), self.with_each(|driver| driver.daemon_wires())).await;
        let daemons = daemons.ok().and_then(Result::ok).unwrap_or_default().concat();
        self.sockets().close_except(&daemons, (left() / 2).min(CLIENTS_CLOSE_WITHIN)).await;
        if !daemons.is_empty() && timeout(left(), self.hand_over()).await.is_err() {
            tracing::warn!(
                "a linked daemon did not take all edits in time; it gets them after the next start"
            );
        }
        drop(daemons);
        // A daemon answers the close frame after it has read everything before it.
        self.sockets().close_except(&[], left()).await;
        if !limit.is_zero() && left().is_zero() {
            tracing::warn!(
                "the time for draining has run out; peers get what they lack after the next start"
            );
        }
        self.shutdown().await;
    }

    /// Like [`shutdown`](Self::shutdown), but says whether all edits were saved. On a peer that has stopped already, it
    /// only returns that result.
    ///
    /// # Errors
    /// [`DroppedEdits`] if the disk was full or has failed, if the data directory was removed or replaced, or if the
    /// database could not be reached.
    ///
    /// ```
    /// # use sync_daemon::{Peer, PeerConfig};
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// # let dir = tempfile::tempdir()?;
    /// let peer = Peer::start(PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("app") }).await?;
    /// peer.transact(&"notes/a".parse()?, |tx| tx.put("title", "hello")).await?;
    /// peer.try_shutdown().await?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub async fn try_shutdown(&self) -> Result<(), DroppedEdits> {
        self.shutdown().await;
        self.dropped_edits().map_or(Ok(()), Err)
    }

    /// Whether the peer has stopped with edits that its store lacks. [`try_shutdown`](Self::try_shutdown) tells why.
    pub fn has_dropped_edits(&self) -> bool {
        self.dropped_edits().is_some()
    }

    fn dropped_edits(&self) -> Option<DroppedEdits> {
        if self.shared_store().is_some_and(|store| store.has_dropped_edits()) {
            return Some(DroppedEdits("that the database has not committed".to_owned()));
        }
        let reason = self.0.store.as_ref()?.loss()?;
        Some(DroppedEdits(format!("that are not saved in the data directory ({reason})")))
    }

    /// Waits until everything that the linked daemons want has been sent to them.
    async fn hand_over(&self) {
        let (mut last_behind, mut last_progress) = (0, Instant::now());
        while let Ok(lanes) = self.with_each(|driver| driver.owed_to_daemons()).await {
            let is_sending = lanes.iter().any(|(is_sending, _)| *is_sending);
            let behind: u64 = lanes.iter().map(|(_, behind)| behind).sum();
            if is_sending || behind != last_behind {
                (last_behind, last_progress) = (behind, Instant::now());
            }
            // A daemon may stay behind for good, such as in a document that it has refused.
            if !is_sending && (behind == 0 || last_progress.elapsed() > REQUEST_WITHIN) {
                return;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(all(test, not(feature = "simulation")))]
mod tests {
    use crate::{Peer, PeerConfig};

    /// A peer whose store had failed stopped as if it had saved everything.
    #[tokio::test]
    async fn a_failed_store_is_reported_only_if_it_lacks_edits() {
        for edits_afterwards in [false, true] {
            let (dir, note) = (tempfile::tempdir().unwrap(), "notes/a".parse().unwrap());
            let config = PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("daemon") };
            let peer = Peer::start(config).await.unwrap();
            let saved = peer.transact(&note, |tx| tx.put("x", 1)).await.unwrap();
            peer.wait_durable(&note, &saved.version).await.unwrap();
            peer.with(&note, |driver, _| driver.fail_store()).await.unwrap();
            if edits_afterwards {
                peer.transact(&note, |tx| tx.put("x", 2)).await.unwrap();
            }
            peer.shutdown().await;
            assert_eq!(peer.has_dropped_edits(), edits_afterwards);
            let error = peer.try_shutdown().await.err();
            assert_eq!(
                error.is_some_and(|it| it.to_string().contains("injected by a test")),
                edits_afterwards
            );
        }
    }
}
