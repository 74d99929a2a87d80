//! Presence between nodes that have no link, but share a store and a message bus.

use std::sync::Arc;

use crdt_core::ReplicaId;

use super::{Key, MAX_PRESENCES, PresenceState, Presences};
use crate::node::Node;
use crate::{DocId, Document, Interest, MAX_PRESENCE_BYTES, Millis};

/// One replica's presence, on its way from one node to others.
///
/// ```
/// # use crdt::doc::AnyDoc;
/// # use crdt::sync::{Config, DocId, Kind, Node, Role};
/// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
/// # let note: DocId = "notes/a".parse()?;
/// # let new_node = |id| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(id), "n", Role::Daemon), 1);
/// # let mut node = new_node(1);
/// let mut other = new_node(2);
/// node.relay_presence();
/// node.set_presence(0, &note, Some(b"here".to_vec()));
/// let presence: crdt::sync::RelayedPresence = node.poll_presence(0).unwrap();
/// other.apply_relayed_presence(0, presence);
/// assert_eq!(other.presence(&note), node.presence(&note));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RelayedPresence {
    /// The document.
    pub doc: DocId,
    /// Whose presence it is.
    pub replica: ReplicaId,
    /// Grows with each change and renewal.
    pub clock: u64,
    /// How long ago its owner sent it.
    pub age: Millis,
    /// `None` if the presence has ended.
    pub value: Option<Vec<u8>>,
    /// The subject for whom the replica id is reserved.
    pub subject: Option<Arc<str>>,
}

impl Presences {
    pub(super) fn queue_relay(&mut self, key: &Key) {
        if let Some(keys) = self.to_relay.as_mut().filter(|keys| keys.len() < MAX_PRESENCES) {
            keys.insert(key.clone());
        }
    }
}

impl<D: Document> Node<D> {
    /// From now on, keeps every change and renewal of presence for [`poll_presence`](Self::poll_presence).
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let new_node = |id| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(id), "n", Role::Daemon), 1);
    /// # let mut node = new_node(1);
    /// node.relay_presence();
    /// assert_eq!(node.poll_presence(0), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn relay_presence(&mut self) {
        self.presences.to_relay.get_or_insert_default();
    }

    /// The next presence to pass to the other nodes. Of several changes to one presence, only the last is returned.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let new_node = |id| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(id), "n", Role::Daemon), 1);
    /// # let mut node = new_node(1);
    /// node.relay_presence();
    /// node.set_presence(0, &note, Some(vec![1]));
    /// node.set_presence(0, &note, Some(vec![2]));
    /// assert_eq!(node.poll_presence(0).unwrap().value, Some(vec![2]));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn poll_presence(&mut self, now: Millis) -> Option<RelayedPresence> {
        loop {
            let key = self.presences.to_relay.as_mut()?.pop_first()?;
            let Some(state) = self.presences.get(&key) else { continue };
            return Some(RelayedPresence {
                clock: state.clock,
                age: state.age(now, self.config.presence_ttl),
                value: state.value.clone(),
                subject: self.presences.holder(&key.0, key.1).cloned(),
                doc: key.0,
                replica: key.1,
            });
        }
    }

    /// Relays all presence in these documents again, for a node that has just begun to listen.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let new_node = |id| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(id), "n", Role::Daemon), 1);
    /// # let mut node = new_node(1);
    /// node.set_presence(0, &note, Some(vec![1]));
    /// node.relay_presence();
    /// node.relay_presence_again(&crdt::sync::Interest::one(note));
    /// assert!(node.poll_presence(0).is_some());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn relay_presence_again(&mut self, docs: &Interest) {
        let by_name = docs.names.iter().flat_map(|doc| self.presences.within(doc));
        let by_prefix = docs.prefixes.iter().flat_map(|prefix| {
            self.presences.iter().filter(move |((doc, _), _)| doc.as_str().starts_with(prefix))
        });
        for key in Vec::from_iter(by_name.chain(by_prefix).map(|(key, _)| key.clone())) {
            self.presences.queue_relay(&key);
        }
    }

    /// Records a presence from another node, and passes it to this node's peers. It is not relayed back.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let new_node = |id| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(id), "n", Role::Daemon), 1);
    /// # let mut node = new_node(1);
    /// let mut other = new_node(2);
    /// node.relay_presence();
    /// other.relay_presence();
    /// node.set_presence(0, &note, Some(vec![1]));
    /// other.apply_relayed_presence(0, node.poll_presence(0).unwrap());
    /// assert_eq!(other.poll_presence(0), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn apply_relayed_presence(&mut self, now: Millis, presence: RelayedPresence) {
        let RelayedPresence { doc, replica, clock, age, value, subject } = presence;
        let ttl = self.config.presence_ttl.saturating_sub(age);
        let fits = value.as_ref().is_none_or(|value| value.len() <= MAX_PRESENCE_BYTES);
        if fits && ttl > 0 && replica != self.config.id {
            let to_relay = self.presences.to_relay.take();
            self.apply_presence(
                now,
                (doc, replica),
                PresenceState::new(now, clock, value, ttl),
                subject,
                None,
            );
            self.presences.to_relay = to_relay;
            self.mark_links_dirty();
        }
    }
}
