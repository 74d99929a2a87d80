//! The settings of a node: its identity, its [`Role`], the documents that it wants, and its timers.

use crdt_core::ReplicaId;

use crate::sketch::Fleet;
use crate::{DocId, Interest, Millis};

/// The settings of a `Node`.
///
/// ```
/// use crdt::sync::{Config, Interest, Role};
/// # use crdt::ReplicaId;
/// let mut config = Config::new(ReplicaId::from_u128(1), "phone", Role::Client);
/// config.interest = Interest::one("notes/a".parse()?);
/// config.cache_bytes = 16 << 20;
/// # Ok::<(), crdt::sync::BadDocId>(())
/// ```
#[derive(Clone, Debug)]
pub struct Config {
    /// The id of this peer, new for each start; also the author of edits made through the node.
    pub id: ReplicaId,
    /// A name for people.
    pub name: String,
    /// The address where others can dial it; empty if there is none.
    pub address: String,
    /// Its role in the graph.
    pub role: Role,
    /// What it wants to receive; for a daemon, also everything that it [carries](Self::carries).
    pub interest: Interest,
    /// The daemons with which it reconciles by sketch, which is far cheaper. Without a fleet, it uses ranges.
    pub fleet: Option<Fleet>,
    /// How long a change may wait, in ms, before it is announced on the links that it is not pushed to.
    pub have_interval: Millis,
    /// How long to wait for announced events, in ms, before requesting them. The wait grows if requests turn
    /// out to be needless because the network is slow.
    pub want_delay: Millis,
    /// How often the versions of all documents are compared with each peer, in ms.
    pub anti_entropy_interval: Millis,
    /// How long presence lasts without renewal, in ms.
    pub presence_ttl: Millis,
    /// Roughly how many bytes of memory documents may take before the least recently used ones are evicted.
    /// An evicted document is known by name and version, and is loaded again when needed.
    pub cache_bytes: usize,
    /// The size, in bytes, from which peers' deltas are offloaded to another thread
    /// ([`Output::Aside`](crate::Output::Aside)), so that other documents need not wait. Each event counts as
    /// at least 8 bytes. `usize::MAX` turns that off.
    #[doc(alias = "offload_bytes")]
    pub aside_bytes: usize,
    /// The tolerated clock skew, in ms. Events from peers with timestamps further ahead of the wall clock are
    /// held back until their time has come. This takes effect once [`Node::set_clock`](crate::Node::set_clock)
    /// has been called. The default, `Millis::MAX`, accepts every timestamp.
    pub max_drift: Millis,
    /// This node's shard, if the documents are spread over several nodes. It rejects documents of other
    /// shards.
    pub lane: Option<Lane>,
}

impl Config {
    /// A peer that is interested in everything, with the default settings.
    pub fn new(id: ReplicaId, name: &str, role: Role) -> Self {
        Config {
            id,
            name: name.to_owned(),
            address: String::new(),
            role,
            interest: Interest::everything(),
            fleet: None,
            have_interval: 500,
            want_delay: 200,
            anti_entropy_interval: 30_000,
            presence_ttl: 30_000,
            cache_bytes: usize::MAX,
            aside_bytes: usize::MAX,
            max_drift: Millis::MAX,
            lane: None,
        }
    }

    /// Whether such a node may hold a document. A daemon holds only documents that it is interested in, so
    /// that it relays all of them; a client may hold any, because it can write documents that it does not
    /// want to receive. Documents that fail this must not be loaded from a store.
    ///
    /// A document reaches all daemons that carry it and are connected by daemons that carry it.
    pub fn carries(&self, doc: &DocId) -> bool {
        self.role == Role::Client || self.interest.includes(doc)
    }

    /// A time by which announcements made at `now` have normally been sent and answered.
    pub(super) fn after_announcements(&self, now: Millis) -> Millis {
        now.saturating_add(self.have_interval.saturating_mul(4))
    }

    /// The number of nodes that share the memory limits of one process.
    pub(super) fn lane_count(&self) -> usize {
        self.lane.map_or(1, |lane| usize::from(lane.of.max(1)))
    }
}

/// The role of a peer in the graph.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// Keeps and relays everything it is interested in, and holds nothing else.
    Daemon,
    /// Receives what it is interested in, and relays nothing.
    Client,
}

/// A shard of all documents, chosen by a hash of their names that is the same everywhere. Nodes with one lane
/// each can share sockets and run in parallel without a lock.
///
/// ```
/// use crdt::sync::{DocId, Lane};
/// let doc: DocId = "notes/shopping".parse()?;
/// let lane = Lane { number: Lane::of(&doc, 8), of: 8 };
/// assert!(lane.includes(&doc));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lane {
    /// The number of the lane, from 0.
    pub number: u8,
    /// The number of lanes.
    pub of: u8,
}

impl Lane {
    /// The number of lanes on a connection to a daemon. It is part of the protocol.
    pub const COUNT: u8 = 8;

    /// Splits a message on such a connection into the number of its lane, which is its last byte, and its frames.
    /// Returns `None` if it has no valid number.
    ///
    /// ```
    /// # use crdt::sync::Lane;
    /// assert_eq!(Lane::split(&[40, 41, 7]), Some((7, &[40, 41][..])));
    /// assert_eq!(Lane::split(&[40, 41, 8]), None);
    /// ```
    pub fn split(message: &[u8]) -> Option<(u8, &[u8])> {
        message
            .split_last()
            .map(|(number, frames)| (*number, frames))
            .filter(|(number, _)| *number < Self::COUNT)
    }

    /// The part of an interest that concerns this lane: its names, and all prefixes.
    ///
    /// ```
    /// # use crdt::sync::{Interest, Lane};
    /// let interest = Interest::one("notes/shopping".parse()?);
    /// assert_eq!(Lane { number: 2, of: Lane::COUNT }.part(&interest), interest);
    /// assert!(Lane { number: 3, of: Lane::COUNT }.part(&interest).names.is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn part(self, interest: &Interest) -> Interest {
        let names = interest.names.iter().filter(|name| self.includes(name));
        Interest { prefixes: interest.prefixes.clone(), names: names.cloned().collect() }
    }

    /// The lane of a document among `lanes`: the FNV-1a hash of its name, with both halves combined, modulo
    /// `lanes`. 0 if there are none.
    pub fn of(doc: &DocId, lanes: u8) -> u8 {
        let hash = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        let hash = doc.as_str().bytes().fold(0xcbf2_9ce4_8422_2325, hash);
        (hash ^ (hash >> 32)).checked_rem(u64::from(lanes)).unwrap_or(0) as u8
    }

    /// Whether a document belongs to this lane.
    pub fn includes(self, doc: &DocId) -> bool {
        Self::of(doc, self.of) == self.number
    }
}
