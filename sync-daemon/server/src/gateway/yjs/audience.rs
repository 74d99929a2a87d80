//! [`Audience`]: how the changes of a document reach the clients that have it open.
//!
//! Most clients are up to date and idle. The document's lane writes a change to their sockets itself, so that no task has to
//! wake. If any client is left over, the change also goes to the tasks of all, and each sends it unless its client has it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crdt::doc::AnyDoc;
use crdt::sync::DocId;
use crdt::yjs::Message;
use crdt::{Replicated, VersionVector};
use sync_daemon_engine::documents::Documents;
use tokio::sync::broadcast;

use super::Way;
use super::session::{Deleted, Session, include};
use crate::gateway::fanout::{EncodedUpdate, FOR_ALL, Make, Publisher, Shortcut};

/// The most clients to which a lane writes by itself. The tasks of a larger room share that work among all cores, and do not
/// hold up the lane.
const MAX_DIRECT: usize = 32;

/// A change to a document, as a message for all clients.
#[derive(Debug)]
pub(super) struct News {
    pub(super) since: VersionVector,
    pub(super) until: VersionVector,
    pub(super) message: Vec<u8>,
}

impl News {
    /// `None` for a large change, which is encoded for each client when it can take it.
    fn of(doc: &AnyDoc, since: &VersionVector, deleted: Deleted) -> Option<Self> {
        let AnyDoc::Yjs(doc) = doc else { return None };
        if !doc.step(since, FOR_ALL as u64).covers(doc.version()) {
            return None;
        }
        let message = Message::Update(deleted.update_since(doc, since).into()).to_bytes();
        (message.len() <= FOR_ALL).then(|| News {
            since: since.clone(),
            until: doc.version().clone(),
            message,
        })
    }
}

/// The clients of one document.
#[derive(Debug)]
pub(super) struct Audience {
    publisher: Publisher<News>,
    listeners: Arc<Listeners>,
}

impl Audience {
    pub(super) fn of(documents: &Documents, doc: &DocId, deleted: Deleted) -> Arc<Self> {
        let make: Make<News> = match deleted {
            Deleted::Omitted => |doc, since| News::of(doc, since, Deleted::Omitted),
            Deleted::Included => |doc, since| News::of(doc, since, Deleted::Included),
        };
        let listeners = Arc::new(Listeners { deleted, all: Mutex::default() });
        let shortcut: Arc<dyn Shortcut<News>> = listeners.clone();
        let publisher = Publisher::with_shortcut(documents, doc, make, Some(shortcut));
        Arc::new(Audience { publisher, listeners })
    }

    /// Adds a client until its listener is dropped. A client that reads the document after this call misses nothing.
    pub(super) fn join(&self, way: Way) -> (Arc<Listener>, broadcast::Receiver<EncodedUpdate<News>>) {
        let listener = Arc::new(Listener { way, idle_at: Mutex::default() });
        let mut all = lock(&self.listeners.all);
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&listener));
        (listener, self.publisher.listen())
    }
}

#[derive(Debug)]
struct Listeners {
    deleted: Deleted,
    all: Mutex<Vec<Weak<Listener>>>,
}

impl Shortcut<News> for Listeners {
    fn make(&self, doc: &AnyDoc, since: &VersionVector) -> Option<News> {
        News::of(doc, since, self.deleted)
    }

    fn deliver(&self, news: &News) -> bool {
        let mut all = lock(&self.all);
        all.retain(|listener| listener.strong_count() > 0);
        if all.len() > MAX_DIRECT {
            return false;
        }
        let mut has_reached_all = true;
        for listener in all.iter().filter_map(Weak::upgrade) {
            has_reached_all &= listener.offer(news);
        }
        has_reached_all
    }
}

/// One client, as the document's lane sees it.
pub(super) struct Listener {
    way: Way,
    /// What the client has, while its session has nothing to send. Only then may the lane write to it.
    idle_at: Mutex<Option<VersionVector>>,
}

impl Listener {
    /// Lets the lane write to a client that has this version, unless it does so already.
    pub(super) fn resume(&self, has: Option<&VersionVector>) {
        let mut idle_at = lock(&self.idle_at);
        if idle_at.is_none() {
            *idle_at = has.cloned();
        }
    }

    /// Keeps the lane from writing to the client, and tells the session what it has written so far.
    pub(super) fn pause(&self, session: &mut Session) {
        if let Some(has) = lock(&self.idle_at).take() {
            session.note_received(&has);
        }
    }

    /// Sends a change if the client can take it now. Returns whether its task has nothing to do about it.
    fn offer(&self, news: &News) -> bool {
        let mut idle_at = lock(&self.idle_at);
        let Some(has) = idle_at.as_mut() else { return false };
        if has.covers(&news.until) {
            return true;
        }
        if !has.covers(&news.since) || !self.way.try_send(&news.message) {
            return false;
        }
        include(has, &news.until);
        !self.way.wire.has_backlog()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
