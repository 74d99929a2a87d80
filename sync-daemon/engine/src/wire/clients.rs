//! [`Clients`]: the registry of connected clients, whichever protocol they speak.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::internal::sorted::SortedMap;
use crdt::sync::Traffic;
use serde::Serialize;
use sync_daemon_store::platform;

use crate::wire::Wire;

/// How far into an automerge-repo message its type is looked for. Only ids come before it.
const TYPE_WITHIN: usize = 256;

/// What a client speaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Protocol {
    /// This project's own sync protocol.
    Native,
    /// Yjs, as the `y-websocket` provider sends it.
    YWebsocket,
    /// Yjs, as the Hocuspocus provider sends it.
    Hocuspocus,
    /// Automerge, as the WebSocket adapter of `automerge-repo` sends it.
    AutomergeRepo,
}

impl Protocol {
    const ALL: [Self; 4] = [Self::Native, Self::YWebsocket, Self::Hocuspocus, Self::AutomergeRepo];

    /// The protocol of the WebSocket endpoint with this path.
    pub fn of_path(path: &str) -> Self {
        match path.split('/').nth(1) {
            Some("yjs") => Self::YWebsocket,
            Some("hocuspocus") => Self::Hocuspocus,
            Some("automerge-repo") => Self::AutomergeRepo,
            _ => Self::Native,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Native => "native",
            Self::YWebsocket => "y-websocket",
            Self::Hocuspocus => "hocuspocus",
            Self::AutomergeRepo => "automerge-repo",
        }
    }

    /// A message without the document name that Hocuspocus puts in front: a length in LEB128, and that many bytes.
    pub(super) fn without_name(self, message: &[u8]) -> &[u8] {
        let end = match (self, message) {
            (Self::Hocuspocus, [length @ ..0x80, ..]) => 1 + usize::from(*length),
            (Self::Hocuspocus, [low, high, ..]) => 2 + usize::from(low & 0x7f) + (usize::from(*high) << 7),
            _ => 0,
        };
        message.get(end..).unwrap_or_default()
    }

    /// Whether a gateway's message is of a type that carries content. This only looks at the start and validates nothing.
    pub(super) fn is_delta(self, message: &[u8]) -> bool {
        match self {
            // Its messages hold many frames, which the lanes count.
            Self::Native => false,
            // Sync step 2 or an update, unless it is empty.
            Self::YWebsocket | Self::Hocuspocus => {
                matches!(message, [0 | 4, 1 | 2, update @ ..] if update != [2, 0, 0])
            }
            Self::AutomergeRepo => {
                const SYNC: &[u8] = b"\x64type\x64sync"; // in CBOR
                message.windows(SYNC.len()).take(TYPE_WITHIN).any(|window| window == SYNC)
            }
        }
    }
}

/// All accepted WebSocket connections. The lock is taken when one opens or closes and for reports, never for a message.
#[derive(Clone, Debug, Default)]
pub struct Clients(Arc<Mutex<Registry>>);

#[derive(Debug, Default)]
struct Registry {
    open: SortedMap<u64, Connection>,
    last_id: u64,
    /// The traffic of gateway connections that have closed.
    closed: Traffic,
}

#[derive(Debug)]
struct Connection {
    protocol: Protocol,
    address: SocketAddr,
    since_ms: u64,
    wire: Arc<Wire>,
}

impl Connection {
    /// Daemons are not clients, and neither is a connection that was refused or has yet to show a token.
    fn is_client(&self) -> bool {
        match self.protocol {
            Protocol::Native => self.wire.meter().app().is_some(),
            _ => !self.wire.is_unauthenticated(),
        }
    }

    /// The traffic that no lane has counted.
    fn gateway_traffic(&self) -> Traffic {
        if self.protocol == Protocol::Native { Traffic::default() } else { self.wire.meter().traffic() }
    }

    fn describe(&self, id: u64) -> Client {
        let meter = self.wire.meter();
        let Traffic { bytes_in, bytes_out, .. } = meter.traffic();
        Client {
            id,
            protocol: self.protocol.name(),
            address: self.address,
            subject: meter.subject().map(ToOwned::to_owned),
            name: meter.app().map(ToOwned::to_owned),
            since_ms: self.since_ms,
            bytes_in,
            bytes_out,
        }
    }
}

/// One client in a [`Page`].
#[derive(Debug, Serialize)]
struct Client {
    id: u64,
    protocol: &'static str,
    address: SocketAddr,
    subject: Option<String>,
    name: Option<String>,
    since_ms: u64,
    bytes_in: u64,
    bytes_out: u64,
}

/// Some clients, oldest first.
#[derive(Debug, Serialize)]
pub struct Page {
    total: usize,
    /// The id after which the next page starts, unless this is the last.
    next: Option<u64>,
    clients: Vec<Client>,
}

/// Keeps a connection in the registry until it is dropped.
#[derive(Debug)]
pub struct Registration {
    clients: Clients,
    id: u64,
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut registry = self.clients.lock();
        let Some(connection) = registry.open.remove(&self.id) else { return };
        registry.closed += connection.gateway_traffic();
        drop(registry); // dropping the connection may close its socket
    }
}

impl Clients {
    fn lock(&self) -> MutexGuard<'_, Registry> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a connection that has just been upgraded.
    pub fn register(&self, protocol: Protocol, address: SocketAddr, wire: &Arc<Wire>) -> Registration {
        wire.meter().set_protocol(protocol);
        let since_ms = platform::wall_clock_ms();
        let mut registry = self.lock();
        registry.last_id += 1;
        let id = registry.last_id;
        registry.open.insert(id, Connection { protocol, address, since_ms, wire: Arc::clone(wire) });
        Registration { clients: self.clone(), id }
    }

    /// The number of clients by protocol, and the traffic of all gateway clients since the start.
    pub(crate) fn totals(&self) -> (BTreeMap<String, usize>, Traffic) {
        let registry = self.lock();
        let (mut counts, mut traffic) = (Protocol::ALL.map(|protocol| (protocol, 0)), registry.closed);
        for connection in registry.open.values() {
            traffic += connection.gateway_traffic();
            if let Some((_, count)) = counts.iter_mut().find(|(protocol, _)| *protocol == connection.protocol)
            {
                *count += usize::from(connection.is_client());
            }
        }
        (counts.into_iter().map(|(protocol, count)| (protocol.name().to_owned(), count)).collect(), traffic)
    }

    /// At most `limit` of the clients that connected after the one with the id `after`.
    pub fn page(&self, after: u64, limit: usize) -> Page {
        let registry = self.lock();
        let later = registry.open.range((Bound::Excluded(after), Bound::Unbounded));
        let mut later = later.filter(|(_, connection)| connection.is_client());
        let clients: Vec<Client> =
            later.by_ref().take(limit).map(|(id, connection)| connection.describe(*id)).collect();
        let next = later.next().map(|_| clients.last().map_or(after, |last| last.id));
        let total = registry.open.values().filter(|connection| connection.is_client()).count();
        Page { total, next, clients }
    }
}
