//! The driver's steps when a link delivers a message, transmits, or ends.

use bytes::Bytes;
use crdt::sync::{DocId, Input, LinkId, Millis};
use tokio::sync::OwnedSemaphorePermit;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::shared::Admission;
use super::silence::Verdict;
use super::{Driver, LaneStore, Node};
use crate::access::link::LinkAccess;
use crate::event::Event;
use crate::wire::Haste;

impl Driver {
    /// Passes a message to the node, unless it has to wait for a shared store.
    pub(super) fn handle_message(
        &mut self,
        now: Millis,
        link: LinkId,
        mut bytes: Bytes,
        inflight: OwnedSemaphorePermit,
        queued: OwnedSemaphorePermit,
    ) {
        self.connections.open(now, &mut self.node, link);
        if self.connections.count_message(link)
            && Node::mentions(&bytes).names.iter().any(|doc| self.is_lost(doc))
        {
            // The lane may have to stay silent. Its Hello would otherwise share a message with the digest.
            self.connections.transmit_now(now, &mut self.node, link);
        }
        if let LaneStore::Shared { follower, holds } = &mut self.store {
            let Some(access) = self.connections.access(link) else { return };
            bytes = match holds.admit(follower, self.node.config(), access, link, bytes, queued) {
                Admission::Now(bytes) => bytes,
                Admission::Later => return,
                Admission::TooManyDocuments => {
                    return self.send_away(link, "the link has used too many documents; connect again");
                }
            };
        } else {
            // The connection reads on while the node handles this message.
            drop(queued);
        }
        self.batch.hold_permit(inflight);
        self.node.handle(now, Input::Frame { link, bytes: bytes.into() });
    }

    /// Gives a link more permissions.
    pub(crate) fn widen(&mut self, link: LinkId, access: LinkAccess) {
        self.connections.widen(&mut self.node, link, access);
    }

    /// Transmits on the links that are ready and need not stay silent.
    pub(super) fn transmit(&mut self, haste: Haste) {
        let now = self.now();
        self.silences.links().for_each(|link| self.connections.mark_ready(link));
        for link in self.connections.ready() {
            let is_lost = |doc: &DocId| self.store.is_lost(&self.node, doc);
            let awaits_digest =
                || self.connections.has_only_greeted(link) || self.store.has_waiting_messages(link);
            match self.silences.review(&self.node, link, is_lost, awaits_digest) {
                Verdict::Send => {}
                Verdict::StaySilent => self.connections.mute(link),
                Verdict::Reconnect => self.send_away(link, "a damaged document has changed; connect again"),
            }
        }
        let probe = |node: &Node, link| self.lag.probe_with_message(now, node, link);
        self.connections.transmit(now, &mut self.node, haste, probe);
    }

    /// Handles the end of a connection.
    pub(super) fn handle_departure(&mut self, now: Millis, link: LinkId) {
        let is_accepted = self.connections.dialed(link) == Some(false);
        if !(is_accepted && self.departures.keep(now, &self.node, &self.store, link)) {
            self.end_link(now, link);
        }
    }

    /// Ends the links that need not be kept any longer.
    pub(super) fn finish_departures(&mut self, now: Millis) {
        for link in self.departures.take_finished(now, &self.node, &self.store) {
            self.end_link(now, link);
        }
    }

    fn end_link(&mut self, now: Millis, link: LinkId) {
        self.node.handle(now, Input::LinkDown { link });
        self.remove_link(link);
    }

    /// Ends a link, and asks its peer to connect again.
    pub(super) fn send_away(&mut self, link: LinkId, reason: &str) {
        self.node.handle(self.now(), Input::LinkDown { link });
        self.close(link, CloseCode::Again, reason);
    }

    /// Closes a connection without telling the node.
    pub(super) fn close(&mut self, link: LinkId, code: CloseCode, reason: &str) {
        if let Some(wire) = self.connections.wire(link) {
            wire.close(code, reason);
        }
        self.remove_link(link);
    }

    fn remove_link(&mut self, link: LinkId) {
        let now = self.now();
        self.silences.remove(link);
        self.lag.remove_link(now, link);
        if let LaneStore::Shared { follower, holds } = &mut self.store {
            holds.release(now, follower, link);
        }
        self.waiters.mark_all_changed();
        if self.connections.remove(link) {
            self.emit(Event::Disconnected { link });
        }
    }
}
