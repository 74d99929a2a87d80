//! [`Departures`]: keeps the link of a client that has left until the lane has dealt with what the client sent.
//!
//! A message may wait for its document to be read from the store, or for the users of its ids to be found. The
//! node needs the link to check it afterwards.

use crdt::internal::sorted::SortedMap;
use crdt::sync::{LinkId, Millis};

use super::Node;
use super::membership::daemon_links;
use super::store::LaneStore;

/// The longest time that a link is kept. The client was sent no acknowledgement for what is dropped then.
const MAX_LINGER: Millis = 60_000;

/// The links whose connections have ended, and until when they are kept at most.
#[derive(Default)]
pub(super) struct Departures(SortedMap<LinkId, Millis>);

impl Departures {
    pub(super) fn deadline(&self) -> Option<Millis> {
        self.0.values().copied().min()
    }

    /// Keeps the link of an accepted connection that has ended, if that is necessary. Returns whether it is kept.
    pub(super) fn keep(&mut self, now: Millis, node: &Node, store: &LaneStore, link: LinkId) -> bool {
        // A daemon keeps what it has sent, and sends it again.
        let is_kept = has_unfinished_input(node, store, link) && !daemon_links(node).any(|id| id == link);
        if is_kept {
            self.0.insert(link, now.saturating_add(MAX_LINGER));
        }
        is_kept
    }

    /// Takes the links that need not be kept any longer.
    pub(super) fn take_finished(&mut self, now: Millis, node: &Node, store: &LaneStore) -> Vec<LinkId> {
        let over =
            self.0.iter().filter(|(link, at)| **at <= now || !has_unfinished_input(node, store, **link));
        let over = Vec::from_iter(over.map(|(link, _)| *link));
        for link in &over {
            self.0.remove(link);
        }
        over
    }
}

fn has_unfinished_input(node: &Node, store: &LaneStore, link: LinkId) -> bool {
    store.has_waiting_messages(link) || node.has_undecided_deltas(link)
}
