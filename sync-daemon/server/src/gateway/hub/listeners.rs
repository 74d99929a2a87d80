//! [`Listeners`]: the backends that receive the stateless messages of clients through this daemon.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::sync::{DocId, Interest};
use serde::{Serialize, Serializer};
use sync_daemon_store::internal::storage::shared::Subscription;

use super::notice::Connection;
use super::queue::{Backlog, Inbox, Outbox};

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
pub(super) struct Listeners(Mutex<Vec<Entry>>);

impl Listeners {
    /// The listeners that have not left.
    fn present(&self) -> MutexGuard<'_, Vec<Entry>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|(_, outbox)| !outbox.is_closed());
        all
    }

    /// `subscription` brings the messages of other members of a fleet.
    pub(super) fn add(&self, rooms: Interest, subscription: Option<Subscription>) -> Listener {
        let (outbox, inbox) = Backlog::default().queue();
        self.present().push((rooms, outbox));
        Listener { inbox, _subscription: subscription }
    }

    /// Queues a message for the listeners to its room. One without room for it is removed, so that it learns of the gap.
    pub(super) fn deliver(&self, message: ClientMessage) {
        let message = Arc::new(message);
        self.present().retain(|(rooms, outbox)| {
            if !rooms.includes(&message.doc) {
                return true;
            }
            outbox.push(Arc::clone(&message), message.size())
        });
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
