//! [`Rules`]: under which ids and with which timestamps an update may write.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::sync::{Attribution, Authors, DocId, Document, Kind, Sender};
use crdt::{Replicated, Span};
use sync_daemon_engine::authors::{Identity, Patience};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_store::platform;

use super::NativeError;

/// How often a waiting update looks at what is known about the users of its ids.
const RECHECK_EVERY: Duration = Duration::from_millis(100);

/// The checks that an update passes on a socket, for one that arrives some other way.
///
/// Unlike an edit on a socket, such an update never makes its sender the owner of an id. It may be a document from
/// another server, whose writers will return with more edits under their old ids.
#[derive(Clone, Debug)]
pub struct Rules {
    /// `None` if ids are neither checked nor attributed.
    sender: Option<Sender>,
    /// The latest timestamp that is accepted, in milliseconds since 1970.
    latest_ms: u64,
    doubts: Doubts,
}

/// The events of others for which an update has to wait. All attempts at one request share this.
#[derive(Clone, Debug, Default)]
pub struct Doubts(Arc<Mutex<Wait>>);

#[derive(Debug, Default)]
struct Wait {
    foreign: Vec<Span>,
    patience: Option<Patience>,
    /// Whether the next refusal is the answer to the request.
    is_over: bool,
}

impl Doubts {
    fn wait(&self) -> MutexGuard<'_, Wait> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// After a refused attempt: waits until the users of the doubtful ids are known. Returns whether there were
    /// any such ids, so that the update should be tried again.
    pub async fn settle(&self, documents: &Documents, doc: &DocId, identity: &Identity) -> bool {
        let foreign = std::mem::take(&mut self.wait().foreign);
        if foreign.is_empty() {
            return false;
        }
        let patience = *self.wait().patience.get_or_insert_with(Patience::start);
        loop {
            let (id, identity, foreign) = (doc.clone(), identity.clone(), foreign.clone());
            let look = move |driver: &mut Driver, now| {
                driver.inquire(now, &id, foreign.iter().map(|span| span.replica));
                let here = driver.node.doc(&id);
                let (sender, nobody) = (sender(driver, &id, Kind::DOC, &identity)?, Authors::default());
                let authors = here.and_then(Document::authors).unwrap_or(&nobody);
                let is_new = |span: &&Span| here.map_or(0, |it| it.version().get(span.replica)) < span.to;
                let mut open = foreign.iter().filter(is_new).filter(|it| !sender.may_deliver(authors, **it));
                open.clone().next().map(|_| open.any(|span| sender.is_denied(authors, *span)))
            };
            // `None` means that nothing is in the way any more.
            let is_denied = documents.with_doc(doc, look).await.unwrap_or_default();
            let is_over = patience.has_ended(is_denied == Some(true));
            if is_over || is_denied.is_none() {
                self.wait().is_over = is_over;
                return true;
            }
            tokio::time::sleep(RECHECK_EVERY).await;
        }
    }
}

fn sender(driver: &Driver, doc: &DocId, kind: Kind, identity: &Identity) -> Option<Sender> {
    identity.sender(&driver.node, doc).map(|sender| match kind {
        // Apps write these kinds under the ids that they have connected with.
        Kind::DOC | Kind::TYPED => driver.node.reserve_linked_ids(sender),
        _ => sender,
    })
}

impl Rules {
    /// Accepts every id and timestamp, and attributes nothing.
    pub fn trusted() -> Self {
        Rules { sender: None, latest_ms: u64::MAX, doubts: Doubts::default() }
    }

    /// The rules for what a client sends now. Call this in the lane, just before the edit that applies the update.
    pub fn of(driver: &Driver, doc: &DocId, kind: Kind, identity: &Identity, doubts: &Doubts) -> Self {
        let latest_ms = platform::wall_clock_ms().saturating_add(driver.node.config().max_drift);
        Rules { sender: sender(driver, doc, kind, identity), latest_ms, doubts: doubts.clone() }
    }

    /// Whether the update was refused only until the users of some of its ids [are known](Doubts::settle).
    pub fn has_doubts(&self) -> bool {
        !self.doubts.wait().foreign.is_empty()
    }

    /// Whether the edits of other subjects are protected even while these are away.
    pub(super) fn is_strict(&self) -> bool {
        self.sender.as_ref().is_some_and(Sender::is_strict)
    }

    pub(super) fn latest_ms(&self) -> u64 {
        self.latest_ms
    }

    pub(super) fn subject(&self) -> Option<&Arc<str>> {
        self.sender.as_ref()?.subject()
    }

    /// Whether the sender may pass on the edits of other subjects.
    pub(super) fn may_relay(&self) -> bool {
        self.sender.as_ref().is_none_or(Sender::may_relay)
    }

    /// Checks the ids of new events, and returns the attributions to record once they are applied.
    pub(super) fn admit(
        &self,
        authors: &mut Authors,
        events: &[Span],
    ) -> Result<Vec<(Span, Attribution)>, NativeError> {
        let Some(sender) = &self.sender else { return Ok(Vec::new()) };
        sender.admit(authors, events, |_| false).map_err(|foreign| {
            let replica = foreign.first().map_or(crdt::ReplicaId::MIN, |span| span.replica);
            let mut wait = self.doubts.wait();
            if !sender.is_strict() && !wait.is_over {
                wait.foreign = foreign;
            }
            NativeError::ForeignAuthor(replica)
        })
    }
}
