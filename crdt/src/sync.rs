//! The sync protocol, without I/O: messages and the time go in, messages and events come out.
//!
//! A link is owed a *difference*, never a queue. For every link and document, a [`Node`] knows what the peer
//! certainly has. When a document changes, every link whose peer wants it is marked. When the link's socket can take
//! a message, the node computes what the peer lacks at that time, and counts it as known. So a slow peer costs one
//! mark for each document, however many edits there are, and what a peer sent is never sent back to it. Relaying
//! needs nothing more: whatever arrives on one link is owed to the others.
//!
//! When a link comes up, both sides introduce themselves and compare one hash over the versions of all documents that
//! both want. If it differs, they look for the documents that differ: if both know what has changed since they last
//! met, those; otherwise by a [`sketch`], within a fleet, or by ranges (see [`reconcile`]). They tell each other
//! their versions of these documents (Have), and each sends what the other lacks. The comparison is repeated from
//! time to time. Large differences are sent in steps, each of which leads to a valid version, and steps in fragments,
//! one document at a time. Documents with small differences take turns and go first, recent changes before older
//! ones, but leave a third of a busy link to large ones. Nothing that arrived is lost when a link breaks: the next
//! link continues in the middle of a difference.
//!
//! In a graph with cycles, events arrive over several links. For each author, a node keeps the link that brings its
//! events first and prunes the others, on which changes are then only announced from time to time. So each author's
//! events spread along a tree of fastest paths (reverse path forwarding, Dalal and Metcalfe 1978). When the fastest
//! link breaks, the next best ones are grafted at once. An announcement says how old it is; if the event would have
//! arrived sooner from there, that link takes over. Announced events that do not arrive in time are requested: their
//! authors are grafted, and a Want says from which version on.
//!
//! A delta whose predecessors have not arrived waits in a small buffer; an invalid delta closes the link. Events that
//! are stamped more than [`Config::max_drift`] ahead of the wall clock stay with the peer that sent them, and are
//! requested once their time has come. Received content is acknowledged when the shell reports it safe on disk. Which
//! peers behind the neighbours have it is asked only on demand ([`Node::ask`]). Presence (cursors, names) uses the
//! same trees and is never stored. Only its latest value counts, and each link gets that at most a few times a
//! second. A [`Broadcast`] is not stored either, but every one is delivered: it is flooded to all daemons.
//!
//! Not all documents need to be in memory. One that the shell has on disk can be *parked*: the node knows only its
//! name, kind and version, which is enough for comparing. When its content is needed, the node asks for it
//! ([`Output::Load`]) and continues with others; when memory is short, it parks the least recently used documents.
//! With a [`Catalogue`] it looks up names and versions on disk, too, and a parked document takes no memory at all.
//!
//! The frames are documented byte by byte in `sync/frame.rs`.

use std::sync::Arc;

use crate::clock::id::{ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::delta::{Delta, Replicated};

mod access;
mod ack_query;
mod anti_entropy;
mod broadcast;
mod doc_id;
mod docs;
pub(crate) mod frame;
mod gossip;
mod interest;
#[cfg(test)]
mod limit_tests;
mod link;
#[cfg(feature = "testkit")]
mod model_check;
mod node;
mod presence;
mod quota;
pub use anti_entropy::reconcile;
pub use anti_entropy::sketch;
mod traffic;

pub use access::Access;
pub use ack_query::Whom;
pub use anti_entropy::sketch::Fleet;
pub use broadcast::Broadcast;
pub use doc_id::{BadDocId, DocId};
pub use docs::catalogue::{Catalogue, Entry, Page};
pub use docs::offload::Lent;
pub use docs::tombstone::Deleted;
pub use interest::Interest;
#[cfg(feature = "testkit")]
pub use model_check::Planted;
pub use node::Node;
pub use traffic::Traffic;

/// The protocol version of this program.
pub const PROTOCOL: u64 = 1;
/// The largest message, in bytes; a shell should set this limit for its sockets.
pub const MAX_MESSAGE: usize = 1 << 20;
/// The maximum number of documents that a node creates.
pub const MAX_DOCS: usize = 1 << 20;
/// The maximum number of prefixes and names in the interest of one peer.
pub const MAX_INTERESTS: usize = 1024;
/// The maximum size of the presence of one replica in one document, in bytes.
pub const MAX_PRESENCE_BYTES: usize = 128 << 10;
/// Presence up to this size reaches peers of every version, and does not count toward the limit for large values.
pub const SMALL_PRESENCE_BYTES: usize = 4096;
/// The maximum size of the data in a [`Broadcast`], in bytes.
pub const MAX_BROADCAST_BYTES: usize = 512 << 10;
/// The minimum time between presence messages on one link, in ms: of rapid changes, only the last is sent.
pub const PRESENCE_INTERVAL: Millis = 30;
/// The maximum number of writers of a document that the protocol can name.
pub const MAX_VERSION_ENTRIES: usize = 65_536;
/// With this many writers, a document accepts no new local writer,
const MAX_WRITERS: usize = MAX_VERSION_ENTRIES - 1024;
/// and with this many, none from other replicas: several may have taken the last free places, and deletions by others
/// need some.
const MOST_WRITERS: usize = MAX_VERSION_ENTRIES - 256;
/// The maximum number of Yjs or automerge-repo clients that write in a document; the protocol has to name them, too.
#[cfg(any(feature = "automerge", feature = "yjs"))]
pub(crate) const MAX_CLIENTS: usize = MAX_VERSION_ENTRIES - 4096;
/// The largest difference of one document that can be sent at once, in bytes. Larger ones are sent in steps, so this
/// only limits a single edit.
pub const MAX_TRANSFER: usize = 64 << 20;

/// A message of this size gets no further frames.
const BATCH_BYTES: usize = 16 * 1024;
/// A larger difference is split into fragments of this size.
const FRAGMENT_BYTES: usize = 64 * 1024;
/// How many bytes of small differences go before a waiting fragment: this leaves a third of a busy link to large ones.
const SMALL_AHEAD: usize = 2 * FRAGMENT_BYTES;
/// Peers that lack at most this many events of a document go before those that lack more.
const FOLLOWS: u64 = 32;
/// A larger difference is sent in steps, if the document can be divided.
const STEP_BYTES: usize = 1 << 20;
/// The maximum number of events in a step.
const STEP_EVENTS: u64 = 1 << 20;
/// The maximum size of incoming transfers on all links together; when it is exceeded, those that have stalled longest
/// are dropped.
const MAX_ALL_TRANSFERS: usize = 256 << 20;
/// The maximum number of documents to which one side may give indices on one connection before it starts again from 0.
const MAX_DOC_DEFS: usize = 65_536;
/// The number at which a node does so: both sides keep the names, and a name takes half a kilobyte with what is known
/// of the document.
const DOC_DEFS: usize = 16_384;
/// The same maximum for replicas.
const MAX_REPLICA_DEFS: usize = 262_144;
/// The maximum number of authors with trees; beyond it, those that have been silent longest are forgotten.
const MAX_TREES: usize = 65_536;
/// How many links are grafted for an author when the link that brought its events breaks: one of them may have lost
/// the same source.
const GRAFTS: usize = 2;
/// The rank of a link whose peer gets the author's events from here.
const LAST_RESORT: u64 = u64::MAX;
/// How many events in a row another link must have brought sooner to become the source for their author.
const SURELY_SOONER: u8 = 5;
/// The maximum time to wait for announced content before requesting it, as a multiple of `want_delay`.
const MAX_PATIENCE: u64 = 16;
/// After this many requests in vain, the interval stops growing; it is then 16 times the usual wait.
const MAX_TRIES: u32 = 4;
/// The maximum number of deltas of one document that wait for their predecessors.
const MAX_PENDING: usize = 256;
/// Their maximum size in bytes.
const MAX_PENDING_BYTES: usize = 1 << 20;
/// What each of them counts in addition to its own bytes: it may keep a document without content in memory.
const EACH_PENDING: usize = 1 << 10;
/// Their maximum size in all documents together. Half of it is reserved for documents that are being loaded: deltas
/// waiting for those will certainly be used.
const MAX_ALL_PENDING_BYTES: usize = 64 << 20;
/// The maximum number of version entries kept on one peer's word, in all documents and lanes together,
const MAX_CLAIMED: usize = 1 << 21;
/// but at least this many in each lane: one document may use an eighth of them. Each takes up to 72 bytes.
const LEAST_CLAIMED: usize = 8 * MAX_VERSION_ENTRIES;
/// How many entries each document counts for that a peer mentions.
const EACH_SPOKEN: usize = 6;
/// The maximum for all peers together; beyond it, the link with the most is closed.
const MAX_ALL_CLAIMED: usize = 1 << 22;
/// How many new entries from one peer trigger a check of that.
const LOOK_AT_CLAIMS: usize = 1 << 10;
/// The maximum number of ranges of documents that wait to be described on one link.
const MAX_RANGES: usize = 65_536;
/// The maximum number of documents that are loaded from disk for one link at once.
const MAX_WARMING: usize = 16;
/// How many documents are worked on elsewhere at once, for deltas that take long to apply.
const MAX_OUT: usize = 2;
/// How many documents in memory are considered for parking after one input.
const MAX_LOOKS: usize = 16;
/// The maximum number of documents with a known time of change.
const MAX_FEED: usize = 65_536;
/// The maximum number of peers for which it is known how many of their changes have arrived.
const MAX_CURSORS: usize = 4096;
/// The maximum size of a link's open questions, in version entries.
const MAX_QUESTIONED: usize = 65_536;
/// The maximum number of answers that wait for a link, and that are counted for a question.
const MAX_ANSWERS: usize = 65_536;
/// The maximum number of authors, each in one document, whose events are known to be held back.
const MAX_EARLY: usize = 65_536;
/// How many deleted documents a client keeps for its app.
const MAX_DELETED: usize = 16;
/// The maximum number of presences that are kept, in total and of one peer.
const MAX_PRESENCES: usize = 16_384;
const MAX_PRESENCES_OF_ONE: usize = 1024;
/// The maximum size of all presence values over [`SMALL_PRESENCE_BYTES`] together.
const MAX_LARGE_PRESENCES_BYTES: usize = 32 << 20;

/// Milliseconds since any fixed moment; only differences matter.
///
/// ```
/// use crdt::sync::Millis;
/// let start = std::time::Instant::now();
/// let now = || start.elapsed().as_millis() as Millis; // a monotonic clock
/// assert!(now() <= now());
/// ```
pub type Millis = u64;

/// Why a document could not be opened. Nothing was changed.
///
/// ```
/// use crdt::doc::AnyDoc;
/// use crdt::sync::{Config, Kind, Node, OpenError, Role};
/// # use crdt::ReplicaId;
/// let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
/// assert!(matches!(node.open(&"notes/a".parse()?, Kind(99)), Err(OpenError::UnknownKind(Kind(99)))));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OpenError {
    /// This program does not support the kind.
    UnknownKind(Kind),
    /// The document exists with another kind.
    OtherKind(Kind),
    /// The node already holds the maximum number of documents.
    TooMany,
    /// It is not in memory: see [`Node::ensure`].
    Parked,
    /// It could not be read back from disk, so it is unknown which events this peer wrote in it.
    Lost,
    /// It is not among those that this daemon [carries](Config::carries).
    NotCarried,
    /// It was [deleted](Node::delete).
    Deleted,
    /// It has the maximum number of writers; only those can continue.
    TooManyWriters,
}

messages! { OpenError {
    Self::UnknownKind(kind) => "this program does not support documents of kind {}; nothing was changed" with kind.0,
    Self::OtherKind(kind) => "the document already exists with kind {}; it is unchanged" with kind.0,
    Self::TooMany => "the node already holds the maximum number of documents; nothing was changed",
    Self::Parked => "the document is on disk and not in memory yet; it is unchanged",
    Self::Lost => "the document could not be read back from disk, so it cannot be edited here; nothing was changed",
    Self::NotCarried => "this daemon does not carry documents with that name; nothing was changed",
    Self::Deleted => "the document was deleted, and its name cannot be used again; nothing was changed",
    Self::TooManyWriters => "the document has the maximum number of writers; nothing was changed. Continue in a new one",
} }

/// The kind of a document, which determines how it merges; the number is used by the protocol and on disk.
///
/// ```
/// use crdt::doc::AnyDoc;
/// use crdt::sync::{Document, Kind};
/// # use crdt::ReplicaId;
/// assert_eq!(AnyDoc::create(Kind::DOC, ReplicaId::from_u128(1)).map(|doc| doc.kind()), Some(Kind::DOC));
/// assert!(AnyDoc::create(Kind(99), ReplicaId::from_u128(1)).is_none());
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Kind(pub u8);

impl Kind {
    /// A `Doc` of this crate.
    pub const DOC: Kind = Kind(0);
    /// An automerge document.
    pub const AUTOMERGE: Kind = Kind(1);
    /// A Yjs document.
    pub const YJS: Kind = Kind(2);
    /// What is left of a [deleted](Node::delete) document of any kind: it replaces all other kinds.
    pub const DELETED: Kind = Kind(3);
}

/// A document that a `Node` can host.
///
/// ```
/// use crdt::sync::{Document, Kind};
/// use crdt::{Applied, ApplyError, Delta, Doc, ReplicaId, Replicated, VersionVector};
///
/// /// Documents of one kind only.
/// struct Note(Doc);
///
/// impl Replicated for Note {
///     fn version(&self) -> &VersionVector {
///         self.0.version()
///     }
///     fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
///         self.0.delta_between(since, until)
///     }
///     fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
///         self.0.apply(delta)
///     }
/// }
///
/// impl Document for Note {
///     fn create(kind: Kind, author: ReplicaId) -> Option<Self> {
///         (kind == Kind::DOC).then(|| Note(Doc::new(author)))
///     }
///     fn kind(&self) -> Kind {
///         Kind::DOC
///     }
/// }
///
/// assert!(Note::create(Kind::AUTOMERGE, ReplicaId::from_u128(1)).is_none());
/// ```
pub trait Document: Replicated + Sized {
    /// An empty document of `kind` that writes as `author`; `None` if this program does not support the kind.
    fn create(kind: Kind, author: ReplicaId) -> Option<Self>;

    /// The kind of this document.
    fn kind(&self) -> Kind;

    /// Whether it holds more than its events tell, such as subscriptions: then it stays in memory.
    fn is_watched(&self) -> bool {
        false
    }

    /// Whether documents of this kind must get each difference as a whole, because their deltas do not say what they depend on.
    /// Their edits may then cross more links than necessary in a graph with cycles.
    fn needs_atomic_delivery(kind: Kind) -> bool {
        let _ = kind;
        false
    }

    /// How many bytes a delta of it counts for in memory: its size, or more if far more is packed in it. One from a peer
    /// that counts for over 8 MiB and for more than its size is refused.
    fn weight(&self, delta: &Delta) -> usize {
        delta.body.len()
    }
}

/// A link to a peer. The shell numbers its connections, and never uses a number twice.
///
/// ```
/// use crdt::sync::LinkId;
/// let mut last = 0;
/// let mut connected = || {
///     last += 1;
///     LinkId(last)
/// };
/// assert_ne!(connected(), connected());
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct LinkId(pub u64);

/// The role of a peer in the graph.
///
/// ```
/// use crdt::sync::{Config, Role};
/// # use crdt::ReplicaId;
/// let app = Config::new(ReplicaId::from_u128(1), "phone", Role::Client);
/// assert_ne!(app.role, Role::Daemon);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// Keeps and relays everything it is interested in, and holds nothing else.
    Daemon,
    /// Receives what it is interested in, and relays nothing.
    Client,
}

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
    /// How long a change may wait, in ms, before it is announced on links that are not sent its content.
    pub have_interval: Millis,
    /// How long to wait for announced content, in ms, before requesting it. The wait grows if requests turn out to be
    /// needless because everything is slow.
    pub want_delay: Millis,
    /// How often the versions of all documents are compared with each peer, in ms.
    pub anti_entropy_interval: Millis,
    /// How long presence lasts without renewal, in ms.
    pub presence_ttl: Millis,
    /// About how many bytes of memory documents may take before the least recently used ones are parked: known by
    /// name and version, and loaded again when needed.
    pub cache_bytes: usize,
    /// The size, in bytes, from which deltas of peers are applied elsewhere ([`Output::Aside`]), because others would
    /// have to wait; `usize::MAX` for never, as without threads.
    pub aside_bytes: usize,
    /// How far ahead of the wall clock events of others may be stamped, in ms; those further ahead are held back
    /// until their time has come. Takes effect once the node knows the time from [`Node::set_clock`].
    pub max_drift: Millis,
    /// Which documents this node has, if they are spread over several nodes; it rejects others.
    pub lane: Option<Lane>,
}

/// A share of all documents, by a hash of their names that is the same everywhere. Nodes with one lane each can use
/// the same sockets and run in parallel without a lock.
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
    /// The lane of a document among `lanes`: the FNV-1a hash of its name, with both halves combined, modulo `lanes`.
    /// 0 if there are none.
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

/// An event for a `Node`.
///
/// ```
/// use crdt::doc::AnyDoc;
/// use crdt::sync::{Config, Input, LinkId, Node, Role};
/// # use crdt::ReplicaId;
/// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
/// let link = LinkId(7);
/// node.handle(0, Input::LinkUp { link, dialed: true });
/// node.handle(20, Input::LinkDown { link });
/// node.handle(1_000, Input::Wake);
/// assert_eq!(node.links().count(), 0);
/// ```
#[derive(Clone, Debug)]
pub enum Input {
    /// A connection to a peer is open.
    LinkUp {
        /// Its number, which must be new.
        link: LinkId,
        /// Whether this side opened it.
        dialed: bool,
    },
    /// The connection is gone; messages in transit may be lost.
    LinkDown {
        /// Its number.
        link: LinkId,
    },
    /// One whole message arrived, as the peer's [`Node::poll_transmit`] returned it.
    Frame {
        /// The link that it came from.
        link: LinkId,
        /// The message.
        bytes: Vec<u8>,
    },
    /// The store has written the document's events up to this version and synced them to disk.
    Durable {
        /// The document.
        doc: DocId,
        /// The version that is safe.
        version: VersionVector,
    },
    /// The deadline has come. Any other time is harmless, too.
    Wake,
}

/// What a `Node` asks its shell to do, or reports to it.
///
/// ```
/// use crdt::doc::AnyDoc;
/// use crdt::sync::{Config, Kind, Node, Output, Role};
/// # use crdt::ReplicaId;
/// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
/// node.edit(0, &"a".parse()?, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))?;
/// let mut disk = Vec::new();
/// while let Some(output) = node.poll_output() {
///     match output {
///         Output::Store { doc, delta, .. } => disk.push((doc, delta.to_bytes())),
///         Output::Changed { from, .. } => assert!(from.is_none()), // a local edit
///         _ => {}
///     }
/// }
/// assert_eq!(disk.len(), 1);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub enum Output {
    /// The link has something to send: call [`Node::poll_transmit`] when its socket can take a message.
    Ready {
        /// The link.
        link: LinkId,
    },
    /// A parked document is needed: load it, and call [`Node::loaded`].
    Load {
        /// The document.
        doc: DocId,
    },
    /// Some work takes long: take the document with [`Node::next_aside`], call [`Lent::work`] elsewhere, and return
    /// it with [`Node::give_back`].
    Aside {
        /// The document.
        doc: DocId,
    },
    /// Store this delta, and send [`Input::Durable`] once it is safe.
    Store {
        /// The document.
        doc: DocId,
        /// Its kind.
        kind: Kind,
        /// New events.
        delta: Arc<Delta>,
    },
    /// The document has new events.
    Changed {
        /// The document.
        doc: DocId,
        /// The new events.
        novel: Vec<Span>,
        /// The link that brought them; `None` for a local edit.
        from: Option<LinkId>,
    },
    /// The document was deleted, here or elsewhere; only a record of that is left.
    Deleted {
        /// The document.
        doc: DocId,
    },
    /// The peer has introduced itself.
    Hello {
        /// The link.
        link: LinkId,
        /// The peer.
        peer: PeerInfo,
    },
    /// Both sides have the same versions of all documents that both want: for the first time on this link, or since
    /// either changed what it wants. All of these documents [are synced](Node::is_synced) then.
    InStep {
        /// The link.
        link: LinkId,
    },
    /// For the first time on this link, everything that the peer claimed to have of this document is here. Between
    /// daemons, this is not reported for each document when they are [in step](Self::InStep).
    Synced {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
    },
    /// The peer reports that these events are safe on its disk.
    Acked {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
        /// The version that is safe there.
        version: VersionVector,
    },
    /// A peer answered a question of [`Node::ask`] with yes.
    Answered {
        /// The number of the question.
        question: u64,
        /// The document that it is about.
        doc: DocId,
        /// The peer that has what was asked for.
        by: ReplicaId,
    },
    /// Somebody's presence in a document, such as a cursor or a name. `None` when it has ended.
    Presence {
        /// The document.
        doc: DocId,
        /// The replica whose presence it is.
        from: ReplicaId,
        /// The value that its app has set.
        value: Option<Vec<u8>>,
    },
    /// The document rejected well-formed data from the peer: somebody's replica was copied, or is malicious. No more
    /// of this document is accepted on this link; everything else continues.
    Refused {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
        /// The reason.
        reason: String,
    },
    /// A peer sent events of an author whose stamps are further ahead of the wall clock than [`Config::max_drift`]:
    /// either the author's clock or the local one is wrong. They are held back, with everything that builds on them,
    /// and accepted once their time has come; everything else continues. Reported once for each author in a document.
    Early {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
        /// The author.
        author: ReplicaId,
        /// How far the latest one is ahead, in ms.
        ahead: Millis,
    },
    /// Close the connection; the node has already forgotten the link.
    Close {
        /// The link.
        link: LinkId,
        /// The reason, for the close frame and the log.
        reason: String,
    },
}

/// What a peer says about itself.
///
/// ```
/// use crdt::sync::{PeerInfo, Role};
/// # use crdt::ReplicaId;
/// # let peer = PeerInfo { id: ReplicaId::from_u128(7), name: "phone".into(), address: String::new(), role: Role::Client };
/// assert_eq!(format!("{} ({})", peer.name, peer.id.short()), "phone (00000007)");
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PeerInfo {
    /// Its id, which is new for each start.
    pub id: ReplicaId,
    /// Its name for people.
    pub name: String,
    /// The address where others can dial it; empty if there is none.
    pub address: String,
    /// Its role in the graph.
    pub role: Role,
}

impl Config {
    /// A peer that is interested in everything, with the default settings.
    ///
    /// ```
    /// use crdt::sync::{Config, Role};
    /// use crdt::ReplicaId;
    /// let config = Config::new(ReplicaId::from_u128(1), "kitchen", Role::Daemon);
    /// assert_eq!(config.have_interval, 500);
    /// ```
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
            max_drift: 60_000,
            lane: None,
        }
    }

    /// Whether such a node may hold a document. A daemon holds only documents that it is interested in, so that it
    /// relays all of them; a client may hold any, because it can write documents that it does not want to receive.
    /// Documents that fail this must not be loaded from a store.
    ///
    /// A document reaches all daemons that carry it and are connected by daemons that carry it.
    ///
    /// ```
    /// use crdt::sync::{Config, Interest, Role};
    /// # use crdt::ReplicaId;
    /// let mut config = Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon);
    /// config.interest = Interest { prefixes: vec!["notes/".into()], names: vec![] };
    /// assert!(config.carries(&"notes/a".parse()?) && !config.carries(&"todo".parse()?));
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn carries(&self, doc: &DocId) -> bool {
        self.role == Role::Client || self.interest.includes(doc)
    }
}
