//! The methods of [`Documents`] for presence, which belongs to a name and moves on when that is reused.

use std::sync::Arc;

use crdt::ReplicaId;
use crdt::sync::DocId;
use sync_daemon_store::error::PeerError;
use tokio::sync::watch;

use super::Documents;
use crate::lane::driver::{DirectError, Driver};
use crate::lane::names::Names;

/// The value of each peer that is present in a document.
pub type Presences = Vec<(ReplicaId, Vec<u8>)>;

fn set(driver: &mut Driver, names: &Names, doc: &DocId, value: Option<Vec<u8>>) {
    driver.node.set_presence(driver.now(), doc, value);
    // The name has passed on since the caller resolved it, so the value has to be carried after it.
    if driver.node.is_name_reused(doc) {
        names.request_follow(doc);
    }
}

fn own(driver: &Driver, doc: &DocId) -> Option<Vec<u8>> {
    let id = driver.node.config().id;
    driver.node.presence(doc).into_iter().find_map(|(peer, value)| (peer == id).then_some(value))
}

impl Documents {
    /// Sets this peer's presence in a document: ephemeral data of up to 128 KiB, such as a user's name and
    /// cursor. `None` removes it. If the name is reused, an app's presence moves to the new document.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn set_presence(&self, doc: &DocId, value: Option<Vec<u8>>) -> Result<(), PeerError> {
        let doc = &self.find(doc).await?;
        // An older value that is still waiting to be carried over must not replace this one later.
        if let Some(predecessor) = doc.predecessor().filter(|_| self.follows(&doc.name())) {
            self.take_presence(&predecessor).await?;
        }
        let (id, names) = (doc.clone(), self.0.names.clone());
        self.with(doc, move |driver, _| set(driver, &names, &id, value)).await
    }

    /// The presence of every peer in a document, including this one.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn presence(&self, doc: &DocId) -> Result<Vec<(ReplicaId, Vec<u8>)>, PeerError> {
        let doc = &self.find(doc).await?;
        let id = doc.clone();
        self.with(doc, move |driver, _| driver.node.presence(&id)).await
    }

    async fn take_presence(&self, doc: &DocId) -> Result<Option<Vec<u8>>, PeerError> {
        let id = doc.clone();
        let take = move |driver: &mut Driver, now| {
            let value = own(driver, &id)?;
            driver.node.set_presence(now, &id, None);
            Some(value)
        };
        self.with(doc, take).await
    }

    /// Moves this peer's presence to the document that has got the name, unless the app has set a newer one there.
    pub(super) async fn carry_presence(&self, from: &DocId, to: &DocId) -> Result<(), PeerError> {
        let Some(value) = self.take_presence(from).await? else { return Ok(()) };
        let (id, names) = (to.clone(), self.0.names.clone());
        let carry = move |driver: &mut Driver, _| {
            if own(driver, &id).is_none() {
                set(driver, &names, &id, Some(value));
            }
        };
        self.with(to, carry).await
    }
}

#[doc(hidden)]
impl Documents {
    /// Like [`set_presence`](Self::set_presence), on the caller's thread and for the document with this id.
    pub fn set_presence_now(&self, doc: &DocId, value: Option<Vec<u8>>) -> Result<(), DirectError> {
        self.directly(doc, |driver| {
            set(driver, &self.0.names, doc, value);
            driver.request_turn();
            Ok(())
        })
    }

    /// Publishes the presence of the other peers in the document with this id. It returns only when the peer has stopped.
    pub async fn keep_publishing_presence(
        &self,
        doc: &DocId,
        to: watch::Sender<Presences>,
    ) -> Result<(), PeerError> {
        let (id, own) = (doc.clone(), self.id());
        // A waiter is checked once more after it was cancelled, when the name may have another document.
        let to = Arc::new(to);
        let while_wanted = Arc::downgrade(&to);
        let publish = move |driver: &Driver| {
            let Some(to) = while_wanted.upgrade() else { return true };
            let mut others = driver.node.presence(&id);
            others.retain(|(peer, _)| *peer != own);
            if others != *to.borrow() {
                to.send_replace(others);
            }
            false
        };
        self.when(doc, publish).await
    }
}
