//! Which clients have which document open, and their ephemeral messages, such as cursor positions.
//!
//! Other daemons get each message as a [`Broadcast`]. Daemons of older versions know only presence, so the author's presence also
//! holds as many of its recent messages as fit. Whichever copy arrives first is delivered.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::automerge::repo::{Ephemeral, News};
use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{Broadcast, DocId, Millis, SMALL_PRESENCE_BYTES};
use crdt::{ReplicaId, VersionVector};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use sync_daemon_engine::authors::Identity;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::{Command, Driver};
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_engine::wire::Refusal;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{OnceCell, broadcast, mpsc};
use tokio::time::Instant;

use super::arrivals::{self, Arrivals};
use super::inbox::Inbox;
use super::peer_ids::{self, PeerIds};
use crate::gateway::fanout::{EncodedUpdate, FOR_ALL, Publisher};
use crate::gateway::{Shown, show, when_saved};

/// For how many authors the last message is remembered.
const MAX_AUTHORS: usize = 16_384;
/// How long an author is shown to other daemons after the last message; at most twice that.
pub(super) const SHOWN: Duration = Duration::from_secs(2);
/// Messages from this long before the last one are shown too.
const LATELY: Duration = Duration::from_millis(500);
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
    /// The authors of messages about each document.
    authors: SortedMap<(DocId, ReplicaId), Author>,
}

#[derive(Debug, Default)]
struct Author {
    /// The number of the last message; clients send back what they receive.
    last: u64,
    /// The recent messages received here, and when.
    said: VecDeque<(Instant, Vec<u8>)>,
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
        self.inner().authors.get(&key).is_some_and(|author| message.count <= author.last)
    }

    /// Passes a message of a client here on to all others, here and at other daemons; to older daemons only if `as_presence`.
    /// This runs in the document's lane, so that messages keep their order even if several connections bring them.
    /// `author` is the subject of a client that sends the message under its own peer id.
    pub(super) fn publish(
        &self,
        driver: &mut Driver,
        now: Millis,
        message: Ephemeral,
        from: &Arc<Inbox>,
        author: Option<Arc<str>>,
        as_presence: bool,
    ) {
        if let Some(subject) = &author {
            peer_ids::reserve(driver, now, &message, Arc::clone(subject));
        }
        let broadcast =
            Broadcast::new(message.doc.clone(), message.replica(), message.count, message.encode());
        if !self.deliver(message, Some(from)) {
            return;
        }
        driver.broadcast(&broadcast);
        if as_presence && let Some((replica, clock, value)) = self.presence_with(&broadcast) {
            driver.node.set_presence_as(now, &broadcast.doc, replica, clock, value, author);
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

    /// Delivers the messages in the presence of `from`, which may be a native app that makes them up.
    async fn receive_presence(
        self: &Arc<Self>,
        documents: &Documents,
        doc: DocId,
        from: ReplicaId,
        value: &[u8],
    ) {
        let messages = unpack(value).filter_map(|message| Ephemeral::decode(message).ok());
        let new: Vec<_> = messages.filter(|message| message.doc == doc && !self.has_seen(message)).collect();
        if new.is_empty() {
            return;
        }
        let (rooms, id) = (Arc::clone(self), doc.clone());
        let deliver = move |driver: &mut Driver, _| {
            let identity =
                Identity { subject: driver.node.present_subject(&id, from).cloned(), may_relay: false };
            for message in new {
                if !rooms.has_seen(&message) && rooms.peer_ids.admit(driver, &message, &identity) {
                    rooms.deliver(message, None);
                }
            }
        };
        let _ = documents.with(&doc, deliver).await; // fails only if the peer has stopped
    }

    /// Queues a message for all other clients here that have the document open, unless it was seen. Returns whether it is new.
    fn deliver(&self, message: Ephemeral, from: Option<&Arc<Inbox>>) -> bool {
        let key = (message.doc.clone(), message.replica());
        let Inner { rooms, authors } = &mut *self.inner();
        if authors.get(&key).is_some_and(|author| message.count <= author.last) {
            return false;
        }
        if authors.len() >= MAX_AUTHORS {
            authors.clear();
        }
        let author = authors.entry(key).or_default();
        author.last = message.count;
        if from.is_none() {
            author.said.clear(); // the author uses another daemon now
        }
        let message = Arc::new(message);
        for inbox in rooms.get(&message.doc).into_iter().flat_map(|room| &room.open) {
            if !from.is_some_and(|from| Arc::ptr_eq(from, inbox)) {
                inbox.push(Arc::clone(&message));
            }
        }
        true
    }

    /// Adds a message to the recent ones of its author, and returns the presence that holds them.
    fn presence_with(&self, broadcast: &Broadcast) -> Option<Shown> {
        let (now, replica, message) = (Instant::now(), broadcast.author, &broadcast.data);
        if message.len() + 2 > SMALL_PRESENCE_BYTES {
            return None; // too long for presence: older daemons do not get it
        }
        let mut inner = self.inner();
        let author = inner.authors.get_mut(&(broadcast.doc.clone(), replica))?;
        author.said.push_back((now, message.to_vec()));
        let size = |said: &VecDeque<(_, Vec<u8>)>| said.iter().map(|(_, said)| said.len() + 2).sum::<usize>();
        while author.said.front().is_some_and(|(at, _)| now - *at > LATELY)
            || size(&author.said) > SMALL_PRESENCE_BYTES
        {
            author.said.pop_front();
        }
        Some((replica, clock(author.last), Some(pack(&author.said))))
    }

    /// Authors that have been silent for some time, with the presence that says so.
    fn silent(&self) -> Vec<(DocId, Shown)> {
        let mut silent = Vec::new();
        for ((doc, replica), author) in &mut self.inner().authors {
            if author.said.back().is_some_and(|(at, _)| at.elapsed() >= SHOWN) {
                author.said.clear();
                silent.push((doc.clone(), (*replica, clock(author.last) + 1, None)));
            }
        }
        silent
    }

    /// Starts listening for messages from other daemons, once.
    pub(super) async fn listen(self: &Arc<Self>, documents: &Documents) {
        let start = async || {
            let (questions, asked) = mpsc::channel(MAX_QUESTIONS);
            let task = carry(Arc::clone(self), documents.clone(), asked);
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

/// The presence clock for the message with this number; plus one for the end of the presence.
fn clock(count: u64) -> u64 {
    count.min(u64::MAX / 2) * 2
}

/// Concatenates messages, each prefixed with its length.
fn pack(messages: &VecDeque<(Instant, Vec<u8>)>) -> Vec<u8> {
    let each = |(_, message): &(_, Vec<u8>)| [&(message.len() as u16).to_be_bytes()[..], message].concat();
    messages.iter().flat_map(each).collect()
}

fn unpack(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (len, after) = rest.split_first_chunk()?;
        let (message, after) = after.split_at_checked(u16::from_be_bytes(*len).into())?;
        rest = after;
        Some(message)
    })
}

/// Delivers the messages that arrive as presence, ends the presence of silent authors, and answers questions about missing
/// documents.
async fn carry(rooms: Arc<Rooms>, documents: Documents, mut asked: mpsc::Receiver<DocId>) {
    let mut events = documents.events();
    let mut look = tokio::time::interval(SHOWN);
    loop {
        tokio::select! {
            event = events.recv() => match event {
                Ok(sync_daemon_engine::event::Event::Presence { doc, from, value: Some(value) }) => {
                    rooms.receive_presence(&documents, doc, from, &value).await;
                }
                Err(RecvError::Closed) => return,
                Ok(_) | Err(RecvError::Lagged(_)) => {}
            },
            Some(doc) = asked.recv() => rooms.arrivals.answer(&documents, &doc).await,
            _ = look.tick() => {
                rooms.arrivals.forget_old_answers();
                for (doc, end) in rooms.silent() {
                    show(&documents, &doc, vec![end]).await;
                }
            }
        }
    }
}
