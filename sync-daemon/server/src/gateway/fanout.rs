//! Changes to a document, encoded once for all clients of a gateway that have it open.
//!
//! A task waits for each change, and has the document's lane encode it. With a [`Shortcut`], the lane passes a small change on
//! in the turn that has made it, and the task sleeps on.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Offloaded};
use crdt::{Replicated, VersionVector};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::OFFLOAD_EVENTS;
use sync_daemon_engine::lane::driver::Driver;
use tokio::sync::{broadcast, oneshot};
use tokio::task::JoinSet;

use super::when;

/// How many changes may wait for a client; one that falls behind further is later sent what it lacks.
const MAX_WAITING: usize = 16;
/// The longest shared message, in bytes; waiting ones are kept in memory.
pub(super) const FOR_ALL: usize = 64 << 10;

/// An encoded change, or `None` if each client needs its own message.
pub(super) type EncodedUpdate<N> = Option<Arc<N>>;

/// Encodes what a document has gained since a version.
pub(super) type Make<N> = fn(&mut AnyDoc, &VersionVector) -> Option<N>;

/// How a lane passes on a small change by itself. The methods must not wait.
pub(super) trait Shortcut<N>: Send + Sync {
    /// Like [`Make`]. After `None`, the change takes the usual way.
    fn make(&self, doc: &AnyDoc, since: &VersionVector) -> Option<N>;

    /// Sends a change to the clients that can take it now, and returns whether that leaves nothing to do for any listener.
    fn deliver(&self, news: &N) -> bool;
}

/// Publishes the changes of a document until dropped, or until the peer stops.
#[derive(Debug)]
pub(super) struct Publisher<N> {
    /// Only the task holds a strong sender, so that all listeners notice when the peer has stopped.
    updates: broadcast::WeakSender<EncodedUpdate<N>>,
    _task: JoinSet<()>,
}

impl<N: Send + Sync + 'static> Publisher<N> {
    pub(super) fn of(documents: &Documents, doc: &DocId, make: Make<N>) -> Self {
        Self::with_shortcut(documents, doc, make, None)
    }

    pub(super) fn with_shortcut(
        documents: &Documents,
        doc: &DocId,
        make: Make<N>,
        shortcut: Option<Arc<dyn Shortcut<N>>>,
    ) -> Self {
        let (sender, mut task) = (broadcast::Sender::new(MAX_WAITING), JoinSet::new());
        let updates = sender.downgrade();
        let watch =
            Watch { doc: doc.clone(), published: Mutex::default(), shortcut, updates: sender.downgrade() };
        task.spawn(publish(documents.clone(), Arc::new(watch), sender, make));
        Publisher { updates, _task: task }
    }

    /// All changes from now on. A client that reads the document after this call misses nothing.
    pub(super) fn listen(&self) -> broadcast::Receiver<EncodedUpdate<N>> {
        self.updates.upgrade().map_or_else(|| broadcast::channel(1).1, |updates| updates.subscribe())
    }
}

/// What a publisher's task shares with the document's lane. They take turns: the lane uses it while the task waits.
struct Watch<N> {
    doc: DocId,
    /// The version up to which changes have been passed on.
    published: Mutex<VersionVector>,
    shortcut: Option<Arc<dyn Shortcut<N>>>,
    updates: broadcast::WeakSender<EncodedUpdate<N>>,
}

impl<N> Watch<N> {
    fn published(&self) -> MutexGuard<'_, VersionVector> {
        self.published.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Passes on what the document has gained, once it has finished gathering edits. Returns whether the task has to do that.
    fn pass_on(&self, driver: &Driver) -> bool {
        let events = driver.node.version(&self.doc).map_or(0, VersionVector::total);
        let mut published = self.published();
        if driver.is_gathering(&self.doc) || events == published.total() {
            return false;
        }
        let is_small = events.abs_diff(published.total()) < OFFLOAD_EVENTS;
        let doc = driver.quick_doc(&self.doc).filter(|_| is_small);
        let (Some(shortcut), Some(doc)) = (&self.shortcut, doc) else { return true };
        // As in other work on a document, a panic must not end the lane.
        let made = catch_unwind(AssertUnwindSafe(|| shortcut.make(doc, &published)));
        let Ok(Some(news)) = made else { return true };
        *published = doc.version().clone();
        if !shortcut.deliver(&news)
            && let Some(updates) = self.updates.upgrade()
        {
            let _ = updates.send(Some(Arc::new(news)));
        }
        false
    }
}

async fn publish<N: Send + Sync + 'static>(
    documents: Documents,
    watch: Arc<Watch<N>>,
    updates: broadcast::Sender<EncodedUpdate<N>>,
    make: Make<N>,
) {
    let doc = &watch.doc;
    let Some(first) = version(&documents, doc).await else { return };
    *watch.published() = first;
    // Some clients may have missed earlier changes.
    let _ = updates.send(None);
    while changed(&documents, &watch).await {
        let ((answer, made), id, since) = (oneshot::channel(), doc.clone(), watch.published().clone());
        let look = move |driver: &mut Driver, now| {
            let make = move |offloaded: &mut Offloaded<AnyDoc>| {
                offloaded.edit(|doc| (make(doc, &since).map(Arc::new), doc.version().clone()))
            };
            driver.work_in(now, &id, false, make, answer);
        };
        if documents.with_doc(doc, look).await.is_err() {
            return;
        }
        // If the document is unreadable, each client is told why by its own request.
        let (news, now) = match made.await {
            Ok((news, now)) => (news, Some(now)),
            Err(_) => (None, version(&documents, doc).await),
        };
        let _ = updates.send(news);
        *watch.published() = now.unwrap_or_default();
    }
}

async fn version(documents: &Documents, doc: &DocId) -> Option<VersionVector> {
    documents.version(doc).await.ok()
}

/// Waits for a change that the lane cannot pass on by itself; `false` if that can no longer be known.
async fn changed<N: Send + Sync + 'static>(documents: &Documents, watch: &Arc<Watch<N>>) -> bool {
    let in_lane = Arc::clone(watch);
    let changed = when(documents, &watch.doc, move |_, _| Box::new(move |driver| in_lane.pass_on(driver)));
    match changed.await {
        Ok(changed) => changed.await.is_ok(),
        Err(_) => false,
    }
}
