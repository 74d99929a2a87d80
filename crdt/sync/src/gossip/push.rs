//! Pushing deltas: when a dirty document has its turn on a link, this computes what the peer lacks and sends
//! it.

use std::sync::Arc;

use crdt_core::Span;

use crate::docs::delta_cache::events;
use crate::docs::slot::DocSlot;
use crate::link::handshake::Capabilities;
use crate::link::transfer::{FRAGMENT_BYTES, Transfer};
use crate::link::{Fault, Link};
use crate::node::Node;
use crate::summaries::MAX_WRITERS_OF_OLDER_PEERS;
use crate::{DocId, Document, LinkId, Millis, Output, Role};

/// A delta that mentions more replicas than this is sent as a transfer, which does not use the dictionary.
const MAX_INDEXED_REPLICAS: usize = 1024;

impl<D: Document> Node<D> {
    /// Sends the delta of the next dirty document.
    pub(crate) fn stage_dirty(&mut self, now: Millis, id: LinkId) -> Result<(), Fault> {
        let doc = self.links.get_mut(&id).and_then(|link| link.queue.next_dirty());
        doc.map_or(Ok(()), |doc| self.stage_delta(now, id, &doc))
    }

    /// Sends the delta of the next document that waited for a transfer to end.
    pub(crate) fn stage_large(&mut self, now: Millis, id: LinkId) -> Result<(), Fault> {
        let doc = self.links.get_mut(&id).and_then(|link| link.queue.next_large());
        doc.map_or(Ok(()), |doc| self.stage_delta(now, id, &doc))
    }

    /// Uses the turn of large deltas: continues the current transfer, or else starts the next.
    pub(crate) fn stage_large_turn(&mut self, now: Millis, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.queue.end_large_turn();
        if link.transfers.is_sending() { self.stage_fragment(now, id) } else { self.stage_large(now, id) }
    }

    /// Asks the shell for dirty documents that are not in memory, a few at a time.
    pub(crate) fn load_dirty(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        while let Some(doc) = self.links.get_mut(&id).and_then(|link| link.queue.next_to_load()) {
            let is_here = self.ensure(&doc);
            let will_arrive =
                !is_here && self.docs.get_mut(&doc).is_some_and(|slot| slot.add_waiting_link(id));
            let Some(link) = self.links.get_mut(&id) else { break };
            if is_here {
                link.queue.push_backlog(&doc);
            } else if will_arrive {
                link.queue.begin_load(doc);
            }
        }
        Ok(())
    }

    fn stage_delta(&mut self, now: Millis, id: LinkId, doc: &DocId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        if !link.scope.accepts_name(doc) {
            self.outputs.extend(link.scope.hide(id, doc));
            return Ok(());
        }
        let announce_at = now.saturating_add(self.rng.jitter(self.config.have_interval));
        let Some(slot) = self.docs.get_mut(doc) else { return Ok(()) };
        if !link.accepts_writers(slot.version())
            && link.scope.wants(doc)
            && link.docs.entry(doc).mark_too_large()
        {
            let reason = format!(
                "not sent: the peer runs an older version that limits a document to {MAX_WRITERS_OF_OLDER_PEERS} writers"
            );
            self.outputs.push_back(Output::Refused { link: id, doc: doc.clone(), reason });
        }
        let (was_sending, memory) = (link.transfers.is_sending(), slot.memory());
        let fits = link.push(slot, doc, announce_at);
        // Encoding a snapshot measures the document again.
        self.cache.resize(memory, slot.memory());
        if self.config.role == Role::Client {
            let state = link.docs.entry(doc);
            if state.known().get(self.config.id) > state.durable().get(self.config.id) {
                self.acks.await_ack(doc);
            }
        }
        if !was_sending
            && let Some(transfer) = link.transfers.outgoing()
            && let Some(peer) = link.handshake.peer_id()
        {
            self.unfinished.begin(now, peer, transfer.clone());
        }
        self.compact_peer_doc(id, doc);
        if !fits? {
            let reason =
                "not sent: the peer lacks a change that exceeds the maximum transfer size".to_owned();
            self.outputs.push_back(Output::Refused { link: id, doc: doc.clone(), reason });
        }
        Ok(())
    }
}

impl Link {
    /// Sends the peer what it lacks of a document, except the events of authors that it has pruned, which are
    /// announced at `announce_at`. Returns `false` if the delta is too large for the link.
    fn push<D: Document>(
        &mut self,
        slot: &mut DocSlot<D>,
        doc: &DocId,
        announce_at: Millis,
    ) -> Result<bool, Fault> {
        let max_transfer = self.max_transfer();
        let state = self.docs.entry(doc);
        if !self.scope.wants(doc) || state.is_too_large() {
            return Ok(true);
        }
        if !state.has_version() {
            // The peer answers our Have with its own, which makes the document dirty again.
            if !state.is_have_sent() {
                self.announcements.push(doc);
            }
            return Ok(true);
        }
        if self.scope.is_read_only(doc) {
            return Ok(true);
        }
        if self.transfers.is_sending_doc(doc) {
            self.queue.push_large(doc);
            return Ok(true);
        }

        // Leave out pruned authors. With atomic delivery, that is all or nothing.
        let (mut spans, atomic) = state.begin_delta(slot);
        let (missing_authors, missing_events) = (spans.len(), events(&spans));
        let is_pruned = |span: &Span| self.tree.is_pruned_by_peer(span.replica);
        if !atomic || spans.iter().all(is_pruned) {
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

        let (delta, has_all_authors) =
            resident.next_delta(state, spans, has_all_authors, atomic, max_transfer);
        let wants_authors = self.handshake.is_daemon() && self.handshake.supports(Capabilities::AUTHORS);
        let goes_whole = wants_authors || resident.doc.authors().is_none();
        let delta = if goes_whole { delta } else { resident.delta_cache.without_authors(delta) };
        // The events matter more than their history, so that is left out if the link cannot carry it.
        let carries_all =
            self.handshake.supports(Capabilities::HISTORY) && !delta.is_larger_than(max_transfer);
        let delta =
            if carries_all { delta } else { D::without_history(kind, &delta).map_or(delta, Arc::new) };
        let is_last_step = has_all_authors && events(&delta.spans) >= missing_events;
        if has_all_authors && !is_last_step {
            self.queue.push_backlog(doc);
        }
        if delta.body.len() <= FRAGMENT_BYTES
            && delta.spans.len() + delta.others.len() <= MAX_INDEXED_REPLICAS
        {
            debug_assert!(self.scope.may_read(doc), "the peer must not learn of this document");
            self.queue.record_delta(self.wire.stage_delta(doc, kind, &delta)?);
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
