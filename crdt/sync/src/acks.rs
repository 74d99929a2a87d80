//! Acknowledgements: telling a neighbour which events are durable here, and learning the same from it.
//!
//! An Ack frame covers one document. When a client and its daemon have equal digests and everything is
//! durable, one AckAll frame covers all documents, and the daemon can drop its state for each of them.

use std::collections::BTreeSet;

use crdt_core::VersionVector;

use crate::frame::{Entry, Frame};
use crate::link::Fault;
use crate::link::doc_index::DocLinks;
use crate::node::Node;
use crate::summaries::Subject;
use crate::{DocId, Document, LinkId, MAX_VERSION_ENTRIES, Millis, Role};

/// How many unconfirmed documents a client announces per digest. It may have edited very many, and a daemon
/// without a disk never acknowledges them.
const MAX_UNCONFIRMED: usize = 128;

/// The acknowledgements that a node owes and awaits.
#[derive(Clone, Debug, Default)]
pub(crate) struct Acks {
    /// The links that are owed an Ack for a document once more of it is durable.
    owed: DocLinks,
    /// For a client: the documents with own events that were sent but that no daemon has acknowledged.
    unconfirmed: BTreeSet<DocId>,
    /// The Acks to report as `Output::Acked`. Several are reported as one, because versions may be large.
    unreported: BTreeSet<(LinkId, DocId)>,
}

impl Acks {
    /// Records that a link has delivered events that are not durable yet.
    pub(crate) fn owe(&mut self, doc: &DocId, link: LinkId) {
        self.owed.insert(doc, link);
    }

    pub(crate) fn is_owed(&self, doc: &DocId, link: LinkId) -> bool {
        self.owed.contains(doc, link)
    }

    /// Records that a link is owed nothing more for these documents.
    pub(crate) fn forget<'a>(&mut self, link: LinkId, docs: impl IntoIterator<Item = &'a DocId>) {
        self.owed.forget(link, docs);
    }

    /// Records that this client has sent own events of a document.
    pub(crate) fn await_ack(&mut self, doc: &DocId) {
        self.unconfirmed.insert(doc.clone());
    }

    /// The next link and document for which to report `Output::Acked`.
    pub(crate) fn next_report(&mut self) -> Option<(LinkId, DocId)> {
        self.unreported.pop_first()
    }
}

/// The acknowledgements to send on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkAcks {
    /// The documents to send an Ack for.
    docs: BTreeSet<DocId>,
    /// The digest to send an AckAll for.
    send_all: Option<[u8; 16]>,
    /// The last equal digest whose documents have been dealt with.
    settled: Option<[u8; 16]>,
    /// An equal digest whose documents are not all durable yet, and since when the wait for that has lasted.
    waiting: Option<(Millis, [u8; 16])>,
}

impl LinkAcks {
    pub(crate) fn push(&mut self, doc: &DocId) {
        self.docs.insert(doc.clone());
    }

    pub(crate) fn contains(&self, doc: &DocId) -> bool {
        self.docs.contains(doc)
    }

    pub(crate) fn has_ack(&self) -> bool {
        !self.docs.is_empty()
    }

    pub(crate) fn has_ack_all(&self) -> bool {
        self.send_all.is_some()
    }

    /// Acknowledges everything that a digest covers, unless that was done before.
    fn push_all(&mut self, digest: [u8; 16]) {
        if self.settled.replace(digest) != Some(digest) {
            self.send_all = Some(digest);
        }
        self.waiting = None;
    }

    /// Whether to keep waiting for everything to become durable. The disk may never accept some document, so
    /// once per `interval` the answer is no, and the others are acknowledged one by one.
    fn keep_waiting(&mut self, now: Millis, digest: [u8; 16], interval: Millis) -> bool {
        let since = self.waiting.map_or(now, |(since, _)| since);
        let keep = now < since.saturating_add(interval);
        self.waiting = Some((if keep { since } else { now }, digest));
        keep
    }

    #[cfg(test)]
    pub(crate) fn queued(&self) -> (usize, Option<[u8; 16]>) {
        (self.docs.len(), self.send_all)
    }
}

impl<D: Document> Node<D> {
    /// Handles the shell's report that a document is durable up to a version.
    pub(crate) fn handle_durable(&mut self, doc: &DocId, version: &VersionVector) {
        let Some(slot) = self.docs.get_mut(doc) else { return };
        slot.mark_durable(version);
        for id in self.acks.owed.of(doc) {
            let Some(link) = self.links.get_mut(&id) else { continue };
            link.acks.push(doc);
            if link.docs.get(doc).is_none_or(|state| slot.durable().covers(state.reported())) {
                self.acks.owed.remove(doc, id);
            }
        }
        self.answer_queries_about(doc);
    }

    pub(crate) fn stage_ack(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let Some(doc) = link.acks.docs.pop_first() else { return Ok(()) };
        let Some(slot) = self.docs.get(&doc) else { return Ok(()) };
        link.infer_version(&self.config.interest, &doc, slot.version(), &[]);
        // An older peer is told only about the writers that it can hold.
        let reduced = (!link.accepts_writers(slot.durable()))
            .then(|| slot.durable().meet(link.docs.entry(&doc).reported()));
        let durable = reduced.as_ref().unwrap_or(slot.durable());
        let Some(entries) = link.docs.entry(&doc).next_ack(durable) else { return Ok(()) };
        let index = link.doc_index(&doc, slot.kind())?;
        if !link.stage_summary(index, Subject::Ack, durable, &entries) {
            let frame = Frame::Ack { doc: index, version: link.wire.encode_version(&entries)? };
            link.wire.stage(&frame);
        }
        self.compact_peer_doc(id, &doc);
        Ok(())
    }

    pub(crate) fn handle_ack(&mut self, id: LinkId, index: u64, entries: &[Entry]) -> Result<(), Fault> {
        let Some(link) = self.links.get(&id) else { return Ok(()) };
        let (doc, kind) = link.wire.doc_at(index)?;
        let durable = link.wire.decode_version(entries)?;
        // An Ack may arrive before the document does.
        if self.admit_doc(id, &doc, kind) { self.record_ack(id, doc, &durable, usize::MAX) } else { Ok(()) }
    }

    /// Records that events are durable at the peer, and charges for at most `max_charge` entries.
    pub(crate) fn record_ack(
        &mut self,
        id: LinkId,
        doc: DocId,
        durable: &VersionVector,
        max_charge: usize,
    ) -> Result<(), Fault> {
        let version = self.docs.version(&doc);
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.infer_version(&self.config.interest, &doc, version, &[]);
        link.docs.charge_up_to(&doc, max_charge, |state| state.record_ack(durable));
        let durable = link.docs.entry(&doc).durable();
        if durable.len() > MAX_VERSION_ENTRIES {
            return Err("the peer acknowledged more writers than a document may have".into());
        }
        if durable.get(self.config.id) >= version.get(self.config.id) {
            self.acks.unconfirmed.remove(&doc);
        }
        if let Some(peer) = link.handshake.peer_id() {
            self.unfinished.record_ack(peer, &doc, durable);
        }
        self.share_versions(id, &doc);
        self.compact_peer_doc(id, &doc);
        self.acks.unreported.insert((id, doc));
        Ok(())
    }

    pub(crate) fn stage_ack_all(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        if let Some(link) = self.links.get_mut(&id)
            && let Some(digest) = link.acks.send_all.take()
        {
            link.wire.stage(&Frame::AckAll(digest));
        }
        Ok(())
    }

    /// Records that all shared documents are durable at the peer, if they still have this digest.
    pub(crate) fn handle_ack_all(&mut self, now: Millis, id: LinkId, digest: [u8; 16]) {
        if self.digest(id) != digest {
            // Something has changed since. Another round gets the unchanged documents acknowledged.
            if let Some(link) = self.links.get_mut(&id) {
                link.digests.expedite(now.saturating_add(self.config.have_interval));
            }
            return;
        }
        let docs = self.shared_docs(id);
        let Some(link) = self.links.get_mut(&id) else { return };
        link.shrink_dictionary();
        for doc in docs {
            self.acks.unconfirmed.remove(&doc);
            let Some(slot) = self.docs.get(&doc) else { continue };
            let state = link.docs.entry(&doc);
            if !state.durable().covers(slot.version()) {
                state.record_ack(slot.version());
                self.acks.unreported.insert((id, doc));
            }
        }
    }

    /// Follows up on equal digests: acknowledges all shared documents at once if possible, and otherwise
    /// records the peer's version of each, which acknowledges them one by one.
    pub(crate) fn acknowledge_equal(&mut self, now: Millis, id: LinkId, digest: [u8; 16]) {
        if self.try_ack_all(now, id, digest) {
            return;
        }
        let is_indexed = self.index_for(id).is_some();
        for doc in self.shared_docs(id) {
            let (Some(link), Some(slot)) = (self.links.get_mut(&id), self.docs.get(&doc)) else { continue };
            // There is nothing to acknowledge yet, there may be very many like it, and another round follows
            // soon.
            if !link.handshake.is_daemon() && is_indexed && slot.durable().is_empty() {
                continue;
            }
            link.docs.entry(&doc).record_equal(slot.version());
            self.mark_version_known(id, &doc);
        }
    }

    /// Checks again whether everything is durable, if a client waits for that and its digest is still equal.
    pub(crate) fn retry_ack_all(&mut self, now: Millis, id: LinkId) {
        if let Some((_, digest)) = self.links.get(&id).and_then(|link| link.acks.waiting)
            && !self.is_indexing(id)
            && self.digest(id) == digest
        {
            self.acknowledge_equal(now, id, digest);
        }
    }

    /// Returns `true` if the documents of an equal digest need no handling one by one: an AckAll is sent now
    /// or is expected to be soon, or this digest was handled before.
    fn try_ack_all(&mut self, now: Millis, id: LinkId, digest: [u8; 16]) -> bool {
        let may_ack_all = self.config.role == Role::Daemon && self.index_for(id).is_some();
        let Some(link) = self.links.get_mut(&id) else { return true };
        let ours = &self.config.interest;
        // Documents that are not in memory are on disk.
        let is_all_durable = || {
            let shared = ours.meet(link.scope.interest());
            self.docs.here_within(&shared).all(|(_, slot)| slot.durable().covers(slot.version()))
        };
        if may_ack_all && is_all_durable() {
            link.acks.push_all(digest);
            if link.is_idle()
                && let Some(dropped) = link.docs.drop_inferable(ours, &link.scope)
            {
                link.shrink_dictionary();
                self.acks.forget(id, &dropped);
                self.unsynced.forget(id, &dropped);
            }
            return true;
        }
        if link.acks.settled == Some(digest) {
            return true;
        }
        if self.config.role == Role::Client {
            link.acks.settled = Some(digest);
        }
        if !may_ack_all {
            return false;
        }
        link.digests.retry_soon(now, self.config.have_interval);
        link.acks.keep_waiting(now, digest, self.config.anti_entropy_interval)
    }

    /// Announces some documents whose edits this client sent on an earlier link without getting an Ack. If
    /// the peer has these edits, the documents do not differ, and nothing else would bring them up.
    pub(crate) fn announce_unconfirmed(&mut self, id: LinkId) {
        let Some(link) = self.links.get(&id) else { return };
        let is_due = |doc: &&DocId| {
            link.scope.wants(doc) && link.docs.get(doc).is_none_or(|state| !state.is_have_sent())
        };
        let docs: Vec<DocId> =
            self.acks.unconfirmed.iter().filter(is_due).take(MAX_UNCONFIRMED).cloned().collect();
        for doc in docs {
            self.announce_difference(id, &doc);
        }
    }
}
