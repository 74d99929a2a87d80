//! The change feed: the order in which documents changed, so that a returning peer is told only about those
//! that changed while it was away.
//!
//! A node tracks how much of its feed each peer has received, and tells the peer in a Cursor frame. The peer
//! remembers that position, and returns it in its digest on the next link.

use std::collections::BTreeMap;

use crdt_core::ReplicaId;

use crate::frame::Frame;
use crate::link::Fault;
use crate::node::Node;
use crate::{DocId, Document, LinkId, Millis};

/// The maximum number of documents in the feed.
const MAX_FEED: usize = 65_536;
/// The maximum number of peers whose cursors are remembered.
const MAX_CURSORS: usize = 4096;

/// The documents that have changed since this node started, each at the position of its last change.
#[derive(Clone, Debug, Default)]
pub(super) struct ChangeFeed {
    last: u64,
    order: BTreeMap<u64, DocId>,
    positions: BTreeMap<DocId, u64>,
    /// Changes up to this position may have been dropped.
    floor: u64,
    /// When to advance the peers' cursors next.
    check_at: Option<Millis>,
}

impl ChangeFeed {
    /// The position of the last change.
    pub(super) fn last(&self) -> u64 {
        self.last
    }

    /// Moves a document to the end. `O(log n)`.
    pub(super) fn push(&mut self, doc: &DocId) {
        self.last += 1;
        if let Some(position) = self.positions.insert(doc.clone(), self.last) {
            self.order.remove(&position);
        }
        self.order.insert(self.last, doc.clone());
        if self.order.len() > MAX_FEED
            && let Some((position, doc)) = self.order.pop_first()
        {
            self.positions.remove(&doc);
            self.floor = position;
        }
    }

    /// The documents that changed after a position, in order; `None` if the feed does not cover that
    /// position.
    pub(super) fn since(&self, position: u64) -> Option<impl Iterator<Item = (u64, &DocId)>> {
        let known = position >= self.floor && position <= self.last;
        known.then(|| self.order.range(position.saturating_add(1)..).map(|(position, doc)| (*position, doc)))
    }

    pub(super) fn schedule_check(&mut self, at: Millis) {
        self.check_at.get_or_insert(at);
    }

    pub(super) fn next_check(&self) -> Option<Millis> {
        self.check_at
    }

    #[cfg(feature = "testkit")]
    pub(super) fn normalize(&mut self, now: Millis) {
        self.check_at = self.check_at.map(|at| at.saturating_sub(now));
    }
}

/// Our positions in the feeds of other nodes. A node has a new id, and a new feed, after each start.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerCursors(BTreeMap<ReplicaId, u64>);

impl PeerCursors {
    /// Our position in a peer's feed; 0 if unknown.
    pub(super) fn get(&self, peer: ReplicaId) -> u64 {
        self.0.get(&peer).copied().unwrap_or(0)
    }

    fn advance(&mut self, peer: ReplicaId, position: u64) {
        if self.0.len() >= MAX_CURSORS && !self.0.contains_key(&peer) {
            self.0.pop_first();
        }
        let cursor = self.0.entry(peer).or_default();
        *cursor = position.max(*cursor);
    }
}

/// The position in our feed of the peer on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct FeedCursor {
    /// The peer has, or was told of, all changes up to here; `None` if that is unknown.
    position: Option<u64>,
    /// The position in the last Cursor frame.
    sent: u64,
    send: bool,
}

impl FeedCursor {
    /// Starts from the position that the peer has returned, and so knows already.
    pub(super) fn resume_from(&mut self, position: u64) {
        self.position = Some(position);
    }

    /// Moves the cursor, and schedules a Cursor frame if the peer has not been told this much.
    pub(super) fn advance(&mut self, position: u64) {
        self.position = Some(position);
        self.send = position > self.sent;
    }

    pub(crate) fn has_work(&self) -> bool {
        self.send
    }

    fn next_frame(&mut self) -> Frame {
        (self.send, self.sent) = (false, self.position.unwrap_or_default());
        Frame::Cursor(self.sent)
    }
}

impl<D: Document> Node<D> {
    /// Advances the peers' cursors when that is due, and checks again later if any is still behind.
    pub(crate) fn advance_cursors(&mut self, now: Millis) {
        if self.anti_entropy.feed.check_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        for id in self.links.matching(|link| link.cursor.position.is_some()) {
            if !self.advance_cursor(id) {
                self.anti_entropy.feed.schedule_check(self.config.after_announcements(now));
            }
        }
    }

    /// Moves a peer's cursor past the changes that were delivered, and returns whether that is all of them.
    ///
    /// Announced changes count as delivered: the peer requests those that it lacks, and ignores Cursor frames
    /// while a request is open.
    fn advance_cursor(&mut self, id: LinkId) -> bool {
        let Some(link) = self.links.get_mut(&id) else { return true };
        let Some(mut position) = link.cursor.position else { return true };
        let Some(changes) = self.anti_entropy.feed.since(position) else { return true };
        let is_delivered = |doc: &DocId| {
            let version = self.docs.get(doc).map(|slot| slot.version());
            let is_aware = match link.docs.get(doc) {
                Some(state) => version.is_some_and(|version| state.is_aware_of(version)),
                None => link.was_in_sync(&self.config.interest, doc),
            };
            is_aware && !link.transfers.is_sending_doc(doc)
        };
        let mut is_at_end = true;
        for (next, doc) in changes {
            if link.scope.wants(doc) && !is_delivered(doc) {
                is_at_end = false;
                break;
            }
            position = next;
        }
        link.cursor.advance(position);
        is_at_end
    }

    pub(crate) fn stage_cursor(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let frame = link.cursor.next_frame();
        if !link.scope.is_limited() {
            link.wire.stage(&frame);
        }
        Ok(())
    }

    /// Remembers our position in the peer's feed, unless anything that the peer sent or announced may be
    /// missing.
    pub(crate) fn handle_cursor(&mut self, id: LinkId, position: u64) {
        let Some(link) = self.links.get(&id) else { return };
        let Some(peer) = link.handshake.peer_id() else { return };
        let has_everything = !link.scope.is_limited()
            && link.requests.awaited() == 0
            && !link.summaries.awaits_any()
            && !link.docs.has_refused()
            && self.pending.bytes() == 0
            && self.clock_skew.is_empty();
        if has_everything && position > 0 {
            self.anti_entropy.cursors.advance(peer, position);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_document_stands_at_its_last_change() {
        let mut feed = ChangeFeed::default();
        let docs: Vec<DocId> = ["a", "b", "c"].map(|name| name.parse().unwrap()).to_vec();
        for i in [0, 1, 2, 0] {
            feed.push(&docs[i]);
        }
        let since =
            |moment| feed.since(moment).map(|docs| docs.map(|(_, doc)| doc.as_str()).collect::<Vec<_>>());
        assert_eq!(since(0).unwrap(), ["b", "c", "a"]);
        assert_eq!(since(2).unwrap(), ["c", "a"]);
        assert!(since(4).unwrap().is_empty());
        assert_eq!(since(5), None);
    }
}
