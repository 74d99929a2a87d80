//! The interface between a node and the shell that does its I/O: [`Input`] goes in and [`Output`] comes out.

use std::collections::VecDeque;
use std::sync::Arc;

use crdt_core::{Delta, ReplicaId, Span, VersionVector};

use crate::{DocId, Kind, Millis, Role};

/// An event that the shell reports to a [`Node`](crate::Node).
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
    /// One whole message arrived, as the peer's [`Node::poll_transmit`](crate::Node::poll_transmit) returned it.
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
        /// The version that is durable.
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
    /// The link has something to send. Call [`Node::poll_transmit`](crate::Node::poll_transmit) when its socket
    /// can take a message.
    Ready {
        /// The link.
        link: LinkId,
    },
    /// An evicted document is needed. Load it from the store, and call [`Node::loaded`](crate::Node::loaded).
    Load {
        /// The document.
        doc: DocId,
    },
    /// A slow delta should be offloaded to another thread. Take the document with
    /// [`Node::next_offloaded`](crate::Node::next_offloaded), call [`Offloaded::work`](crate::Offloaded::work)
    /// there, and return it with [`Node::give_back`](crate::Node::give_back).
    #[doc(alias = "offload")]
    Aside {
        /// The document.
        doc: DocId,
    },
    /// Store this delta, and report [`Input::Durable`] once it is synced to disk.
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
        /// The link that brought them; `None` for a local edit, and for events from a shared store.
        from: Option<LinkId>,
    },
    /// The document was deleted, here or elsewhere. Only its tombstone is left.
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
    /// The peers are in sync: they have the same versions of all documents that both want. This is reported
    /// the first time on a link, and again after either side changes its interest. All of these documents
    /// then [are synced](crate::Node::is_synced).
    #[doc(alias = "in_sync")]
    InStep {
        /// The link.
        link: LinkId,
    },
    /// For the first time on this link, everything that the peer has announced of this document is here.
    /// Between daemons that are [in sync](Self::InStep), this is not reported for each document.
    Synced {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
    },
    /// The peer has acknowledged these events as durable on its disk.
    Acked {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
        /// The version that is durable there.
        version: VersionVector,
    },
    /// A peer has confirmed that it has the events of a query made with [`Node::ask`](crate::Node::ask).
    Answered {
        /// The number of the question.
        question: u64,
        /// The document that it is about.
        doc: DocId,
        /// The peer that has what was asked for.
        by: ReplicaId,
    },
    /// A replica's presence in a document, such as a cursor or a name, has changed or ended.
    Presence {
        /// The document.
        doc: DocId,
        /// The replica whose presence it is.
        from: ReplicaId,
        /// The value that its app has set.
        value: Option<Vec<u8>>,
    },
    /// A document cannot be synced on this link; other documents continue. Usually it has rejected a
    /// well-formed delta from the peer. Between daemons, the node then asks again, after pauses that double from a
    /// second to an hour, and [lists the document](crate::Node::stuck) until that succeeds. On other links it accepts no
    /// more deltas for it.
    /// Data that this node cannot send to the peer is reported in the same way.
    Refused {
        /// The link.
        link: LinkId,
        /// The document.
        doc: DocId,
        /// The reason.
        reason: String,
    },
    /// Clock skew: a peer sent events whose timestamps are more than
    /// [`Config::max_drift`](crate::Config::max_drift) ahead of the local wall clock, so either the author's
    /// clock or the local one is wrong. The events, and those that depend on them, are held back until their
    /// time has come. This is reported once for each author in a document.
    #[doc(alias = "clock_skew")]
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

/// A link to a peer. The shell numbers its connections, and never uses a number twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct LinkId(pub u64);

/// The outputs that the shell has not taken yet, oldest first.
pub(crate) type Outputs = VecDeque<Output>;
