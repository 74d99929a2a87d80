//! The status of a peer, in Rust and as JSON.

mod devices;
mod fleet;
mod members;
mod peers;
mod stuck;

use crdt::doc::AnyDoc;
use crdt::internal::sorted::{SortedMap, SortedSet};
use std::collections::BTreeMap;

use crdt::sync::{Interest, Node, Role, Traffic};
use crdt::{Replicated, VersionVector};
use serde::{Deserialize, Serialize};
use sync_daemon_store::embedded::Compaction;
use sync_daemon_store::lanes::LANES;
use sync_daemon_store::reserved::{self, is_reserved};
use sync_daemon_store::storage::kind_name;

use crate::metrics::backlog::Lag;
use crate::prefixes::ExpiringPrefix;
pub use devices::DeviceStatus;
pub use fleet::{BusStatus, FleetStatus};
pub use members::MemberStatus;
pub use peers::PeerStatus;
pub(crate) use peers::Reached;
use stuck::MAX_STUCK;
pub use stuck::StuckDocument;

/// How many documents are listed by default. Their versions may have to be read from disk while others wait.
pub const DEFAULT_LISTED: usize = 1_000;
/// The maximum number of documents that a request can ask for.
pub const MAX_LISTED: usize = 10_000;

/// A few documents may all be in one lane, so each lane lists up to this many of them.
const EVEN: usize = 64;

/// A report on a peer, its links and its documents. `GET /v1/status` returns it as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status {
    /// The peer's replica id, which is new at each start.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Where it can be reached; empty when nowhere.
    pub address: String,
    /// The program's version.
    pub version: String,
    /// Milliseconds since it started.
    pub uptime_ms: u64,
    /// `ok`, `memory`, `failed: …` or `unavailable: …`. A failed store saves nothing until its disk has room again or the peer
    /// is restarted. While a database is unavailable, writes are pending.
    pub store: String,
    /// Present if the daemon keeps its documents in PostgreSQL. The counts, the fingerprint and the list of documents then
    /// cover only the documents in use on this daemon.
    #[serde(default)]
    pub fleet: Option<FleetStatus>,
    /// Whether it refuses the writes of clients.
    #[serde(default)]
    pub read_only: bool,
    /// Which task or thread of the peer has died, and why. A peer in this state needs a restart.
    #[serde(default)]
    pub failure: Option<String>,
    /// Documents that could not be read from the store, and why. Their data is not changed.
    pub quarantined: Vec<String>,
    /// A warning for each running daemon that has this one's store id, because a data directory was copied.
    #[serde(default)]
    pub copies: Vec<String>,
    /// Up to 100 documents in which a client's edits were refused in the last ten minutes, because they include
    /// some under another subject's id.
    #[serde(default)]
    pub withheld: Vec<String>,
    /// Up to 100 daemons that have dialed it in the last ten minutes, and were refused because they need release 0.6.0.
    #[serde(default)]
    pub too_old: Vec<String>,
    /// Up to 100 documents that this peer keeps, although a linked one has deleted an unrelated document of that name.
    #[serde(default)]
    pub deletion_conflicts: Vec<String>,
    /// Up to 100 documents that do not sync with a linked daemon. [`LinkStatus::stuck`] counts all of them.
    #[serde(default)]
    pub stuck: Vec<StuckDocument>,
    /// How often it has refused a delta of another daemon since it started.
    #[serde(default)]
    pub refused_deltas: u64,
    /// How many copies of deleted documents it keeps, because they have edits that the deleter had not seen.
    #[serde(default)]
    pub dropped_copies: usize,
    /// The names of up to 100 of these documents.
    #[serde(default)]
    pub dropped_documents: Vec<String>,
    /// How many prefixes are deleted as a whole, and have not been reused.
    #[serde(default)]
    pub deleted_prefixes: usize,
    /// Up to 20 prefixes that it will delete because of their age, the first one first.
    #[serde(default)]
    pub expiring: Vec<ExpiringPrefix>,
    /// Edits that are held back because their timestamps are too far ahead of this machine's clock: the document, the author, and
    /// by how much.
    #[serde(default)]
    pub early: Vec<String>,
    /// How many daemons the whole network has, if configured.
    #[serde(default)]
    pub cluster_size: Option<usize>,
    /// It carries the documents whose names start with one of these; an empty prefix means all documents.
    #[serde(default = "all")]
    pub prefixes: Vec<String>,
    /// It also carries these documents.
    #[serde(default)]
    pub names: Vec<String>,
    /// Whether `prefixes` and `names` have only what access tokens let it sync with the daemon that has asked for this status.
    #[serde(default)]
    pub limited: bool,
    /// The peers that it is configured to connect to.
    #[serde(default)]
    pub peers: Vec<PeerStatus>,
    /// The other members of its mesh or, without a mesh, the daemons that have dialed it. A member stays until it leaves or
    /// is retired.
    #[serde(default)]
    pub members: Vec<MemberStatus>,
    /// The members that offer an address in its mesh, including this daemon if it does.
    #[serde(default)]
    pub mesh: Vec<MemberStatus>,
    /// Whether it runs with a mesh.
    #[serde(default)]
    pub in_mesh: bool,
    /// Up to 20 reasons why its mesh may not heal when a member fails, such as members that cannot dial each other.
    #[serde(default)]
    pub mesh_problems: Vec<String>,
    /// The name of its cluster, if it has one.
    #[serde(default)]
    pub cluster: Option<String>,
    /// Its device id, once it has made a ticket or joined with one.
    #[serde(default)]
    pub device: Option<String>,
    /// The devices that it is paired with.
    #[serde(default)]
    pub devices: Vec<DeviceStatus>,
    /// What the lanes know about the peers that have answered, by URL or device id, and the lag of the others.
    #[serde(skip)]
    pub(crate) reached: SortedMap<String, Reached>,
    #[serde(skip)]
    pub(crate) unreached: Lag,
    /// Its links to daemons, and to apps that speak the native protocol.
    pub links: Vec<LinkStatus>,
    /// How many clients are connected, by protocol: `native`, `y-websocket`, `hocuspocus` and `automerge-repo`.
    #[serde(default)]
    pub clients: BTreeMap<String, usize>,
    /// How many documents it has, without their attachments.
    #[serde(default)]
    pub documents: usize,
    /// How many documents are in memory.
    #[serde(default)]
    pub in_memory: usize,
    /// About how many bytes these take.
    #[serde(default)]
    pub memory_bytes: usize,
    /// The memory limit above which documents are evicted.
    #[serde(default)]
    pub cache_bytes: usize,
    /// Events that are not on this peer's disk.
    #[serde(default)]
    pub undurable: u64,
    /// A hash of all documents and their versions. It is equal for peers whose documents are all equal.
    #[serde(default)]
    pub fingerprint: String,
    #[serde(skip)]
    pub(crate) hash: u64,
    /// The progress of compaction, which replaces a document's many deltas with one snapshot.
    #[serde(default)]
    pub compaction: Compaction,
    /// Its documents, sorted by name. At most 1,000 are listed, unless a request asks for more.
    pub docs: Vec<DocStatus>,
    /// The sync messages on all links to daemons since it started, before compression.
    pub daemon_traffic: Traffic,
    /// All bytes that have arrived on those links, with pings and questions but without TLS.
    #[serde(default)]
    pub link_bytes_in: u64,
    /// The same for the bytes that it has sent.
    #[serde(default)]
    pub link_bytes_out: u64,
    /// Traffic with clients of all protocols since it started.
    pub client_traffic: Traffic,
}

/// Whether a peer is in sync with others.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// There is no connection. Edits wait here.
    Offline,
    /// A connection is open, but the other peer has not introduced itself yet.
    Connecting,
    /// Something is still on its way in either direction, or cannot leave: it is [held back](crate::event::Event::Early),
    /// [refused](crate::event::Event::Refused), or [stranded](Progress::stranded).
    Syncing,
    /// Everything that linked peers had is here, and one of them has confirmed that it has everything that is here. A daemon
    /// counts as synced as soon as it has sent everything.
    Synced,
}

/// The sync state of a peer, for an app to show to its user.
///
/// The numbers count edits: one for each call of `Documents::transact` or `Documents::edit`,
/// however much it wrote, unless that was nothing or initial content. An app with a store counts the same after a restart; if it was killed, its edits
/// of a document during the last second count as one. A daemon does not know where edits end: it counts one for each document and
/// author.
///
/// ```
/// use crdt::sync::Interest;
/// use sync_daemon::{Peer, PeerConfig, Phase};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let note: crdt::sync::DocId = "notes/a".parse()?;
/// let app = Peer::start(PeerConfig::app("ada", "ws://127.0.0.1:1", Interest::one(note.clone()))).await?;
/// app.transact(&note, |tx| tx.put("title", "Shopping")).await?.into_value();
/// app.transact(&note, |tx| tx.text("body").insert(0, "milk")).await?.into_value();
/// let progress = app.progress().await?;
/// assert_eq!((progress.phase, progress.unsynced), (Phase::Offline, 2));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Progress {
    /// Whether the peer is in sync.
    pub phase: Phase,
    /// Edits here that no linked peer is known to have. A daemon does not count edits that it has sent. A client does not count
    /// edits that came from others or that a daemon has ever confirmed to be on its disk; it remembers these in its store, so
    /// the number is also right after a restart offline.
    pub unsynced: u64,
    /// How many of the unsynced edits cannot be sent, because no linked daemon carries their documents. They
    /// stay on this peer until one does. The error of `Documents::wait_synced` says
    /// what the daemons carry.
    pub stranded: u64,
    /// Edits here that are not known to be on any disk, neither this peer's own nor that of a linked peer. A client does not
    /// count edits that came from others.
    pub undurable: u64,
}

/// The sync state of one lane.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LaneProgress {
    /// Whether there is a connection.
    pub(crate) connected: bool,
    /// Whether a peer has introduced itself in this lane.
    pub(crate) linked: bool,
    /// Whether everything that linked peers had is here.
    pub(crate) synced: bool,
    /// Whether it has something that no linked daemon takes, so that their digests never become equal.
    pub(crate) differs_for_good: bool,
    pub(crate) unsynced: u64,
    pub(crate) stranded: u64,
    pub(crate) undurable: u64,
}

/// Combines the states of all lanes.
pub(crate) fn progress(lanes: &[LaneProgress]) -> Progress {
    let unsynced = lanes.iter().map(|lane| lane.unsynced).sum();
    let stranded = lanes.iter().map(|lane| lane.stranded).sum();
    let undurable = lanes.iter().map(|lane| lane.undurable).sum();
    let connected = lanes.iter().any(|lane| lane.connected);
    let linked = lanes.iter().any(|lane| lane.linked);
    let phase = match (connected, linked) {
        (false, _) => Phase::Offline,
        (true, false) => Phase::Connecting,
        (true, true) if unsynced == 0 && lanes.iter().all(|lane| lane.synced) => Phase::Synced,
        (true, true) => Phase::Syncing,
    };
    Progress { phase, unsynced, stranded, undurable }
}

/// A link.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LinkStatus {
    /// The peer at its other end.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Where it can be reached; empty when nowhere.
    pub address: String,
    /// `daemon` or `client`.
    pub role: String,
    /// Whether this side opened the connection.
    #[serde(default)]
    pub dialed: bool,
    /// If it did, the [`url`](PeerStatus::url) of the configured peer.
    #[serde(default)]
    pub url: Option<String>,
    /// The [id](DeviceStatus::id) of the paired device that it leads to.
    #[serde(default)]
    pub device: Option<String>,
    /// Between daemons, the events that the peer has not confirmed. Otherwise, those that have not been sent to it.
    pub behind: u64,
    /// Whether the two are still exchanging what differed when they linked, or a document is stuck.
    #[serde(default)]
    pub catching_up: bool,
    /// Between daemons, the age of the oldest of these events, in milliseconds. Otherwise 0.
    #[serde(default)]
    pub lag_ms: u64,
    /// Whether this link between daemons carries only documents, and so no revocations. The other end is a bare `Node`, or a
    /// proxy strips the headers that start with `sync-`.
    #[serde(default)]
    pub bare: bool,
    /// How many documents are [stuck](Status::stuck) on the link.
    #[serde(default)]
    pub stuck: usize,
    /// Traffic on the link. For a link to a daemon, the bytes are those of [`Status::link_bytes_in`].
    pub traffic: Traffic,
    /// Identifies the link when the reports of all lanes are combined.
    #[serde(skip)]
    pub(crate) link: u64,
}

/// A document.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DocStatus {
    /// Its name.
    pub name: String,
    /// `doc`, `typed`, `automerge`, `yjs`, or `deleted` for a deleted document.
    pub kind: String,
    /// How many events it has.
    pub events: u64,
    /// How many of its events are on this peer's disk.
    pub durable: u64,
    /// A short digest of its version. It is equal on peers that have the same document.
    pub digest: String,
}

impl Status {
    /// The daemons that should be connected: the configured peers, the paired devices with `device:NAME/ID` as their URL,
    /// and the members with `member:NAME/ID`. Of the members of a mesh, it has the neighbours and all that are missing.
    pub fn expected_peers(&self) -> Vec<PeerStatus> {
        self.peers_and_members(|member| member.neighbour || member.is_missing())
    }

    /// The same without the missing members of a mesh that were not linked to this daemon.
    #[doc(hidden)] // for the console
    pub fn expected_neighbours(&self) -> Vec<PeerStatus> {
        self.peers_and_members(|member| member.neighbour)
    }

    fn peers_and_members(&self, is_wanted: impl Fn(&MemberStatus) -> bool) -> Vec<PeerStatus> {
        let devices = self.devices.iter().map(DeviceStatus::as_peer);
        // A seed is a member too, and must not raise two alarms.
        let is_configured = |member: &MemberStatus| {
            self.in_mesh && self.peers.iter().any(|peer| peer.id.as_ref() == Some(&member.replica))
        };
        let members = self.members.iter().filter(|member| is_wanted(member) && !is_configured(member));
        self.peers.iter().cloned().chain(devices).chain(members.map(PeerStatus::of_member)).collect()
    }

    /// Its [members](Self::members) and itself, unless it has no store or is on its own.
    pub fn all_members(&self) -> Vec<MemberStatus> {
        let mut all = self.members.clone();
        if self.in_mesh || !all.is_empty() {
            all.extend(MemberStatus::of_own(self));
        }
        all.sort_by(|a, b| a.id.cmp(&b.id));
        all
    }

    /// The traffic with daemons, with the bytes that have crossed the links.
    pub fn link_traffic(&self) -> Traffic {
        Traffic { bytes_in: self.link_bytes_in, bytes_out: self.link_bytes_out, ..self.daemon_traffic }
    }

    /// Adds the report of another lane.
    pub(crate) fn add(&mut self, other: Status, list: usize) {
        self.names.extend(other.names);
        self.documents += other.documents;
        self.in_memory += other.in_memory;
        self.memory_bytes += other.memory_bytes;
        self.cache_bytes = self.cache_bytes.saturating_add(other.cache_bytes);
        self.undurable += other.undurable;
        self.hash = self.hash.wrapping_add(other.hash);
        self.fingerprint = format!("{:016x}", self.hash);
        self.links.extend(other.links);
        self.links.sort_by_key(|link| link.link);
        self.links.dedup_by(|link, known| {
            if link.link == known.link {
                known.behind = known.behind.saturating_add(link.behind);
                known.catching_up |= link.catching_up;
                known.lag_ms = known.lag_ms.max(link.lag_ms);
                known.stuck += link.stuck;
                known.traffic += link.traffic;
            }
            link.link == known.link
        });
        // Each lane has its own handshake, so a peer may have answered in only some of them.
        for (url, known) in &mut self.reached {
            known.lag += other.reached.get(url).map_or(other.unreached, |reached| reached.lag);
        }
        for (url, mut reached) in other.reached {
            reached.lag += self.unreached;
            self.reached.entry(url).or_insert(reached);
        }
        self.unreached += other.unreached;
        self.deletion_conflicts.extend(other.deletion_conflicts);
        self.deletion_conflicts.truncate(MAX_CONFLICTS);
        self.stuck.extend(other.stuck);
        self.stuck.truncate(MAX_STUCK);
        self.refused_deltas += other.refused_deltas;
        self.early.extend(other.early);
        self.early.truncate(DEFAULT_LISTED);
        self.docs.extend(other.docs);
        self.docs.sort_by(|a, b| a.name.cmp(&b.name));
        self.docs.truncate(list);
        self.daemon_traffic += other.daemon_traffic;
        self.client_traffic += other.client_traffic;
    }

    /// Finishes the combined report of all lanes: ties the configured peers to their daemons, and adds the clients.
    pub(crate) fn complete(mut self, clients: BTreeMap<String, usize>, gateway_traffic: Traffic) -> Self {
        for peer in &mut self.peers {
            peer.complete(self.reached.get(&peer.url), self.unreached);
        }
        for device in &mut self.devices {
            device.complete(self.reached.get(&device.id), self.unreached);
        }
        for link in self.links.iter_mut().filter(|link| link.device.is_some()) {
            // A device introduces itself with its address for clients, which is usually on its own loopback.
            let device = self.devices.iter().find(|device| Some(&device.id) == link.device.as_ref());
            link.address = device.and_then(|device| device.address.clone()).unwrap_or_default();
        }
        self.clients = clients;
        self.client_traffic += gateway_traffic;
        self
    }
}

/// A short digest of a version, for people to read and compare.
pub(crate) fn digest(version: &VersionVector) -> String {
    let bytes = version
        .iter()
        .flat_map(|(id, seq)| id.as_bytes().iter().copied().chain(seq.to_le_bytes()).collect::<Vec<u8>>());
    let hash = bytes
        .fold(0xcbf2_9ce4_8422_2325u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
    format!("{:08x}", (hash ^ (hash >> 32)) as u32)
}

/// The events of a lane that are not on disk. Documents that are not in memory have none.
pub(crate) fn undurable(node: &Node<AnyDoc>) -> u64 {
    let of_each = node.docs().map(|(name, doc)| {
        let durable = node.durable(name).map_or(0, |durable| durable.meet(doc.version()).total());
        doc.version().total().saturating_sub(durable)
    });
    of_each.sum()
}

fn all() -> Vec<String> {
    vec![String::new()]
}

/// Describes an interest in words, for messages.
pub fn describe(interest: &Interest) -> String {
    let interest = reserved::strip(interest);
    let prefixes = interest.prefixes.iter().map(|prefix| format!("documents starting with {prefix:?}"));
    let all: Vec<String> = prefixes.chain(interest.names.iter().map(|name| format!("{name:?}"))).collect();
    if all.is_empty() { "nothing".to_owned() } else { all.join(", ") }
}

/// The status of one lane's node, about documents whose names start with `prefix`. Lists this lane's share of `list` documents.
/// The driver and the peer fill in the rest.
pub(crate) fn of(node: &Node<AnyDoc>, prefix: &str, list: usize) -> Status {
    let config = node.config();
    let part = Interest { prefixes: vec![prefix.to_owned()], names: vec![] };
    let all: Box<dyn Iterator<Item = _>> =
        if prefix.is_empty() { Box::new(node.versions()) } else { Box::new(node.versions_within(&part)) };
    let (documents, hash) = match prefix {
        "" => (node.doc_count(), node.fingerprint()),
        _ => {
            let part = node.index_of(&part);
            (part.len(), part.fingerprint())
        }
    };
    // Their versions may have to be read from disk, and many documents are spread evenly over lanes.
    let share = (2 * list).div_ceil(LANES).max(list.min(EVEN));
    let docs =
        all.filter(|(name, _, version)| !version.is_empty() && !is_reserved(name.as_str())).take(share);
    let docs = docs.map(|(name, kind, version)| DocStatus {
        name: name.to_string(),
        kind: kind_name(kind).to_owned(),
        events: version.total(),
        durable: node.durable(name).map_or(0, |durable| durable.meet(version).total()),
        digest: digest(version),
    });
    let links = node.links().map(|(link, peer, traffic)| LinkStatus {
        id: peer.id.to_string(),
        name: peer.name.clone(),
        address: peer.address.clone(),
        role: if peer.role == Role::Daemon { "daemon" } else { "client" }.to_owned(),
        dialed: false,
        url: None,
        device: None,
        behind: node.behind(link),
        catching_up: !node.has_caught_up(link),
        lag_ms: 0,
        bare: false,
        stuck: 0,
        traffic: *traffic,
        link: link.0,
    });
    let (in_memory, memory_bytes) = node.memory();
    Status {
        id: config.id.to_string(),
        name: config.name.clone(),
        address: config.address.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        uptime_ms: 0,
        store: String::new(),
        fleet: None,
        read_only: false,
        failure: None,
        peers: Vec::new(),
        members: Vec::new(),
        mesh: Vec::new(),
        in_mesh: false,
        mesh_problems: Vec::new(),
        limited: false,
        cluster: None,
        device: None,
        devices: Vec::new(),
        reached: SortedMap::new(),
        unreached: Lag::default(),
        clients: BTreeMap::new(),
        quarantined: Vec::new(),
        copies: Vec::new(),
        withheld: Vec::new(),
        too_old: Vec::new(),
        deletion_conflicts: deletion_conflicts(node),
        stuck: Vec::new(),
        refused_deltas: node.refused_deltas(),
        dropped_copies: 0,
        dropped_documents: Vec::new(),
        early: Vec::new(),
        cluster_size: None,
        prefixes: reserved::strip(&config.interest).prefixes,
        names: config.interest.names.iter().map(ToString::to_string).collect(),
        documents,
        in_memory,
        memory_bytes,
        cache_bytes: config.cache_bytes,
        undurable: 0,
        fingerprint: format!("{hash:016x}"),
        hash,
        compaction: Compaction::default(),
        deleted_prefixes: 0,
        expiring: Vec::new(),
        links: links.collect(),
        docs: docs.collect(),
        link_bytes_in: 0,
        link_bytes_out: 0,
        daemon_traffic: node.traffic(Role::Daemon),
        client_traffic: node.traffic(Role::Client),
    }
}

/// Counts the documents of a lane without the parts of attachments, which its node takes for documents too.
#[derive(Default)]
pub(crate) struct DocumentCount {
    with_parts: Option<usize>,
    parts: usize,
}

impl DocumentCount {
    pub(crate) fn of(&mut self, node: &Node<AnyDoc>) -> usize {
        // Counting the parts reads their names from disk, so it is repeated only when the total has changed.
        if self.with_parts != Some(node.doc_count()) {
            let parts = Interest { prefixes: vec![reserved::MARK.into()], names: Vec::new() };
            self.parts = node.index_of(&parts).len();
            self.with_parts = Some(node.doc_count());
        }
        node.doc_count().saturating_sub(self.parts)
    }

    /// After a removal, the same total can have another share of parts.
    pub(crate) fn record_removal(&mut self) {
        self.with_parts = None;
    }
}

/// How many deletion conflicts a status lists.
const MAX_CONFLICTS: usize = 100;

fn deletion_conflicts(node: &Node<AnyDoc>) -> Vec<String> {
    let docs = node.links().flat_map(|(link, ..)| node.deletion_conflicts(link));
    let names = docs.filter(|doc| !is_reserved(doc.as_str())).map(|doc| doc.name().to_string());
    SortedSet::from_iter(names.take(MAX_CONFLICTS)).into_iter().collect()
}

#[cfg(test)]
mod tests {
    use crdt::sync::DocId;

    use sync_daemon_store::lanes::lane;

    use crate::testing::{daemon, start};

    /// Of a few documents in one lane, only a part was listed.
    #[tokio::test]
    async fn as_many_documents_are_listed_as_asked_for() {
        let peer = start(daemon()).await;
        let names = (0..).map(|n| format!("notes/{n}").parse::<DocId>().unwrap());
        for name in names.filter(|name| lane(name) == 0).take(5) {
            peer.transact(&name, |tx| tx.put("x", 1)).await.unwrap().into_value();
        }
        for list in 0..6 {
            assert_eq!(peer.status(list).await.docs.len(), list.min(5));
        }
    }

    /// The events of a forged deletion go up to the last number there is: adding the next lane's began again at 0.
    #[tokio::test]
    async fn events_of_all_lanes_are_added_up_to_the_last_number() {
        let mut status = start(daemon()).await.status(0).await;
        status.daemon_traffic.events_in = u64::MAX;
        status.add(status.clone(), 0);
        assert_eq!(status.daemon_traffic.events_in, u64::MAX);
    }
}
