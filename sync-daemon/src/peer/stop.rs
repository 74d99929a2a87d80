//! Stopping a peer, at once or in steps, so that load balancers, clients and other daemons are not surprised.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout};

use super::{Inner, Peer};
use crate::DroppedEdits;

impl Peer {
    /// Stops the peer: it stops accepting connections, saves all edits, and closes its links. When this
    /// returns, the address and the data directory are free for reuse.
    ///
    /// If some edits cannot be saved, it logs that, and [`has_dropped_edits`](Self::has_dropped_edits) is true
    /// afterwards. [`try_shutdown`](Self::try_shutdown) returns the error.
    pub async fn shutdown(&self) {
        self.stop_parts().await;
    }

    fn stop_parts(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Inner { engine, server, accountant, devices, jobs, .. } = &*self.0;
            engine.begin_stopping();
            if let Some(server) = server {
                server.stop().await;
            }
            tokio::join!(devices.stop(), jobs.stop(), accountant.leave_fleet());
            engine.stop_lanes().await;
            accountant.stop().await;
            engine.tasks().stopped().await;
        })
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
    /// peer.transact(&"notes/a".parse()?, |tx| tx.put("title", "hello")).await?.into_value();
    /// peer.try_shutdown().await?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub async fn try_shutdown(&self) -> Result<(), DroppedEdits> {
        self.shutdown().await;
        self.documents().store().dropped_edits().map_or(Ok(()), Err)
    }

    /// Whether the peer has stopped with edits that its store lacks. [`try_shutdown`](Self::try_shutdown) tells why.
    pub fn has_dropped_edits(&self) -> bool {
        self.documents().store().dropped_edits().is_some()
    }

    /// Makes `/readyz` answer 503 from now on, so that load balancers send new clients elsewhere. The peer
    /// keeps serving.
    pub fn end_readiness(&self) {
        self.0.engine.sockets().end_readiness();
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
        self.end_readiness();
        self.0.engine.tasks().supervisor().stopping();
        // A request that waits for a write may take a minute, and must leave time for the other steps.
        if let Some(server) = &self.0.server
            && timeout(limit - limit / 4, server.drain()).await.is_err()
            && !limit.is_zero()
        {
            tracing::warn!("some HTTP requests did not finish in time");
        }
        self.0.engine.drain(started, limit).await;
        self.shutdown().await;
    }
}
