//! Fills outgoing messages, by running the [tasks](crate::link::tasks) of a link in order of priority.

use crate::link::Fault;
use crate::link::gossip::push::Sending;
use crate::link::parts::{Part, Parts};
use crate::link::tasks::Task;
use crate::link::transfer::FRAGMENT_BYTES;
use crate::node::Node;
use crate::{DocId, Document, Interest, LinkId, Millis};

impl<D: Document> Node<D> {
    /// The next message for this link, if there is anything to send. It has at most
    /// [`MAX_MESSAGE`](crate::MAX_MESSAGE) bytes.
    ///
    /// Deltas are computed here, from the version that the peer has by now. A link that is not polled for a
    /// while gets one merged delta per document, however many edits there were.
    pub fn poll_transmit(&mut self, now: Millis, link: LinkId) -> Option<Vec<u8>> {
        self.transmit(now, link, None)
    }

    fn transmit(&mut self, now: Millis, link: LinkId, parts: Option<&mut Parts>) -> Option<Vec<u8>> {
        self.already_dirty = None;
        match self.fill_message(now, link, parts) {
            Ok(message) => {
                self.links.record_transmit(link, message.len());
                (!message.is_empty()).then_some(message)
            }
            Err(reason) => {
                self.close(now, link, reason);
                None
            }
        }
    }

    /// Like [`poll_transmit`](Self::poll_transmit), but leaves out large deltas and the backlog of a first sync. A transport
    /// with a bandwidth limit calls this while it has no allowance, so that small edits do not wait for those.
    pub fn poll_transmit_urgent(&mut self, now: Millis, link: LinkId) -> Option<Vec<u8>> {
        self.poll_transmit_parts(now, link, true, false).map(|(message, _)| message)
    }

    /// Either of the two calls above. If the shell `compresses` the message, this also returns what its parts are about.
    #[doc(hidden)]
    pub fn poll_transmit_parts(
        &mut self,
        now: Millis,
        link: LinkId,
        is_urgent: bool,
        compresses: bool,
    ) -> Option<(Vec<u8>, Vec<Part>)> {
        let mut parts = Parts::default();
        if is_urgent {
            self.links.get_mut(&link)?.queue.hold_bulk(true);
        }
        let message = self.transmit(now, link, compresses.then_some(&mut parts));
        if is_urgent && let Some(link) = self.links.get_mut(&link) {
            link.queue.hold_bulk(false);
        }
        let message = message?;
        let parts = parts.finish(message.len());
        Some((message, parts))
    }

    /// Sets the size of the fragments in which a link sends large deltas, from 256 bytes to the default of 64 KiB. Its other
    /// messages shrink with them. A small edit waits for the fragment before it, so give a slow line what it carries in a
    /// fraction of a second.
    pub fn set_fragment_size(&mut self, link: LinkId, bytes: usize) {
        if let Some(link) = self.links.get_mut(&link) {
            link.queue.set_fragment_bytes(bytes);
        }
    }

    /// Lowers the size of the largest delta that this node sends, so that a test needs no gigabyte to reach it.
    #[cfg(feature = "testkit")]
    #[doc(hidden)]
    pub fn limit_transfers(&mut self, bytes: usize) {
        self.max_transfer = self.max_transfer.min(bytes);
    }

    /// Names the documents that go before the rest of a backlog, on all links that come up after this call.
    pub fn send_first(&mut self, docs: Interest) {
        self.priority = docs.into();
    }

    /// Lets a link between two daemons leave out this many rounds of anti-entropy in a row, while their digests are equal and
    /// do not change. The default is 0. The shell then needs pings of its own to notice a dead link.
    pub fn skip_idle_digests(&mut self, rounds: u32) {
        self.idle_rounds = rounds;
    }

    /// Whether there is something to send on a link now.
    pub fn owes(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.has_work())
    }

    /// Whether a delta that is too large for one message is being sent on a link.
    pub fn is_sending_large(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.transfers.is_sending())
    }

    /// Stages frames, in order of priority, until the message is full or no work is left.
    fn fill_message(
        &mut self,
        now: Millis,
        id: LinkId,
        mut parts: Option<&mut Parts>,
    ) -> Result<Vec<u8>, Fault> {
        let mut message = Vec::new();
        while let Some(link) = self.links.get_mut(&id) {
            let added = |frame, end| {
                if !D::IS_CLIENT_ONLY
                    && let Some(parts) = &mut parts
                {
                    parts.add(frame, end, |doc| self.docs.get(doc)?.unchanged_for(now));
                }
            };
            if !link.wire.drain_into(&mut message, added)
                || message.len() >= link.queue.message_bytes(link.transfers.is_sending())
            {
                break;
            }
            // The dictionary is reset between senders, because a frame must not mix old and new indices.
            if link.wire.is_dictionary_full(self.progress.max_names(link, &self.config)) && link.has_work() {
                link.wire.reset_dictionary();
            }
            if link.handshake.has_work() {
                link.stage_hello::<D>(now, &self.config, self.docs.sketch().is_some(), self.stores_compact);
            } else if link.handshake.peer().is_some()
                && let Some(task) = link.next_task()
            {
                self.run(now, id, task)?;
            } else if !message.is_empty() && link.cursor.is_waiting() && link.queue.sends_bulk() {
                self.run(now, id, Task::Cursor)?;
            } else {
                break;
            }
        }
        Ok(message)
    }

    fn run(&mut self, now: Millis, id: LinkId, task: Task) -> Result<(), Fault> {
        let Node { config, outputs, docs, links, progress, .. } = self;
        let Some(link) = links.get_mut(&id) else { return Ok(()) };
        match task {
            Task::Question | Task::Broadcast if D::IS_CLIENT_ONLY => {
                return Err("this client sends no queries or broadcasts".into());
            }
            Task::Interest => link.scope.stage_interest(&config.interest, &mut link.wire),
            Task::Writable => link.scope.stage_writable(&config.interest, &mut link.wire),
            Task::Decided => link.decisions.stage(&mut link.wire),
            Task::Resume => link.transfers.stage_resume(&mut link.wire)?,
            Task::Decline => link.transfers.stage_decline(&mut link.wire)?,
            Task::Digest => link.stage_digest(self.cursors.position(link), docs, config),
            Task::AckAll => link.acks.stage_ack_all(&mut link.wire),
            Task::Prune => link.tree.stage_prune(&mut link.wire)?,
            Task::Want => link.stage_want(docs)?,
            Task::Have => {
                if let Some(doc) = link.announcements.next() {
                    self.stage_have(now, id, doc)?;
                }
            }
            Task::BulkHave if D::IS_CLIENT_ONLY => return Err("a client announces nothing in bulk".into()),
            Task::BulkHave => {
                if let Some(doc) = link.announcements.next_of_bulk() {
                    self.stage_have(now, id, doc)?;
                }
            }
            Task::UnansweredHave => {
                if let Some(doc) = link.announcements.next_unanswered().filter(|doc| link.scope.wants(doc)) {
                    self.stage_have(now, id, doc)?;
                }
            }
            Task::Expand => link.stage_expand()?,
            Task::Expansion => link.stage_expansion(docs)?,
            Task::Graft => link.tree.stage_graft(&mut link.wire)?,
            Task::Reconcile => link.stage_reconcile(docs, config),
            Task::Sketch => link.stage_sketch(docs.sketch()),
            Task::Ack => progress.stage_ack(link, docs, config)?,
            Task::Leftover if D::IS_CLIENT_ONLY => return Err("a client has no deleted prefixes".into()),
            Task::Leftover => link.stage_leftover(docs)?,
            Task::Withheld => link.withholding.stage(&mut link.wire),
            Task::Question => self.queries.stage_question(link, docs)?,
            Task::Answer => link.queries.stage_answer(&mut link.wire)?,
            Task::Broadcast => link.stage_broadcast(docs)?,
            Task::Presence => self.presences.stage(now, link, docs, config)?,
            Task::LargeTurn => {
                link.queue.end_large_turn();
                let task = if link.transfers.is_sending() { Task::Fragment } else { Task::Large };
                self.run(now, id, task)?;
            }
            Task::Dirty => {
                if let Some(doc) = link.queue.next_dirty() {
                    self.stage_delta(now, id, &doc)?;
                }
            }
            Task::LoadDirty => link.load_dirty(docs, outputs),
            Task::AnnounceDifferences => link.announce_differences(now, docs, config),
            Task::Fragment => link.stage_fragment()?,
            Task::Large => {
                if let Some(doc) = link.queue.next_large() {
                    self.stage_delta(now, id, &doc)?;
                }
            }
            Task::Cursor => link.stage_cursor(),
        }
        Ok(())
    }

    fn stage_have(&mut self, now: Millis, id: LinkId, doc: DocId) -> Result<(), Fault> {
        let Node { config, docs, links, progress, .. } = self;
        let Some(link) = links.get_mut(&id).filter(|_| !docs.is_erased(&doc)) else { return Ok(()) };
        let is_owed_ack = |doc: &DocId| progress.is_ack_owed(doc, id);
        if let Some(doc) = link.stage_have(now, doc, docs, &config.interest, is_owed_ack)? {
            progress.compact(link, &doc, docs, config);
        }
        Ok(())
    }

    fn stage_delta(&mut self, now: Millis, id: LinkId, doc: &DocId) -> Result<(), Fault> {
        let is_for_reader = !D::IS_CLIENT_ONLY && self.prepare_for_reader(now, id, doc);
        let Some(link) = self.links.get_mut(&id).filter(|_| !self.docs.is_erased(doc)) else { return Ok(()) };
        let announce_at = link.cadence.next_announcement(now, self.config.have_interval, &mut self.rng);
        let was_sending = link.transfers.is_sending();
        let sending = Sending { our_role: self.config.role, max_transfer: self.max_transfer, is_for_reader };
        let staged = link.stage_delta(doc, announce_at, sending, &mut self.docs, &mut self.outputs);
        let Some(result) = staged else { return Ok(()) };
        self.progress.record_sent(link, doc, &self.config);
        if link.wire.has_staged() || link.transfers.is_sending() {
            link.pauses.record_change(now);
        }
        if !was_sending
            && let Some(transfer) = link.transfers.outgoing()
            && transfer.len() > FRAGMENT_BYTES
            && let Some(peer) = link.handshake.peer_id()
        {
            self.unfinished.begin(now, peer, transfer.clone());
        }
        self.progress.compact(link, doc, &self.docs, &self.config);
        result
    }
}
