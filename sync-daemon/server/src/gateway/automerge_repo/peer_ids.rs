//! [`PeerIds`]: keeps a client from sending ephemeral messages under the peer id of another subject.
//!
//! A peer id belongs to the oldest connection here that has joined with it. Other daemons learn of that through
//! a presence, which lasts while the client keeps sending messages.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::ReplicaId;
use crdt::automerge::repo::Ephemeral;
use crdt::internal::sorted::SortedMap;
use crdt::sync::Millis;
use sync_daemon_engine::authors::{Identity, report_refusal};
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_store::platform;

/// How often the presence that reserves a peer id is renewed, in milliseconds.
const RENEW_EVERY: Millis = 5_000;

/// The subjects of the connections that have joined with each peer id, oldest first.
#[derive(Debug, Default)]
pub(super) struct PeerIds(Mutex<SortedMap<String, Vec<Arc<str>>>>);

impl PeerIds {
    fn all(&self) -> MutexGuard<'_, SortedMap<String, Vec<Arc<str>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn join(&self, id: &str, subject: &Arc<str>) {
        self.all().entry(id.to_owned()).or_default().push(Arc::clone(subject));
    }

    pub(super) fn leave(&self, id: &str, subject: &Arc<str>) {
        let mut all = self.all();
        let Some(subjects) = all.get_mut(id) else { return };
        if let Some(last) = subjects.iter().rposition(|other| other == subject) {
            subjects.remove(last);
        }
        if subjects.is_empty() {
            all.remove(id);
        }
    }

    /// Whether a client may send this message. A refusal is reported.
    pub(super) fn admit(&self, driver: &Driver, message: &Ephemeral, identity: &Identity) -> bool {
        let Some(sender) = identity.sender(&driver.node, &message.doc).filter(|_| !identity.may_relay) else {
            return true;
        };
        let (joined, id) =
            (self.all().get(&message.author).and_then(|all| all.first().cloned()), replica_of(message));
        let is_allowed = (joined.is_none() || joined == identity.subject)
            && driver.node.may_be_present(&message.doc, id, &sender);
        if !is_allowed {
            report_refusal(&driver.metrics, &message.doc, id, identity.subject.as_deref());
        }
        is_allowed
    }
}

/// Reserves the peer id of a message for a subject, in the message's document and on all daemons.
pub(super) fn reserve(driver: &mut Driver, now: Millis, message: &Ephemeral, subject: Arc<str>) {
    let clock = platform::wall_clock_ms() / RENEW_EVERY;
    driver.node.set_presence_as(
        now,
        &message.doc,
        replica_of(message),
        clock,
        Some(Vec::new()),
        Some(subject),
    );
}

/// The id that stands for the author of a message in all of its sessions.
fn replica_of(message: &Ephemeral) -> ReplicaId {
    let (doc, author) = (message.doc.clone(), message.author.clone());
    Ephemeral { doc, author, session: "\0".to_owned(), count: 0, data: Vec::new() }.replica()
}
