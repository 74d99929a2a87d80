//! Digests: one hash over the versions of all documents that both sides of a link want. Each side sends one
//! when the link comes up and periodically afterwards. A digest that differs starts a search.

use crdt_core::codec::{Encode, Writer};

use crate::anti_entropy::reconcile::{Index, Item, LISTED};
use crate::anti_entropy::sketch::{CELLS, Sketch, cells_for};
use crate::frame::{Digest, Frame};
use crate::link::handshake::Capabilities;
use crate::link::{Fault, Link};
use crate::node::Node;
use crate::summaries::MAX_LISTED;
use crate::{DocId, Document, LinkId, Millis, Output, Role};

/// How many frames of a peer may wait for a scoped index. Dropping more is harmless, because the next round
/// finds the same differences.
const MAX_DEFERRED: usize = 16;

/// The exchange of digests on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct DigestExchange {
    send: bool,
    /// When the next round starts.
    next_at: Option<Millis>,
    /// The number of rounds in a row that needed a follow-up. Each doubles the wait for the next.
    retries: u32,
    /// The number of digests received.
    received: u64,
    /// The change feed cursor in our last digest.
    sent_cursor: u64,
    /// Whether our digest waits for a scoped index to be completed.
    send_deferred: bool,
    /// The peer's frames that wait for the same.
    deferred: Vec<Frame>,
}

impl DigestExchange {
    /// Sends a digest now, and sets the time of the next round.
    pub(crate) fn start_round(&mut self, next_at: Millis) {
        (self.send, self.next_at) = (true, Some(next_at));
    }

    /// Sends an extra digest now.
    pub(crate) fn queue(&mut self) {
        self.send = true;
    }

    /// Starts the next round no later than `at`.
    pub(crate) fn expedite(&mut self, at: Millis) {
        self.next_at = self.next_at.map(|next| next.min(at));
    }

    /// Follows up with another round soon, with exponential backoff from `interval`.
    pub(crate) fn retry_soon(&mut self, now: Millis, interval: Millis) {
        self.expedite(now.saturating_add(interval.saturating_mul(1 << self.retries.min(16))));
        self.retries = self.retries.saturating_add(1);
    }

    /// Whether exactly one round has needed a follow-up since the digests were last equal.
    pub(super) fn is_first_search(&self) -> bool {
        self.retries == 1
    }

    fn record_received(&mut self, is_equal: bool) {
        self.received += 1;
        if is_equal {
            self.retries = 0;
        }
    }

    /// Whether both sides had a cursor in their first digests, so that the change feeds can be used.
    fn both_have_cursors(&self, theirs: &Digest) -> bool {
        self.received == 1 && theirs.cursor > 0 && self.sent_cursor > 0
    }

    fn defer(&mut self, frame: Frame) {
        if self.deferred.len() < MAX_DEFERRED {
            self.deferred.push(frame);
        }
    }

    /// Continues after the scoped index is complete, and returns the frames that waited for it.
    pub(super) fn resume(&mut self) -> Vec<Frame> {
        self.send |= std::mem::take(&mut self.send_deferred);
        std::mem::take(&mut self.deferred)
    }

    pub(crate) fn has_work(&self) -> bool {
        self.send
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.next_at
    }

    /// Shifts the timer so that `now` is 0, and stops it if it is at `never` or later.
    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis, never: Millis) {
        self.next_at = self.next_at.filter(|at| *at < never).map(|at| at.saturating_sub(now));
    }
}

impl<D: Document> Node<D> {
    /// Starts a round on a link if one is due, and then sets the next for `next_at`.
    pub(crate) fn handle_digest_timeout(&mut self, now: Millis, id: LinkId, next_at: Millis) {
        let Some(link) = self.links.get_mut(&id) else { return };
        if link.digests.next_at.is_none_or(|at| at > now) {
            return;
        }
        if link.differences.has_backlog() {
            // A round would only find the differences that are still waiting to be announced.
            link.digests.next_at = Some(now.saturating_add(self.config.have_interval.max(1)));
        } else {
            link.digests.start_round(next_at);
            self.retry_ack_all(now, id);
        }
    }

    pub(crate) fn stage_digest(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        let hash = (!self.is_indexing(id)).then(|| self.digest(id));
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.digests.send = false;
        let Some(hash) = hash else {
            link.digests.send_deferred = true;
            return Ok(());
        };
        let cursor = link.handshake.peer_id().map_or(0, |peer| self.anti_entropy.cursors.get(peer));
        // The initiator sends the cells of its sketch, so it needs our estimate to know how many.
        let wants_estimate = link.scope.shares_all(&self.config.interest)
            && link.handshake.supports(Capabilities::SKETCHES)
            && !link.handshake.is_initiator(self.config.id);
        let estimate = self.anti_entropy.sketch.as_ref().filter(|_| wants_estimate).map(Sketch::estimate);
        link.digests.sent_cursor = cursor;
        link.wire.stage(&Frame::Digest(Digest { hash, cursor, estimate }));
        Ok(())
    }

    /// Handles a Digest, Reconcile or AckAll frame. These need the link's index, and wait while it is being
    /// built.
    pub(crate) fn handle_comparison(&mut self, now: Millis, id: LinkId, frame: Frame) {
        if self.is_indexing(id) {
            if let Some(link) = self.links.get_mut(&id) {
                link.digests.defer(frame);
            }
            return;
        }
        match frame {
            Frame::Digest(digest) => {
                self.handle_digest(now, id, &digest);
                self.announce_unconfirmed(id);
            }
            Frame::Reconcile(message) => self.handle_reconcile(now, id, &message),
            Frame::AckAll(digest) => self.handle_ack_all(now, id, digest),
            _ => {}
        }
    }

    fn handle_digest(&mut self, now: Millis, id: LinkId, digest: &Digest) {
        let is_equal = self.digest(id) == digest.hash;
        let indexed = self.index_for(id).map(Index::len);
        let Some(link) = self.links.get_mut(&id) else { return };
        link.digests.record_received(is_equal);
        let between_daemons = self.config.role == Role::Daemon && !link.handshake.is_client();
        // Change feeds and sketches apply if the two share everything, or are daemons that compare by index.
        let is_full_sync =
            link.scope.shares_all(&self.config.interest) || between_daemons && indexed.is_some();

        if is_equal {
            if link.docs.mark_in_sync() {
                if link.handshake.is_client() {
                    link.digests.queue(); // the client waits for an equal digest too
                }
                self.outputs.push_back(Output::InStep { link: id });
            }
            if is_full_sync {
                link.sketch.mark_resolved();
                link.cursor.advance(self.anti_entropy.feed.last());
            }
            // Daemons need no more. A client must learn which of its documents are durable.
            if !(is_full_sync && between_daemons) {
                self.acknowledge_equal(now, id, digest.hash);
            }
        } else if link.differences.has_backlog() {
            self.compare_again_soon(now, id);
        } else if is_full_sync {
            self.find_differences(id, digest);
            if !between_daemons {
                self.compare_again_soon(now, id);
            }
        } else {
            self.compare_again_soon(now, id);
            self.find_scoped_differences(id);
        }
    }

    /// Schedules a follow-up round, from which both sides learn that the remaining documents are equal.
    fn compare_again_soon(&mut self, now: Millis, id: LinkId) {
        if let Some(link) = self.links.get_mut(&id) {
            link.digests.retry_soon(now, self.config.have_interval);
        }
    }

    /// Searches for differences by the cheapest method that both sides can use.
    fn find_differences(&mut self, id: LinkId, digest: &Digest) {
        let Some(link) = self.links.get(&id) else { return };
        let changes =
            self.anti_entropy.feed.since(digest.cursor).filter(|_| link.digests.both_have_cursors(digest));
        let wanted = |(_, doc): (u64, &DocId)| link.scope.wants(doc).then(|| doc.clone());
        if let Some(changed) = changes.map(|changes| changes.filter_map(wanted).collect::<Vec<_>>()) {
            for doc in &changed {
                self.announce_difference(id, doc);
            }
            if let Some(link) = self.links.get_mut(&id) {
                link.cursor.resume_from(digest.cursor);
            }
            return;
        }
        // A sketch covers all documents, so it is of no use for a part of them.
        let theirs = digest.estimate.as_ref().filter(|_| link.scope.shares_all(&self.config.interest));
        let differing = self
            .anti_entropy
            .sketch
            .as_ref()
            .zip(theirs)
            .map(|(ours, theirs)| ours.estimate().differing(theirs));
        let cells = differing.map(cells_for).filter(|cells| *cells <= CELLS);
        let opening = self.index_for(id).map(Index::opening).unwrap_or_default();
        let Some(link) = self.links.get_mut(&id) else { return };
        // Only one side starts, or everything would be said twice.
        let is_initiator = link.handshake.is_initiator(self.config.id);
        if !link.sketch.start(cells.filter(|_| is_initiator)) && is_initiator {
            link.ranges.describe(opening);
        }
    }

    /// Searches for differences when the two sides share only some documents. A side with few documents
    /// always starts, and announces them all as well, which saves half a round trip.
    fn find_scoped_differences(&mut self, id: LinkId) {
        let index = self.index_for(id).map(|index| (index.opening(), index.len()));
        let has_few = index.as_ref().is_none_or(|(_, docs)| *docs <= LISTED);
        if let Some((opening, _)) = index
            && let Some(link) = self.links.get_mut(&id)
            && (has_few || link.handshake.is_initiator(self.config.id))
        {
            link.ranges.describe(opening);
        }
        if has_few {
            for doc in self.shared_docs(id) {
                self.announce_difference(id, &doc);
            }
        }
    }

    /// The documents that both sides of a link want.
    pub(crate) fn shared_docs(&self, id: LinkId) -> Vec<DocId> {
        let Some(link) = self.links.get(&id) else { return Vec::new() };
        let (ours, theirs) = (&self.config.interest, link.scope.interest());
        let (narrow, wide) = if ours.prefixes.is_empty() { (ours, theirs) } else { (theirs, ours) };
        let docs = self.docs.within(narrow).into_keys();
        docs.filter(|doc| wide.includes(doc) && link.scope.accepts_name(doc)).cloned().collect()
    }

    /// A hash over the names and versions of all non-empty documents that both sides of a link want.
    pub(crate) fn digest(&mut self, id: LinkId) -> [u8; 16] {
        let Some(link) = self.links.get(&id) else { return [0; 16] };
        let scope = self.scope_fingerprint(link);
        let hidden = link.scope.hidden().filter(|doc| self.config.interest.includes(doc));
        let hidden: Vec<Item> = hidden.filter_map(|doc| self.docs.item(doc)).collect();
        let [first, second] = match self.index_for(id) {
            Some(index) => [index.fingerprint_without(&hidden), scope],
            None => self.hash_shared_docs(id, scope),
        };
        (u128::from(first) << 64 | u128::from(second)).to_be_bytes()
    }

    /// Identifies which documents a digest covers, because an interest may change while a digest is in
    /// flight. It is 0 for all documents, and for peers that do not expect it.
    fn scope_fingerprint(&self, link: &Link) -> u64 {
        let ours = &self.config.interest;
        if !link.handshake.supports(Capabilities::SCOPED_DIGESTS) || link.scope.shares_all(ours) {
            return 0;
        }
        link.scope.accepted_names(ours.meet(link.scope.interest())).fingerprint()
    }

    /// Hashes the shared documents one by one, for links that share too few to keep an index.
    fn hash_shared_docs(&self, id: LinkId, scope: u64) -> [u64; 2] {
        let mut hashes = [0xcbf2_9ce4_8422_2325u64, 0x6c62_272e_07bb_0142 ^ scope];
        let summarizes =
            self.links.get(&id).is_some_and(|link| link.handshake.supports(Capabilities::SUMMARIES));
        for doc in self.shared_docs(id) {
            let Some(slot) = self.docs.get(&doc).filter(|slot| !slot.version().is_empty()) else { continue };
            let mut w = Writer::new();
            w.str(doc.as_str());
            w.u8(slot.kind().0);
            if summarizes && slot.version().len() > MAX_LISTED {
                w.raw(&slot.version().fingerprint().to_be_bytes());
            } else {
                slot.version().encode(&mut w);
                for (replica, _) in slot.version().iter() {
                    w.raw(replica.as_bytes());
                }
            }
            for byte in w.into_body() {
                hashes[0] = (hashes[0] ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
                hashes[1] = (hashes[1].rotate_left(5) ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            }
        }
        hashes
    }
}
