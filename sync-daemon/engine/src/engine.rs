//! [`Engine`]: owns the lanes, the store and the dialers of a running peer, and stops them.

mod copies;
mod restore;
mod start;
#[cfg(all(test, not(feature = "simulation")))]
mod store_tests;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crdt::Replicated;
use crdt::sync::DocId;
use futures_util::future::BoxFuture;
use sync_daemon_store::error::PeerError;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::documents::Documents;
use crate::event::Event;
use crate::lane::driver::Command;
use crate::members::Members;
use crate::monitor::Monitor;
use crate::neighbours::Neighbours;
use crate::peers::Peers;
use crate::status::Progress;
use crate::store_handle::DroppedEdits;
use crate::streams::Streams;
use crate::tasks::Tasks;
use crate::wire::sockets::Sockets;
pub use start::{Launch, Settings};

/// How long clients have to answer the close frame. What they send until then is still handed to daemons.
const CLIENTS_CLOSE_WITHIN: Duration = Duration::from_secs(1);
/// How often the progress of the daemons is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long daemons have to request the edits that were only announced to them.
const REQUEST_WITHIN: Duration = Duration::from_millis(500);

/// A running peer without its services. It stops when this is dropped; the handles that it gives out do not keep it
/// running.
#[derive(Debug)]
pub struct Engine {
    documents: Documents,
    documents_by_name: Documents,
    members: Members,
    peers: Peers,
    sockets: Sockets,
    streams: Streams,
    tasks: Tasks,
    /// Describes the edits that an app has lost while it stopped, other than by a failure of its store.
    dropped_edits: Arc<OnceLock<String>>,
}

impl Engine {
    /// The handle for apps, whose methods take names. Those of [`documents`](Self::documents) take ids.
    pub fn documents_by_name(&self) -> &Documents {
        &self.documents_by_name
    }

    /// The handle for reading and editing documents, whichever lane has them.
    pub fn documents(&self) -> &Documents {
        &self.documents
    }

    /// The daemons that this peer dials.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// The daemons that are linked to this peer.
    pub fn neighbours(&self) -> &Neighbours {
        self.documents.lanes().neighbours()
    }

    /// The open connections, which are closed when the peer stops.
    pub fn sockets(&self) -> &Sockets {
        &self.sockets
    }

    /// The handle that makes links from streams.
    pub fn streams(&self) -> &Streams {
        &self.streams
    }

    /// Spawns background tasks that end with the peer.
    pub fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    /// Makes a handle that collects the peer's status.
    pub fn monitor(&self) -> Monitor {
        let clients = self.sockets.clients().clone();
        Monitor::new(
            self.documents.clone(),
            self.members.clone(),
            self.peers.clone(),
            clients,
            self.tasks.supervisor().clone(),
        )
    }

    /// Closes the connections of clients, and hands all edits to the linked daemons. This ends once `limit` has passed
    /// since `started`.
    pub fn drain(&self, started: Instant, limit: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let left = || limit.saturating_sub(started.elapsed());
            let daemons =
                timeout(left(), self.documents.lanes().with_each(|driver| driver.daemon_wires())).await;
            let daemons = daemons.ok().and_then(Result::ok).unwrap_or_default().concat();
            self.sockets.close_except(&daemons, (left() / 2).min(CLIENTS_CLOSE_WITHIN)).await;
            if !daemons.is_empty() && timeout(left(), self.hand_over()).await.is_err() {
                tracing::warn!(
                    "a linked daemon did not take all edits in time; it gets them after the next start"
                );
            }
            drop(daemons);
            // A daemon answers the close frame after it has read everything before it.
            self.sockets.close_except(&[], left()).await;
            if !limit.is_zero() && left().is_zero() {
                tracing::warn!(
                    "the time for draining has run out; peers get what they lack after the next start"
                );
            }
        })
    }

    /// Waits until everything that the linked daemons want has been sent to them.
    async fn hand_over(&self) {
        let (mut last_behind, mut last_progress) = (0, Instant::now());
        while let Ok(lanes) = self.documents.lanes().with_each(|driver| driver.owed_to_daemons()).await {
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

    /// Waits at most `limit` until a daemon has all edits of an app on its disk. With a store, the app waits only while
    /// a daemon is connected or being dialed for the first time, and only until that has received them.
    pub async fn deliver(&self, limit: Duration) {
        let (has_store, mut events) = (self.documents.store().exists(), self.documents.events());
        if !has_store {
            self.peers.redial_unconnected();
        }
        self.wait_delivered(limit).await;
        while !events.is_empty() {
            match events.try_recv() {
                Ok(Event::Deleted { doc }) if !has_store => self.note_deleted_edits(&doc).await,
                // Without a store, a document that the deletion has spared ends with the app.
                Ok(Event::Refused { doc, .. })
                    if !has_store && self.documents.has_deletion_conflict(&doc).await =>
                {
                    self.note_loss_to_deletion(&doc);
                }
                _ => {}
            }
        }
    }

    async fn wait_delivered(&self, limit: Duration) {
        let has_store = self.documents.store().exists();
        let is_waiting = |progress: Progress| {
            if has_store {
                let is_reachable = self.peers.statuses().iter().any(|peer| peer.error.is_none());
                is_reachable && progress.unsynced > progress.stranded
            } else {
                progress.undurable > 0
            }
        };
        let wait = async {
            while self.documents.progress().await.is_ok_and(is_waiting) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        _ = timeout(limit, wait).await;
    }

    /// Saves an app's edits, gives a linked daemon at most `limit` to take them, and closes the links until the app
    /// [resumes](Peers::resume). They are closed even if the store has failed.
    pub async fn suspend(&self, limit: Duration) -> Result<(), PeerError> {
        let resumptions = self.peers.resumptions();
        let saved = self.documents.wait_all_saved().await;
        if !self.peers.connected().is_empty() {
            self.wait_delivered(limit).await;
        }
        if self.peers.rest_unless_resumed(resumptions) {
            _ = timeout(CLIENTS_CLOSE_WITHIN, self.sockets.until_none()).await;
        }
        // Edits and acknowledgements may have arrived meanwhile.
        saved.and(self.documents.wait_all_saved().await)
    }

    /// Without a store, an app that is stopping cannot rescue its edits from a document that turns out to be deleted.
    async fn note_deleted_edits(&self, doc: &DocId) {
        let last_state = self.documents.take_deleted(doc).await.ok().flatten();
        let id = doc.clone();
        let author = self.documents.with(doc, move |driver, _| driver.node.author_of(&id)).await;
        if last_state.zip(author.ok()).is_some_and(|(state, author)| state.version().get(author) > 0) {
            self.note_loss_to_deletion(doc);
        }
    }

    fn note_loss_to_deletion(&self, doc: &DocId) {
        _ = self.dropped_edits.set(format!("of {}, which someone else has deleted", doc.name()));
    }

    /// The edits that were lost when the engine stopped.
    pub fn dropped_edits(&self) -> Option<DroppedEdits> {
        self.dropped_edits.get().cloned().map(DroppedEdits).or_else(|| self.documents.store().dropped_edits())
    }

    /// From here on a task that ends is no failure, and a shared store gives up on a database that is away.
    pub fn begin_stopping(&self) {
        self.tasks.supervisor().stopping();
        self.documents.store().shared().iter().for_each(|store| store.begin_closing());
    }

    /// Tells the lanes to save their edits and to end.
    pub async fn stop_lanes(&self) {
        self.members.close().await;
        for lane in self.documents.lanes().all() {
            let _ = lane.send(Command::Stop).await; // fails only for a lane that has stopped
        }
    }

    /// Stops the lanes, and waits until the store is closed.
    pub async fn shutdown(&self) {
        self.begin_stopping();
        self.stop_lanes().await;
        self.tasks.stopped().await;
    }

    /// Tells the lanes to save their edits and to end, without waiting for them.
    pub fn stop(&self) {
        self.begin_stopping();
        self.neighbours().stop_answering();
        // Connections and handles keep the lanes alive, and nothing else could stop them.
        for lane in self.documents.lanes().all() {
            if let Err(mpsc::error::TrySendError::Full(stop)) = lane.try_send(Command::Stop) {
                let lane = lane.clone();
                self.tasks.spawn(async move { _ = lane.send(stop).await });
            }
        }
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.stop();
    }
}

#[cfg(all(test, not(feature = "simulation")))]
mod tests {
    use crate::testing::{daemon_in, start};

    /// A peer whose store had failed stopped as if it had saved everything.
    #[tokio::test]
    async fn a_failed_store_is_reported_only_if_it_lacks_edits() {
        for edits_afterwards in [false, true] {
            let (dir, note) = (tempfile::tempdir().unwrap(), "notes/a".parse().unwrap());
            let peer = start(daemon_in(dir.path())).await;
            let saved = peer.transact(&note, |tx| tx.put("x", 1)).await.unwrap();
            peer.wait_durable(&note, &saved.version).await.unwrap();
            peer.with(&note, |driver, _| driver.fail_store()).await.unwrap();
            if edits_afterwards {
                peer.transact(&note, |tx| tx.put("x", 2)).await.unwrap().into_value();
            }
            peer.shutdown().await;
            let error = peer.store().dropped_edits();
            assert_eq!(
                error.is_some_and(|it| it.to_string().contains("injected by a test")),
                edits_afterwards
            );
        }
    }

    #[tokio::test]
    async fn a_dead_store_thread_fails_the_store_and_the_peer() {
        let dir = tempfile::tempdir().unwrap();
        let peer = start(daemon_in(dir.path())).await;
        peer.store().embedded().unwrap().supervise(|| panic!("overflow"));
        let status = peer.status(0).await;
        assert_eq!(status.failure.unwrap(), "a store thread has panicked: overflow");
        assert_eq!(status.store, "failed: a store thread has panicked");
    }
}
