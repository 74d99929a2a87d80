//! [`Arrivals`]: which missing documents are on their way.
//!
//! The creator of a document first sends only its heads, and the content one round trip later. By then, others may have its URL.
//! A `find()` that is told "unavailable" fails for good, so that answer waits while such an [`Offer`] stands, as it does at
//! automerge-repo's own server. No other client is asked for the document, and so none learns its name.
//!
//! The offer may be at another daemon, so a [`Search`] also broadcasts a question. Older daemons pass it on without answering.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::ReplicaId;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{Broadcast, DocId};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_engine::wire::Refusal;
use tokio::time::Instant;

use crate::gateway::SEARCH;

/// The time until a search first looks. A client with a storage adapter can send a URL just before the offer.
const GRACE: Duration = Duration::from_millis(250);
/// The time between further looks, each of which asks the other daemons.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long the answer of another daemon holds. It outlasts a few lost ones.
const ANSWER_HOLDS: Duration = Duration::from_secs(5);
/// How long a search may take in all. The stock client gives up after a minute, with a less clear error.
const LONGEST_SEARCH: Duration = Duration::from_secs(50);
/// For how many documents the answers of other daemons are kept.
const MAX_ANSWERS: usize = 65_536;

/// The broadcast that asks whether a document is on its way.
const QUESTION: &[u8] = b"sync-daemon-arrivals:wanted";
/// The broadcast that says so. A daemon that knows nothing of the document stays silent.
const ANSWER: &[u8] = b"sync-daemon-arrivals:coming";

/// What this daemon knows of documents on their way, over all connections.
#[derive(Debug)]
pub(super) struct Arrivals {
    /// The author of the broadcasts. Those under the daemon's own id are numbered separately.
    author: ReplicaId,
    sent: AtomicU64,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    /// How many clients here offer each document.
    offers: SortedMap<DocId, usize>,
    /// When another daemon last said that a document is on its way.
    answers: SortedMap<DocId, Instant>,
}

impl Arrivals {
    pub(super) fn new() -> Self {
        let author = ReplicaId::from_u128(fastrand::u128(..));
        Arrivals { author, sent: AtomicU64::new(0), known: Mutex::default() }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that a client has a document, and may write it.
    pub(super) fn offer(self: &Arc<Self>, doc: &DocId) -> Offer {
        *self.known().offers.entry(doc.clone()).or_default() += 1;
        Offer { arrivals: Arc::clone(self), doc: doc.clone() }
    }

    /// Notes that another daemon has said that a document is on its way.
    pub(super) fn record_answer(&self, doc: DocId) {
        let answers = &mut self.known().answers;
        if answers.len() < MAX_ANSWERS || answers.contains_key(&doc) {
            answers.insert(doc, Instant::now());
        }
    }

    pub(super) fn forget_old_answers(&self) {
        self.known().answers.retain(|_, at| at.elapsed() < ANSWER_HOLDS);
    }

    /// Answers the question of another daemon.
    pub(super) async fn answer(self: &Arc<Self>, documents: &Documents, doc: &DocId) {
        let (arrivals, id) = (Arc::clone(self), doc.clone());
        let answer = move |driver: &mut Driver, _| {
            // The answers of others do not count here, or two daemons would keep each other waiting.
            if arrivals.is_at_hand(driver, &id) {
                arrivals.broadcast(driver, id, ANSWER);
            }
        };
        let _ = documents.with(doc, answer).await; // fails only if the peer has stopped
    }

    /// Whether a document is offered here, is being received from a linked daemon, or has just arrived. An offer ends only
    /// after its content is in the lane, so there is no gap between these.
    fn is_at_hand(&self, driver: &Driver, doc: &DocId) -> bool {
        self.known().offers.contains_key(doc)
            || driver.node.awaits_content(doc)
            || driver.node.version(doc).is_some_and(|version| !version.is_empty())
    }

    fn is_promised(&self, doc: &DocId) -> bool {
        self.known().answers.get(doc).is_some_and(|at| at.elapsed() < ANSWER_HOLDS)
    }

    /// This runs in the document's lane, so that the numbers of its broadcasts are in order.
    fn broadcast(&self, driver: &mut Driver, doc: DocId, message: &[u8]) {
        let number = self.sent.fetch_add(1, Ordering::Relaxed) + 1;
        driver.broadcast(&Broadcast::new(doc, self.author, number, message.to_vec()));
    }
}

/// What daemons tell each other about a missing document.
pub(super) enum Message {
    Question,
    Answer,
}

impl Message {
    /// Returns `None` for a broadcast of another kind.
    pub(super) fn read(broadcast: &Broadcast) -> Option<Self> {
        match &*broadcast.data {
            QUESTION => Some(Message::Question),
            ANSWER => Some(Message::Answer),
            _ => None,
        }
    }
}

/// Makes a document count as on its way until it is dropped.
pub(super) struct Offer {
    arrivals: Arc<Arrivals>,
    doc: DocId,
}

impl Drop for Offer {
    fn drop(&mut self) {
        let offers = &mut self.arrivals.known().offers;
        let Some(count) = offers.get_mut(&self.doc) else { return };
        *count -= 1;
        if *count == 0 {
            offers.remove(&self.doc);
        }
    }
}

/// One client's wait for a missing document.
pub(super) struct Search {
    began: Instant,
    has_looked: bool,
}

impl Search {
    pub(super) fn new() -> Self {
        Search { began: Instant::now(), has_looked: false }
    }

    /// The time until the next [`look`](Self::look).
    pub(super) fn pause(&self) -> Duration {
        if self.has_looked { LOOK_EVERY } else { GRACE }
    }

    /// Returns whether the document may still come. If so, the other daemons are asked about it.
    pub(super) async fn look(
        &mut self,
        arrivals: &Arc<Arrivals>,
        documents: &Documents,
        doc: &DocId,
    ) -> Result<bool, Refusal> {
        let waited = self.began.elapsed();
        if waited >= LONGEST_SEARCH {
            return Ok(false);
        }
        // Other daemons are asked at least once, even if a busy connection looks late.
        let is_early = !self.has_looked || waited < SEARCH;
        self.has_looked = true;
        let is_in_fleet = documents.store().shared().is_some();
        let (arrivals, id) = (Arc::clone(arrivals), doc.clone());
        let look = move |driver: &mut Driver, _| {
            if arrivals.is_at_hand(driver, &id) {
                return true;
            }
            let has_others = is_in_fleet || driver.has_daemons();
            let may_come = has_others && (is_early || arrivals.is_promised(&id));
            if may_come {
                arrivals.broadcast(driver, id, QUESTION);
            }
            may_come
        };
        Ok(documents.with(doc, look).await?)
    }
}
