//! [`Members`]: the connections to the Yjs rooms of this daemon.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::internal::sorted::SortedMap;
use crdt::sync::DocId;
use sync_daemon_engine::access::Granted;
use sync_daemon_store::platform;
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::watch;

use super::notice::{Connection, Recipients};
use super::queue::{Backlog, Inbox, Outbox};

/// A client that has a room open.
#[derive(Debug)]
pub(crate) struct Member {
    id: String,
    protocol: &'static str,
    granted: watch::Receiver<Granted>,
    /// `None` if its protocol has no stateless messages.
    outbox: Option<Outbox<Arc<str>>>,
}

impl Member {
    pub(crate) fn y_websocket(granted: Granted) -> Self {
        Member { id: new_id(), protocol: "y-websocket", granted: watch::channel(granted).1, outbox: None }
    }

    /// A member, and the payloads that backends send to it.
    pub(crate) fn hocuspocus(
        granted: watch::Receiver<Granted>,
        backlog: &Backlog,
    ) -> (Self, Inbox<Arc<str>>) {
        let (outbox, inbox) = backlog.queue();
        (Member { id: new_id(), protocol: "hocuspocus", granted, outbox: Some(outbox) }, inbox)
    }

    /// Whether its token still holds. A connection takes a moment to end after that.
    fn is_admitted(&self) -> bool {
        !self.granted.borrow().has_expired()
    }

    fn is_among(&self, recipients: &Recipients) -> bool {
        let granted = self.granted.borrow();
        recipients.includes(&self.id, granted.subject().map(|subject| &**subject))
    }

    fn describe(&self, doc: &DocId) -> Connection {
        let granted = self.granted.borrow();
        Connection {
            id: self.id.clone(),
            protocol: self.protocol.to_owned(),
            subject: granted.subject().map(ToString::to_string),
            read_only: !granted.writes(doc),
        }
    }
}

fn new_id() -> String {
    platform::new_identity().to_string()
}

/// The members of each room, by their ids.
type Rooms = SortedMap<DocId, SortedMap<String, Arc<Member>>>;

#[derive(Debug, Default)]
pub(super) struct Members(Mutex<Rooms>);

impl Members {
    fn rooms(&self) -> MutexGuard<'_, Rooms> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add(self: &Arc<Self>, doc: &DocId, member: Member) -> Membership {
        let member = Arc::new(member);
        self.rooms().entry(doc.clone()).or_default().insert(member.id.clone(), Arc::clone(&member));
        Membership { members: Arc::clone(self), doc: doc.clone(), member }
    }

    pub(super) fn connections(&self, doc: &DocId) -> Vec<Connection> {
        let rooms = self.rooms();
        let Some(room) = rooms.get(doc) else { return Vec::new() };
        room.values().filter(|member| member.is_admitted()).map(|member| member.describe(doc)).collect()
    }

    /// Queues a backend's message for those of its recipients that are here.
    pub(super) fn deliver(&self, doc: &DocId, recipients: &Recipients, payload: &str) {
        let rooms = self.rooms();
        let Some(room) = rooms.get(doc) else { return };
        let payload = Arc::<str>::from(payload);
        for member in room.values().filter(|member| member.is_among(recipients)) {
            let Some(outbox) = &member.outbox else { continue };
            if !outbox.push(Arc::clone(&payload), payload.len()) {
                warn_throttled!(%doc, "dropped a stateless message for a client that reads too slowly");
            }
        }
    }
}

/// Keeps a member in its room until it is dropped.
pub(crate) struct Membership {
    members: Arc<Members>,
    doc: DocId,
    member: Arc<Member>,
}

impl Membership {
    pub(crate) fn doc(&self) -> &DocId {
        &self.doc
    }

    /// The member as backends see it now.
    pub(crate) fn connection(&self) -> Connection {
        self.member.describe(&self.doc)
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        let mut rooms = self.members.rooms();
        let Some(room) = rooms.get_mut(&self.doc) else { return };
        room.remove(&self.member.id);
        if room.is_empty() {
            rooms.remove(&self.doc);
        }
    }
}
