//! [`Connections`]: the sockets that a lane can use, and which of them have something to send.

use std::sync::Arc;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{Access, DocId, Input, LinkId, Millis, PeerInfo, Role};

use super::Node;
use crate::access::link::LinkAccess;
use crate::quota::{Exceeded, Quotas};
use crate::wire::throttle::Pace;
use crate::wire::{Haste, Wire};

/// A lane's view of a connection.
struct Connection {
    wire: Arc<Wire>,
    access: LinkAccess,
    /// Whether this side opened it.
    dialed: bool,
    /// The name of the other peer, once it has introduced itself in this lane.
    name: Option<String>,
    /// How many messages it has sent in this lane.
    messages: u8,
}

/// The connections of one lane.
pub(super) struct Connections {
    lane: usize,
    quotas: Quotas,
    all: SortedMap<LinkId, Connection>,
    /// Connections that this lane has not started to use.
    unopened: SortedSet<LinkId>,
    /// Links that have something to send.
    ready: SortedSet<LinkId>,
    /// A buffer for messages to a socket, reused.
    scratch: Vec<u8>,
}

impl Connections {
    pub(super) fn new(lane: usize, quotas: Quotas) -> Self {
        Connections {
            lane,
            quotas,
            all: SortedMap::new(),
            unopened: SortedSet::new(),
            ready: SortedSet::new(),
            scratch: Vec::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn links(&self) -> Vec<LinkId> {
        self.all.keys().copied().collect()
    }

    pub(super) fn wire(&self, link: LinkId) -> Option<&Arc<Wire>> {
        self.all.get(&link).map(|connection| &connection.wire)
    }

    /// What the peer may read and write in this lane.
    pub(super) fn access(&self, link: LinkId) -> Option<&Access> {
        self.all.get(&link).map(|connection| connection.access.access())
    }

    pub(super) fn widen(&mut self, node: &mut Node, link: LinkId, access: LinkAccess) {
        if let Some(connection) = self.all.get_mut(&link) {
            access.widen(node, link);
            connection.access = access;
        }
    }

    /// Whether this side has opened a connection; `None` if it is gone.
    pub(super) fn dialed(&self, link: LinkId) -> Option<bool> {
        self.all.get(&link).map(|connection| connection.dialed)
    }

    /// Adds a connection. The node hears of one that this peer has dialed only when it needs a link.
    pub(super) fn add(&mut self, now: Millis, node: &mut Node, link: LinkId, dialed: bool, wire: Arc<Wire>) {
        let access = LinkAccess::at_start(wire.granted());
        self.all.insert(link, Connection { wire, access, dialed, name: None, messages: 0 });
        self.unopened.insert(link);
        if !dialed {
            self.open(now, node, link);
        }
    }

    /// Starts to use a connection in this lane, if it has not yet.
    pub(super) fn open(&mut self, now: Millis, node: &mut Node, link: LinkId) {
        if !self.unopened.remove(&link) {
            return;
        }
        let Some(Connection { wire, access, dialed, .. }) = self.all.get(&link) else { return };
        node.handle(now, Input::LinkUp { link, dialed: *dialed });
        access.limit(node, link);
        if let Some(subject) = wire.subject() {
            node.identify(link, Arc::clone(subject));
        }
        if !dialed || node.config().role == Role::Daemon {
            node.set_gate(link, wire.allowance(&self.quotas));
        }
    }

    /// Starts to use all connections once this lane has something to send or request.
    pub(super) fn open_all_if_needed(&mut self, now: Millis, node: &mut Node) {
        if !self.unopened.is_empty() && node.needs_link() {
            for link in self.unopened.clone() {
                self.open(now, node, link);
            }
        }
    }

    /// Counts a message that has arrived. Returns whether it is the first, which has the Hello.
    pub(super) fn count_message(&mut self, link: LinkId) -> bool {
        let Some(connection) = self.all.get_mut(&link) else { return false };
        connection.messages = connection.messages.saturating_add(1);
        connection.messages == 1
    }

    /// Whether a connection has sent nothing after its Hello yet.
    pub(super) fn has_only_greeted(&self, link: LinkId) -> bool {
        self.all.get(&link).is_some_and(|connection| connection.messages <= 1)
    }

    /// Takes a peer's introduction, and counts a client's connection for its subject and for the prefixes that it
    /// subscribes to. Returns whether this lane is the first to learn who the peer is.
    pub(super) fn identify(&mut self, node: &Node, link: LinkId, peer: &PeerInfo) -> Result<bool, Exceeded> {
        let Some(Connection { wire, dialed, name, .. }) = self.all.get_mut(&link) else { return Ok(false) };
        *name = Some(peer.name.clone());
        if peer.role == Role::Client && !*dialed {
            let allowance = wire.allowance(&self.quotas);
            allowance.enter(wire.subject(), None)?;
            if let Some(interest) = node.peer_writable(link) {
                let prefixes = interest.prefixes.iter().map(String::as_str);
                for wanted in prefixes.chain(interest.names.iter().map(DocId::as_str)) {
                    allowance.enter(wire.subject(), Some(wanted))?;
                }
            }
        }
        if peer.role == Role::Daemon {
            wire.set_daemon(peer);
        }
        Ok(wire.mark_identified())
    }

    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    pub(super) fn ready(&self) -> Vec<LinkId> {
        self.ready.iter().copied().collect()
    }

    pub(super) fn mark_ready(&mut self, link: LinkId) {
        self.ready.insert(link);
    }

    /// Keeps a link from transmitting until it is marked as ready again.
    pub(super) fn mute(&mut self, link: LinkId) {
        self.ready.remove(&link);
    }

    /// Sends one message on each link that has pending work and a writable socket. `before_sending` can add to its packet.
    pub(super) fn transmit(
        &mut self,
        now: Millis,
        node: &mut Node,
        haste: Haste,
        mut before_sending: impl FnMut(&Node, LinkId),
    ) {
        for link in std::mem::take(&mut self.ready) {
            let wire = self.all.get(&link).map(|connection| &connection.wire);
            let Some(wire) = wire.filter(|wire| wire.has_room(self.lane)) else { continue };
            let (pace, fragment_bytes) = wire.throttle().pace();
            node.set_fragment_size(link, fragment_bytes);
            let message = match pace {
                Pace::Nothing => None,
                _ => node.poll_transmit_parts(now, link, pace == Pace::Urgent, wire.needs_parts()),
            };
            if let Some((message, parts)) = &message {
                before_sending(node, link);
                wire.send(self.lane, message, parts, pace, haste, &mut self.scratch);
            }
            // If more is pending, the link gets another turn after the others, when its socket is writable again, or
            // when its window and its bandwidth limit allow it.
            if node.owes(link) && wire.has_room(self.lane) {
                if pace == Pace::Anything || message.is_some() {
                    self.ready.insert(link);
                } else {
                    wire.throttle().wake_when_paid(self.lane);
                }
            }
        }
    }

    /// Sends the next message of a link at once, even if its socket is busy.
    pub(super) fn transmit_now(&mut self, now: Millis, node: &mut Node, link: LinkId) {
        if let Some(Connection { wire, .. }) = self.all.get(&link)
            && let Some((message, parts)) = node.poll_transmit_parts(now, link, false, wire.needs_parts())
        {
            wire.send(self.lane, &message, &parts, Pace::Urgent, Haste::Prompt, &mut self.scratch);
        }
    }

    /// Forgets a connection. Returns whether this lane is the one to announce its end.
    pub(super) fn remove(&mut self, link: LinkId) -> bool {
        self.ready.remove(&link);
        self.unopened.remove(&link);
        let Some(Connection { wire, name, .. }) = self.all.remove(&link) else { return false };
        let is_news = wire.mark_disconnected();
        if is_news {
            tracing::info!(link = link.0, peer = name.map(tracing::field::display), "disconnected");
        }
        is_news
    }
}
