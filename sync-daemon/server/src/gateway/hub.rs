//! [`Hub`]: connects the app's backend with the clients of Yjs rooms, at whichever daemon each of them is.
//!
//! It carries the stateless messages of Hocuspocus in both directions, and finds out who is connected to a room. Each of these is
//! a [`Notice`] in a [`Broadcast`], which the links of a mesh and the bus of a fleet take to the other daemons. Nothing is stored.

mod listeners;
mod members;
mod notice;
mod queue;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::ReplicaId;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{Broadcast, DocId, Interest, MAX_BROADCAST_BYTES};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::{Command, Driver};
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use sync_daemon_store::storage::shared::Topic;
use sync_daemon_store::version_token::VersionToken;
use tokio::sync::mpsc;

pub(crate) use listeners::Listener;
use listeners::{ClientMessage, Listeners};
use members::Members;
pub(crate) use members::{Member, Membership};
pub(crate) use notice::Recipients;
use notice::{Connection, Notice};
pub(crate) use queue::{Backlog, Inbox};

/// The longest stateless message, in bytes. The rest of a broadcast is for its sender or its recipients.
const MAX_PAYLOAD: usize = MAX_BROADCAST_BYTES - (12 << 10);
/// How many connections one answer to a roll call lists, so that it fits into a broadcast even with long subjects.
const CONNECTIONS_PER_ANSWER: usize = 50;

/// Where the answers to each roll call of this daemon go.
type RollCalls = SortedMap<(DocId, u64), mpsc::UnboundedSender<Vec<Connection>>>;

/// The connections to this daemon's rooms, and the backends that listen here.
#[derive(Debug)]
pub(crate) struct Hub {
    documents: Documents,
    tasks: Tasks,
    /// The author of this hub's broadcasts, and how many it has made.
    author: ReplicaId,
    sent: AtomicU64,
    members: Arc<Members>,
    listeners: Listeners,
    roll_calls: Mutex<RollCalls>,
}

/// Why a message was not sent.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    #[error("the payload has {0} bytes; the limit is {MAX_PAYLOAD}")]
    LongPayload(usize),
    #[error(
        "the payload and the names of its sender or recipients exceed {MAX_BROADCAST_BYTES} bytes together"
    )]
    LongNames,
    #[error("the other members of the fleet cannot be reached, because the bus is down")]
    NoBus,
    #[error(transparent)]
    Peer(#[from] PeerError),
}

impl Hub {
    pub(crate) fn start(documents: Documents, tasks: Tasks) -> Arc<Self> {
        let hub = Arc::new(Hub {
            documents,
            tasks,
            author: platform::new_identity(),
            sent: AtomicU64::new(0),
            members: Arc::default(),
            listeners: Listeners::default(),
            roll_calls: Mutex::default(),
        });
        hub.tasks.spawn(Arc::clone(&hub).subscribe());
        hub
    }

    /// Lists a connection in a room until the result is dropped.
    pub(crate) fn join(&self, doc: &DocId, member: Member) -> Membership {
        self.members.add(doc, member)
    }

    /// Receives what clients send in these rooms from now on. All their names start with `prefix`.
    /// With `wants_missed`, that includes the latest messages which no listener here has received.
    pub(crate) async fn listen(&self, prefix: &str, rooms: Interest, wants_missed: bool) -> Listener {
        let mut subscription = None;
        if let Some(store) = self.documents.store().shared() {
            // Following the rooms instead would read all of them from the database.
            let (channel, begun) = store.subscribe(&Topic::Prefix(prefix.to_owned()));
            begun.await;
            subscription = Some(channel);
        }
        self.listeners.add(rooms, subscription, wants_missed)
    }

    /// Sends a backend's message to the Hocuspocus clients of a room.
    pub(crate) async fn send_to_clients(
        self: &Arc<Self>,
        doc: &DocId,
        recipients: Recipients,
        payload: &str,
    ) -> Result<(), SendError> {
        self.check_bus()?;
        self.publish(doc, &Notice::ToClients(recipients), payload).await
    }

    /// Sends a client's message to the backends that listen to its room.
    pub(crate) async fn send_to_backends(
        self: &Arc<Self>,
        doc: &DocId,
        sender: Connection,
        payload: &str,
    ) -> Result<(), SendError> {
        let version = self.documents.version(doc).await?;
        let version = (!version.is_empty()).then(|| VersionToken::short(version).to_string());
        self.publish(doc, &Notice::FromClient { sender, version }, payload).await
    }

    /// The connections to a room: those here, and those that other daemons report within `wait`.
    pub(crate) async fn connections(
        self: &Arc<Self>,
        doc: &DocId,
        wait: Duration,
    ) -> Result<Vec<Connection>, SendError> {
        self.check_bus()?;
        // In a fleet, this also makes the lane follow the room, so that it hears the answers.
        let has_daemons = self.documents.with(doc, |driver, _| driver.has_daemons()).await?;
        let mut all = Vec::new();
        if has_daemons || self.documents.store().shared().is_some() {
            all = self.call_roll(doc, wait).await?;
        }
        all.extend(self.members.connections(doc));
        all.sort();
        Ok(all)
    }

    /// Without the bus, a backend would take the silence of the other members for an empty room.
    fn check_bus(&self) -> Result<(), SendError> {
        let status = self.documents.store().shared().and_then(|store| store.bus_status());
        if status.is_some_and(|status| status.outage.is_some()) { Err(SendError::NoBus) } else { Ok(()) }
    }

    /// Asks the other daemons for their connections to a room. Only those that have some answer, so this takes all of `wait`.
    async fn call_roll(self: &Arc<Self>, doc: &DocId, wait: Duration) -> Result<Vec<Connection>, SendError> {
        let call = fastrand::u64(..);
        let (sender, mut answers) = mpsc::unbounded_channel();
        self.roll_calls().retain(|_, earlier| !earlier.is_closed());
        self.roll_calls().insert((doc.clone(), call), sender);
        self.publish(doc, &Notice::RollCall(call), "").await?;
        tokio::time::sleep(wait).await;
        Ok(std::iter::from_fn(|| answers.try_recv().ok()).flatten().collect())
    }

    fn roll_calls(&self) -> MutexGuard<'_, RollCalls> {
        self.roll_calls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Passes a notice to every daemon, including this one.
    async fn publish(self: &Arc<Self>, doc: &DocId, notice: &Notice, payload: &str) -> Result<(), SendError> {
        if payload.len() > MAX_PAYLOAD {
            return Err(SendError::LongPayload(payload.len()));
        }
        let data = notice.encode(payload);
        if data.len() > MAX_BROADCAST_BYTES {
            return Err(SendError::LongNames);
        }
        let (hub, id) = (Arc::clone(self), doc.clone());
        let publish = move |driver: &mut Driver, _| {
            // The number is drawn in the lane, because daemons ignore a broadcast that comes after a later one.
            let number = hub.sent.fetch_add(1, Ordering::Relaxed) + 1;
            let broadcast = Broadcast::new(id, hub.author, number, data);
            driver.broadcast(&broadcast);
            hub.receive(&broadcast);
        };
        Ok(self.documents.with_lane_of(doc, publish).await?)
    }

    /// Handles a broadcast of any daemon. This runs in a lane, and so never waits.
    fn receive(self: &Arc<Self>, broadcast: &Broadcast) {
        let Broadcast { doc, author, number, data, .. } = broadcast;
        let Some((notice, payload)) = Notice::decode(data) else { return };
        match notice {
            Notice::ToClients(recipients) => self.members.deliver(doc, &recipients, payload),
            Notice::FromClient { sender, version } => {
                let id = format!("{author}:{number}");
                self.listeners.deliver(ClientMessage::new(id, doc, sender, version, payload));
            }
            Notice::RollCall(_) if *author == self.author => {}
            Notice::RollCall(call) => self.answer_roll_call(doc, call),
            Notice::Here { call, connections } => {
                if let Some(answers) = self.roll_calls().get(&(doc.clone(), call)) {
                    let _ = answers.send(connections); // fails if the answer is too late
                }
            }
        }
    }

    fn answer_roll_call(self: &Arc<Self>, doc: &DocId, call: u64) {
        let connections = self.members.connections(doc);
        if connections.is_empty() {
            return;
        }
        let (hub, doc) = (Arc::clone(self), doc.clone());
        self.tasks.spawn(async move {
            for part in connections.chunks(CONNECTIONS_PER_ANSWER) {
                let answer = Notice::Here { call, connections: part.to_vec() };
                if let Err(error) = hub.publish(&doc, &answer, "").await {
                    tracing::debug!(%doc, %error, "cannot tell another daemon who is connected to a room");
                }
            }
        });
    }

    /// Starts to receive the broadcasts of other daemons.
    async fn subscribe(self: Arc<Self>) {
        for lane in self.documents.lanes().all() {
            // The hub has a handle of the lanes, so they must not keep it alive.
            let hub = Arc::downgrade(&self);
            let receive = Box::new(move |broadcast: Broadcast| {
                if let Some(hub) = hub.upgrade() {
                    hub.receive(&broadcast);
                }
            });
            let subscribe = move |driver: &mut Driver, _| driver.on_broadcast.push(receive);
            let _ = lane.send(Command::Run(Box::new(subscribe))).await; // fails only if the peer has stopped
        }
    }
}
