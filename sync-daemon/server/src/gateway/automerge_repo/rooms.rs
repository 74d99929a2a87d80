//! Which clients have which document open, and their ephemeral messages, such as cursor positions.
//!
//! Other daemons get each message as a [`Broadcast`].

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::automerge::repo::{Ephemeral, News};
use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{Broadcast, DocId, Millis};
use crdt::{ReplicaId, VersionVector};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::{Command, Driver};
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_engine::wire::Refusal;
use tokio::sync::{OnceCell, broadcast, mpsc};

use super::arrivals::{self, Arrivals};
use super::inbox::Inbox;
use super::peer_ids::{self, PeerIds};
use crate::gateway::fanout::{EncodedUpdate, FOR_ALL, Publisher};
use crate::gateway::when_saved;

/// For how many authors the last message is remembered.
const MAX_AUTHORS: usize = 16_384;
/// How often the old answers of other daemons about missing documents are forgotten.
const FORGET_EVERY: Duration = Duration::from_secs(2);
/// How many questions of other daemons about missing documents may wait. Further ones are dropped, and asked again.
const MAX_QUESTIONS: usize = 4_096;

/// Resolves to whether something has reached the disk.
pub(super) type Saved = Shared<BoxFuture<'static, bool>>;

/// A change to a document, for all clients that have it open.
#[derive(Debug)]
pub(super) struct Change {
    news: News,
    saved: OnceCell<Saved>,
}

impl Change {
    /// The changes since a version, if the document's type is one for these clients.
    fn of(doc: &mut AnyDoc, since: &VersionVector) -> Option<Self> {
        let news = News::of(doc.as_automerge_mut()?, since);
        (news.size() <= FOR_ALL).then(|| Change { news, saved: OnceCell::new() })
    }

    pub(super) fn news(&self) -> &News {
        &self.news
    }

    /// Tells when it is on disk. The document's lane is asked once for all clients.
    pub(super) async fn saved(&self, documents: &Documents, doc: &DocId) -> Result<Saved, Refusal> {
        let ask = async || Ok(when_saved(documents, doc).await?.boxed().shared());
        self.saved.get_or_try_init(ask).await.cloned()
    }
}

/// Which clients have which document open, over all connections.
#[derive(Debug)]
pub(crate) struct Rooms {
    tasks: Tasks,
    inner: Mutex<Inner>,
    listening: OnceCell<()>,
    peer_ids: PeerIds,
    arrivals: Arc<Arrivals>,
}

#[derive(Debug, Default)]
struct Inner {
    rooms: SortedMap<DocId, Room>,
    /// The number of each author's last message about each document. Clients send back what they receive.
    authors: SortedMap<(DocId, ReplicaId), u64>,
}

/// The clients that have a document open.
#[derive(Debug)]
struct Room {
    open: Vec<Arc<Inbox>>,
    news: Publisher<Change>,
}

impl Rooms {
    pub(crate) fn new(tasks: Tasks) -> Self {
        Rooms {
            tasks,
            inner: Default::default(),
            listening: Default::default(),
            peer_ids: Default::default(),
            arrivals: Arc::new(Arrivals::new()),
        }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn peer_ids(&self) -> &PeerIds {
        &self.peer_ids
    }

    pub(super) fn arrivals(&self) -> &Arc<Arrivals> {
        &self.arrivals
    }

    /// Subscribes a connection to the messages about a document, and to its changes.
    pub(super) fn enter(
        &self,
        documents: &Documents,
        doc: &DocId,
        inbox: &Arc<Inbox>,
    ) -> broadcast::Receiver<EncodedUpdate<Change>> {
        let new = || Room { open: Vec::new(), news: Publisher::of(documents, doc, Change::of) };
        let mut inner = self.inner();
        let room = inner.rooms.entry(doc.clone()).or_insert_with(new);
        room.open.push(Arc::clone(inbox));
        room.news.listen()
    }

    pub(super) fn leave<'a>(&self, docs: impl Iterator<Item = &'a DocId>, inbox: &Arc<Inbox>) {
        let mut inner = self.inner();
        for doc in docs {
            if let Some(room) = inner.rooms.get_mut(doc) {
                room.open.retain(|other| !Arc::ptr_eq(other, inbox));
                if room.open.is_empty() {
                    inner.rooms.remove(doc);
                }
            }
        }
    }

    /// Whether a message was passed on already, or a later one of its author.
    pub(super) fn has_seen(&self, message: &Ephemeral) -> bool {
        let key = (message.doc.clone(), message.replica());
        self.inner().authors.get(&key).is_some_and(|last| message.count <= *last)
    }

    /// Passes a message of a client here on to all others, here and at other daemons.
    /// This runs in the document's lane, so that messages keep their order even if several connections bring them.
    /// `author` is the subject of a client that sends the message under its own peer id.
    pub(super) fn publish(
        &self,
        driver: &mut Driver,
        now: Millis,
        message: Ephemeral,
        from: &Arc<Inbox>,
        author: Option<Arc<str>>,
    ) {
        if let Some(subject) = author {
            peer_ids::reserve(driver, now, &message, subject);
        }
        let broadcast =
            Broadcast::new(message.doc.clone(), message.replica(), message.count, message.encode());
        if self.deliver(message, Some(from)) {
            driver.broadcast(&broadcast);
        }
    }

    /// Handles a broadcast of another daemon. A question is queued, since its answer needs the lane that calls this.
    fn receive_broadcast(&self, broadcast: Broadcast, questions: &mpsc::Sender<DocId>) {
        match arrivals::Message::read(&broadcast) {
            Some(arrivals::Message::Question) => drop(questions.try_send(broadcast.doc)),
            Some(arrivals::Message::Answer) => self.arrivals.record_answer(broadcast.doc),
            None => self.receive(&broadcast.doc, &broadcast.data),
        }
    }

    /// Delivers a message from another daemon that came in the name of `doc`.
    fn receive(&self, doc: &DocId, message: &[u8]) {
        // A peer with access to one document must not send messages about others.
        if let Some(message) = Ephemeral::decode(message).ok().filter(|message| message.doc == *doc) {
            self.deliver(message, None);
        }
    }

    /// Queues a message for all other clients here that have the document open, unless it was seen. Returns whether it is new.
    fn deliver(&self, message: Ephemeral, from: Option<&Arc<Inbox>>) -> bool {
        let key = (message.doc.clone(), message.replica());
        let Inner { rooms, authors } = &mut *self.inner();
        if authors.get(&key).is_some_and(|last| message.count <= *last) {
            return false;
        }
        if authors.len() >= MAX_AUTHORS {
            authors.clear();
        }
        authors.insert(key, message.count);
        let message = Arc::new(message);
        for inbox in rooms.get(&message.doc).into_iter().flat_map(|room| &room.open) {
            if !from.is_some_and(|from| Arc::ptr_eq(from, inbox)) {
                inbox.push(Arc::clone(&message));
            }
        }
        true
    }

    /// Starts listening for messages from other daemons, once.
    pub(super) async fn listen(self: &Arc<Self>, documents: &Documents) {
        let start = async || {
            let (questions, asked) = mpsc::channel(MAX_QUESTIONS);
            let task = answer_questions(Arc::clone(&self.arrivals), documents.clone(), asked);
            self.tasks.spawn_essential("the relay of automerge-repo messages", task);
            for lane in documents.lanes().all() {
                let (rooms, questions) = (Arc::clone(self), questions.clone());
                let receive = Box::new(move |broadcast| rooms.receive_broadcast(broadcast, &questions));
                let subscribe = move |driver: &mut Driver, _| driver.on_broadcast.push(receive);
                let _ = lane.send(Command::Run(Box::new(subscribe))).await; // fails only if the peer has stopped
            }
        };
        self.listening.get_or_init(start).await;
    }
}

/// Answers the questions of other daemons about missing documents, and forgets their old answers.
async fn answer_questions(arrivals: Arc<Arrivals>, documents: Documents, mut asked: mpsc::Receiver<DocId>) {
    let mut forget = tokio::time::interval(FORGET_EVERY);
    loop {
        tokio::select! {
            Some(doc) = asked.recv() => arrivals.answer(&documents, &doc).await,
            _ = forget.tick() => arrivals.forget_old_answers(),
        }
    }
}
