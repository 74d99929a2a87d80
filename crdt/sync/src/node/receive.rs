//! Splits a received message into frames, and dispatches each to the part that handles it.

use crdt_core::codec::Reader;
use crdt_core::{ApplyError, VersionVector};

use crate::ack_query::Question;
use crate::frame::refused::Cause;
use crate::frame::version::{Body, Subject, Summary, VersionFrame};
use crate::frame::{AGE_STEP, BATCH_BYTES, Entry, Frame, Hello};
use crate::link::broadcasts::Broadcast;
use crate::link::cadence::Cadence;
use crate::link::gossip::atomic::MAX_ATOMIC_TRANSFER;
use crate::link::scope::Forbidden;
use crate::link::{Fault, Reported};
use crate::node::Node;
use crate::presence::Update;
use crate::{DocId, Document, Interest, Kind, LinkId, MAX_MESSAGE, Millis, Output, Role};

/// How many Interest and Digest frames a message may contain. Each may cost a scan of very many documents.
const MAX_SCANS: usize = 2;

impl<D: Document> Node<D> {
    /// Handles a whole message. A fault closes the link, but the frames before it still count.
    pub(super) fn handle_message(&mut self, now: Millis, id: LinkId, bytes: &[u8]) {
        if let Err(reason) = self.handle_frames(now, id, bytes) {
            self.close(now, id, reason);
        }
    }

    fn handle_frames(&mut self, now: Millis, id: LinkId, bytes: &[u8]) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.wire.count_received_message(bytes.len());
        let charged_before = link.docs.total_charge();
        if bytes.len() > MAX_MESSAGE {
            return Err("a message exceeds the maximum size".into());
        }
        let mut r = Reader::new(bytes, &[]);
        let mut scans = 0;
        let mut is_full = false;
        while r.remaining() > 0 {
            let frame = Frame::read(&mut r).map_err(|e| e.to_string())?;
            let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
            let Some(frame) = frame else {
                link.wire.count_frame(None);
                continue;
            };
            // Other links wait while a message is handled, so the work in one is limited.
            scans += usize::from(matches!(frame, Frame::Interest(_) | Frame::Digest(_)));
            if is_full || scans > MAX_SCANS {
                return Err("a message contains too many frames".into());
            }
            is_full = !frame.is_definition() && bytes.len() - r.remaining() >= BATCH_BYTES;
            link.wire.count_frame(Some(&frame));
            if !frame.is_content() {
                self.already_dirty = None; // the frame may change which links want a document
            }
            link.handshake.check_order(&frame)?;
            match link.scope.forbids(&frame, &link.wire)? {
                None => self.dispatch(now, id, frame)?,
                // Any reaction would reveal something about a document that the peer may not read.
                Some(Forbidden::Read) => {}
                Some(Forbidden::Write(doc)) => {
                    let error = ApplyError::Refused("the peer may read the document but not write it");
                    link.refuse(&doc, &error, &mut self.outputs);
                }
            }
        }
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.finish_grafts();
        if let Some((largest, reason)) = self.links.check_charges(id, charged_before, &self.config) {
            self.close(now, largest, reason);
        }
        Ok(())
    }

    fn dispatch(&mut self, now: Millis, id: LinkId, frame: Frame) -> Result<(), Fault> {
        let Node { config, outputs, docs, links, .. } = self;
        let Some(link) = links.get_mut(&id) else { return Ok(()) };
        match frame {
            // The connection.
            Frame::Hello(hello) => self.handle_hello(now, id, hello)?,
            Frame::LongInterest(interest) => link.scope.handle_long_interest(interest),
            Frame::Interest(interest) => self.handle_interest(now, id, &interest),
            Frame::Writable(writable) => link.scope.handle_writable(writable),
            Frame::Decided(ours) => {
                link.decisions.handle_decided(ours);
                self.has_new_decisions = true;
            }
            Frame::Refused(refused) if refused.cause != Cause::DeletedPrefix => {
                link.handle_refused(refused, docs, &mut self.withheld, outputs)
            }
            Frame::Refused(notice) if config.role == Role::Client => self.handle_notice(now, id, notice),
            Frame::Refused(_) if !D::IS_CLIENT_ONLY && link.handshake.is_daemon() => {
                link.leftovers.handle_notice()
            }
            Frame::Refused(_) => {} // only daemons know of deleted prefixes
            Frame::DefineDoc { kind, name } => link.wire.handle_define_doc(name, kind, config.lane)?,
            Frame::DefineReplica(replica) => link.wire.handle_define_replica(replica)?,
            Frame::ResetDictionary => link.wire.handle_reset_dictionary(),

            // Deltas.
            Frame::Delta { doc, spans, others, body } => {
                let delta = link.wire.decode_delta(&spans, &others, body)?;
                let (doc, kind) = link.wire.doc_at(doc)?;
                self.handle_delta(now, id, &doc, kind, delta)?;
            }
            Frame::Fragment { doc, total, offset, bytes } => {
                self.handle_fragment(now, id, doc, total, offset, &bytes)?
            }
            Frame::Resume { doc, offer } => self.unfinished.handle_resume(link, doc, offer)?,
            Frame::Decline { doc } => link.handle_decline(doc)?,
            Frame::Abandon => link.transfers.handle_abandon(),
            Frame::Received(_) => {} // the wire has counted it

            // Gossip.
            Frame::Have { doc, version, ages } => self.handle_have(now, id, doc, &version, &ages)?,
            Frame::Want { doc, version } => self.handle_want(id, doc, &version)?,
            Frame::Prune(author) => self.plumtree.handle_prune(link, author)?,
            Frame::Graft(author) => link.tree.handle_graft(link.wire.replica_at(author)?),
            Frame::Version(frame) => self.handle_version_frame(now, id, frame)?,

            // Anti-entropy.
            Frame::Digest(_) => {
                link.handshake.record_digest(now);
                self.handle_comparison(now, id, frame);
            }
            Frame::Reconcile(_) => self.handle_comparison(now, id, frame),
            Frame::Cells { from, cells } => link.handle_cells(from, &cells, docs, config)?,
            Frame::RequestCells { from, count } => link.handle_request_cells(from, count, docs, config),
            Frame::Cursor(position) => {
                self.cursors.handle_cursor(link, position, &self.pending, &self.clock_skew)
            }

            // Acknowledgements.
            Frame::Ack { doc, version } => {
                let (doc, kind) = link.wire.doc_at(doc)?;
                let durable = link.wire.decode_version(&version)?;
                // An Ack may arrive before the document does.
                if !docs.is_erased(&doc) && self.admit_doc(id, &doc, kind) {
                    self.record_ack(id, Reported::listed(&doc, &durable))?;
                }
            }
            Frame::AckAll(_) if config.role == Role::Client => self.handle_comparison(now, id, frame),
            Frame::AckAll(_) => {} // meant for clients only
            Frame::Question(asked) => {
                let (doc, kind) = link.wire.doc_at(asked.doc)?;
                if let Some(question) = Question::decode(now, &asked, link, config.id)?
                    && self.admit_doc(id, &doc, kind)
                {
                    self.queries.handle_question(id, question, &mut self.links, &self.docs, &self.config);
                }
            }
            Frame::Answer { asker, number, by } => {
                self.queries.handle_answer(id, asker, number, by, links, outputs)?
            }

            // Ephemeral data. Only daemons speak for others.
            Frame::Holder(subject) => link.authors.handle_holder(subject),
            Frame::Presence { doc, replica, clock, age, value } => {
                let holder = link.authors.take_holder().filter(|_| link.handshake.is_daemon());
                let (doc, _) = link.wire.doc_at(doc)?;
                let replica = link.wire.replica_at(replica)?;
                let wanted = docs.contains_key(&doc) || config.interest.includes(&doc);
                let ttl = config.presence_ttl.saturating_sub(age.saturating_mul(AGE_STEP));
                if link.handshake.may_speak_for(replica) && replica != config.id && wanted && ttl > 0 {
                    self.handle_presence(
                        now,
                        id,
                        Update::new(now, (doc, replica), clock, value, ttl).held_by(holder),
                    );
                }
            }
            Frame::Broadcast { doc, author, number, hops, data }
                if !D::IS_CLIENT_ONLY && link.handshake.is_daemon() =>
            {
                let broadcast =
                    Broadcast::new(link.wire.doc_at(doc)?.0, link.wire.replica_at(author)?, number, data);
                self.broadcasts.handle_broadcast(id, broadcast, hops, links, config, outputs);
            }
            Frame::Broadcast { .. } => {}
        }
        Ok(())
    }

    fn handle_hello(&mut self, now: Millis, id: LinkId, hello: Hello) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        if self.refuses_client_writes && hello.role == Role::Client {
            link.scope.forbid_writes();
        }
        let (peer, capabilities, theirs) = link.admit_hello(hello, self.config.id)?;
        link.queue.set_priority(self.priority.clone());
        if !D::IS_CLIENT_ONLY && self.config.role == Role::Daemon && peer.role == Role::Daemon {
            link.cadence = Cadence::between_daemons(self.config.id, peer.id);
        }
        link.digests.start_round(link.cadence.next_round(
            now,
            self.config.anti_entropy_interval,
            &mut self.rng,
        ));
        self.presences.renew_all(now, &mut self.links, &self.config);
        self.docs.index_prefixes_for(&theirs);
        self.links.set_interest(id, theirs);
        self.links.set_peer(id, peer.clone(), capabilities);
        if self.unfinished.offer(now, id, peer.id, &mut self.links, &self.docs) {
            self.limit_incoming_transfers(now);
        }
        self.outputs.push_back(Output::Hello { link: id, peer });
        if let Some(link) = self.links.get_mut(&id) {
            link.announce_write_only_docs(&self.docs, &self.config);
            link.queue_notices(&self.docs, |_| true);
            self.presences.queue_all(now, link, &self.config);
            self.queries.queue_all(link, self.config.role);
        }
        Ok(())
    }

    fn handle_interest(&mut self, now: Millis, id: LinkId, interest: &Interest) {
        let Some(theirs) = self.links.get_mut(&id).map(|link| link.scope.grant(interest)) else { return };
        self.docs.index_prefixes_for(&theirs);
        let before = self.links.set_interest(id, theirs);
        self.docs.abandon_index(&before, || self.links.has_interest(&before));
        if let Some(link) = self.links.get_mut(&id) {
            link.decisions.confirm(interest);
            link.handle_their_interest(&before, &self.docs, &self.config);
            link.queue_notices(&self.docs, |doc| !before.includes(doc));
            self.presences.queue_all(now, link, &self.config);
        }
    }

    fn handle_fragment(
        &mut self,
        now: Millis,
        id: LinkId,
        index: u64,
        total: u64,
        offset: u64,
        bytes: &[u8],
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let (doc, kind) = link.wire.doc_at(index)?;
        let total = usize::try_from(total).ok().filter(|total| *total <= MAX_ATOMIC_TRANSFER);
        let total = total.ok_or("a delta exceeds the maximum transfer size")?;
        let (delta, has_changed) = link.transfers.reassemble(now, &doc, kind, total, offset, bytes)?;
        link.requests.record_progress(now);
        self.links.decline_if_needless(now, id, &doc, &self.docs, self.plumtree.max_timeout());
        // The limit is not checked for every tiny fragment, because the check scans all links.
        if has_changed {
            self.limit_incoming_transfers(now);
        }
        delta.map_or(Ok(()), |delta| self.handle_delta(now, id, &doc, kind, delta))
    }

    fn limit_incoming_transfers(&mut self, now: Millis) {
        for id in self.links.shed_transfers(&self.config) {
            self.close(now, id, "too many incoming transfers, and this one has stalled longest".into());
        }
    }

    fn handle_have(
        &mut self,
        now: Millis,
        id: LinkId,
        index: u64,
        entries: &[Entry],
        ages: &[u64],
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let (doc, kind) = link.wire.doc_at(index)?;
        let theirs = link.wire.decode_version(entries)?;
        if self.intercept(now, id, (&doc, kind), || theirs.clone(), false) {
            return Ok(());
        }
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        if !D::IS_CLIENT_ONLY && link.ignore_if_far_ahead(&doc, &theirs, &self.config.interest) {
            return Ok(());
        }
        // A peer that is still waiting for a tombstone announces it without events.
        if !theirs.is_empty() && self.brings_deletion(id, &doc, kind) {
            self.judge_deletion(id, &doc, &theirs, false);
        }
        if !self.admit_have(id, &doc, kind, !theirs.is_empty()) {
            if D::IS_CLIENT_ONLY
                && let Some(link) = self.links.get_mut(&id)
            {
                link.survey.record_declined(doc, kind, &theirs);
            }
            return Ok(());
        }
        // Only an update has ages, and a peer sends one only once it needs no version of ours. If its events are missing here, a
        // backlog may be under way, in which the reply saves duplicates.
        if !D::IS_CLIENT_ONLY
            && !ages.is_empty()
            && self.docs.version(&doc).covers(&theirs)
            && let Some(link) = self.links.get_mut(&id)
        {
            link.spare_reply(&doc, self.docs.version(&doc), &self.config);
        }
        self.record_have(now, id, Reported::listed(&doc, &theirs), kind)?;
        for ((replica, seq), age) in entries.iter().zip(ages).filter(|(_, age)| **age > 0) {
            let Some(link) = self.links.get(&id) else { break };
            let author = link.wire.replica_at(*replica)?;
            if let Some(here) = self.docs.get(&doc).and_then(|slot| slot.age(now, author, *seq)) {
                let age = (age - 1).saturating_mul(AGE_STEP);
                self.plumtree.compare_paths(id, author, age, here, &mut self.links, &self.config.interest);
            }
        }
        if let Some(link) = self.links.get_mut(&id) {
            self.progress.compact(link, &doc, &self.docs, &self.config);
        }
        Ok(())
    }

    /// Whether to record the version that a peer announces for a document of this kind.
    fn admit_have(&mut self, id: LinkId, doc: &DocId, kind: Kind, has_events: bool) -> bool {
        if !self.links.get(&id).is_some_and(|link| link.has_room_for(doc, &self.config)) {
            return false;
        }
        let is_admitted = self.admit_doc(id, doc, kind);
        if !is_admitted
            && has_events
            && let Some(link) = self.links.get_mut(&id)
        {
            link.refuse_other_kind(doc, kind, &self.docs, self.config.id, &mut self.outputs);
        }
        is_admitted
    }

    /// Records an announced version, and schedules what follows: our own Have, a delta, or a request.
    fn record_have(&mut self, now: Millis, id: LinkId, have: Reported<'_>, kind: Kind) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let ours = &self.config.interest;
        if link.record_entries(have, kind, &self.docs, ours)? {
            link.reply_to_have::<D>(now, have, &self.config, &mut self.rng);
        }
        let is_first = !link.docs.entry(have.doc).has_version();
        link.follow_up_have(now, have.doc, self.docs.version(have.doc), ours, self.plumtree.graft_timeout());
        self.progress.mark_version_known(link, have.doc, &self.docs, &mut self.outputs);
        if is_first {
            self.plumtree.choose_source(
                now,
                id,
                have.doc,
                self.docs.version(have.doc),
                &mut self.links,
                ours,
            );
        }
        Ok(())
    }

    fn record_ack(&mut self, id: LinkId, ack: Reported<'_>) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        self.progress.record_ack(link, ack, &mut self.unfinished, &self.docs, &self.config)
    }

    fn handle_want(&mut self, id: LinkId, index: u64, entries: &[Entry]) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let (doc, kind) = link.wire.doc_at(index)?;
        let wanted = link.wire.decode_entries(entries)?;
        #[cfg(feature = "testkit")]
        if self.injected_bug == Some(crate::InjectedBug::ClosedWant) {
            return self.answer_closed(id, &doc, kind, &wanted.into_iter().collect());
        }
        if let Some(slot) =
            self.docs.get(&doc).filter(|slot| slot.kind() == kind && !self.docs.is_erased(&doc))
        {
            link.handle_want(&doc, wanted, slot.version(), &self.config.interest);
            self.progress.mark_version_known(link, &doc, &self.docs, &mut self.outputs);
        }
        Ok(())
    }

    fn handle_version_frame(&mut self, now: Millis, id: LinkId, frame: VersionFrame) -> Result<(), Fault> {
        let Some(link) = self.links.get(&id) else { return Ok(()) };
        let (doc, kind) = link.wire.doc_at(frame.doc)?;
        let subject = frame.subject;
        if self.docs.is_erased(&doc) {
            // A version with this many writers is not remembered, but an app is still told of the deletion.
            self.intercept(now, id, (&doc, kind), VersionVector::new, false);
            return Ok(());
        }
        let is_announcement = subject == Subject::Have && !matches!(frame.body, Body::Expand { .. });
        if is_announcement && self.brings_deletion(id, &doc, kind) {
            return self.handle_large_tombstone(now, id, &doc, frame.body);
        }
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        match frame.body {
            Body::Expand { cells } => {
                link.infer_version(&self.config.interest, &doc, self.docs.version(&doc), &[]);
                link.handle_expand(doc, kind, subject, cells);
                Ok(())
            }
            _ if !self.admit_version(id, &doc, kind, subject) => Ok(()),
            Body::Summary(summary) => self.handle_summary(now, id, &doc, kind, subject, summary),
            Body::Page { entries, is_last } => {
                let entries = entries.into_iter().collect();
                let page = Reported::listed(&doc, &entries);
                match subject {
                    Subject::Ack => self.record_ack(id, page),
                    Subject::Have if is_last => self.finish_have(now, id, page, kind),
                    Subject::Have => {
                        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
                        link.record_page(page, kind, &self.docs, &self.config.interest)
                    }
                }
            }
        }
    }

    /// Handles a summary or page of a tombstone whose document still exists here. Only its writers tell whether it
    /// covers that document, so they have to be recovered first.
    fn handle_large_tombstone(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        body: Body,
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let (kind, interest) = (Kind::DELETED, &self.config.interest);
        let (version, max_charge, is_last) = match body {
            Body::Summary(summary) => {
                let cells = summary.cells.len();
                let recovered =
                    link.handle_summary(doc, kind, Subject::Have, summary, &self.docs, interest)?;
                let Some(version) = recovered else { return Ok(()) };
                (version, cells, true)
            }
            Body::Page { entries, is_last } => (entries.iter().copied().collect(), entries.len(), is_last),
            Body::Expand { .. } => return Ok(()),
        };
        self.judge_deletion(id, doc, &version, !is_last);

        let theirs = Reported { doc, version: &version, max_charge };
        let is_accepted = self.admit_doc(id, doc, kind);
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        match (is_accepted, is_last) {
            (true, true) => self.finish_have(now, id, theirs, kind)?,
            (true, false) => link.record_page(theirs, kind, &self.docs, &self.config.interest)?,
            (false, true) => drop(link.summaries.finish(doc)),
            (false, false) => {}
        }
        Ok(())
    }

    /// Whether to handle a summary or page. If not, the exchange for that document is over.
    fn admit_version(&mut self, id: LinkId, doc: &DocId, kind: Kind, subject: Subject) -> bool {
        if subject == Subject::Ack {
            return self.admit_doc(id, doc, kind);
        }
        let is_admitted = self.admit_have(id, doc, kind, true);
        if let Some(link) = self.links.get_mut(&id).filter(|_| !is_admitted) {
            link.summaries.finish(doc);
        }
        is_admitted
    }

    fn handle_summary(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        kind: Kind,
        subject: Subject,
        summary: Summary,
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        // Each cell reveals at most one entry. The rest of the version shares its memory with one that is here.
        let max_charge = summary.cells.len();
        let recovered =
            link.handle_summary(doc, kind, subject, summary, &self.docs, &self.config.interest)?;
        let Some(version) = &recovered else { return Ok(()) };
        let theirs = Reported { doc, version, max_charge };
        match subject {
            Subject::Have => self.finish_have(now, id, theirs, kind),
            Subject::Ack => self.record_ack(id, theirs),
        }
    }

    /// Records the last or only part of an announced version, and continues with the summaries that waited.
    fn finish_have(&mut self, now: Millis, id: LinkId, have: Reported<'_>, kind: Kind) -> Result<(), Fault> {
        let later = self.links.get_mut(&id).map(|link| link.summaries.finish(have.doc)).unwrap_or_default();
        self.record_have(now, id, have, kind)?;
        for (subject, summary) in later {
            self.handle_summary(now, id, have.doc, kind, subject, summary)?;
        }
        Ok(())
    }

    /// Handles a Digest, Reconcile or AckAll frame. These need the link's index, and wait while it is being
    /// built.
    pub(super) fn handle_comparison(&mut self, now: Millis, id: LinkId, frame: Frame) {
        let Node { config, outputs, docs, links, progress, .. } = self;
        let Some(link) = links.get_mut(&id) else { return };
        if docs.is_indexing(link.scope.compared(config)) {
            return link.digests.defer(frame);
        }
        match frame {
            Frame::Digest(digest) => {
                if link.handle_digest(now, &digest, docs, config, outputs) {
                    progress.acknowledge_equal(now, link, digest.hash, docs, config, outputs);
                }
                if !D::IS_CLIENT_ONLY && link.is_between_daemons(config) && link.digests.are_equal() {
                    progress.compact_equal(link, docs, config, outputs);
                }
                progress.announce_unconfirmed(link, docs, config);
            }
            Frame::Reconcile(message) => link.handle_reconcile(now, &message, docs, config),
            Frame::AckAll(digest) => progress.handle_ack_all(now, link, digest, docs, config, outputs),
            _ => {}
        }
    }
}
