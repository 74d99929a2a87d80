//! The driver: the one task that owns the documents and links of a lane. It takes inputs and carries out outputs.
//!
//! Nothing else touches the lane's [`Node`]. Connections pass in messages through a queue that is limited in number and in bytes,
//! so a connection that sends too much has to wait. There is no outgoing queue: a connection that can send asks for a message,
//! and gets the difference that it is owed at that moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crdt::doc::AnyDoc;
use crdt::sync::{Broadcast, DocId, Input, Kind, LinkId, Millis, Node, Output, PeerInfo, Role};
use crdt::{Delta, ReplicaId, Replicated, Span, VersionVector};
use tokio::sync::{OwnedSemaphorePermit, broadcast, mpsc, oneshot};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use crate::net::conn::Wire;
use crate::platform;
use crate::store::{Read, Record, Store};

mod offload;
mod outbox;
mod repair;
mod replication_status;

use offload::Worked;
pub(crate) use outbox::Outbox;
use repair::Repair;

/// How many inputs may wait for the driver before senders have to wait.
pub(crate) const INPUTS: usize = 1024;
/// How many events a slow listener may fall behind before it misses some.
pub(crate) const EVENTS: usize = 4096;
/// After this many inputs in a row, or this much time, outputs are carried out and other lanes get their turn.
const BURST: usize = 64;
const BURST_TIME: Duration = Duration::from_millis(5);
/// With waiters for at least this many documents, waiters that have given up are removed.
const SWEEP_AT: usize = 1024;

/// Something that happened in a peer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Event {
    /// A document has new events.
    Changed {
        /// The document.
        doc: DocId,
        /// The events.
        novel: Vec<Span>,
        /// The link that they came over; `None` if they were written here.
        from: Option<LinkId>,
    },
    /// A document was [deleted](crate::Peer::delete), here or elsewhere, with everything written in it.
    /// [`Peer::take_deleted`](crate::Peer::take_deleted) returns it as it last was here.
    Deleted {
        /// The document.
        doc: DocId,
    },
    /// A peer has connected and introduced itself.
    Connected {
        /// The link.
        link: LinkId,
        /// The peer.
        peer: PeerInfo,
    },
    /// A link is gone.
    Disconnected {
        /// The link.
        link: LinkId,
    },
    /// A daemon refuses this peer, or cannot prove its identity. This peer continues to retry now and then. Waiting does not
    /// help, but a new token may ([`Peer::set_access_token`](crate::Peer::set_access_token)).
    TurnedAway {
        /// The daemon's address.
        peer: String,
        /// Why.
        reason: String,
    },
    /// Everything that a peer had of a document when it connected is here.
    Synced {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
    },
    /// The document here cannot take what a peer sent for it, and was not changed. Other documents are not affected. If this peer
    /// was offline for too long, [`Peer::rescue`](crate::Peer::rescue) recovers its edits. Reported once per link.
    Refused {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
        /// Why.
        reason: String,
    },
    /// A peer sent edits whose timestamps are further ahead of this machine's clock than
    /// [`PeerConfig::max_drift`](crate::PeerConfig::max_drift): the author's clock is wrong, or this machine's. These edits, and
    /// edits that depend on them, are held back until the clock gets there; everything else continues. Reported once per author
    /// and document.
    Early {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
        /// The author of the edits.
        author: ReplicaId,
        /// How far ahead the latest of them is.
        ahead: Duration,
    },
    /// A peer has confirmed that events are safe on its disk.
    Acked {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
        /// The version that is safe there.
        version: VersionVector,
    },
    /// Events are safe on this peer's disk.
    Durable {
        /// The document.
        doc: DocId,
        /// The version that is safe here.
        version: VersionVector,
    },
    /// A peer's presence has changed.
    Presence {
        /// The document.
        doc: DocId,
        /// The peer.
        from: ReplicaId,
        /// What its app has set; `None` if it has left.
        value: Option<Vec<u8>>,
    },
}

/// Work to do with the node.
pub(crate) type Work = Box<dyn FnOnce(&mut Driver, Millis) + Send>;

/// An input for the driver.
pub(crate) enum Command {
    /// Do this between two inputs.
    Run(Work),
    /// Do this once the document is in memory.
    On {
        doc: DocId,
        work: Work,
    },
    /// The store has read a document.
    Loaded {
        doc: DocId,
        read: Read,
    },
    /// Work on a document outside the lane has ended.
    Back(Box<Worked>),
    /// There is a new connection. If it was dialed here, it may stay silent until there is something to say in this lane.
    LinkUp {
        link: LinkId,
        dialed: bool,
        wire: Arc<Wire>,
    },
    LinkDown {
        link: LinkId,
    },
    Message {
        link: LinkId,
        bytes: Bytes,
        /// Its share of what the lane may hold.
        room: OwnedSemaphorePermit,
        /// Its share of what may wait from one connection.
        turn: OwnedSemaphorePermit,
    },
    /// The connection's socket has room again, and there was a message to send.
    Free {
        link: LinkId,
    },
    /// Is there anything to send on this link?
    Owes {
        link: LinkId,
        reply: oneshot::Sender<bool>,
    },
    Stop,
}

/// The driver's view of a connection.
struct Connection {
    wire: Arc<Wire>,
    /// Whether this side opened it.
    dialed: bool,
}

/// A condition about a document, checked again after each change of it until it holds.
pub(crate) type Condition = Box<dyn Fn(&Driver) -> bool + Send>;

/// A task that waits for a condition about a document.
struct Waiter {
    condition: Condition,
    answer: oneshot::Sender<()>,
}

/// Owner of the node.
pub(crate) struct Driver {
    /// The number of its lane.
    lane: usize,
    pub(crate) node: Node<AnyDoc>,
    store: Option<Store>,
    /// Work on documents that are being read from the store.
    parked_work: BTreeMap<DocId, Vec<Work>>,
    /// How many peers this one is configured to stay connected to.
    targets: usize,
    outbox: Outbox,
    connections: BTreeMap<LinkId, Connection>,
    /// Connections on which this lane has not said anything yet.
    silent: BTreeSet<LinkId>,
    ready: BTreeSet<LinkId>,
    /// The deltas of this burst, which the store gets at its end.
    to_store: BTreeMap<DocId, (Kind, Vec<Arc<Delta>>)>,
    /// The room taken by messages whose content is not with the store yet.
    in_hand: Option<OwnedSemaphorePermit>,
    /// A buffer for messages to a socket, reused.
    scratch: Vec<u8>,
    started: Instant,
    pub(crate) events: broadcast::Sender<Event>,
    /// Receives the broadcasts of other daemons. Unlike a listener to events, it cannot fall behind.
    pub(crate) on_broadcast: Option<Box<dyn Fn(Broadcast) + Send>>,
    waiting: BTreeMap<DocId, Vec<Waiter>>,
    /// At how many documents to remove waiters that have given up.
    sweep_at: usize,
    /// Documents in which the last operation was slow.
    slow: BTreeSet<DocId>,
    /// Documents whose waiters should check their conditions again.
    touched: BTreeSet<DocId>,
    /// Whether all waiters should check again, as links have changed or the store has failed.
    all_touched: bool,
    store_failed: bool,
    repair: Repair,
    commands: mpsc::WeakSender<Command>,
}

impl Driver {
    pub(crate) fn new(
        lane: usize,
        node: Node<AnyDoc>,
        store: Option<Store>,
        targets: usize,
        commands: mpsc::WeakSender<Command>,
        events: broadcast::Sender<Event>,
        outbox: Outbox,
    ) -> Self {
        Driver {
            lane,
            node,
            store,
            parked_work: BTreeMap::new(),
            targets,
            outbox,
            connections: BTreeMap::new(),
            silent: BTreeSet::new(),
            ready: BTreeSet::new(),
            to_store: BTreeMap::new(),
            in_hand: None,
            scratch: Vec::new(),
            started: Instant::now(),
            events,
            on_broadcast: None,
            waiting: BTreeMap::new(),
            sweep_at: SWEEP_AT,
            slow: BTreeSet::new(),
            touched: BTreeSet::new(),
            all_touched: false,
            store_failed: false,
            repair: Repair::new(),
            commands,
        }
    }

    fn now(&self) -> Millis {
        self.started.elapsed().as_millis() as Millis
    }

    /// Runs until it is told to stop or the last handle to the peer is dropped.
    pub(crate) async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        let (lane, store) = (self.lane, self.store.as_ref().map(|store| Arc::clone(&store.shared)));
        loop {
            let deadline = self.node.next_deadline().into_iter().chain(self.outbox.record_at).min();
            let sleep = deadline.map(|at| at.saturating_sub(self.now()).min(3_600_000));
            let committed = async {
                match &store {
                    Some(shared) => shared.changed(lane).await,
                    None => std::future::pending().await,
                }
            };
            let more = !self.ready.is_empty();
            let command = tokio::select! {
                biased;
                command = commands.recv() => match command {
                    Some(command) => Some(command),
                    None => return,
                },
                () = tokio::task::yield_now(), if more => None,
                () = committed => None,
                () = tokio::time::sleep(Duration::from_millis(sleep.unwrap_or_default())), if sleep.is_some() => None,
            };
            self.node.set_clock(self.now(), platform::wall_clock_ms());
            let (mut next, began) = (command, Instant::now());
            for left in (0..BURST).rev() {
                match next {
                    Some(Command::Stop) => return self.stop().await,
                    Some(command) => self.command(command),
                    None => break,
                }
                let more = left > 0 && began.elapsed() < BURST_TIME;
                next = more.then(|| commands.try_recv().ok()).flatten();
            }
            self.take_durable();
            let now = self.now();
            if self.node.next_deadline().is_some_and(|at| at <= now) {
                self.node.handle(now, Input::Wake);
            }
            self.speak(now);
            self.carry_out().await;
            if began.elapsed() >= BURST_TIME {
                tokio::task::yield_now().await;
            }
        }
    }

    fn command(&mut self, command: Command) {
        let now = self.now();
        match command {
            Command::Run(work) => self.work(now, work),
            Command::On { doc, work } => self.work_on(now, doc, work),
            Command::Loaded { doc, read } => {
                let author = self.node.config().id;
                let read = read.map(|(mut read, bytes)| {
                    read.set_author(author);
                    (*read, bytes)
                });
                if read.is_none() {
                    self.note_unreadable(&doc);
                }
                self.node.loaded(now, &doc, read);
                self.go_on(now, doc);
            }
            Command::Back(worked) => self.take_back(now, *worked),
            Command::LinkUp { link, dialed, wire } => {
                self.connections.insert(link, Connection { wire, dialed });
                self.silent.insert(link);
                if !dialed {
                    self.open(now, link);
                }
            }
            Command::LinkDown { link } => {
                self.node.handle(now, Input::LinkDown { link });
                self.forget(link);
            }
            Command::Message { link, bytes, room, turn } => {
                drop(turn);
                match &mut self.in_hand {
                    Some(taken) => taken.merge(room),
                    none => *none = Some(room),
                }
                self.open(now, link);
                self.node.handle(now, Input::Frame { link, bytes: bytes.into() });
            }
            Command::Free { link } => {
                if self.connections.contains_key(&link) {
                    self.ready.insert(link);
                }
            }
            Command::Owes { link, reply } => {
                let _ = reply.send(self.connections.contains_key(&link) && self.node.owes(link));
            }
            Command::Stop => {}
        }
    }

    #[cfg(test)]
    pub(crate) fn store(&self) -> Option<&Store> {
        self.store.as_ref()
    }

    #[cfg(test)]
    pub(crate) fn fail_store(&self) {
        self.store.iter().for_each(|store| store.shared.fail("as it was told to".to_owned()));
    }

    /// Starts to use a connection in this lane, if it has not yet.
    fn open(&mut self, now: Millis, link: LinkId) {
        if self.silent.remove(&link) {
            let dialed = self.connections.get(&link).is_some_and(|connection| connection.dialed);
            self.node.handle(now, Input::LinkUp { link, dialed });
            if let Some(connection) = self.connections.get(&link) {
                self.node.limit(link, connection.wire.access().clone());
            }
        }
    }

    /// Starts to use all connections once this lane has something to say.
    fn speak(&mut self, now: Millis) {
        if self.silent.is_empty() {
            return;
        }
        let config = self.node.config();
        let wants = !config.interest.prefixes.is_empty() || !config.interest.names.is_empty();
        if self.lane == 0 || config.role == Role::Daemon || wants || self.node.versions().next().is_some() {
            self.silent.clone().into_iter().for_each(|link| self.open(now, link));
        }
    }

    /// Does the work that waited for a document which is now in memory.
    fn go_on(&mut self, now: Millis, doc: DocId) {
        self.check_restored(&doc);
        for work in self.parked_work.remove(&doc).unwrap_or_default() {
            self.work_on(now, doc.clone(), work);
        }
        self.touched.insert(doc);
    }

    /// Does work on a document, now or once it was read from the store.
    fn work_on(&mut self, now: Millis, doc: DocId, work: Work) {
        if self.node.ensure(&doc) {
            self.work(now, work);
        } else {
            self.parked_work.entry(doc).or_default().push(work);
        }
    }

    /// An app's closure may panic, which must not stop everything else.
    fn work(&mut self, now: Millis, work: Work) {
        let run = std::panic::AssertUnwindSafe(|| work(self, now));
        if std::panic::catch_unwind(run).is_err() {
            tracing::error!("an app's closure panicked");
        }
    }

    fn take_durable(&mut self) {
        let Some(store) = &self.store else { return };
        let now = self.now();
        if !self.store_failed && store.shared.failure().is_some() {
            (self.store_failed, self.all_touched) = (true, true);
        }
        for (doc, version) in store.shared.take_durable(self.lane) {
            let _ = self.events.send(Event::Durable { doc: doc.clone(), version: version.clone() });
            self.touched.insert(doc.clone());
            self.node.handle(now, Input::Durable { doc: doc.clone(), version });
            self.check_restored(&doc);
        }
    }

    /// Carries out the node's outputs, and sends what is owed on links whose sockets have room.
    async fn carry_out(&mut self) {
        self.take_outputs();
        // Try each write now. If each counted as a step of this task, the runtime would put off most of them.
        tokio::task::unconstrained(async { self.transmit() }).await;
        self.take_outputs();
        let to_store = std::mem::take(&mut self.to_store);
        if let Some(store) = &self.store {
            for (doc, (kind, deltas)) in to_store {
                for delta in self.joined(&doc, deltas) {
                    store.keep(Record { doc: doc.clone(), kind, delta }).await;
                }
            }
        }
        self.repair().await;
        self.in_hand = None;
        if self.outbox.record_at.is_some_and(|at| at <= self.now()) {
            self.record_notes().await;
        }
        self.answer();
    }

    /// Sends a message on each link that is owed one and whose socket has room.
    fn transmit(&mut self) {
        let now = self.now();
        for link in std::mem::take(&mut self.ready) {
            let wire = self.connections.get(&link).map(|connection| &connection.wire);
            let Some(wire) = wire.filter(|wire| wire.has_room(self.lane)) else { continue };
            if let Some(message) = self.node.poll_transmit(now, link) {
                wire.send(self.lane, &message, &mut self.scratch);
            }
            // If more is owed, the link has its next turn after the others, or when its socket has room again.
            if self.node.owes(link) && wire.has_room(self.lane) {
                self.ready.insert(link);
            }
        }
    }

    fn take_outputs(&mut self) {
        while let Some(broadcast) = self.node.poll_broadcast() {
            if let Some(deliver) = &self.on_broadcast {
                deliver(broadcast);
            }
        }
        while let Some(output) = self.node.poll_output() {
            match output {
                Output::Ready { link } => {
                    self.ready.insert(link);
                }
                Output::Load { doc } => self.load(doc),
                Output::Aside { .. } => self.carry_out_aside(),
                Output::Store { doc, kind, delta } => {
                    let (known, deltas) = self.to_store.entry(doc).or_insert((kind, Vec::new()));
                    if std::mem::replace(known, kind) != kind {
                        deltas.clear(); // the document was deleted
                    }
                    deltas.push(delta);
                }
                Output::Close { link, reason } => {
                    tracing::warn!(link = link.0, %reason, "closing a link");
                    self.close(link, CloseCode::Policy, reason);
                }
                Output::Refused { link, doc, reason } => {
                    tracing::error!(link = link.0, %doc, %reason, "a document cannot take what a peer sent for it");
                    // Nobody has to listen.
                    let _ = self.events.send(Event::Refused { link, doc, reason });
                }
                Output::Early { link, doc, author, ahead } => {
                    let ahead = Duration::from_millis(ahead);
                    tracing::warn!(link = link.0, %doc, author = %author.short(), ?ahead,
                        "edits with timestamps ahead of this machine's clock are held back until it catches up");
                    let _ = self.events.send(Event::Early { link, doc, author, ahead });
                }
                output => self.tell(output),
            }
        }
    }

    /// Asks the store to read a document.
    fn load(&mut self, doc: DocId) {
        let commands = self.commands.clone();
        let Some(store) = &self.store else { return };
        // A deletion may have replaced the document since the node asked for it, and not be stored yet.
        let expected = self.node.durable(&doc).filter(|_| self.node.kind(&doc) != Some(Kind::DELETED));
        let told = store.read_at_least(doc.clone(), expected.cloned().unwrap_or_default());
        tokio::spawn(async move {
            // A store that is closing does not answer.
            if let (Ok(read), Some(commands)) = (told.await, commands.upgrade()) {
                let _ = commands.send(Command::Loaded { doc, read }).await;
            }
        });
    }

    /// Answers waiters whose conditions now hold.
    fn answer(&mut self) {
        let touched = std::mem::take(&mut self.touched);
        let docs: Vec<DocId> = if std::mem::take(&mut self.all_touched) {
            self.waiting.keys().cloned().collect()
        } else {
            touched.into_iter().filter(|doc| self.waiting.contains_key(doc)).collect()
        };
        for doc in docs {
            let mut waiters = self.waiting.remove(&doc).unwrap_or_default();
            let met = waiters.extract_if(.., |waiter| (waiter.condition)(self) || waiter.answer.is_closed());
            for waiter in met {
                let _ = waiter.answer.send(());
            }
            if !waiters.is_empty() {
                self.waiting.insert(doc, waiters);
            }
        }
    }

    /// Joins the deltas of a burst, so that the disk takes one record and not thousands.
    fn joined(&self, doc: &DocId, deltas: Vec<Arc<Delta>>) -> Vec<Arc<Delta>> {
        let Some(held) = self.node.doc(doc).filter(|_| deltas.len() > 1) else { return deltas };
        let mut after: BTreeMap<ReplicaId, u64> = BTreeMap::new();
        for span in deltas.iter().flat_map(|delta| &delta.spans) {
            let first = after.entry(span.replica).or_insert(span.after);
            *first = span.after.min(*first);
        }
        let version = held.version();
        let before = version.iter().map(|(id, seq)| (id, after.get(&id).copied().unwrap_or(seq)));
        vec![Arc::new(held.delta_since(&before.collect()))]
    }

    fn tell(&mut self, output: Output) {
        match &output {
            Output::Changed { doc, .. }
            | Output::Deleted { doc }
            | Output::Synced { doc, .. }
            | Output::Acked { doc, .. }
            | Output::Answered { doc, .. } => {
                self.touched.insert(doc.clone());
            }
            Output::Hello { .. } => self.all_touched = true,
            Output::InStep { .. } => {
                self.all_touched = true;
                self.repair.note_in_step();
            }
            _ => {}
        }
        let event = match output {
            Output::Changed { doc, novel, from } => {
                if from.is_some() {
                    // The sender has everything that these authors wrote before.
                    self.note_elsewhere(&doc, novel.iter().map(|span| (span.replica, span.to)));
                } else {
                    self.note_edit(&doc, &novel);
                }
                Event::Changed { doc, novel, from }
            }
            Output::Deleted { doc } => Event::Deleted { doc },
            Output::Hello { link, peer } => {
                if !self.connections.get(&link).is_some_and(|connection| connection.wire.meet()) {
                    return;
                }
                tracing::info!(link = link.0, peer = %peer.name, "connected");
                Event::Connected { link, peer }
            }
            Output::Synced { link, doc } => Event::Synced { link, doc },
            Output::Acked { link, doc, version } => {
                self.note_elsewhere(&doc, version.iter());
                Event::Acked { link, doc, version }
            }
            Output::Presence { doc, from, value } => Event::Presence { doc, from, value },
            _ => return,
        };
        // Nobody has to listen.
        let _ = self.events.send(event);
    }

    fn close(&mut self, link: LinkId, code: CloseCode, reason: String) {
        if let Some(connection) = self.connections.get(&link) {
            connection.wire.close(code, &reason);
        }
        self.forget(link);
    }

    fn forget(&mut self, link: LinkId) {
        self.ready.remove(&link);
        self.silent.remove(&link);
        self.all_touched = true;
        if self.connections.remove(&link).is_some_and(|connection| connection.wire.part()) {
            tracing::info!(link = link.0, "disconnected");
            let _ = self.events.send(Event::Disconnected { link });
        }
    }

    /// Answers once a condition holds. Only changes of this document, changes of links, or a failure of the store may make it
    /// true.
    pub(crate) fn when(&mut self, doc: DocId, condition: Condition, answer: oneshot::Sender<()>) {
        if condition(self) {
            let _ = answer.send(());
            return;
        }
        if self.waiting.len() >= self.sweep_at {
            self.waiting.retain(|_, waiters| waiters.iter().any(|waiter| !waiter.answer.is_closed()));
            self.sweep_at = SWEEP_AT.max(2 * self.waiting.len());
        }
        let waiters = self.waiting.entry(doc).or_default();
        if waiters.len() == waiters.capacity() {
            waiters.retain(|waiter| !waiter.answer.is_closed());
        }
        waiters.push(Waiter { condition, answer });
    }

    async fn stop(mut self) {
        self.carry_out().await;
        self.record_notes().await;
        let links: Vec<LinkId> = self.connections.keys().copied().collect();
        links
            .into_iter()
            .for_each(|link| self.close(link, CloseCode::Away, "the peer is shutting down".to_owned()));
    }
}

#[cfg(test)]
mod tests {
    use crate::{Peer, PeerConfig, lane};

    use super::*;

    /// A lane releases the room of messages once their content is with the store, as more passes through here than it may hold at
    /// once.
    #[tokio::test]
    async fn a_lane_gives_back_what_it_has_taken_in_hand() {
        let dir = tempfile::tempdir().unwrap();
        let listen = Some("127.0.0.1:0".parse().unwrap());
        let config = PeerConfig { data_dir: Some(dir.path().into()), listen, ..PeerConfig::new("daemon") };
        let daemon = Peer::start(config).await.unwrap();
        let peers = vec![format!("ws://{}", daemon.local_addr().unwrap())];
        let other = Peer::start(PeerConfig { peers, ..PeerConfig::new("other") }).await.unwrap();
        let (note, mut sent) = ("notes/a".parse::<DocId>().unwrap(), 0);
        while sent <= lane::IN_HAND {
            // Random text, which does not compress.
            let text: String = std::iter::repeat_with(fastrand::alphanumeric).take(1 << 20).collect();
            let write = move |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put("x", &*text));
            let written = other.edit(&note, write).await.unwrap();
            daemon.wait_durable(&note, &written.version).await.unwrap();
            sent += 1 << 20;
        }
        // The last part is durable before the lane has ended its turn.
        let number = usize::from(lane(&note));
        while daemon.lanes().unwrap().room(number) < lane::IN_HAND {
            daemon.version(&note).await.unwrap();
        }
    }

    /// An operation that took seconds in one document, such as a client's first upload of a large one, delayed an eighth of all
    /// documents.
    #[tokio::test]
    async fn others_in_a_lane_go_on_while_a_document_is_worked_on() {
        let peer = Peer::start(PeerConfig::new("daemon")).await.unwrap();
        let mut names = (0..).map(|n| format!("notes/{n}").parse::<DocId>().unwrap());
        let large = names.next().unwrap();
        let other = names.find(|name| lane(name) == lane(&large)).unwrap();
        let write = |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put("x", 1));
        peer.edit(&large, write).await.unwrap();
        let (end, ended) = std::sync::mpsc::channel::<()>();
        let id = large.clone();
        let begin = move |driver: &mut Driver, now| {
            let work = move |lent: &mut crdt::sync::Lent<AnyDoc>| {
                let _ = ended.recv();
                lent.edit(|doc| doc.as_doc_mut().map(|doc| doc.transact(0, |tx| tx.put("long", 1))));
            };
            driver.work_in(now, &id, true, work, oneshot::channel().0);
        };
        peer.with_doc(&large, begin).await.unwrap();
        peer.edit(&other, write).await.unwrap();
        let mut waits = std::pin::pin!(peer.edit(&large, write));
        tokio::select! {
            biased;
            _ = &mut waits => panic!("it is out"),
            written = peer.edit(&other, write) => drop(written.unwrap()),
        }
        drop(end);
        assert_eq!(waits.await.unwrap().version.total(), 3);
    }

    /// Clients ask for documents that nobody has, and leave.
    #[tokio::test]
    async fn who_went_is_not_waited_for() {
        let peer = Peer::start(PeerConfig::new("daemon")).await.unwrap();
        let ask = |driver: &mut Driver, _| {
            for n in 0..4 * SWEEP_AT {
                driver.when(format!("none/{n}").parse().unwrap(), Box::new(|_| false), oneshot::channel().0);
            }
            driver.waiting.len()
        };
        assert!(peer.with_doc(&"none/0".parse().unwrap(), ask).await.unwrap() <= SWEEP_AT);
    }
}
