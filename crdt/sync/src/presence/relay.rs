//! Presence between nodes that have no link, but share a store and a message bus.

use std::sync::Arc;

use crdt_core::ReplicaId;

use crate::io::Outputs;
use crate::link::Links;
use crate::link::presence::{Key, MAX_PRESENCES};
use crate::presence::{Presences, Update, fits};
use crate::{Config, DocId, Interest, Millis};

/// One replica's presence, on its way from one node to others.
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

    pub(crate) fn start_relaying(&mut self) {
        self.to_relay.get_or_insert_default();
    }

    pub(crate) fn next_to_relay(&mut self, now: Millis, ttl: Millis) -> Option<RelayedPresence> {
        loop {
            let key = self.to_relay.as_mut()?.pop_first()?;
            let Some(state) = self.states.get(&key) else { continue };
            return Some(RelayedPresence {
                clock: state.clock,
                age: state.age(now, ttl),
                value: state.value.clone(),
                subject: self.holder(&key.0, key.1).cloned(),
                doc: key.0,
                replica: key.1,
            });
        }
    }

    pub(crate) fn relay_again(&mut self, docs: &Interest) {
        let by_name = docs.names.iter().flat_map(|doc| self.within(doc));
        let by_prefix = docs.prefixes.iter().flat_map(|prefix| {
            self.states.iter().filter(move |((doc, _), _)| doc.as_str().starts_with(prefix))
        });
        for key in Vec::from_iter(by_name.chain(by_prefix).map(|(key, _)| key.clone())) {
            self.queue_relay(&key);
        }
    }

    /// Publishes a presence from another node, without relaying it back.
    pub(crate) fn handle_relayed(
        &mut self,
        now: Millis,
        presence: RelayedPresence,
        links: &mut Links,
        config: &Config,
        outputs: &mut Outputs,
    ) {
        let RelayedPresence { doc, replica, clock, age, value, subject } = presence;
        let ttl = config.presence_ttl.saturating_sub(age);
        if fits(value.as_deref()) && ttl > 0 && replica != config.id {
            let update = Update::new(now, (doc, replica), clock, value, ttl).held_by(subject);
            let to_relay = self.to_relay.take();
            self.publish(now, update, links, config, outputs);
            self.to_relay = to_relay;
        }
    }
}
