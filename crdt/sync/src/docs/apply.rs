//! Applying deltas, and everything that follows from new events.
//!
//! A delta from a link goes through `handle_delta`, `apply_or_buffer` and `apply_delta`. New events from any
//! source, including local edits, end in `publish_change`, which stores, relays and reports them.

use std::fmt::Display;
use std::sync::Arc;

use crdt_core::codec::{DecodeError, FREE_WEIGHT};
use crdt_core::{Applied, ApplyError, Delta, Span};

use crate::docs::slot::{ApplyResult, DocSlot};
use crate::link::Fault;
use crate::node::Node;
use crate::{DocId, Document, LinkId, Millis, OpenError, Output, Role};

impl<D: Document> Node<D> {
    /// Handles a Delta frame, or a delta reassembled from fragments.
    pub(crate) fn handle_delta(
        &mut self,
        now: Millis,
        id: LinkId,
        index: u64,
        delta: Delta,
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get(&id) else { return Ok(()) };
        let (doc, kind) = link.wire.doc_at(index)?;
        if delta.is_empty() {
            return Err("a delta contains no events".into());
        }
        if !self.admit_doc(id, &doc, kind) || !self.passes_gate(id, &doc, kind, &delta) {
            return Ok(());
        }
        if let Err(error) = self.slot_or_create(&doc, kind) {
            // Without a refusal, the delta would be requested again and again.
            if matches!(error, OpenError::UnknownKind(_) | OpenError::TooMany) {
                self.refuse(id, &doc, &error);
            }
            return Ok(());
        }
        let result = self.receive_delta(now, id, &doc, delta);
        // If the delta was not applied, the document is dropped, and a later request for it has to name its kind.
        if let Some(state) = self.links.get_mut(&id).and_then(|link| link.docs.get_mut(&doc)) {
            state.assume_kind(kind);
        }
        self.drop_if_unused(&doc);
        result
    }

    fn receive_delta(&mut self, now: Millis, id: LinkId, doc: &DocId, delta: Delta) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        if link.infer_version(&self.config.interest, doc, self.docs.version(doc), &[]) {
            self.unsynced.insert(doc, id);
        }
        let state = link.docs.entry(doc);
        if state.is_refused() {
            return Ok(());
        }
        if state.is_unintroduced() {
            link.announcements.push(doc);
        }
        link.docs.charge(doc, |state| state.record_received(&delta.spans));
        self.acks.owe(doc, id);
        // If the Ack takes long, a Have at least tells a client that its edit has arrived.
        if !link.handshake.is_daemon() {
            link.announcements.push_delayed(now.saturating_add(self.config.have_interval), doc);
        }
        self.apply_or_buffer(now, id, doc, delta)?;
        self.request_and_ack(now, id, doc);
        Ok(())
    }

    /// Applies a delta from a link now, offloads it, or buffers it until its dependencies have arrived.
    fn apply_or_buffer(&mut self, now: Millis, id: LinkId, doc: &DocId, delta: Delta) -> Result<(), Fault> {
        // This stops decompression bombs. It applies only to peers: stored deltas must always be readable.
        let weight = self.doc(doc).map_or(0, |doc| doc.weight(&delta));
        if weight > delta.body.len().max(FREE_WEIGHT) {
            let error = DecodeError::Limit { at: 0, what: "decompressed bytes for a delta of this size" };
            return self.handle_apply_result(now, id, doc, delta, Err(error.into()));
        }
        if !self.admit_atomic(id, doc, &delta) {
            return Ok(());
        }
        let Some(delta) = self.check_authors(now, id, doc, delta)? else { return Ok(()) };
        let Some(delta) = self.try_offload(now, id, doc, delta) else { return Ok(()) };
        let result = self.apply_delta(now, doc, &delta, Some(id));
        self.handle_apply_result(now, id, doc, delta, result.map(drop))
    }

    /// Applies a delta from a link, or from the app if `from` is `None`. If the document is not in memory,
    /// this asks the shell for it and fails as if dependencies were missing.
    pub(crate) fn apply_delta(
        &mut self,
        now: Millis,
        id: &DocId,
        delta: &Delta,
        from: Option<LinkId>,
    ) -> Result<Applied, ApplyError> {
        let known = self.version(id).is_none_or(|version| delta.is_known_to(version));
        if !known && !self.ensure(id) {
            return Err(ApplyError::Missing);
        }
        // The app is responsible for the timestamps of what it imports.
        let latest =
            if from.is_some() { self.clock_skew.latest(now, self.config.max_drift) } else { u64::MAX };
        if let Some(doc) = self.doc(id).filter(|_| self.verifies(from)) {
            doc.verify(delta)?;
        }
        let resident = self.docs.get_mut(id).and_then(DocSlot::touch);
        let result =
            resident.map_or_else(|| Ok(Default::default()), |resident| resident.apply(delta, latest))?;
        Ok(self.after_apply(now, id, delta, result, from))
    }

    /// Whether a delta from this source is [verified](crdt_core::Replicated::verify). A client trusts its
    /// daemons, so that it can show a large document at once.
    pub(super) fn verifies(&self, from: Option<LinkId>) -> bool {
        from.is_none() || self.config.role == Role::Daemon
    }

    /// Records where an applied delta came from, and publishes what was new in it.
    pub(super) fn after_apply(
        &mut self,
        now: Millis,
        id: &DocId,
        delta: &Delta,
        (applied, new): ApplyResult,
        from: Option<LinkId>,
    ) -> Applied {
        match from {
            Some(link) => {
                self.graft_coauthors(link, id, &applied.novel);
                self.record_source(now, link, &delta.spans, &applied);
            }
            None => self.record_local_source(now, &applied.novel),
        }
        if let Some(new) = new {
            self.publish_change(now, id, new, applied.novel.clone(), from);
        }
        applied
    }

    /// Stores new events, and [spreads](Self::spread_change) them.
    pub(crate) fn publish_change(
        &mut self,
        now: Millis,
        id: &DocId,
        delta: Arc<Delta>,
        new_spans: Vec<Span>,
        from: Option<LinkId>,
    ) {
        let Some(kind) = self.docs.kind(id) else { return };
        self.outputs.push_back(Output::Store { doc: id.clone(), kind, delta: Arc::clone(&delta) });
        self.spread_change(now, id, delta, new_spans, from);
    }

    /// Indexes, relays and reports new events, and retries the deltas that waited for them.
    pub(super) fn spread_change(
        &mut self,
        now: Millis,
        id: &DocId,
        delta: Arc<Delta>,
        new_spans: Vec<Span>,
        from: Option<LinkId>,
    ) {
        let Some(slot) = self.docs.get_mut(id) else { return };
        slot.advance_hash(&new_spans);
        self.reindex(id);
        self.anti_entropy.record_change(id);
        if self.clock_skew.holds_any_of(id, &new_spans) {
            self.release(now, id); // the held-back events have arrived by another path
        }
        let Some(slot) = self.docs.get_mut(id) else { return };
        let memory = slot.memory();
        let Some(resident) = slot.touch() else { return };
        resident.record_change(now, from, &new_spans, &delta);
        let waiting = slot.pending().map(|pending| self.pending.drain(pending)).unwrap_or_default();
        self.cache.resize(memory, slot.memory());
        self.anti_entropy.schedule_cursor_check(self.config.after_announcements(now));
        self.mark_dirty(id, &new_spans, from);
        self.outputs.push_back(Output::Changed { doc: id.clone(), novel: new_spans, from });
        self.retry_deltas(now, id, waiting);
        self.report_synced(id);
        self.answer_queries_about(id);
    }

    /// Deals with a delta from a link that may have failed to apply. Only a malformed delta closes the link.
    pub(super) fn handle_apply_result(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        delta: Delta,
        result: Result<(), ApplyError>,
    ) -> Result<(), Fault> {
        let Err(error) = result else { return Ok(()) };
        match &error {
            ApplyError::Missing => {
                // Events that depend on held-back ones are requested together with them.
                if !delta.spans.iter().all(|span| self.clock_skew.holds_of(doc, span.replica)) {
                    self.buffer_delta(id, doc, delta);
                }
                return Ok(());
            }
            ApplyError::Early(stamps) => {
                self.hold_back(now, id, doc, &delta, stamps);
                return Ok(());
            }
            // The peer may be of a version with a later format or other limits. Nothing is wrong with the
            // link.
            ApplyError::Invalid(DecodeError::Version { .. } | DecodeError::Limit { .. }) => {}
            ApplyError::Invalid(error) => return Err(format!("invalid delta for {doc}: {error}")),
            // We are behind the peer's garbage collection horizon. The app needs the snapshot to rebase its
            // edits.
            ApplyError::Behind => {
                if let Some(slot) = self.docs.get_mut(doc) {
                    self.pending.keep_snapshot(slot, delta);
                }
            }
            // The peer is behind ours, and needs a snapshot to learn that and to rebase.
            ApplyError::Late => self.send_snapshot(id, doc),
            ApplyError::OtherType { .. } => self.mark_incompatible(id, doc),
            _ => {}
        }
        self.refuse(id, doc, &error);
        Ok(())
    }

    /// Sends the peer a snapshot of a document, unless the document is refused already and it has had one.
    fn send_snapshot(&mut self, id: LinkId, doc: &DocId) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let state = link.docs.entry(doc);
        if !state.is_refused() {
            state.resend_all();
            link.queue.push_backlog(doc);
        }
    }

    /// Accepts no more deltas for a document from a link. The link stays up for the other documents.
    pub(crate) fn refuse(&mut self, id: LinkId, doc: &DocId, error: &dyn Display) {
        let Some(link) = self.links.get_mut(&id) else { return };
        link.requests.cancel(doc);
        if link.docs.refuse(doc) {
            self.outputs.push_back(Output::Refused { link: id, doc: doc.clone(), reason: error.to_string() });
        }
    }

    /// Records that a document which is about to be refused has another kind or type at the peer.
    pub(crate) fn mark_incompatible(&mut self, id: LinkId, doc: &DocId) {
        if let Some(link) = self.links.get_mut(&id) {
            link.docs.entry(doc).mark_incompatible();
        }
    }

    /// Retries buffered deltas. Their links may have closed, but their events are still valid.
    pub(super) fn retry_deltas(&mut self, now: Millis, doc: &DocId, deltas: Vec<(LinkId, Delta)>) {
        for (id, delta) in deltas {
            let result = self.apply_or_buffer(now, id, doc, delta);
            self.finish_deferred(now, id, doc, result);
        }
    }

    /// Finishes with a delta that was buffered or offloaded, and whose link may have closed since.
    pub(super) fn finish_deferred(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        result: Result<(), Fault>,
    ) {
        match result {
            Ok(()) => self.request_and_ack(now, id, doc),
            Err(reason) if self.links.contains_key(&id) => self.close(now, id, reason),
            Err(_) => {}
        }
    }

    /// After a delta: schedules a request for what is still missing, and acknowledges what is durable.
    pub(crate) fn request_and_ack(&mut self, now: Millis, id: LinkId, doc: &DocId) {
        self.share_versions(id, doc);
        let (Some(link), Some(slot)) = (self.links.get_mut(&id), self.docs.get(doc)) else { return };
        let Some(state) = link.docs.get(doc) else { return };
        if slot.version().covers(state.reported()) || state.is_refused() {
            link.requests.cancel(doc);
        } else {
            link.requests.schedule(doc, now, self.plumtree.graft_timeout(), state.reported(), slot.version());
        }
        if slot.durable().covers(slot.version()) {
            // Another Ack is owed if the delta is still buffered.
            if slot.durable().covers(state.reported()) {
                self.acks.forget(id, [doc]);
            }
            link.acks.push(doc);
        }
    }
}
