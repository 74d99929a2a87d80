//! [`Sockets`]: the open connections of a peer, so that it can close them when it stops.

use std::sync::Arc;
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::clients::Clients;
use super::{Refusal, Wire};

/// The open WebSocket connections of a peer, of every protocol. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Sockets {
    open: watch::Sender<Open>,
    clients: Clients,
}

#[derive(Debug, Default)]
struct Open {
    /// By the address of the wire.
    wires: SortedMap<usize, Arc<Wire>>,
    /// Whether the peer is stopping, so that new connections are closed at once.
    is_closed: bool,
    /// Whether the peer will stop soon, and wants no new clients.
    is_leaving: bool,
}

/// Counts a connection as open until it is dropped.
#[derive(Debug)]
pub struct Registration {
    sockets: Sockets,
    key: usize,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.sockets.open.send_modify(|open| drop(open.wires.remove(&self.key)));
    }
}

fn key(wire: &Arc<Wire>) -> usize {
    Arc::as_ptr(wire).addr()
}

fn say_goodbye(wire: &Wire) {
    wire.leave(CloseCode::Away, Refusal::stopping().reason());
}

impl Sockets {
    /// The connections that this peer has accepted.
    pub fn clients(&self) -> &Clients {
        &self.clients
    }

    /// Notes that the peer will stop soon, and wants no new clients.
    pub fn end_readiness(&self) {
        self.open.send_modify(|open| open.is_leaving = true);
    }

    /// Whether the peer will stop soon, and wants no new clients.
    pub fn is_leaving(&self) -> bool {
        self.open.borrow().is_leaving
    }

    /// Tracks a connection until the result is dropped. If the sockets are closed already, closes it too.
    pub fn register(&self, wire: &Arc<Wire>) -> Registration {
        self.open.send_modify(|open| drop(open.wires.insert(key(wire), Arc::clone(wire))));
        if self.are_closed() {
            say_goodbye(wire);
        }
        Registration { sockets: self.clone(), key: key(wire) }
    }

    pub(crate) fn are_closed(&self) -> bool {
        self.open.borrow().is_closed
    }

    /// Closes the connections that are open now. Their clients may come back.
    pub(crate) fn send_away(&self, reason: &str) {
        for wire in Vec::from_iter(self.open.borrow().wires.values().cloned()) {
            wire.leave(CloseCode::Again, reason);
        }
    }

    /// Waits until no connection is open.
    pub(crate) async fn until_none(&self) {
        // This holds the sender, so the channel cannot close.
        let _ = self.open.subscribe().wait_for(|open| open.wires.is_empty()).await;
    }

    /// Sends a close frame on every connection but those to keep, and waits at most this long for them to end.
    pub(crate) async fn close_except(&self, keep: &[Arc<Wire>], within: Duration) {
        let is_kept = |wire: &Arc<Wire>| keep.iter().any(|kept| Arc::ptr_eq(kept, wire));
        self.open.send_modify(|open| open.is_closed = true);
        let wires = Vec::from_iter(self.open.borrow().wires.values().filter(|wire| !is_kept(wire)).cloned());
        wires.into_iter().for_each(|wire| say_goodbye(&wire));
        let _ =
            timeout(within, self.open.subscribe().wait_for(|open| open.wires.values().all(is_kept))).await;
    }
}
