//! The methods of [`Peer`] for a store that other daemons use too.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::{DocId, Millis};
use tokio::sync::oneshot;

use super::{Peer, run};
use crate::error::PeerError;
use crate::lane::driver::{Command, Driver, Work};
use crate::storage::shared::SharedStore;

/// How long a daemon collects lost documents before it closes its connections.
const RECONNECT_AFTER: Duration = Duration::from_millis(250);

impl Peer {
    pub(crate) fn shared_store(&self) -> Option<&Arc<dyn SharedStore>> {
        self.0.shared.as_ref()
    }

    /// Why the database cannot be used at the moment. Edits are accepted meanwhile, and become durable later.
    pub fn store_outage(&self) -> Option<String> {
        self.shared_store()?.outage()
    }

    /// Whether this daemon waits for the active daemon of its database to fail, and serves no clients until then.
    pub fn is_standby(&self) -> bool {
        self.shared_store().is_some_and(|store| *store.standby().borrow())
    }

    /// Like [`is_standby`](Self::is_standby), but after a pause it first learns whether another daemon has taken over.
    pub(crate) async fn is_confirmed_standby(&self) -> bool {
        if let Some(store) = self.shared_store() {
            store.confirm_role().await;
        }
        self.is_standby()
    }

    /// Like [`run`], in the lane of a document once that lane knows what the store has of it.
    pub(super) async fn run_on<R: Send + 'static>(
        &self,
        doc: &DocId,
        work: impl FnOnce(&mut Driver, Millis) -> R + Send + 'static,
        command: impl FnOnce(Work) -> Command,
    ) -> Result<R, PeerError> {
        self.prepare_quotas(doc).await;
        let command = |work| match self.shared_store() {
            Some(_) => Command::Follow { doc: doc.clone(), then: Box::new(command(work)) },
            None => command(work),
        };
        run(self.0.lanes.of(doc), work, command).await.map_err(|error| self.explain_dropped(doc, error))
    }

    /// Brings a document up to date with everything that other daemons had committed when this was called.
    pub(crate) async fn refresh(&self, doc: &DocId) -> Result<(), PeerError> {
        if self.shared_store().is_none() {
            return Ok(());
        }
        let (id, (reply, done)) = (doc.clone(), oneshot::channel());
        run(self.0.lanes.of(doc), move |driver, now| driver.refresh(now, &id, reply), Command::Run).await?;
        done.await.map_err(|_| self.explain_dropped(doc, PeerError::Stopped))
    }

    /// A lane drops work that has waited too long for the database, or whose document it cannot read.
    fn explain_dropped(&self, doc: &DocId, error: PeerError) -> PeerError {
        let Some(store) = self.shared_store().filter(|_| !self.is_stopped()) else { return error };
        store.read_failure(doc).map_or_else(|| self.no_answer(), PeerError::Unavailable)
    }

    /// Closes all connections whenever this daemon becomes a standby, so that clients move to the active one, and
    /// whenever it needs edits from them that the database has lost.
    pub(super) fn spawn_standby_watch(&self) {
        let Some(store) = self.shared_store() else { return };
        let (mut standby, sockets) = (store.standby(), self.sockets().clone());
        tokio::spawn(async move {
            while standby.changed().await.is_ok() {
                if *standby.borrow() {
                    sockets.send_away("this daemon has become a standby");
                }
            }
        });
        let (mut reconnections, sockets) = (store.reconnections(), self.sockets().clone());
        tokio::spawn(async move {
            while reconnections.changed().await.is_ok() {
                // One loss affects many documents.
                tokio::time::sleep(RECONNECT_AFTER).await;
                reconnections.mark_unchanged();
                sockets.send_away("the database has lost commits; connect again to send them");
            }
        });
    }
}
