//! Waiting for other daemons to provide a document. Apps insert their template when they are told that a document is
//! empty or missing, so a daemon that is still catching up must not say that.

use std::time::Duration;

use crdt::VersionVector;
use crdt::sync::{DocId, Kind, Role};
use sync_daemon_store::error::PeerError;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::documents::Documents;
use crate::lane::driver::Driver;

/// How long other daemons have to provide a document before the client is told that there is none.
pub const SEARCH: Duration = Duration::from_secs(2);
/// How long linked daemons have to say whether they have a document that is missing here.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// What a daemon has of a document for which it waits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Loading {
    /// Nothing. It waits for a link, for the answers of linked daemons, and then for as long as the transfer takes.
    /// If its own copy is damaged, it waits until a peer or a client has brought another.
    Missing,
    /// A copy that may be out of date. It waits only briefly.
    Stale,
}

impl Loading {
    /// `None` if there is nothing to wait for.
    pub async fn of(documents: &Documents, doc: &DocId) -> Result<Option<Self>, PeerError> {
        let id = doc.clone();
        documents.with_doc(doc, move |driver, _| Loading::in_lane(driver, &id)).await
    }

    /// Why a client should wait for the document; `None` if it need not.
    pub fn in_lane(driver: &Driver, doc: &DocId) -> Option<Self> {
        let is_missing = driver.node.version(doc).is_none_or(VersionVector::is_empty);
        if driver.is_lost(doc) {
            return Some(Loading::Missing);
        }
        let waits = is_awaited(driver, doc) || is_missing && driver.has_daemons() && !is_linked(driver);
        waits.then_some(if is_missing { Loading::Missing } else { Loading::Stale })
    }

    /// Waits until other daemons have provided what they have of the document, or cannot be reached.
    pub async fn wait(self, documents: &Documents, doc: &DocId, kind: Kind) {
        let _ = timeout(SEARCH, until(documents, doc, |driver, _| is_linked(driver))).await;
        let id = doc.clone();
        let _ = documents.with(doc, move |driver, _| driver.node.inquire(&id, kind)).await;
        let patience = if self == Loading::Missing { ANSWER_WITHIN } else { SEARCH };
        let _ = timeout(patience, until(documents, doc, |driver, doc| !is_awaited(driver, doc))).await;
        // A refused transfer ends without a change of the document, so the condition is checked again from time to time.
        let has_arrived =
            |driver: &Driver, doc: &DocId| !driver.node.awaits_content(doc) && !driver.is_lost(doc);
        while self == Loading::Missing && timeout(SEARCH, until(documents, doc, has_arrived)).await.is_err() {
        }
    }
}

fn is_linked(driver: &Driver) -> bool {
    driver.node.links().any(|(_, peer, _)| peer.role == Role::Daemon)
}

/// Whether a linked daemon has yet to say what it has of the document, or to send it.
pub fn is_awaited(driver: &Driver, doc: &DocId) -> bool {
    driver.node.awaits_version(doc) || driver.node.awaits_content(doc)
}

/// Waits until a condition about a document holds, or the peer stops.
async fn until(documents: &Documents, doc: &DocId, holds: fn(&Driver, &DocId) -> bool) {
    let (id, (reply, met)) = (doc.clone(), oneshot::channel());
    let wait = move |driver: &mut Driver, _| {
        driver.when(id.clone(), Box::new(move |driver| holds(driver, &id)), reply)
    };
    let _ = documents.with(doc, wait).await;
    let _ = met.await;
}
