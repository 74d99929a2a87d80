//! The driver's part in changing the dialed peers, and in handing edits to daemons before a shutdown.

use std::sync::Arc;

use crdt::sync::{LinkId, Role};

use super::Driver;
use crate::net::conn::Wire;

impl Driver {
    /// Sets the number of dialed peers, on which write concerns depend.
    pub(crate) fn set_configured_peers(&mut self, count: usize) {
        self.configured_peers = count;
        self.waiters.mark_all_changed();
    }

    fn daemon_links(&self) -> impl Iterator<Item = LinkId> {
        self.node.links().filter(|(_, peer, _)| peer.role == Role::Daemon).map(|(link, ..)| link)
    }

    /// The connections to daemons.
    pub(crate) fn daemon_wires(&self) -> Vec<Arc<Wire>> {
        let connections = self.daemon_links().filter_map(|link| self.connections.get(&link));
        connections.map(|connection| Arc::clone(&connection.wire)).collect()
    }

    /// Whether the lane has something to send to a daemon, and how many events the daemons are not known to have.
    pub(crate) fn owed_to_daemons(&self) -> (bool, u64) {
        let is_sending = self.daemon_links().any(|link| self.node.owes(link));
        (is_sending, self.daemon_links().map(|link| self.node.behind(link)).sum())
    }
}
