//! Anti-entropy: finding the documents whose versions differ between two peers.
//!
//! The peers exchange [digests](digest). If these differ, they use the cheapest method that both can:
//!
//! 1. If they were in sync on an earlier link, each announces what its [change feed](cursor) lists since.
//! 2. Daemons of one fleet exchange a [sketch](sketch_exchange) whose size depends on the number of differences.
//! 3. Otherwise, and for what a sketch could not resolve, they [reconcile ranges](range_exchange).
//!
//! The [differences] are then announced in Have frames, and gossip exchanges the deltas. Once the edits
//! [pause](pauses), equal digests tell both sides that they are in sync.

pub(super) mod cursor;
pub(super) mod differences;
pub(crate) mod digest;
pub(super) mod pauses;
pub(super) mod range_exchange;
pub(super) mod sketch_exchange;
pub(super) mod survey;

use crate::docs::Docs;
use crate::frame::{Digest, Frame};
use crate::index::{Index, Item, LISTED, Message};
use crate::io::Outputs;
use crate::link::anti_entropy::sketch_exchange::Decoded;
use crate::link::{Capabilities, Fault, Link};
use crate::sketch::{CELLS, Cell, Sketch, cells_for};
use crate::{Config, DocId, Document, Millis, Output, Role};

impl Link {
    /// Sends our digest, with our `cursor` in the peer's change feed.
    pub(crate) fn stage_digest<D: Document>(&mut self, cursor: u64, docs: &mut Docs<D>, config: &Config) {
        if docs.is_indexing(self.scope.compared(config)) {
            return self.digests.defer_ours();
        }
        let hash = self.digest(docs, config);
        // The initiator sends the cells of its sketch, so it needs our estimate to know how many.
        let wants_estimate = self.scope.shares_all(&config.interest)
            && self.handshake.supports(Capabilities::SKETCHES)
            && !self.handshake.is_initiator(config.id);
        let estimate = docs.sketch().filter(|_| wants_estimate).map(Sketch::estimate);
        self.digests.stage(Digest { hash, cursor, estimate }, &mut self.wire);
        self.pauses.record_sent(self.docs.is_in_sync(&config.interest, self.scope.interest()));
    }

    /// Sends the digest of a periodic round. Two idle daemons leave out up to `idle_rounds` of those in a row.
    pub(crate) fn begin_round<D: Document>(&mut self, idle_rounds: u32, docs: &mut Docs<D>, config: &Config) {
        if idle_rounds > 0
            && self.is_between_daemons(config)
            && !docs.is_indexing(self.scope.compared(config))
        {
            let hash = self.digest(docs, config);
            if self.digests.skip_round(hash, idle_rounds) {
                return;
            }
        }
        self.digests.queue();
    }

    /// See [`digest::digest`].
    pub(crate) fn digest<D: Document>(&self, docs: &mut Docs<D>, config: &Config) -> [u8; 16] {
        digest::digest(&self.scope, Some(&self.leftovers), docs, config)
    }

    /// Forgets the [leftovers](crate::link::leftovers) if the peer's digest shows that it has dropped them all.
    fn check_leftovers<D: Document>(&mut self, theirs: [u8; 16], docs: &mut Docs<D>, config: &Config) {
        if self.leftovers.has_versions() && digest::digest(&self.scope, None, docs, config) == theirs {
            self.leftovers.clear();
            self.digests.queue();
        }
    }

    /// Compares the peer's digest with ours, and starts a search if they differ. Returns whether they are equal
    /// and their documents are to be acknowledged.
    pub(crate) fn handle_digest<D: Document>(
        &mut self,
        now: Millis,
        digest: &Digest,
        docs: &mut Docs<D>,
        config: &Config,
        outputs: &mut Outputs,
    ) -> bool {
        if !D::IS_CLIENT_ONLY {
            self.check_leftovers(digest.hash, docs, config);
        }
        let ours = self.digest(docs, config);
        let is_equal = ours == digest.hash;
        if !D::IS_CLIENT_ONLY {
            self.leftovers.record_digest(is_equal);
        }
        if (D::IS_CLIENT_ONLY || config.role == Role::Client) && !is_equal {
            self.explain_digest(ours, digest.hash, docs, config);
        }
        let is_indexed = docs.index_for(self.scope.compared(config)).is_some();
        let is_repeated = self.digests.has_received_any();
        self.digests.record_received(digest.hash, is_equal);
        self.pauses.record_received(is_equal);
        let between_daemons = config.role == Role::Daemon && !self.handshake.is_client();
        // Change feeds and sketches apply if the two share everything, or are daemons that compare by index.
        let is_full_sync = self.scope.shares_all(&config.interest) || between_daemons && is_indexed;
        // Daemons in full sync need no more than the search. A client must learn which of its documents are durable.
        let needs_follow_up = !(is_full_sync && between_daemons);

        if is_equal {
            let is_new = self.mark_in_sync(now, outputs);
            if is_new && self.handshake.is_client() {
                // A user may be waiting, so this answer does not wait for a pause.
                self.digests.queue();
            }
            if between_daemons {
                // A daemon without a store sends no Acks, so nothing else may show that it has the events.
                self.withholding.clear_received();
            }
            if is_full_sync {
                self.sketch.mark_resolved();
                self.cursor.advance(docs.feed().last(), between_daemons);
            }
            return needs_follow_up;
        }
        let has_backlog = self.differences.has_backlog() || is_repeated && self.is_receiving_backlog(now);
        if needs_follow_up || has_backlog {
            // From another round, both sides learn that the remaining documents are equal.
            self.digests.retry_soon(now, config.have_interval.max(4 * self.handshake.round_trip()));
        }
        match (has_backlog || self.leftovers.is_search_paused(), is_full_sync) {
            (true, _) => {}
            (false, true) => self.find_differences(digest, docs, config),
            (false, false) => self.find_scoped_differences(docs, config),
        }
        false
    }

    /// Handles an AckAll for the digest that we still have. It shows as much as an equal digest does.
    /// Returns whether it is new that the two sides are in sync.
    pub(crate) fn handle_equal_ack(&mut self, now: Millis, outputs: &mut Outputs) -> bool {
        self.pauses.record_agreement();
        self.mark_in_sync(now, outputs)
    }

    /// Records that the digests are equal. Returns whether that is new.
    fn mark_in_sync(&mut self, now: Millis, outputs: &mut Outputs) -> bool {
        let is_new = self.docs.mark_in_sync();
        if is_new {
            // Subscriptions come in bursts, and one answer will do for all of them.
            self.pauses.restart(now);
            outputs.push_back(Output::InStep { link: self.id() });
        }
        is_new
    }

    /// Searches for differences by the cheapest method that both sides can use.
    fn find_differences<D: Document>(&mut self, digest: &Digest, docs: &mut Docs<D>, config: &Config) {
        if self.digests.both_have_cursors(digest)
            && let Some(changes) = docs.feed().since(digest.cursor)
        {
            for (_, doc) in changes {
                if self.scope.wants(doc) {
                    self.announce_difference(doc, docs, config);
                }
            }
            return self.cursor.resume_from(digest.cursor);
        }
        // A sketch covers all documents, so it is of no use for a part of them.
        let theirs = digest.estimate.as_ref().filter(|_| self.scope.shares_all(&config.interest));
        let differing = docs.sketch().zip(theirs).map(|(ours, theirs)| ours.estimate().differing(theirs));
        let cells = differing.map(cells_for).filter(|cells| *cells <= CELLS);
        let opening = docs.index_for(self.scope.compared(config)).map(Index::opening).unwrap_or_default();
        // Only one side starts, or everything would be said twice.
        let is_initiator = self.handshake.is_initiator(config.id);
        if !self.sketch.start(cells.filter(|_| is_initiator)) && is_initiator {
            self.ranges.describe(opening);
        }
    }

    /// Searches for differences when the two sides share only some documents. A side with few documents
    /// always starts, and announces them all as well, which saves half a round trip.
    fn find_scoped_differences<D: Document>(&mut self, docs: &mut Docs<D>, config: &Config) {
        let index = docs.index_for(self.scope.compared(config));
        let has_few = index.is_none_or(|index| index.len() <= LISTED);
        if let Some(index) = index.filter(|_| has_few || self.handshake.is_initiator(config.id)) {
            self.ranges.describe(index.opening());
        }
        if has_few {
            for doc in self.scope.shared_docs(docs, &config.interest) {
                self.announce_difference(&doc, docs, config);
            }
        }
    }

    pub(crate) fn stage_reconcile<D: Document>(&mut self, docs: &mut Docs<D>, config: &Config) {
        let describe = |range| Some(docs.index_for(self.scope.compared(config))?.describe(range));
        if let Some(message) = self.ranges.next(describe) {
            self.wire.stage(&Frame::Reconcile(message));
        }
    }

    pub(crate) fn handle_reconcile<D: Document>(
        &mut self,
        now: Millis,
        message: &Message,
        docs: &mut Docs<D>,
        config: &Config,
    ) {
        if self.ranges.is_full() || self.leftovers.is_search_paused() {
            return;
        }
        let Some(index) = docs.index_for(self.scope.compared(config)) else { return };
        let items = self.ranges.handle_message(message, index, &mut self.differences);
        if self.has_room_for_differences() {
            self.announce_items(now, &items, docs, config);
        } else {
            self.differences.push_items(items);
        }
    }

    pub(crate) fn stage_sketch(&mut self, ours: Option<&Sketch>) {
        if let Some(frame) = self.sketch.next_frame(ours) {
            self.wire.stage(&frame);
        }
    }

    /// Decodes the peer's sketch, and announces the one document in each range that differs. A range with none or
    /// several is left to range reconciliation.
    pub(crate) fn handle_cells<D: Document>(
        &mut self,
        from: u64,
        cells: &[Cell],
        docs: &Docs<D>,
        config: &Config,
    ) -> Result<(), Fault> {
        // A sketch covers all documents, so both sides must want all.
        let Some(ours) = docs.sketch().filter(|_| self.scope.shares_all(&config.interest)) else {
            return Ok(());
        };
        match self.sketch.receive(ours, from, cells)? {
            Decoded::NotYet => {}
            Decoded::Failed => self.ranges.describe(docs.index().opening()),
            Decoded::Ranges(ranges) => {
                for range in ranges {
                    let [item] = docs.index().items(range)[..] else {
                        self.ranges.describe([range]);
                        continue;
                    };
                    if let Some(doc) = docs.doc_of(&item) {
                        self.announce_difference(&doc, docs, config);
                    }
                }
            }
        }
        Ok(())
    }

    pub(crate) fn handle_request_cells<D: Document>(
        &mut self,
        from: u64,
        count: u64,
        docs: &Docs<D>,
        config: &Config,
    ) {
        if self.scope.shares_all(&config.interest) && docs.sketch().is_some() {
            self.sketch.handle_request(from, count);
        }
    }

    /// Whether the documents announced so far have mostly been exchanged, so that anti-entropy may announce
    /// more.
    pub(super) fn has_room_for_differences(&self) -> bool {
        !self.queue.has_evicted() && self.differences.has_room(self.requests.awaited())
    }

    /// Announces the next batch: single documents first, then one missing range. A large range is split
    /// instead.
    pub(crate) fn announce_differences<D: Document>(
        &mut self,
        now: Millis,
        docs: &mut Docs<D>,
        config: &Config,
    ) {
        // The batches follow the hashes of names, so the last of them may hold what should go first.
        if self.differences.begin_backlog() {
            for (doc, _) in docs.each_within(&self.queue.priority().meet(self.scope.interest())) {
                self.announce_difference(doc, docs, config);
            }
        }
        let mut items = self.differences.next_items();
        if items.is_empty()
            && let Some(range) = self.differences.next_range()
            && let Some(index) = docs.index_for(self.scope.compared(config))
        {
            if index.is_large(range) {
                self.differences.split(range);
            } else {
                items = index.items(range);
            }
        }
        self.announce_items(now, &items, docs, config);
    }

    /// Announces the documents of these index items, and counts those that the peer must answer.
    fn announce_items<D: Document>(&mut self, now: Millis, items: &[Item], docs: &Docs<D>, config: &Config) {
        if items.is_empty() {
            return;
        }
        // Both sides may have started the search, and the one with few documents has announced them already.
        let is_announced = |doc: &DocId| {
            let announced = self.docs.get(doc).and_then(|state| state.announced());
            self.digests.is_first_search()
                && announced
                    .is_some_and(|announced| docs.get(doc).is_some_and(|slot| slot.version() == announced))
        };
        let differing = items.iter().filter_map(|item| docs.doc_of(item));
        let differing: Vec<DocId> = differing.filter(|doc| !is_announced(doc)).collect();
        let unanswered = differing.iter().filter(|doc| self.announce_difference(doc, docs, config)).count();
        self.differences.record_announced(unanswered, self.answers_due(now, config));
    }

    /// Announces the whole version of a document. Returns whether that makes the peer owe a first answer.
    pub(crate) fn announce_difference<D: Document>(
        &mut self,
        doc: &DocId,
        docs: &Docs<D>,
        config: &Config,
    ) -> bool {
        if docs.is_erased(doc) {
            return false;
        }
        // If the document was in sync before, the peer assumes that we know its version and does not repeat
        // it.
        if let Some(slot) = docs.get(doc) {
            self.infer_version(&config.interest, doc, slot.version(), &[]);
        }
        let state = self.docs.entry(doc);
        state.reannounce();
        self.announcements.push(doc) && state.is_unintroduced()
    }

    /// Moves a peer's cursor past the changes that were delivered, and returns whether that is all of them.
    ///
    /// Announced changes count as delivered: the peer requests those that it lacks, and ignores Cursor frames
    /// while a request is open.
    pub(crate) fn advance_cursor<D: Document>(&mut self, docs: &Docs<D>, config: &Config) -> bool {
        let Some(mut position) = self.cursor.position() else { return true };
        let Some(changes) = docs.feed().since(position) else { return true };
        let is_delivered = |doc: &DocId| {
            let version = docs.get(doc).map(|slot| slot.version());
            let is_aware = match self.docs.get(doc) {
                Some(state) => version.is_some_and(|version| state.is_aware_of(version)),
                None => self.was_in_sync(&config.interest, doc),
            };
            is_aware && !self.transfers.is_sending_doc(doc)
        };
        let mut is_at_end = true;
        for (next, doc) in changes {
            if self.scope.wants(doc) && !is_delivered(doc) {
                is_at_end = false;
                break;
            }
            position = next;
        }
        self.cursor.advance(position, self.is_between_daemons(config));
        is_at_end
    }

    pub(crate) fn stage_cursor(&mut self) {
        let frame = self.cursor.next_frame();
        if !self.scope.is_limited() {
            self.wire.stage(&frame);
        }
    }
}
