//! Pushing deltas: when a dirty document has its turn on a link, this computes what the peer lacks and sends
//! it.

use std::sync::Arc;

use crdt_core::Span;

use crate::docs::readers::Form;
use crate::docs::tombstone::is_common;
use crate::docs::{DocSlot, Docs, events};
use crate::io::Outputs;
use crate::link::transfer::Transfer;
use crate::link::{Capabilities, Fault, Link};
use crate::{DocId, Document, Kind, Millis, Output, Role};

/// A delta that mentions more replicas than this is sent as a transfer, which does not use the dictionary.
const MAX_INDEXED_REPLICAS: usize = 1024;
/// A daemon checks a compact delta as it arrives, so a larger one would delay its other documents.
const MAX_COMPACT_FOR_DAEMON: usize = 1 << 20;

/// How a node sends one document on one link.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sending {
    pub(crate) our_role: Role,
    /// The size of the largest delta, in bytes.
    pub(crate) max_transfer: usize,
    /// Whether the peer is a [reader](crate::conceal) of the document.
    pub(crate) is_for_reader: bool,
}

impl Link {
    /// Sends the peer what it lacks of a document whose turn it is; the events of pruned authors are announced at
    /// `announce_at` instead. Returns `None` if there is no such document.
    pub(crate) fn stage_delta<D: Document>(
        &mut self,
        doc: &DocId,
        announce_at: Millis,
        sending: Sending,
        docs: &mut Docs<D>,
        outputs: &mut Outputs,
    ) -> Option<Result<(), Fault>> {
        // Encoding a snapshot measures the document again.
        docs.update(doc, |slot| {
            if !self.push(slot, doc, announce_at, sending)? {
                let reason =
                    "not sent: the peer lacks a change that exceeds the maximum transfer size".to_owned();
                outputs.push_back(Output::Refused { link: self.id(), doc: doc.clone(), reason });
            }
            Ok(())
        })
    }

    /// Whether a document's next delta to this reader may have a dead mark. A daemon that may only read could not remove one
    /// for its own readers, so for that peer it also counts if the delta makes one die.
    pub(crate) fn may_get_dead_marks<D: Document>(&mut self, doc: &DocId, slot: &mut DocSlot<D>) -> bool {
        if !slot.doc().and_then(D::conceal).is_some_and(|doc| doc.may_have_marks()) {
            return false;
        }
        let state = self.docs.get_mut(doc).filter(|state| state.has_version());
        let spans = state.map(|state| state.begin_delta(slot).0).unwrap_or_default();
        let or_killed = self.handshake.is_daemon() && !self.scope.may_write(doc);
        !spans.is_empty()
            && slot.resident().is_some_and(|resident| resident.may_have_dead_marks(spans, or_killed))
    }

    pub(crate) fn stage_fragment(&mut self) -> Result<(), Fault> {
        let Some(doc) = self.transfers.outgoing().map(|transfer| transfer.doc().clone()) else {
            return Ok(());
        };
        debug_assert!(self.scope.may_read(&doc));
        self.queue.record_fragment();
        self.transfers.stage_fragment(self.queue.fragment_bytes(), &mut self.wire)?;
        self.docs.entry(&doc).record_frame(self.wire.receipts().sent());
        Ok(())
    }

    /// Stops a transfer that the peer does not need. Its events still count as sent.
    pub(crate) fn handle_decline(&mut self, index: u64) -> Result<(), Fault> {
        let (doc, _) = self.wire.doc_at(index)?;
        if self.transfers.is_sending_doc(&doc) {
            self.transfers.abandon(&mut self.wire);
            // If the other path fails, the peer must know that it can request the events here.
            self.announce_again(&doc);
        }
        Ok(())
    }

    /// Asks the shell for dirty documents that are not in memory, a few at a time.
    pub(crate) fn load_dirty<D: Document>(&mut self, docs: &mut Docs<D>, outputs: &mut Outputs) {
        while let Some(doc) = self.queue.next_to_load() {
            if docs.ensure(&doc, outputs) {
                self.queue.push_backlog(&doc);
            } else if docs.get_mut(&doc).is_some_and(|slot| slot.add_waiting_link(self.id())) {
                self.queue.begin_load(doc);
            }
        }
    }

    /// Sends the peer a snapshot of a document, unless the document is refused already and it has had one.
    pub(crate) fn send_snapshot(&mut self, doc: &DocId) {
        let state = self.docs.entry(doc);
        if !state.is_refused() {
            state.resend_all();
            self.queue.push_backlog(doc);
        }
    }

    /// Whether to push a document even if the peer has pruned its authors. That holds for one that goes first while the line is
    /// busy, because the peer would wait for the backlog on its other links before it asked for it. Many such documents are a
    /// backlog themselves.
    fn must_overtake(&self, doc: &DocId) -> bool {
        let is_busy = !self.queue.sends_bulk() || self.announcements.has_bulk() || self.queue.has_backlog();
        is_busy && self.queue.priority().includes(doc) && !self.queue.has_first()
    }

    /// Sends the peer what it lacks of a document, except the events of authors that it has pruned, which are
    /// announced at `announce_at`. Returns `false` if the delta has more than `max_transfer` bytes.
    fn push<D: Document>(
        &mut self,
        slot: &mut DocSlot<D>,
        doc: &DocId,
        announce_at: Millis,
        Sending { our_role, max_transfer, is_for_reader }: Sending,
    ) -> Result<bool, Fault> {
        let is_for_reader = !D::IS_CLIENT_ONLY && is_for_reader;
        let ignores_tree = !D::IS_CLIENT_ONLY && self.must_overtake(doc);
        let state = self.docs.entry(doc);
        if !self.scope.wants(doc) || state.is_too_large() {
            return Ok(true);
        }
        if !state.has_version() {
            // The peer answers our Have with its own, which makes the document dirty again.
            self.queue.keep_urgency(doc);
            if !state.is_have_sent() {
                self.announcements.push(doc);
            } else if self.handshake.is_client() {
                self.announcements.push_unanswered(doc);
            }
            return Ok(true);
        }
        if self.scope.is_read_only(doc) {
            // A daemon that hears of edits which it may not take can report them.
            if our_role == Role::Daemon && !state.known().covers(slot.version()) {
                self.announcements.push_delayed(announce_at, doc);
            }
            return Ok(true);
        }
        if self.transfers.is_sending_doc(doc) {
            self.queue.push_large(doc);
            return Ok(true);
        }

        // Leave out pruned authors. With atomic delivery, that is all or nothing.
        let (mut spans, atomic) = state.begin_delta(slot);
        let (missing_authors, missing_events) = (spans.len(), events(&spans));
        let is_pruned = |span: &Span| !ignores_tree && self.tree.is_pruned_by_peer(span.replica);
        // A derived event, such as the reset of a counter, belongs to a transaction of another author. If that author
        // were left out, the peer would show a part of the transaction.
        let is_divisible = !atomic && !spans.iter().any(|span| is_common(span.replica));
        if is_divisible || spans.iter().all(is_pruned) {
            spans.retain(|span| !is_pruned(span));
        }
        let has_all_authors = spans.len() == missing_authors;
        if has_all_authors {
            self.announcements.release(doc);
        } else {
            self.announcements.withhold(announce_at, doc);
        }
        let (kind, total) = (slot.kind(), slot.total());
        if spans.is_empty() {
            state.set_caught_up(has_all_authors.then_some(total));
            return Ok(true);
        }
        let Some(resident) = slot.touch() else {
            self.queue.push_evicted(doc);
            return Ok(true);
        };

        let (known, step) = state.next_step();
        let sends_compact = !D::IS_CLIENT_ONLY && our_role == Role::Daemon && self.handshake.reads_compact();
        let max_compact = if self.handshake.is_daemon() { MAX_COMPACT_FOR_DAEMON } else { max_transfer };
        let form = if is_for_reader { Form::Concealed } else { Form::Whole };
        let compact = if sends_compact && has_all_authors {
            resident.compact_for(known, form, max_compact)
        } else {
            None
        };
        let may_have_runs = D::HAS_RUNS && kind == Kind::DOC && compact.is_none();
        let (delta, has_all_authors) = match compact {
            Some(delta) => (delta, true),
            None => {
                let wanted = events(&spans);
                let is_harmless = is_for_reader && resident.is_nothing_deleted_among(&spans);
                let mut next = |form, spans| {
                    resident.next_delta((known, step), form, spans, has_all_authors, atomic, max_transfer)
                };
                // Most edits are relayed as they came. But a snapshot in their place has the deleted text of all others.
                let whole = is_harmless.then(|| next(Form::Whole, spans.clone()));
                whole.filter(|(delta, _)| events(&delta.spans) <= wanted).unwrap_or_else(|| next(form, spans))
            }
        };

        let goes_whole = self.handshake.wants_authors() || resident.doc.authors().is_none();
        let delta = if goes_whole { delta } else { resident.delta_cache.without_authors(delta) };
        // The events matter more than their history, so that is left out if the link cannot carry it.
        let delta = match delta.is_larger_than(max_transfer) {
            true => D::without_history(kind, &delta).map_or(delta, Arc::new),
            false => delta,
        };
        let delta = match may_have_runs && self.handshake.supports(Capabilities::RUNS) {
            true => resident.delta_cache.with_runs(delta, |delta| D::with_runs(kind, delta)),
            false => delta,
        };
        if self.queue.defer_if_bulky(doc, delta.body.len()) {
            return Ok(true);
        }
        let is_last_step = has_all_authors && events(&delta.spans) >= missing_events;
        if has_all_authors && !is_last_step {
            self.queue.push_backlog(doc);
        }
        let transfer_bytes = self.transfers.outgoing().map_or(0, |transfer| transfer.len());
        if delta.body.len() <= self.queue.max_whole_delta(doc, transfer_bytes)
            && delta.spans.len() + delta.others.len() <= MAX_INDEXED_REPLICAS
        {
            debug_assert!(self.scope.may_read(doc), "the peer must not learn of this document");
            self.queue.record_delta(self.wire.stage_delta(doc, kind, &delta)?);
            state.record_frame(self.wire.receipts().sent());
        } else if self.transfers.is_sending() {
            self.queue.move_to_large(doc);
            return Ok(true);
        } else {
            let transfer = Transfer::new(doc.clone(), kind, delta.clone());
            if transfer.len() > max_transfer {
                state.mark_too_large();
                return Ok(false);
            }
            self.transfers.start(transfer.into(), 0);
        }
        // The delta may hold more than was asked for: a peer that lacks garbage-collected events gets a
        // snapshot, including pruned authors.
        if is_last_step && delta.spans.len() > MAX_INDEXED_REPLICAS {
            state.record_sent_all(slot.version());
        }
        state.record_sent(&delta.spans);
        state.set_caught_up(is_last_step.then_some(total));
        Ok(true)
    }
}
