//! Gossip: how new events spread while links are up.
//!
//! A node [pushes](push) each delta along a [tree per author](crate::plumtree). On the other links it only
//! [announces](announce) the new version, and a peer [requests] what does not reach it in time.

pub(crate) mod announce;
pub(crate) mod atomic;
pub(crate) mod push;
pub(crate) mod race;
pub(crate) mod requests;
mod sources;
pub(crate) mod standby;
pub(crate) mod tree;

use crdt_core::{ReplicaId, Span, VersionVector};

use crate::docs::Docs;
use crate::frame::version::Subject;
use crate::frame::{AGE_STEP, Frame};
use crate::jitter::Jitter;
use crate::link::charges::max_charged_entries;
use crate::link::gossip::requests::Want;
use crate::link::{Fault, Link, Reported};
use crate::{Config, DocId, Document, Interest, Kind, MAX_FRAME_ENTRIES, MAX_VERSION_ENTRIES, Millis};

/// A peer that lacks at most this many events of a document is served like one that is up to date.
const NEARLY_CAUGHT_UP: u64 = 32;

impl Link {
    /// Announces a document. `is_owed_ack` says whether the peer's edits of it are still to be acknowledged.
    /// Returns the document if its version was listed.
    pub(crate) fn stage_have<D: Document>(
        &mut self,
        now: Millis,
        doc: DocId,
        docs: &Docs<D>,
        ours: &Interest,
        is_owed_ack: impl FnOnce(&DocId) -> bool,
    ) -> Result<Option<DocId>, Fault> {
        let Some(kind) = self.kind_of(&doc, docs) else { return Ok(None) };
        let version = docs.version(&doc);
        self.infer_version(ours, &doc, version, &[]);
        // A client whose last edits are not durable yet is at least told that they have arrived.
        let confirm_receipt = !self.handshake.is_daemon() && is_owed_ack(&doc);
        let Some(have) = self.docs.entry(&doc).next_have(version, confirm_receipt) else { return Ok(None) };
        let index = self.doc_index(&doc, kind)?;
        if self.stage_summary(index, Subject::Have, version, &have.entries) {
            return Ok(None);
        }
        // Ages let the peer see whether the events would have arrived sooner over this link.
        let slot = docs.get(&doc).filter(|_| have.is_update);
        let age = |(replica, seq)| slot.and_then(|slot| slot.age(now, replica, seq));
        let mut ages: Vec<u64> =
            have.entries.iter().map(|entry| age(entry).map_or(0, |(age, _)| age / AGE_STEP + 1)).collect();
        if ages.iter().all(|age| *age == 0) {
            ages.clear();
        }
        let frame = Frame::Have { doc: index, version: self.wire.encode_version(&have.entries)?, ages };
        self.wire.stage(&frame);
        Ok(Some(doc))
    }

    /// Whether to record the peer's version of a document. Near the peer's memory limit, new documents are
    /// skipped. The next digest finds them again.
    pub(crate) fn has_room_for(&self, doc: &DocId, config: &Config) -> bool {
        self.docs.charged_entries() <= max_charged_entries(config) / 4 * 3 || self.docs.contains(doc)
    }

    /// Whether a version has authors, and the peer is to push none of them.
    fn is_lazy_for(&self, version: &VersionVector) -> bool {
        !version.is_empty() && version.iter().all(|(author, _)| self.tree.is_pruned_by_us(author))
    }

    /// Records entries of the peer's version. Returns whether the peer needs our own Have in reply.
    pub(crate) fn record_entries<D: Document>(
        &mut self,
        have: Reported<'_>,
        kind: Kind,
        docs: &Docs<D>,
        ours: &Interest,
    ) -> Result<bool, Fault> {
        let Reported { doc, version: theirs, max_charge } = have;
        self.infer_version(ours, doc, docs.version(doc), &[]);
        let needs_reply = self.docs.charge_up_to(doc, max_charge, |state| state.record_have(kind, theirs));
        if self.docs.entry(doc).reported().len() > MAX_VERSION_ENTRIES {
            return Err("the peer announced more writers than a document may have".into());
        }
        Ok(needs_reply)
    }

    /// Records a part of the peer's version that is not the last, and schedules our own Have.
    pub(crate) fn record_page<D: Document>(
        &mut self,
        page: Reported<'_>,
        kind: Kind,
        docs: &Docs<D>,
        ours: &Interest,
    ) -> Result<(), Fault> {
        if self.record_entries(page, kind, docs, ours)? {
            self.announcements.push(page.doc);
        }
        Ok(())
    }

    /// Makes the peer's first Have of a document need no reply, if the peer is a daemon that has inferred our version from equal
    /// digests. Otherwise each new document would be announced in both directions of every link.
    pub(crate) fn spare_reply(&mut self, doc: &DocId, version: &VersionVector, config: &Config) {
        if self.is_between_daemons(config) && self.docs.was_in_sync(&config.interest, &self.scope, doc) {
            self.infer_version(&config.interest, doc, version, &[]);
            self.docs.entry(doc).mark_inferred_by_peer();
        }
    }

    /// Schedules our Have in reply to the peer's.
    pub(crate) fn reply_to_have<D: Document>(
        &mut self,
        now: Millis,
        have: Reported<'_>,
        config: &Config,
        rng: &mut Jitter,
    ) {
        // A peer that is in sync and only announces these authors does not wait for the reply, because it would push nothing.
        let is_in_sync = self.docs.is_in_sync(&config.interest, self.scope.interest());
        if !D::IS_CLIENT_ONLY
            && is_in_sync
            && self.is_lazy_for(have.version)
            && self.is_between_daemons(config)
        {
            let at = self.cadence.next_announcement(now, config.have_interval, rng);
            self.announcements.push_delayed(at, have.doc);
        } else {
            self.announcements.push(have.doc);
        }
    }

    /// Schedules what follows from the peer's version: a delta for what it lacks, and after `delay` a request for
    /// what we lack.
    pub(crate) fn follow_up_have(
        &mut self,
        now: Millis,
        doc: &DocId,
        version: &VersionVector,
        ours: &Interest,
        delay: Millis,
    ) {
        // While a summary is being expanded, only a part of the peer's version is known.
        if self.summaries.awaits(doc) {
            return;
        }
        let state = self.docs.entry(doc);
        match version.since(state.known()).fold(0, |sum: u64, span| sum.saturating_add(span.len())) {
            0 => {}
            1..=NEARLY_CAUGHT_UP if !state.known().is_empty() => self.queue.push_live(doc),
            _ => self.queue.push_backlog(doc),
        }
        // A client may hold documents that it writes but does not want to receive.
        let wanted = self.scope.may_write(doc) && ours.includes(doc);
        if wanted && !version.covers(state.reported()) && !state.is_refused() {
            self.requests.schedule(doc, now, delay, state.reported(), version);
        }
    }

    /// Announces a document, even if it was announced before.
    pub(crate) fn announce_again(&mut self, doc: &DocId) {
        if let Some(state) = self.docs.get_mut(doc) {
            state.reannounce();
        }
        self.announcements.push(doc);
    }

    /// Starts afresh with a document that was replaced by a tombstone with this version.
    pub(crate) fn restart(&mut self, doc: &DocId, version: &VersionVector, ours: &Interest) {
        self.infer_version(ours, doc, version, &[]);
        // The peer may have sent its own tombstone during a conflict. It does not send that again unasked, and no digest
        // finds the difference if the peer does not subscribe to the document.
        if let Some(state) = self.docs.get(doc)
            && state.deletion_conflict().is_some()
            && !version.covers(state.reported())
        {
            self.requests.schedule(doc, 0, 0, state.reported(), version);
        }
        self.docs.restart(doc);
        self.announcements.push(doc);
    }

    /// Starts afresh with a document that is forgotten here, of which we `had` this version.
    pub(crate) fn forget(&mut self, doc: &DocId, kind: Kind, had: &VersionVector) {
        self.requests.cancel(doc);
        self.docs.forget(doc, had);
        self.docs.entry(doc).assume_kind(kind);
    }

    /// Requests what the peer is known to have of documents that are now `wanted`. It does not offer what it has sent before.
    pub(crate) fn request_known<D: Document>(&mut self, wanted: &Interest, docs: &Docs<D>) {
        for (doc, state) in self.docs.iter().filter(|(doc, _)| wanted.includes(doc)) {
            let version = docs.version(doc);
            if !version.covers(state.reported()) && !state.is_refused() && self.scope.may_write(doc) {
                self.requests.schedule(doc, 0, 0, state.reported(), version);
            }
        }
    }

    /// Requests a document that is lost here, of which we `had` this version. The peer assumes that it is here,
    /// and would otherwise send it only after the next periodic comparison.
    pub(crate) fn request_lost(&mut self, now: Millis, doc: &DocId, had: &VersionVector, ours: &Interest) {
        self.infer_version(ours, doc, had, &[]);
        self.digests.queue();
        if let Some(state) =
            self.docs.get(doc).filter(|state| !state.is_refused() && self.scope.may_write(doc))
        {
            self.requests.schedule(doc, now, 0, state.reported(), &VersionVector::new());
        }
    }

    /// Requests a document of which we have `version`, in one delta that depends on nothing else.
    ///
    /// The peer starts from our version only for the authors that a Want names, and leaves out those that we have pruned.
    /// So this also names the authors of whom nothing is known to be missing, if they `may_have_written` lately.
    pub(crate) fn request_afresh(
        &mut self,
        doc: &DocId,
        version: &VersionVector,
        may_have_written: impl Fn(ReplicaId) -> bool,
    ) {
        let Some(reported) = self.docs.get(doc).map(|state| state.reported()) else { return };
        let mut authors = Vec::from_iter(reported.since(version).map(|span| span.replica));
        for (author, seq) in version.iter() {
            if reported.get(author) <= seq && may_have_written(author) {
                authors.push(author);
            }
        }
        authors.truncate(MAX_FRAME_ENTRIES);
        for author in &authors {
            self.tree.graft_by_want(*author);
        }
        self.requests.push_want(doc, Want { authors, is_afresh: true });
    }

    pub(crate) fn stage_want<D: Document>(&mut self, docs: &Docs<D>) -> Result<(), Fault> {
        let Some((doc, Want { authors, is_afresh })) = self.requests.next() else { return Ok(()) };
        let Some(kind) = self.kind_of(&doc, docs) else { return Ok(()) };
        let version = docs.version(&doc);
        let entry = |author: &ReplicaId| Ok((self.wire.replica_index(*author)?, version.get(*author)));
        let entries = authors.iter().take(MAX_FRAME_ENTRIES).map(entry).collect::<Result<Vec<_>, Fault>>()?;
        let frame = Frame::Want { doc: self.doc_index(&doc, kind)?, version: entries };
        self.wire.stage_receipt(is_afresh);
        self.wire.stage(&frame);
        Ok(())
    }

    /// Sends the requested authors' events from the given positions on, including those that come later.
    pub(crate) fn handle_want(
        &mut self,
        doc: &DocId,
        mut wanted: Vec<(ReplicaId, u64)>,
        version: &VersionVector,
        ours: &Interest,
    ) {
        wanted.retain(|(author, _)| version.get(*author) > 0);
        let lacking = wanted.iter().map(|(author, seq)| version.get(*author).saturating_sub(*seq));
        let lacking = lacking.fold(0, u64::saturating_add);
        if lacking <= NEARLY_CAUGHT_UP && lacking < version.total() {
            self.queue.push_live(doc);
        } else {
            self.queue.push_requested(doc);
        }
        self.infer_version(ours, doc, version, &[]);
        for (author, _) in &wanted {
            self.tree.resume_pushing(*author);
        }
        let delivered = self.wire.receipts().delivered();
        let is_in_transfer = |author, seq| self.transfers.is_sending_after(doc, author, seq);
        self.docs.charge(doc, |state| state.record_want(&wanted, delivered, is_in_transfer));
    }

    /// Asks the peer to push an author's events again.
    pub(crate) fn graft(&mut self, author: ReplicaId) {
        if self.tree.graft(author) {
            // The peer will send what it withheld, so it must first learn what has arrived by other paths.
            self.announcements.flush_delayed();
        }
    }

    /// Marks withheld documents as dirty if the peer has grafted any authors. This runs once per message, not
    /// per Graft frame, because it scans all withheld documents.
    pub(crate) fn finish_grafts(&mut self) {
        let grafted = self.tree.take_just_grafted();
        if grafted.is_empty() {
            return;
        }
        for doc in self.announcements.withheld() {
            self.queue.push_live(doc);
            if let Some(state) = self.docs.get_mut(doc) {
                state.skip_announced(&grafted);
            }
        }
    }

    /// Grafts pruned authors whose events this link delivered first, along with those of others. This moves
    /// the trees of authors that write together towards each other. Where they still differ, a transaction
    /// travels along both.
    pub(crate) fn graft_coauthors(&mut self, new_spans: &[Span]) {
        for span in new_spans {
            if self.tree.is_pruned_by_us(span.replica) {
                self.graft(span.replica);
            }
        }
    }
}
