//! The driver: the task that owns the documents and links of one lane. It feeds inputs to the lane's
//! [`Node`], and carries out the node's outputs.
//!
//! Nothing else touches the node. Connections pass messages in through a queue that is bounded in count and
//! in bytes, which applies backpressure to a connection that sends too much. There is no outgoing queue: when
//! a socket is writable, the driver asks the node for the delta that the peer lacks at that moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use crdt::doc::AnyDoc;
use crdt::sync::{Broadcast, DocId, Input, Kind, LinkId, Millis, Node, Output, Role};
use crdt::{Delta, Replicated, VersionVector};
use tokio::sync::{OwnedSemaphorePermit, broadcast, mpsc, oneshot};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::waiters::{Condition, Waiters};
use crate::authors::{self, inquiries::Inquiries, uses::IdUses};
use crate::event::Event;
use crate::metrics::Metrics;
use crate::net::conn::Wire;
use crate::platform;
use crate::quota::{Exceeded, Quotas};
use crate::storage::Storage;
use crate::storage::shared::SharedStore;
use crate::store::retention::Policy;
use crate::store::{Read, Record, Store};
use crate::throttle::warn_throttled;

mod departures;
mod id_users;
mod lag;
mod membership;
mod offload;
mod outbox;
mod repair;
mod replication_status;
mod shared;
mod silence;
mod trim;
mod write_ahead;

use offload::{Finished, SlowDocs};
pub(crate) use outbox::Outbox;
use repair::Repair;
use shared::Follower;
pub(crate) use write_ahead::Publish;
use write_ahead::WriteAhead;

/// How many commands may be queued for the driver before senders have to wait.
pub(crate) const COMMAND_QUEUE: usize = 1024;
/// After this many inputs in a row, or this much time, outputs are carried out and other lanes get their turn.
const BURST: usize = 64;
const BURST_TIME: Duration = Duration::from_millis(5);

/// A closure that runs in the driver.
pub(crate) type Work = Box<dyn FnOnce(&mut Driver, Millis) + Send>;

/// An input for the driver.
pub(crate) enum Command {
    /// Run a closure.
    Run(Work),
    /// Run a closure once the document is in memory.
    On {
        doc: DocId,
        work: Work,
    },
    /// Handle a command once the lane knows what the shared store has of a document.
    Follow {
        doc: DocId,
        then: Box<Command>,
    },
    /// The store has read a document.
    Loaded {
        doc: DocId,
        read: Read,
    },
    /// Offloaded work on a document has finished.
    Offloaded(Box<Finished>),
    /// A connection was opened. If this peer dialed it, the lane starts to use it only when it has something
    /// to send.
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
        /// The message's part of the lane's in-flight limit.
        inflight: OwnedSemaphorePermit,
        /// The message's part of its connection's queue limit.
        queued: OwnedSemaphorePermit,
    },
    /// The connection's socket is writable again, and the lane was waiting to send.
    Writable {
        link: LinkId,
    },
    /// Asks whether the lane has anything to send on this link.
    HasPending {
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
    /// The name of the other peer, once it has introduced itself in this lane.
    name: Option<String>,
    /// How many messages it has sent in this lane.
    messages: u8,
}

/// What a driver is given.
pub(crate) struct Setup {
    /// The number of its lane.
    pub(crate) lane: usize,
    pub(crate) node: Node<AnyDoc>,
    pub(crate) outbox: Outbox,
    /// The driver's own queue, to which its tasks send their results.
    pub(crate) commands: mpsc::WeakSender<Command>,
    pub(crate) events: broadcast::Sender<Event>,
    /// The store of either kind.
    pub(crate) storage: Option<Arc<dyn Storage>>,
    /// The same store, if it is the embedded one.
    pub(crate) store: Option<Store>,
    /// The same store, if it is a shared one.
    pub(crate) shared: Option<Arc<dyn SharedStore>>,
    /// How many peers this one is configured to stay connected to.
    pub(crate) configured_peers: usize,
    /// The driver sets this flag when a daemon links to its peer.
    pub(crate) has_met_daemon: Arc<AtomicBool>,
    /// Whether no client may write here.
    pub(crate) is_read_only: bool,
    pub(crate) retention: Policy,
    pub(crate) quotas: Quotas,
    pub(crate) metrics: Metrics,
}

/// The owner of a lane's node.
pub(crate) struct Driver {
    /// The number of its lane.
    lane: usize,
    pub(crate) node: Node<AnyDoc>,
    /// The store of either kind.
    storage: Option<Arc<dyn Storage>>,
    /// The same store, if it is the embedded one.
    store: Option<Store>,
    /// The lane's view of the same store, if it is a shared one.
    follower: Option<Box<Follower>>,
    /// Work on documents that are being read from the store.
    waiting_for_load: BTreeMap<DocId, Vec<Work>>,
    /// How many peers this one is configured to stay connected to.
    configured_peers: usize,
    /// Set once a daemon has linked to this peer. All lanes share it.
    has_met_daemon: Arc<AtomicBool>,
    outbox: Outbox,
    connections: BTreeMap<LinkId, Connection>,
    /// Connections that this lane has not started to use.
    unopened: BTreeSet<LinkId>,
    /// Links whose connections have ended, and until when they are kept at most.
    departed: BTreeMap<LinkId, Millis>,
    /// Links that have something to send.
    ready: BTreeSet<LinkId>,
    /// Links that have something to send, but must not.
    silent: BTreeMap<LinkId, silence::Silence>,
    /// The deltas of the current burst of commands, which go to the store when it ends.
    to_store: BTreeMap<DocId, (Kind, Vec<Arc<Delta>>)>,
    /// The in-flight permits of messages whose content has not been passed to the store yet.
    inflight_permit: Option<OwnedSemaphorePermit>,
    /// A buffer for messages to a socket, reused.
    scratch: Vec<u8>,
    started: Instant,
    events: broadcast::Sender<Event>,
    /// Receives the broadcasts of other daemons. Unlike a listener to events, it cannot fall behind.
    pub(crate) on_broadcast: Option<Box<dyn Fn(Broadcast) + Send>>,
    inquiries: Inquiries,
    id_uses: IdUses,
    waiters: Waiters,
    slow_docs: SlowDocs,
    write_ahead: WriteAhead,
    repair: Repair,
    garbage: trim::Garbage,
    quotas: Quotas,
    /// Whether no client may write here.
    is_read_only: bool,
    followers: lag::Followers,
    pub(crate) metrics: Metrics,
    commands: mpsc::WeakSender<Command>,
}

impl Driver {
    pub(crate) fn new(setup: Setup) -> Self {
        let Setup { lane, mut node, outbox, commands, events, store, shared, configured_peers, .. } = setup;
        if shared.is_some() {
            node.relay_presence();
        }
        if setup.is_read_only {
            node.refuse_client_writes();
        }
        Driver {
            lane,
            node,
            storage: setup.storage,
            store,
            follower: shared.clone().map(|store| Box::new(Follower::new(lane, store))),
            waiting_for_load: BTreeMap::new(),
            configured_peers,
            has_met_daemon: setup.has_met_daemon,
            outbox,
            connections: BTreeMap::new(),
            unopened: BTreeSet::new(),
            departed: BTreeMap::new(),
            ready: BTreeSet::new(),
            silent: BTreeMap::new(),
            to_store: BTreeMap::new(),
            inflight_permit: None,
            scratch: Vec::new(),
            started: Instant::now(),
            events,
            on_broadcast: None,
            inquiries: Inquiries::default(),
            id_uses: IdUses::default(),
            waiters: Waiters::default(),
            slow_docs: SlowDocs::default(),
            write_ahead: WriteAhead::default(),
            repair: Repair::new(),
            garbage: trim::Garbage::new(setup.retention, shared),
            quotas: setup.quotas,
            is_read_only: setup.is_read_only,
            followers: lag::Followers::default(),
            metrics: setup.metrics,
            commands,
        }
    }

    fn now(&self) -> Millis {
        self.started.elapsed().as_millis() as Millis
    }

    /// Runs until it is told to stop or the last handle to the peer is dropped.
    pub(crate) async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        let (lane, store) = (self.lane, self.store.as_ref().map(|store| Arc::clone(&store.state)));
        let mailbox = self.follower.as_ref().map(|follower| follower.mailbox());
        loop {
            let follower = self.follower.as_ref().map(|follower| follower.deadline());
            let deadline =
                [self.node.next_deadline(), self.outbox.flush_at(), self.followers.deadline(), follower];
            let deadline = deadline.into_iter().chain([self.inquiries.deadline()]).flatten();
            let deadline = deadline.chain(self.departed.values().copied()).min();
            let sleep = deadline.map(|at| at.saturating_sub(self.now()).min(3_600_000));
            let committed = async {
                match (&store, &mailbox) {
                    (Some(state), _) => state.changed(lane).await,
                    (_, Some(mailbox)) => mailbox.arrived().await,
                    _ => std::future::pending().await,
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
                    Some(command) => self.handle_command(command),
                    None => break,
                }
                let more = left > 0 && began.elapsed() < BURST_TIME;
                next = more.then(|| commands.try_recv().ok()).flatten();
            }
            self.handle_durable();
            let now = self.now();
            self.handle_trimmed(now);
            self.handle_reports(now);
            if self.node.next_deadline().is_some_and(|at| at <= now) {
                self.node.handle(now, Input::Wake);
            }
            self.advance_inquiries(now);
            self.finish_departures(now);
            self.open_links_if_needed(now);
            self.flush().await;
            if began.elapsed() >= BURST_TIME {
                tokio::task::yield_now().await;
            }
        }
    }

    fn handle_command(&mut self, command: Command) {
        let now = self.now();
        match command {
            Command::Run(work) => self.run_work(now, work),
            Command::On { doc, work } => self.work_on(now, doc, work),
            Command::Follow { doc, then } => self.follow_then(now, doc, *then),
            Command::Loaded { doc, read } => self.finish_load(now, doc, read),
            Command::Offloaded(finished) => self.finish_work(now, *finished),
            Command::LinkUp { link, dialed, wire } => {
                self.connections.insert(link, Connection { wire, dialed, name: None, messages: 0 });
                self.unopened.insert(link);
                if !dialed {
                    self.open_link(now, link);
                }
            }
            Command::LinkDown { link } => self.handle_departure(now, link),
            Command::Message { link, bytes, inflight, queued } => {
                self.open_link(now, link);
                self.note_message(now, link, &bytes);
                let Some(bytes) = self.admit_message(link, bytes, queued) else { return };
                match &mut self.inflight_permit {
                    Some(taken) => taken.merge(inflight),
                    none => *none = Some(inflight),
                }
                self.node.handle(now, Input::Frame { link, bytes: bytes.into() });
            }
            Command::Writable { link } => {
                if self.connections.contains_key(&link) {
                    self.ready.insert(link);
                }
            }
            Command::HasPending { link, reply } => {
                let _ = reply.send(self.connections.contains_key(&link) && self.node.owes(link));
            }
            Command::Stop => {}
        }
    }

    fn finish_load(&mut self, now: Millis, doc: DocId, read: Read) {
        let author = self.node.author();
        let read = read.map(|(mut read, bytes)| {
            read.set_author(author);
            (*read, bytes)
        });
        if read.is_none() {
            self.mark_unreadable(&doc);
        }
        self.node.loaded(now, &doc, read);
        self.resume_waiting(now, doc);
    }

    pub(crate) fn has_store(&self) -> bool {
        self.storage.is_some()
    }

    /// The embedded store.
    pub(crate) fn store(&self) -> Option<&Store> {
        self.store.as_ref()
    }

    #[cfg(test)]
    pub(crate) fn fail_store(&self) {
        if let Some(store) = &self.store {
            store.state.fail("injected by a test".to_owned());
        }
    }

    /// Starts to use a connection in this lane, if it has not yet.
    fn open_link(&mut self, now: Millis, link: LinkId) {
        if self.unopened.remove(&link) {
            let dialed = self.connections.get(&link).is_some_and(|connection| connection.dialed);
            self.node.handle(now, Input::LinkUp { link, dialed });
            if let Some(connection) = self.connections.get(&link) {
                self.node.limit(link, connection.wire.access().clone());
                if let Some(subject) = connection.wire.subject() {
                    self.node.identify(link, Arc::clone(subject));
                }
                if !dialed {
                    self.node.set_gate(link, connection.wire.allowance(&self.quotas));
                }
            }
        }
    }

    /// Starts to use all connections once this lane has something to send or request.
    fn open_links_if_needed(&mut self, now: Millis) {
        if self.unopened.is_empty() {
            return;
        }
        if self.node.needs_link() {
            for link in self.unopened.clone() {
                self.open_link(now, link);
            }
        }
    }

    /// Does the work that waited for a document which is now in memory.
    fn resume_waiting(&mut self, now: Millis, doc: DocId) {
        self.check_restored(&doc);
        self.apply_updates(now, &doc);
        for work in self.waiting_for_load.remove(&doc).unwrap_or_default() {
            self.work_on(now, doc.clone(), work);
        }
        self.waiters.mark_changed(doc);
    }

    /// Does work on a document, now or once it was read from the store.
    fn work_on(&mut self, now: Millis, doc: DocId, work: Work) {
        if self.node.ensure(&doc) {
            self.run_work(now, work);
        } else {
            self.waiting_for_load.entry(doc).or_default().push(work);
        }
    }

    /// An app's closure may panic, which must not stop everything else.
    fn run_work(&mut self, now: Millis, work: Work) {
        let run = std::panic::AssertUnwindSafe(|| work(self, now));
        if std::panic::catch_unwind(run).is_err() {
            tracing::error!("an app's closure panicked");
        }
    }

    fn handle_durable(&mut self) {
        let Some(store) = &self.store else { return };
        let now = self.now();
        let has_just_failed = store.state.take_failure(self.lane);
        for (doc, version) in store.state.take_durable(self.lane) {
            self.finish_commit(now, &doc, version);
        }
        if has_just_failed {
            self.waiters.mark_all_changed();
            self.fail_write_ahead(now);
        }
    }

    /// Reacts to the commit of this lane's deltas.
    fn finish_commit(&mut self, now: Millis, doc: &DocId, version: VersionVector) {
        let _ = self.events.send(Event::Durable { doc: doc.clone(), version: version.clone() });
        self.finish_write_ahead(now, doc, &version);
        self.mark_durable(now, doc, version);
        self.check_restored(doc);
    }

    fn mark_durable(&mut self, now: Millis, doc: &DocId, version: VersionVector) {
        self.waiters.mark_changed(doc.clone());
        self.node.handle(now, Input::Durable { doc: doc.clone(), version });
    }

    /// Carries out the node's outputs, transmits on writable links, passes new deltas to the store, and wakes
    /// waiters.
    async fn flush(&mut self) {
        self.handle_outputs();
        // Try each write now. If each counted as a step of this task, the runtime would put off most of them.
        tokio::task::unconstrained(async { self.transmit() }).await;
        self.handle_outputs();
        self.send_probes();
        let to_store = std::mem::take(&mut self.to_store);
        if let Some(storage) = self.storage.clone() {
            for (doc, (kind, deltas)) in to_store {
                for delta in self.coalesce(&doc, deltas) {
                    // Only a guard can make this fail.
                    let _ = self.append(&*storage, Record { doc: doc.clone(), kind, delta }, None).await;
                }
            }
        }
        self.append_guarded().await;
        self.flush_follower();
        self.repair().await;
        self.inflight_permit = None;
        if self.outbox.flush_at().is_some_and(|at| at <= self.now()) {
            self.flush_outbox().await;
        }
        self.wake_waiters();
    }

    /// Sends one message on each link that has pending work and a writable socket.
    fn transmit(&mut self) {
        let now = self.now();
        self.keep_silence();
        for link in std::mem::take(&mut self.ready) {
            let wire = self.connections.get(&link).map(|connection| &connection.wire);
            let Some(wire) = wire.filter(|wire| wire.has_room(self.lane)) else { continue };
            if let Some(message) = self.node.poll_transmit(now, link) {
                wire.send(self.lane, &message, &mut self.scratch);
            }
            // If more is pending, the link gets another turn after the others, or when its socket is writable
            // again.
            if self.node.owes(link) && wire.has_room(self.lane) {
                self.ready.insert(link);
            }
        }
    }

    fn handle_outputs(&mut self) {
        while let Some(broadcast) = self.node.poll_broadcast() {
            let (own, copies) =
                (self.node.config().id, self.store.as_ref().map(|store| store.state.copies()));
            let is_beacon = copies.is_some_and(|copies| copies.receive(Instant::now(), own, &broadcast));
            self.relay_broadcast(&broadcast);
            if !is_beacon {
                self.deliver_broadcast(broadcast);
            }
        }
        while let Some(forgery) = self.node.poll_forgery() {
            authors::report_refusal(&self.metrics, &forgery.doc, forgery.replica, forgery.subject.as_deref());
        }
        while let Some((link, doc, why)) = self.node.poll_withholding() {
            self.report_refusal(link, doc, why.reason);
        }
        while let Some(output) = self.node.poll_output() {
            match output {
                Output::Ready { link } => {
                    self.ready.insert(link);
                }
                Output::Load { doc } => self.load(doc),
                Output::Aside { .. } => self.offload_next(),
                Output::Store { doc, kind, delta } => {
                    self.quotas.record_stored(&doc, kind, delta.body.len());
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
                Output::Refused { link, doc, reason } => self.report_refusal(link, doc, reason),
                Output::Early { link, doc, author, ahead } => {
                    let ahead = Duration::from_millis(ahead);
                    tracing::warn!(link = link.0, %doc, author = %author.short(), ?ahead,
                        "edits with timestamps ahead of this machine's clock are held back until it catches up");
                    let _ = self.events.send(Event::Early { link, doc, author, ahead });
                }
                output => self.publish(output),
            }
        }
    }

    fn report_refusal(&mut self, link: LinkId, doc: DocId, reason: String) {
        warn_throttled!(link = link.0, %doc, %reason, "cannot sync a document on this link; the document is unchanged");
        self.waiters.mark_changed(doc.clone());
        // An error only means that there is no subscriber.
        let _ = self.events.send(Event::Refused { link, doc, reason });
    }

    /// Asks the store to read a document.
    fn load(&mut self, doc: DocId) {
        if let Some(follower) = &mut self.follower {
            return follower.load(doc);
        }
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

    fn wake_waiters(&mut self) {
        // The conditions borrow the whole driver, so the waiters leave it while they are checked.
        let mut waiters = std::mem::take(&mut self.waiters);
        waiters.wake(self);
        self.waiters = waiters;
    }

    /// Merges the deltas of a burst, so that the store gets one record instead of thousands.
    fn coalesce(&self, doc: &DocId, deltas: Vec<Arc<Delta>>) -> Vec<Arc<Delta>> {
        let Some(held) = self.node.doc(doc).filter(|_| deltas.len() > 1) else { return deltas };
        let mut before = held.version().clone();
        for span in deltas.iter().flat_map(|delta| &delta.spans) {
            before.lower(span.replica, span.after);
        }
        vec![Arc::new(held.delta_since(&before))]
    }

    /// Marks the waiters that an output affects, and sends the matching [`Event`] to the app.
    fn publish(&mut self, output: Output) {
        self.track_lag(&output);
        match &output {
            Output::Changed { doc, .. }
            | Output::Deleted { doc }
            | Output::Synced { doc, .. }
            | Output::Acked { doc, .. }
            | Output::Answered { doc, .. } => {
                self.waiters.mark_changed(doc.clone());
            }
            Output::Hello { .. } => self.waiters.mark_all_changed(),
            Output::InStep { .. } => {
                self.waiters.mark_all_changed();
                self.repair.mark_in_sync();
            }
            _ => {}
        }
        let event = match output {
            Output::Changed { doc, novel, from } => {
                self.prolong_inquiries(&doc, &novel);
                self.note_garbage(&doc);
                if from.is_some() {
                    // The sender has everything that these authors wrote before.
                    self.mark_replicated(&doc, novel.iter().map(|span| (span.replica, span.to)));
                } else {
                    self.record_edit(&doc, &novel);
                }
                Event::Changed { doc, novel, from }
            }
            Output::Deleted { doc } => Event::Deleted { doc },
            Output::Hello { link, peer } => {
                self.protect_id(peer.id);
                self.connections
                    .entry(link)
                    .and_modify(|connection| connection.name = Some(peer.name.clone()));
                if peer.role == Role::Client
                    && let Err(exceeded) = self.count_connection(link)
                {
                    // The connection ends once the close frame is sent, and the client retries.
                    return self.close(link, CloseCode::Again, exceeded.to_string());
                }
                if !self.connections.get(&link).is_some_and(|connection| connection.wire.mark_identified()) {
                    return;
                }
                tracing::info!(link = link.0, peer = %peer.name, "connected");
                self.has_met_daemon.fetch_or(peer.role == Role::Daemon, Ordering::SeqCst);
                if let Some(store) = self.store.as_ref().filter(|_| peer.role == Role::Daemon) {
                    store.state.copies().mark_linked();
                }
                Event::Connected { link, peer }
            }
            Output::Synced { link, doc } => Event::Synced { link, doc },
            Output::Acked { link, doc, version } => {
                self.mark_acked(&doc, &version);
                Event::Acked { link, doc, version }
            }
            Output::Presence { doc, from, value } => Event::Presence { doc, from, value },
            _ => return,
        };
        // An error only means that there is no subscriber.
        let _ = self.events.send(event);
    }

    /// Counts a client's connection for its subject, and for the prefixes that it subscribes to.
    fn count_connection(&self, link: LinkId) -> Result<(), Exceeded> {
        let Some(Connection { wire, dialed: false, .. }) = self.connections.get(&link) else { return Ok(()) };
        let (allowance, subject) = (wire.allowance(&self.quotas), wire.subject());
        allowance.enter(subject, None)?;
        let Some(interest) = self.node.peer_takes(link) else { return Ok(()) };
        let prefixes = interest.prefixes.iter().map(String::as_str);
        let mut wanted = prefixes.chain(interest.names.iter().map(DocId::as_str));
        wanted.try_for_each(|name| allowance.enter(subject, Some(name)))
    }

    fn close(&mut self, link: LinkId, code: CloseCode, reason: String) {
        if let Some(connection) = self.connections.get(&link) {
            connection.wire.close(code, &reason);
        }
        self.remove_link(link);
    }

    fn remove_link(&mut self, link: LinkId) {
        self.ready.remove(&link);
        self.silent.remove(&link);
        self.unopened.remove(&link);
        self.followers.remove_link(self.now(), link);
        self.release_link(link);
        self.waiters.mark_all_changed();
        if let Some(Connection { wire, name, .. }) = self.connections.remove(&link)
            && wire.mark_disconnected()
        {
            tracing::info!(link = link.0, peer = name.map(tracing::field::display), "disconnected");
            let _ = self.events.send(Event::Disconnected { link });
        }
    }

    /// Sends `reply` as soon as `condition` holds.
    pub(crate) fn when(&mut self, doc: DocId, condition: Condition, reply: oneshot::Sender<()>) {
        if condition(self) {
            let _ = reply.send(());
        } else {
            self.waiters.add(doc, condition, reply);
        }
    }

    async fn stop(mut self) {
        self.flush().await;
        self.finish_storing().await;
        self.flush_outbox().await;
        let links: Vec<LinkId> = self.connections.keys().copied().collect();
        for link in links {
            self.close(link, CloseCode::Away, "the peer is shutting down".to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use crate::{Peer, PeerConfig, lane};

    use super::*;

    /// A lane must release the permits of messages once their content is with the store. This test sends more
    /// than the in-flight limit.
    #[tokio::test]
    async fn a_lane_releases_its_inflight_permits() {
        let dir = tempfile::tempdir().unwrap();
        let listen = Some("127.0.0.1:0".parse().unwrap());
        let config = PeerConfig { data_dir: Some(dir.path().into()), listen, ..PeerConfig::new("daemon") };
        let daemon = Peer::start(config).await.unwrap();
        let peers = vec![format!("ws://{}", daemon.local_addr().unwrap())];
        let other = Peer::start(PeerConfig { peers, ..PeerConfig::new("other") }).await.unwrap();
        let note: DocId = "notes/a".parse().unwrap();
        let patience = Duration::from_secs(60);
        for _ in 0..=lane::MAX_INFLIGHT_BYTES >> 20 {
            // Random text, which does not compress.
            let text: String = std::iter::repeat_with(fastrand::alphanumeric).take(1 << 20).collect();
            let write = move |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put("x", &*text));
            let written = other.edit(&note, write).await.unwrap();
            let durable = timeout(patience, daemon.wait_durable(&note, &written.version));
            durable.await.expect("the lane takes no more messages").unwrap();
        }
        // The last part is durable before the lane has ended its turn.
        let number = usize::from(lane(&note));
        let released = async {
            while daemon.lanes().unwrap().room(number) < lane::MAX_INFLIGHT_BYTES {
                daemon.version(&note).await.unwrap();
            }
        };
        timeout(patience, released).await.expect("the lane keeps some permits");
    }

    /// An operation that took seconds in one document, such as a client's first upload of a large one, delayed an eighth of all
    /// documents.
    #[tokio::test]
    async fn offloaded_work_does_not_block_the_lane() {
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
}
