//! Keeps the link of a client that has left until the lane has dealt with what the client sent.
//!
//! A message may wait for its document to be read from the store, or for the users of its ids to be found. The
//! node needs the link to check it afterwards.

use crdt::sync::{Input, LinkId, Millis, Role};

use super::Driver;

/// The longest time that a link is kept. The client was sent no acknowledgement for what is dropped then.
const MAX_LINGER: Millis = 60_000;

impl Driver {
    /// Handles the end of a connection.
    pub(super) fn handle_departure(&mut self, now: Millis, link: LinkId) {
        let is_accepted = self.connections.get(&link).is_some_and(|connection| !connection.dialed);
        // A daemon keeps what it has sent, and sends it again.
        let is_daemon = || self.node.links().any(|(id, peer, _)| id == link && peer.role == Role::Daemon);
        if is_accepted && self.has_unfinished_input(link) && !is_daemon() {
            self.departed.insert(link, now.saturating_add(MAX_LINGER));
        } else {
            self.end_link(now, link);
        }
    }

    /// Ends the links that need not be kept any longer.
    pub(super) fn finish_departures(&mut self, now: Millis) {
        let over =
            self.departed.iter().filter(|(link, at)| **at <= now || !self.has_unfinished_input(**link));
        for link in Vec::from_iter(over.map(|(link, _)| *link)) {
            self.departed.remove(&link);
            self.end_link(now, link);
        }
    }

    fn has_unfinished_input(&self, link: LinkId) -> bool {
        self.has_waiting_messages(link) || self.node.has_undecided_deltas(link)
    }

    fn end_link(&mut self, now: Millis, link: LinkId) {
        self.node.handle(now, Input::LinkDown { link });
        self.remove_link(link);
    }
}
