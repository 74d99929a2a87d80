//! The methods of [`Documents`] with which services run their own work in the lanes. Apps do not use them.

use std::time::Duration;

use crdt::sync::{Config, DocId, Millis};
use futures_util::future::BoxFuture;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::lanes::lane;
use tokio::sync::{Mutex, broadcast, oneshot};

use super::Documents;
use crate::dropped::DroppedCopies;
use crate::event::Event;
use crate::lane::driver::{Command, Driver};
use crate::lane::{Lanes, answered};
use crate::metrics::Metrics;
use crate::quota::Quotas;
use crate::store_handle::StoreHandle;

/// How long an ordinary request waits for the commits of other daemons before it goes ahead without them.
const REFRESH_WITHIN: Duration = Duration::from_secs(2);

#[doc(hidden)]
impl Documents {
    pub fn config(&self) -> &Config {
        &self.0.config
    }

    pub fn cluster_size(&self) -> Option<usize> {
        self.0.cluster_size
    }

    /// Whether clients may not write.
    pub fn is_read_only(&self) -> bool {
        self.0.is_read_only
    }

    pub fn lanes(&self) -> &Lanes {
        &self.0.lanes
    }

    pub fn store(&self) -> &StoreHandle {
        &self.0.store
    }

    pub fn dropped(&self) -> &DroppedCopies {
        &self.0.dropped
    }

    pub fn quotas(&self) -> &Quotas {
        &self.0.quotas
    }

    pub fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    /// Subscribes to [`Event::Presence`] alone. The events have the ids of documents, not their names.
    pub fn presence_events(&self) -> broadcast::Receiver<Event> {
        self.0.events.subscribe_to_presence()
    }

    pub(crate) fn upload_turns(&self) -> &[Mutex<()>] {
        &self.0.upload_turns
    }

    pub fn is_stopped(&self) -> bool {
        self.0.lanes.is_stopped()
    }

    /// Runs `work` in the driver of a document, between two of its inputs.
    pub fn with<R: Send + 'static>(
        &self,
        doc: &DocId,
        work: impl FnOnce(&mut Driver, Millis) -> R + Send + 'static,
    ) -> impl Future<Output = Result<R, PeerError>> {
        // Boxing the work outside the future leaves one type of future for each `R`, and not for each caller.
        let (work, answer) = answered(work);
        self.request(doc, Command::Run(work), answer)
    }

    /// Runs `work` once the document is in memory, or at once if this peer does not have it.
    pub fn with_doc<R: Send + 'static>(
        &self,
        doc: &DocId,
        work: impl FnOnce(&mut Driver, Millis) -> R + Send + 'static,
    ) -> impl Future<Output = Result<R, PeerError>> {
        let (work, answer) = answered(work);
        self.request(doc, Command::On { doc: doc.clone(), work }, answer)
    }

    /// Like [`with`](Self::with), but the lane does not start to follow the document in a shared store.
    pub fn with_lane_of<R: Send + 'static>(
        &self,
        doc: &DocId,
        work: impl FnOnce(&mut Driver, Millis) -> R + Send + 'static,
    ) -> impl Future<Output = Result<R, PeerError>> {
        self.0.lanes.run(lane(doc).into(), work)
    }

    /// Sends a command to the lane of a document, and waits for its answer.
    async fn request<R>(
        &self,
        doc: &DocId,
        command: Command,
        answer: oneshot::Receiver<R>,
    ) -> Result<R, PeerError> {
        self.send(doc, command).await?;
        answer.await.map_err(|_| self.explain_dropped(doc))
    }

    /// Sends a command to the lane of a document, which runs it once it knows what the store has of that.
    fn send<'a>(&'a self, doc: &'a DocId, mut command: Command) -> BoxFuture<'a, Result<(), PeerError>> {
        Box::pin(async move {
            if self.store().shared().is_some() {
                self.prepare_quotas(doc).await;
                command = Command::Follow { doc: doc.clone(), then: Box::new(command) };
            }
            self.0.lanes.send(lane(doc).into(), command).await.map_err(|_| self.explain_dropped(doc))
        })
    }

    /// Brings a document up to date with everything that other daemons had committed when this was called.
    pub fn refresh<'a>(&'a self, doc: &'a DocId) -> BoxFuture<'a, Result<(), PeerError>> {
        Box::pin(async move {
            if self.store().shared().is_none() {
                return Ok(());
            }
            let id = doc.clone();
            let (reply, done) = oneshot::channel();
            self.with_lane_of(doc, move |driver, now| driver.refresh(now, &id, reply)).await?;
            done.await.map_err(|_| self.explain_dropped(doc))
        })
    }

    /// Like [`refresh`](Self::refresh), but gives up soon, and at once during an outage.
    pub async fn try_refresh(&self, doc: &DocId) -> Result<(), PeerError> {
        self.store().outage().map_or(Ok(()), |reason| Err(PeerError::Unavailable(reason)))?;
        self.store().ask(REFRESH_WITHIN, self.refresh(doc)).await
    }

    /// On a member of a fleet, finds out whether a document exists and who owns it, if a quota needs that. If the database
    /// does not answer, the next write is checked as the first one of its subject.
    pub async fn prepare_quotas(&self, doc: &DocId) {
        if let Some(store) = self.store().shared().filter(|_| self.config().carries(doc)) {
            self.quotas().look_up(&**store, doc).await;
        }
    }

    /// A lane drops work that has waited too long for the database, or whose document it cannot read.
    fn explain_dropped(&self, doc: &DocId) -> PeerError {
        let Some(store) = self.store().shared().filter(|_| !self.is_stopped()) else {
            return PeerError::Stopped;
        };
        store.read_failure(doc).map_or_else(|| self.store().no_answer(), PeerError::Unavailable)
    }
}
