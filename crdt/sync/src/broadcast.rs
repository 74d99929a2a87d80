//! [`Broadcast`]: messages about a document that reach every daemon once, in their author's order, and are
//! never stored.
//!
//! A daemon passes each new broadcast to all linked daemons that carry the document, except the one that sent
//! it. Links keep the order, so whichever link brings a message first has already brought the author's
//! earlier ones. The highest number seen of each author is therefore enough to recognize duplicates, in any
//! topology.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crdt_core::ReplicaId;

use crate::frame::Frame;
use crate::link::{Fault, Link};
use crate::node::Node;
use crate::{DocId, Document, Kind, LinkId, MAX_BROADCAST_BYTES, Millis, Output, Role};

/// How many bytes of broadcasts may wait for one link, or for the shell; beyond that, the oldest are dropped.
const MAX_BACKLOG_BYTES: usize = 8 << 20;
/// What each waiting broadcast counts in addition to its data and its document's name.
const OVERHEAD: usize = 128;
/// The last number is remembered for at least this many authors, and at most twice as many.
const AUTHORS: usize = 16_384;
/// How many links a broadcast crosses at most. This ends its journey even if its author is forgotten along a
/// cycle.
const HOPS: u8 = u8::MAX;

/// A message about a document that goes to all connected daemons that carry it. Daemons that connect later do
/// not get it.
///
/// ```
/// use crdt::sync::Broadcast;
/// # use crdt::ReplicaId;
/// let wave = Broadcast::new("notes/a".parse()?, ReplicaId::from_u128(7), 1, b"hello".to_vec());
/// assert_eq!((wave.number, &*wave.data), (1, &b"hello"[..]));
/// # Ok::<(), crdt::sync::BadDocId>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Broadcast {
    /// The document that it is about.
    pub doc: DocId,
    /// Who sent it.
    pub author: ReplicaId,
    /// Grows with each message of the author; gaps are allowed.
    pub number: u64,
    /// The message, of at most [`MAX_BROADCAST_BYTES`].
    pub data: Arc<[u8]>,
}

impl Broadcast {
    /// A broadcast with these fields.
    pub fn new(doc: DocId, author: ReplicaId, number: u64, data: Vec<u8>) -> Self {
        Broadcast { doc, author, number, data: data.into() }
    }

    fn size(&self) -> usize {
        self.data.len() + self.doc.as_str().len() + OVERHEAD
    }
}

/// Waiting broadcasts, each with the number of links that it may still cross.
#[derive(Clone, Debug, Default)]
struct Backlog {
    queue: VecDeque<(Broadcast, u8)>,
    bytes: usize,
    has_overflowed: bool,
}

impl Backlog {
    /// Returns `true` the first time that older broadcasts had to be dropped.
    fn push(&mut self, broadcast: Broadcast, hops: u8) -> bool {
        let had_overflowed = self.has_overflowed;
        self.bytes += broadcast.size();
        self.queue.push_back((broadcast, hops));
        while self.bytes > MAX_BACKLOG_BYTES && self.pop().is_some() {
            self.has_overflowed = true;
        }
        self.has_overflowed && !had_overflowed
    }

    fn pop(&mut self) -> Option<(Broadcast, u8)> {
        self.queue.pop_front().inspect(|(broadcast, _)| self.bytes -= broadcast.size())
    }
}

/// The highest number of each author in each document, by the document's key.
type Numbers = BTreeMap<([u64; 2], ReplicaId), u64>;

/// The broadcasts that a node has seen.
#[derive(Clone, Debug, Default)]
pub(crate) struct Broadcasts {
    /// When `recent` is full, it replaces `earlier`.
    recent: Numbers,
    earlier: Numbers,
    /// Those from other daemons that the shell has not taken yet.
    received: Backlog,
}

impl Broadcasts {
    /// Records a broadcast, and returns whether it is new.
    fn record(&mut self, broadcast: &Broadcast) -> bool {
        let key = (broadcast.doc.key, broadcast.author);
        if self
            .recent
            .get(&key)
            .or_else(|| self.earlier.get(&key))
            .is_some_and(|last| *last >= broadcast.number)
        {
            return false;
        }
        self.recent.insert(key, broadcast.number);
        if self.recent.len() >= AUTHORS {
            self.earlier = std::mem::take(&mut self.recent);
        }
        true
    }
}

/// The broadcasts to send on one link. There is no backlog unless the peer is a daemon that supports them.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkBroadcasts(Option<Box<Backlog>>);

impl LinkBroadcasts {
    pub(crate) fn enable(&mut self) {
        self.0 = Some(Box::default());
    }

    /// Returns `true` the first time that older broadcasts had to be dropped.
    fn push(&mut self, broadcast: &Broadcast, hops: u8) -> bool {
        self.0.as_mut().is_some_and(|backlog| backlog.push(broadcast.clone(), hops))
    }

    pub(crate) fn has_work(&self) -> bool {
        self.0.as_ref().is_some_and(|backlog| !backlog.queue.is_empty())
    }

    fn next(&mut self) -> Option<(Broadcast, u8)> {
        self.0.as_mut()?.pop()
    }
}

impl<D: Document> Node<D> {
    /// Sends a broadcast from this daemon to all others. Returns `false`, and sends nothing, if it is too
    /// large, or if a broadcast of its author with this number or a higher one was seen already.
    ///
    /// On each link it goes before any presence that is set later. A link that falls 8 MiB behind loses the
    /// oldest broadcasts, which is reported once as [`Output::Refused`].
    ///
    /// ```
    /// use crdt::sync::{Broadcast, Config, Node, Role};
    /// # use crdt::{ReplicaId, doc::AnyDoc};
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let wave = Broadcast::new("notes/a".parse()?, ReplicaId::from_u128(7), 1, b"hello".to_vec());
    /// assert!(node.broadcast(&wave));
    /// assert!(!node.broadcast(&wave)); // a duplicate
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn broadcast(&mut self, broadcast: &Broadcast) -> bool {
        let is_new = broadcast.data.len() <= MAX_BROADCAST_BYTES && self.broadcasts.record(broadcast);
        if is_new {
            self.flood(broadcast, HOPS - 1, None);
            self.mark_links_dirty();
        }
        is_new
    }

    /// The next broadcast from another daemon. Drain these after [`handle`](Self::handle); only the latest 8
    /// MiB are kept.
    ///
    /// ```
    /// use crdt::sync::{Broadcast, Config, Input, LinkId, Node, Role};
    /// # use crdt::{ReplicaId, doc::AnyDoc};
    /// let node = |n| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(n), "", Role::Daemon), 1);
    /// let (mut a, mut b, link) = (node(1), node(2), LinkId(1));
    /// # a.handle(0, Input::LinkUp { link, dialed: true });
    /// # b.handle(0, Input::LinkUp { link, dialed: false });
    /// # let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
    /// #     from.poll_transmit(0, link).map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    /// # };
    /// while carry(&mut a, &mut b) | carry(&mut b, &mut a) {}
    /// let wave = Broadcast::new("notes/a".parse()?, ReplicaId::from_u128(7), 1, b"hello".to_vec());
    /// a.broadcast(&wave);
    /// carry(&mut a, &mut b);
    /// assert_eq!(b.poll_broadcast(), Some(wave));
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn poll_broadcast(&mut self) -> Option<Broadcast> {
        self.broadcasts.received.pop().map(|(broadcast, _)| broadcast)
    }

    fn flood(&mut self, broadcast: &Broadcast, hops: u8, from: Option<LinkId>) {
        let doc = &broadcast.doc;
        let wants = |link: &Link| link.scope.wants(doc) && link.scope.may_read(doc);
        let links = self.links.daemons().filter(|(id, link)| Some(*id) != from && wants(link));
        for id in links.map(|(id, _)| id).collect::<Vec<_>>() {
            if self.links.get_mut(&id).is_some_and(|link| link.broadcasts.push(broadcast, hops)) {
                let reason = "the link is too slow for the broadcasts; the oldest are dropped".to_owned();
                self.outputs.push_back(Output::Refused { link: id, doc: doc.clone(), reason });
            }
        }
    }

    pub(crate) fn handle_broadcast(
        &mut self,
        id: LinkId,
        [doc, author, number]: [u64; 3],
        hops: u8,
        data: Vec<u8>,
    ) -> Result<(), Fault> {
        // Only daemons speak for others.
        let Some(link) = self.links.get(&id).filter(|link| link.handshake.is_daemon()) else { return Ok(()) };
        let broadcast = Broadcast::new(link.wire.doc_at(doc)?.0, link.wire.replica_at(author)?, number, data);
        if self.config.interest.includes(&broadcast.doc) && self.broadcasts.record(&broadcast) {
            if let Some(hops) = hops.checked_sub(1).filter(|_| self.config.role == Role::Daemon) {
                self.flood(&broadcast, hops, Some(id));
            }
            self.broadcasts.received.push(broadcast, 0);
        }
        Ok(())
    }

    pub(crate) fn stage_broadcast(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let Some((Broadcast { doc, author, number, data }, hops)) = link.broadcasts.next() else {
            return Ok(());
        };
        let kind = self.docs.kind(&doc).or_else(|| link.docs.kind(&doc)).unwrap_or(Kind::DOC);
        let (doc, author) = (link.doc_index(&doc, kind)?, link.wire.replica_index(author)?);
        let frame = Frame::Broadcast { doc, author, number, hops, data: data.to_vec() };
        link.queue.record_ephemeral(link.wire.stage(&frame));
        Ok(())
    }
}
