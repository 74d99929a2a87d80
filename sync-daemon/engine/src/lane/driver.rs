//! The driver: the owner of the documents and links of one lane. It feeds inputs to the lane's
//! [`Node`], and carries out the node's outputs.
//!
//! Only the driver touches the node. Connections pass messages in through a queue that is bounded in count and
//! in bytes, which applies backpressure to a connection that sends too much. There is no outgoing queue: when
//! a socket is writable, the driver asks the node for the delta that the peer lacks at that moment.
//!
//! The lane's state is divided among parts, such as the [`Outbox`] and the [`Connections`]. Each keeps its fields
//! to itself, and is passed the node and whatever else it needs. The [`Driver`] dispatches to the parts, and
//! orders the steps that involve several of them:
//!
//! | module | the driver's steps for |
//! |---|---|
//! | this one | a turn: a burst of commands, the timers, and a flush |
//! | [`task`] | the waiting between those steps, for commands and for the store |
//! | [`direct`] | the calls that an app makes on its own thread |
//! | [`links`] | connections that open, deliver messages and end |
//! | [`work`] | closures and edits, and the documents that they wait for |
//! | [`outputs`] | the node's outputs, and broadcasts |
//! | [`commits`] | deltas on their way to the store, and its answers |
//! | [`local_copies`] | an app's downloads, and the documents that it forgets |
//! | [`prefixes`] | the documents of deleted prefixes |
//! | [`shared`] | a store that other daemons write to as well |
//! | [`replication_status`] | queries about who has what |

use std::ops::ControlFlow;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{Broadcast, DocId, Input, LinkId, Millis, Role};
use sync_daemon_store::platform;
use sync_daemon_store::storage::Read;
use sync_daemon_store::storage::policy::Policy;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::names::Names;
use super::suspects::Suspects;
use super::waiters::{Condition, Waiters};
use crate::backend::Backend;
use crate::dropped::DroppedCopies;
use crate::event::Events;
use crate::metrics::Metrics;
use crate::prefixes::KnownPrefixes;
use crate::quota::Quotas;
use crate::status::DocumentCount;
use crate::wire::{Haste, Wire};
use connections::Connections;
use departures::Departures;
use gathering::Gathering;
use id_users::IdTracker;
use lag::Lag;
use large_values::LargeValues;
use local_copies::LocalCopies;
use membership::Membership;
use offload::{Finished, Offloader};
use repair::Repair;
use silence::Silences;
use stamps::Stamper;
use store::LaneStore;
use trim::Trimmer;
use write_ahead::WriteAhead;
use write_batch::WriteBatch;

// The driver's steps.
mod commits;
mod direct;
mod links;
mod local_copies;
mod outputs;
mod prefixes;
mod replication_status;
mod shared;
mod task;
mod work;

// Its parts.
mod connections;
mod departures;
mod gathering;
mod id_users;
mod lag;
mod large_values;
mod membership;
mod offload;
mod outbox;
mod repair;
mod silence;
mod stamps;
mod store;
mod trim;
mod write_ahead;
mod write_batch;

pub use direct::DirectError;
pub(crate) use direct::SharedDriver;
pub(crate) use outbox::Outbox;
pub(crate) use task::LaneTask;
pub use write_ahead::Publish;

/// How many commands may be queued for the driver before senders have to wait.
pub(crate) const COMMAND_QUEUE: usize = 1024;
/// After this many inputs in a row, or this much time, outputs are carried out and other lanes get their turn.
const BURST: usize = 64;
const BURST_TIME: Duration = Duration::from_millis(5);

/// The sync node of a lane.
pub(crate) type Node = crdt::sync::Node<AnyDoc>;

/// A closure that runs in the driver.
pub(crate) type Work = Box<dyn FnOnce(&mut Driver, Millis) + Send>;

/// An input for the driver.
pub enum Command {
    /// Run a closure.
    Run(Work),
    /// Run a closure once the document is in memory.
    On {
        /// The document to load first, if necessary.
        doc: DocId,
        /// The closure to run.
        work: Work,
    },
    /// Handle a command once the lane knows what the shared store has of a document.
    Follow {
        /// The document to follow in the shared store.
        doc: DocId,
        /// The command that waits for it.
        then: Box<Command>,
    },
    /// The store has read a document.
    Loaded {
        /// The document that the lane has asked for.
        doc: DocId,
        /// The outcome of reading it.
        read: Read,
    },
    /// Offloaded work on a document has finished.
    Offloaded(Box<Finished>),
    /// A connection was opened. If this peer dialed it, the lane starts to use it only when it has something
    /// to send.
    LinkUp {
        /// The id by which later commands name the link.
        link: LinkId,
        /// Whether this peer has opened the connection.
        dialed: bool,
        /// Where the lane writes its messages for the link.
        wire: Arc<Wire>,
    },
    /// A connection has ended.
    LinkDown {
        /// The id that `LinkUp` has announced.
        link: LinkId,
    },
    /// A message for this lane has arrived on a connection.
    Message {
        /// The link on which it has arrived.
        link: LinkId,
        /// The message, still encoded.
        bytes: Bytes,
        /// The message's part of the lane's in-flight limit.
        inflight: OwnedSemaphorePermit,
        /// The message's part of its connection's queue limit.
        queued: OwnedSemaphorePermit,
    },
    /// The connection's socket is writable again, and the lane was waiting to send.
    Writable {
        /// The link on which sending can continue.
        link: LinkId,
    },
    /// Asks whether the lane has anything to send on this link.
    HasPending {
        /// The link whose output is in question.
        link: LinkId,
        /// Receives `true` if something is left to send.
        reply: oneshot::Sender<bool>,
    },
    /// Ends the lane's task.
    Stop,
}

/// The time since the peer has started. All lanes agree on it, so that their timers can fire together.
#[derive(Clone, Copy, Debug)]
struct Clock(Instant);

impl Clock {
    fn now(self) -> Millis {
        self.0.elapsed().as_millis() as Millis
    }
}

/// What a driver is given.
pub(crate) struct Setup<'a> {
    /// The number of its lane.
    pub(crate) lane: usize,
    pub(crate) started: Instant,
    pub(crate) node: Node,
    pub(crate) outbox: Outbox,
    /// The driver's own queue, to which its tasks send their results.
    pub(crate) commands: mpsc::WeakSender<Command>,
    pub(crate) events: Events,
    pub(crate) backend: &'a Backend,
    /// How many peers this one is configured to stay connected to.
    pub(crate) configured_peers: usize,
    /// Whether it keeps a link to only one of them.
    pub(crate) fails_over: bool,
    /// The driver sets this flag when a daemon links to its peer.
    pub(crate) has_met_daemon: Arc<AtomicBool>,
    /// The driver of an app without a store describes here the edits that no daemon has on its disk when it stops.
    pub(crate) dropped_edits: Arc<OnceLock<String>>,
    /// Whether no client may write here.
    pub(crate) is_read_only: bool,
    pub(crate) retention: Policy,
    pub(crate) dropped_copies: Arc<DroppedCopies>,
    pub(crate) quotas: Quotas,
    /// Where to note deletions, unless the change feed is followed for them.
    pub(crate) suspects: Option<Suspects>,
    pub(crate) names: Arc<Names>,
    pub(crate) prefixes: Arc<KnownPrefixes>,
    pub(crate) metrics: Metrics,
}

/// The owner of a lane's node.
pub struct Driver {
    /// The number of its lane.
    lane: usize,
    /// The state machine of the sync protocol, with the lane's documents.
    pub node: Node,
    store: LaneStore,
    /// Work on documents that are offloaded, or being read from the store.
    waiting_for_load: SortedMap<DocId, Vec<Work>>,
    waiters: Waiters,
    connections: Connections,
    departures: Departures,
    silences: Silences,
    membership: Membership,
    lag: Lag,
    document_count: DocumentCount,
    ids: IdTracker,
    outbox: Outbox,
    offloader: Offloader,
    gathering: Gathering,
    stamper: Stamper,
    batch: WriteBatch,
    write_ahead: WriteAhead,
    repair: Repair,
    trimmer: Trimmer,
    large_values: LargeValues,
    local: LocalCopies,
    dropped_copies: Arc<DroppedCopies>,
    suspects: Option<Suspects>,
    names: Arc<Names>,
    prefixes: Arc<KnownPrefixes>,
    /// The last refusal of an attachment that was reported. Its other parts are refused for the same reason.
    refused_attachment: Option<(LinkId, DocId)>,
    dropped_edits: Arc<OnceLock<String>>,
    clock: Clock,
    quotas: Quotas,
    /// Where the lane reports counts and timings.
    pub metrics: Metrics,
    events: Events,
    /// Each receives all broadcasts of other daemons. Unlike a listener to events, it cannot fall behind.
    pub on_broadcast: Vec<Box<dyn Fn(Broadcast) + Send>>,
    commands: mpsc::WeakSender<Command>,
    /// Whether another thread has woken the lane's task, which has not begun that turn yet.
    is_turn_requested: bool,
    /// Whether the last flush has begun, so that a further edit would not be saved.
    is_stopping: bool,
}

impl Driver {
    pub(crate) fn new(setup: Setup<'_>) -> Self {
        let Setup { lane, mut node, commands, events, backend, quotas, metrics, .. } = setup;
        let store = LaneStore::new(lane, backend);
        if store.follower().is_some() {
            node.relay_presence();
        }
        if setup.is_read_only {
            node.refuse_client_writes();
        }
        node.set_reader_policy(Arc::new(trim::ForReaders {
            policy: setup.retention.clone(),
            quotas: quotas.clone(),
        }));
        let clock = Clock(setup.started);
        Driver {
            waiting_for_load: SortedMap::new(),
            waiters: Waiters::default(),
            connections: Connections::new(lane, quotas.clone()),
            departures: Departures::default(),
            silences: Silences::new(lane),
            membership: Membership::new(
                setup.configured_peers,
                setup.fails_over,
                setup.has_met_daemon,
                store.storage().is_some(),
            ),
            document_count: DocumentCount::default(),
            lag: Lag::new(clock, metrics.clone()),
            ids: IdTracker::new(clock, quotas.clone(), setup.is_read_only),
            outbox: setup.outbox.saved_if(store.embedded().is_some()),
            offloader: Offloader::new(commands.clone(), node.config().role == Role::Client),
            gathering: Gathering::default(),
            stamper: Stamper::default(),
            batch: WriteBatch::default(),
            dropped_edits: setup.dropped_edits,
            write_ahead: WriteAhead::default(),
            repair: Repair::default(),
            trimmer: Trimmer::new(setup.retention, quotas.clone(), events.clone()),
            large_values: LargeValues::default(),
            local: LocalCopies::default(),
            dropped_copies: setup.dropped_copies,
            suspects: setup.suspects,
            names: setup.names,
            prefixes: setup.prefixes,
            refused_attachment: None,
            on_broadcast: Vec::new(),
            is_turn_requested: false,
            is_stopping: false,
            lane,
            node,
            store,
            clock,
            quotas,
            metrics,
            events,
            commands,
        }
    }

    pub(crate) fn now(&self) -> Millis {
        self.clock.now()
    }

    /// Handles a burst of commands and the timers that are due. Breaks if the lane is to stop.
    fn take_turn(
        &mut self,
        first: Option<Command>,
        commands: &mut mpsc::Receiver<Command>,
        began: Instant,
    ) -> ControlFlow<()> {
        self.is_turn_requested = false;
        self.node.set_clock(self.now(), platform::wall_clock_ms());
        tracing::trace!(target: "sync_daemon::lane", lane = self.lane, asked = first.is_some(), "a turn begins");
        let mut next = first;
        for left in (0..BURST).rev() {
            match next {
                Some(Command::Stop) => {
                    self.is_stopping = true;
                    return ControlFlow::Break(());
                }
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
        let (ids, mut cx) = self.id_tracker();
        ids.advance(now, &mut cx);
        self.finish_departures(now);
        self.connections.open_all_if_needed(now, &mut self.node);
        ControlFlow::Continue(())
    }

    /// When the next timer of any part is due.
    fn deadline(&self) -> Option<Millis> {
        let deadlines = [
            self.node.next_deadline(),
            self.outbox.flush_at(),
            self.lag.deadline(),
            self.store.follower().map(|follower| follower.deadline()),
            self.ids.deadline(),
            self.departures.deadline(),
            self.gathering.deadline(),
            self.large_values.deadline(),
        ];
        deadlines.into_iter().flatten().min()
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
                self.connections.add(now, &mut self.node, link, dialed, wire)
            }
            Command::LinkDown { link } => self.handle_departure(now, link),
            Command::Message { link, bytes, inflight, queued } => {
                self.handle_message(now, link, bytes, inflight, queued)
            }
            Command::Writable { link } => {
                if self.connections.wire(link).is_some() {
                    self.connections.mark_ready(link);
                }
            }
            Command::HasPending { link, reply } => {
                let _ = reply.send(self.connections.wire(link).is_some() && self.node.owes(link));
            }
            Command::Stop => {}
        }
    }

    /// Carries out the node's outputs. Returns the dropped copies if they must be saved before anything is sent.
    fn begin_flush(&mut self) -> Option<Arc<DroppedCopies>> {
        self.handle_outputs();
        let LaneStore::Embedded { has_unsaved_copy, .. } = &mut self.store else { return None };
        std::mem::take(has_unsaved_copy).then(|| Arc::clone(&self.dropped_copies))
    }

    /// Transmits on writable links, and completes the batch for the store.
    fn send(&mut self, haste: Haste) {
        self.transmit(haste);
        self.handle_outputs();
        self.lag.send_probes(&self.node);
        self.end_due_gatherings(self.now());
    }

    /// Follows the last delta of a batch. Returns whether the outbox is due to be saved too.
    fn finish_appending(&mut self) -> bool {
        self.flush_follower();
        self.outbox.flush_at().is_some_and(|at| at <= self.now())
    }

    /// Tells those who wait that the store has everything of this turn.
    fn finish_flush(&mut self) {
        self.batch.release_permits();
        self.local.answer_waiting();
        self.wake_waiters();
    }

    /// Sends `reply` as soon as `condition` holds.
    pub fn when(&mut self, doc: DocId, condition: Condition, reply: oneshot::Sender<()>) {
        if condition(self) {
            let _ = reply.send(());
        } else {
            self.waiters.add(doc, condition, reply);
        }
    }

    fn wake_waiters(&mut self) {
        // The conditions borrow the whole driver, so the waiters leave it while they are checked.
        let mut waiters = std::mem::take(&mut self.waiters);
        waiters.wake(self);
        self.waiters = waiters;
    }

    /// The last step of a lane, after the store has got everything.
    fn finish_stopping(&mut self) {
        if let Some(follower) = self.store.follower() {
            follower.close(&self.node);
        }
        if !self.has_store() && self.node.config().role == Role::Client && self.progress().undurable > 0 {
            let reason =
                "that no linked daemon has confirmed to be on its disk, and there is no data directory";
            _ = self.dropped_edits.set(reason.to_owned());
        }
        for link in self.connections.links() {
            self.close(link, CloseCode::Away, "the peer is shutting down");
        }
    }
}

#[cfg(all(test, not(feature = "simulation")))]
mod tests {
    use tokio::time::timeout;

    use sync_daemon_store::lanes::lane;

    use crate::engine::Settings;
    use crate::lane;
    use crate::testing::{daemon, daemon_in, start};

    use super::*;

    /// A lane must release the permits of messages once their content is with the store. This test sends more
    /// than the in-flight limit.
    #[tokio::test]
    async fn a_lane_releases_its_inflight_permits() {
        let dir = tempfile::tempdir().unwrap();
        let daemon = start(daemon_in(dir.path())).await;
        let peers = vec![daemon.listen("127.0.0.1:0").await];
        let other = start(Settings { peers, ..crate::testing::daemon() }).await;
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
            while daemon.lanes().room(number) < lane::MAX_INFLIGHT_BYTES {
                daemon.version(&note).await.unwrap();
            }
        };
        timeout(patience, released).await.expect("the lane keeps some permits");
    }

    /// An operation that took seconds in one document, such as a client's first upload of a large one, delayed an eighth of all
    /// documents.
    #[tokio::test]
    async fn offloaded_work_does_not_block_the_lane() {
        let peer = start(daemon()).await;
        let mut names = (0..).map(|n| format!("notes/{n}").parse::<DocId>().unwrap());
        let large = names.next().unwrap();
        let other = names.find(|name| lane(name) == lane(&large)).unwrap();
        let write = |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put("x", 1));
        peer.edit(&large, write).await.unwrap().into_value();
        let (end, ended) = std::sync::mpsc::channel::<()>();
        let id = large.clone();
        let begin = move |driver: &mut Driver, now| {
            let work = move |offloaded: &mut crdt::sync::Offloaded<AnyDoc>| {
                let _ = ended.recv();
                offloaded.edit(|doc| doc.as_doc_mut().map(|doc| doc.transact(0, |tx| tx.put("long", 1))));
            };
            driver.work_in(now, &id, true, work, oneshot::channel().0);
        };
        peer.with_doc(&large, begin).await.unwrap();
        peer.edit(&other, write).await.unwrap().into_value();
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
