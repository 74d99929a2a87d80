//! [`Broadcast`], and the bounded queues in which broadcasts wait.

use std::collections::VecDeque;
use std::sync::Arc;

use crdt_core::ReplicaId;

use crate::DocId;

/// How many bytes of broadcasts may wait for one link, or for the shell; beyond that, the oldest are dropped.
const MAX_BACKLOG_BYTES: usize = 8 << 20;
/// What each waiting broadcast counts in addition to its data and its document's name.
const OVERHEAD: usize = 128;

/// A message about a document that goes to all connected daemons that carry it. Daemons that connect later do
/// not get it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Broadcast {
    /// The document that it is about.
    pub doc: DocId,
    /// Who sent it.
    pub author: ReplicaId,
    /// Grows with each message of the author; gaps are allowed.
    pub number: u64,
    /// The message, of at most [`MAX_BROADCAST_BYTES`](crate::MAX_BROADCAST_BYTES).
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
pub(crate) struct Backlog {
    queue: VecDeque<(Broadcast, u8)>,
    bytes: usize,
    has_overflowed: bool,
}

impl Backlog {
    /// Returns `true` the first time that older broadcasts had to be dropped.
    pub(crate) fn push(&mut self, broadcast: Broadcast, hops: u8) -> bool {
        let had_overflowed = self.has_overflowed;
        self.bytes += broadcast.size();
        self.queue.push_back((broadcast, hops));
        while self.bytes > MAX_BACKLOG_BYTES && self.pop().is_some() {
            self.has_overflowed = true;
        }
        self.has_overflowed && !had_overflowed
    }

    pub(crate) fn pop(&mut self) -> Option<(Broadcast, u8)> {
        self.queue.pop_front().inspect(|(broadcast, _)| self.bytes -= broadcast.size())
    }
}

/// The broadcasts to send on one link. There is no backlog unless the peer is a daemon.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkBroadcasts(Option<Box<Backlog>>);

impl LinkBroadcasts {
    pub(crate) fn enable(&mut self) {
        self.0 = Some(Box::default());
    }

    /// Returns `true` the first time that older broadcasts had to be dropped.
    pub(crate) fn push(&mut self, broadcast: &Broadcast, hops: u8) -> bool {
        self.0.as_mut().is_some_and(|backlog| backlog.push(broadcast.clone(), hops))
    }

    pub(crate) fn has_work(&self) -> bool {
        self.0.as_ref().is_some_and(|backlog| !backlog.queue.is_empty())
    }

    pub(crate) fn next(&mut self) -> Option<(Broadcast, u8)> {
        self.0.as_mut()?.pop()
    }
}
