//! [`Listeners`]: the backends that receive the stateless messages of clients through this daemon.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::sync::{DocId, Interest};
use serde::{Serialize, Serializer};
use sync_daemon_store::storage::shared::Subscription;
use tokio::time::Instant;

use super::notice::Connection;
use super::queue::{Backlog, Inbox, Outbox};

/// How long a message that nobody has received waits for a backend whose stream is reconnecting, and how many may wait.
const KEEP_MISSED: Duration = Duration::from_secs(10);
const MAX_MISSED: usize = 1_000;
const MAX_MISSED_BYTES: usize = 4 << 20;

/// A client's stateless message, as a backend gets it.
#[derive(Debug, Serialize)]
pub(crate) struct ClientMessage {
    /// The same for all listeners.
    id: String,
    /// The name of the room's document.
    #[serde(serialize_with = "as_text")]
    doc: DocId,
    connection: Connection,
    version: Option<String>,
    payload: String,
}

impl ClientMessage {
    pub(super) fn new(
        id: String,
        doc: &DocId,
        connection: Connection,
        version: Option<String>,
        payload: &str,
    ) -> Self {
        ClientMessage { id, doc: doc.name(), connection, version, payload: payload.to_owned() }
    }

    /// The length of the parts that a client can make long.
    fn size(&self) -> usize {
        self.payload.len() + self.doc.as_str().len() + self.connection.subject.as_ref().map_or(0, String::len)
    }
}

fn as_text<S: Serializer>(doc: &DocId, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(doc.as_str())
}

/// The rooms that a backend listens to, and the way to it.
type Entry = (Interest, Outbox<Arc<ClientMessage>>);

#[derive(Debug, Default)]
pub(super) struct Listeners(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    entries: Vec<Entry>,
    /// The messages that had no listener, with the times of their arrival, oldest first.
    missed: VecDeque<(Instant, Arc<ClientMessage>)>,
    missed_bytes: usize,
}

impl State {
    fn forget_old_messages(&mut self) {
        while let Some((arrival, message)) = self.missed.front() {
            let is_full = self.missed.len() > MAX_MISSED || self.missed_bytes > MAX_MISSED_BYTES;
            if !is_full && arrival.elapsed() < KEEP_MISSED {
                return;
            }
            self.missed_bytes -= message.size();
            self.missed.pop_front();
        }
    }

    fn hand_over_missed(&mut self, (rooms, outbox): &Entry) {
        for (arrival, message) in std::mem::take(&mut self.missed) {
            let size = message.size();
            if rooms.includes(&message.doc) && outbox.push(Arc::clone(&message), size) {
                self.missed_bytes -= size;
            } else {
                self.missed.push_back((arrival, message));
            }
        }
    }
}

impl Listeners {
    /// Locks the state, and removes the listeners that have left.
    fn present(&self) -> MutexGuard<'_, State> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        state.entries.retain(|(_, outbox)| !outbox.is_closed());
        state.forget_old_messages();
        state
    }

    /// `subscription` brings the messages of other members of a fleet.
    pub(super) fn add(
        &self,
        rooms: Interest,
        subscription: Option<Subscription>,
        wants_missed: bool,
    ) -> Listener {
        let (outbox, inbox) = Backlog::default().queue();
        let entry = (rooms, outbox);
        let mut state = self.present();
        if wants_missed {
            state.hand_over_missed(&entry);
        }
        state.entries.push(entry);
        Listener { inbox, _subscription: subscription }
    }

    /// Queues a message for the listeners to its room. One without room for it is removed, so that it learns of the gap.
    pub(super) fn deliver(&self, message: ClientMessage) {
        let message = Arc::new(message);
        let mut state = self.present();
        let mut has_listener = false;
        state.entries.retain(|(rooms, outbox)| {
            if !rooms.includes(&message.doc) {
                return true;
            }
            has_listener = true;
            outbox.push(Arc::clone(&message), message.size())
        });
        if !has_listener {
            state.missed_bytes += message.size();
            state.missed.push_back((Instant::now(), message));
            state.forget_old_messages();
        }
    }
}

/// One backend's messages.
pub(crate) struct Listener {
    inbox: Inbox<Arc<ClientMessage>>,
    _subscription: Option<Subscription>,
}

impl Listener {
    /// The next message, or `None` if the backend has fallen too far behind. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Arc<ClientMessage>> {
        self.inbox.next().await
    }
}
