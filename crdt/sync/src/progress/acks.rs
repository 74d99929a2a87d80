//! Acknowledgements: telling a neighbour which events are durable here, and learning the same from it.
//!
//! An Ack frame covers one document. When a client and its daemon have equal digests and everything is
//! durable, one AckAll frame covers all documents, and the daemon can drop its state for each of them.

use crdt_core::VersionVector;

use crate::docs::Docs;
use crate::frame::Frame;
use crate::frame::version::Subject;
use crate::io::Outputs;
use crate::link::resume::Unfinished;
use crate::link::{Fault, Link, Links, Reported};
use crate::progress::Progress;
use crate::{Config, DocId, Document, LinkId, MAX_VERSION_ENTRIES, Millis, Role};

/// How many unconfirmed documents a client announces per digest. It may have edited very many, and a daemon
/// without a disk never acknowledges them.
const MAX_UNCONFIRMED: usize = 128;

impl Progress {
    pub(crate) fn is_ack_owed(&self, doc: &DocId, link: LinkId) -> bool {
        self.owed.contains(doc, link)
    }

    /// After a delta was sent: a client awaits an Ack if the peer lacks a durable copy of its own events.
    pub(crate) fn record_sent(&mut self, link: &mut Link, doc: &DocId, config: &Config) {
        if config.role == Role::Client {
            let state = link.docs.entry(doc);
            if state.known().get(config.id) > state.durable().get(config.id) {
                self.unconfirmed.insert(doc.clone());
            }
        }
    }

    /// The next link and document for which to report `Output::Acked`.
    pub(crate) fn next_acked(&mut self) -> Option<(LinkId, DocId)> {
        self.unreported.pop_first()
    }

    /// Queues the Acks that are owed for a document, of which this version has become `durable`.
    pub(crate) fn handle_durable(&mut self, doc: &DocId, durable: &VersionVector, links: &mut Links) {
        for id in self.owed.of(doc) {
            let Some(link) = links.get_mut(&id) else { continue };
            link.acks.push(doc);
            if link.docs.get(doc).is_none_or(|state| durable.covers(state.reported())) {
                self.owed.remove(doc, id);
            }
        }
    }

    pub(crate) fn stage_ack<D: Document>(
        &self,
        link: &mut Link,
        docs: &Docs<D>,
        config: &Config,
    ) -> Result<(), Fault> {
        let Some(doc) = link.acks.next_doc() else { return Ok(()) };
        let Some(slot) = docs.get(&doc) else { return Ok(()) };
        link.infer_version(&config.interest, &doc, slot.version(), &[]);
        let durable = slot.durable();
        let Some(entries) = link.docs.entry(&doc).next_ack(durable) else { return Ok(()) };
        let index = link.doc_index(&doc, slot.kind())?;
        if !link.stage_summary(index, Subject::Ack, durable, &entries) {
            let frame = Frame::Ack { doc: index, version: link.wire.encode_version(&entries)? };
            link.wire.stage(&frame);
        }
        self.compact(link, &doc, docs, config);
        Ok(())
    }

    /// Records that events are durable at the peer.
    pub(crate) fn record_ack<D: Document>(
        &mut self,
        link: &mut Link,
        ack: Reported<'_>,
        unfinished: &mut Unfinished,
        docs: &Docs<D>,
        config: &Config,
    ) -> Result<(), Fault> {
        let Reported { doc, version: durable, max_charge } = ack;
        let version = docs.version(doc);

        link.infer_version(&config.interest, doc, version, &[]);
        link.docs.charge_up_to(doc, max_charge, |state| state.record_ack(durable));
        let durable = link.docs.entry(doc).durable();
        if durable.len() > MAX_VERSION_ENTRIES {
            return Err("the peer acknowledged more writers than a document may have".into());
        }
        if durable.get(config.id) >= version.get(config.id) {
            self.unconfirmed.remove(doc);
        }
        if let Some(peer) = link.handshake.peer_id() {
            unfinished.record_ack(peer, doc, durable);
        }

        link.share_versions(doc, docs);
        self.compact(link, doc, docs, config);
        self.unreported.insert((link.id(), doc.clone()));
        Ok(())
    }

    /// Records that all shared documents are durable at the peer, if they still have this digest.
    pub(crate) fn handle_ack_all<D: Document>(
        &mut self,
        now: Millis,
        link: &mut Link,
        digest: [u8; 16],
        docs: &mut Docs<D>,
        config: &Config,
        outputs: &mut Outputs,
    ) {
        if link.digest(docs, config) != digest {
            // Something has changed since. Another round gets the unchanged documents acknowledged.
            return link.digests.expedite(now.saturating_add(config.have_interval));
        }
        if link.handle_equal_ack(now, outputs) {
            self.acknowledge_equal(now, link, digest, docs, config, outputs);
        }
        link.wire.shrink_dictionary();
        for doc in link.scope.shared_docs(docs, &config.interest) {
            self.unconfirmed.remove(&doc);
            let Some(slot) = docs.get(&doc) else { continue };
            let state = link.docs.entry(&doc);
            if !state.durable().covers(slot.version()) {
                state.record_ack(slot.version());
                self.unreported.insert((link.id(), doc));
            }
        }
    }

    /// Follows up on equal digests: acknowledges all shared documents at once if possible, and otherwise
    /// records the peer's version of each, which acknowledges them one by one.
    pub(crate) fn acknowledge_equal<D: Document>(
        &mut self,
        now: Millis,
        link: &mut Link,
        digest: [u8; 16],
        docs: &mut Docs<D>,
        config: &Config,
        outputs: &mut Outputs,
    ) {
        if self.try_ack_all(now, link, digest, docs, config) {
            return;
        }
        let is_indexed = docs.index_for(link.scope.compared(config)).is_some();
        for doc in link.scope.shared_docs(docs, &config.interest) {
            let Some(slot) = docs.get(&doc) else { continue };
            // There is nothing to acknowledge yet, there may be very many like it, and another round follows
            // soon.
            if !link.handshake.is_daemon() && is_indexed && slot.durable().is_empty() {
                continue;
            }
            link.docs.entry(&doc).record_equal(slot.version());
            self.mark_version_known(link, &doc, docs, outputs);
        }
    }

    /// Checks again whether everything is durable, if a client waits for that and its digest is still equal.
    pub(crate) fn retry_ack_all<D: Document>(
        &mut self,
        now: Millis,
        link: &mut Link,
        docs: &mut Docs<D>,
        config: &Config,
        outputs: &mut Outputs,
    ) {
        if let Some(digest) = link.acks.waiting()
            && !docs.is_indexing(link.scope.compared(config))
            && link.digest(docs, config) == digest
        {
            self.acknowledge_equal(now, link, digest, docs, config, outputs);
        }
    }

    /// Returns `true` if the documents of an equal digest need no handling one by one: an AckAll is sent now
    /// or is expected to be soon, or this digest was handled before.
    fn try_ack_all<D: Document>(
        &mut self,
        now: Millis,
        link: &mut Link,
        digest: [u8; 16],
        docs: &mut Docs<D>,
        config: &Config,
    ) -> bool {
        let may_ack_all = config.role == Role::Daemon
            && docs.index_for(link.scope.compared(config)).is_some()
            && (D::IS_CLIENT_ONLY || !link.leftovers.has_edits());

        let ours = &config.interest;
        // Documents that are not in memory are on disk.
        let is_all_durable = || {
            let shared = ours.meet(link.scope.interest());
            docs.here_within(&shared).all(|(_, slot)| slot.durable().covers(slot.version()))
        };
        if may_ack_all && is_all_durable() {
            link.acks.push_all(digest);
            if link.is_idle()
                && let Some(dropped) = link.docs.drop_inferable(ours, &link.scope)
            {
                link.wire.shrink_dictionary();
                self.forget(link.id(), &dropped);
            }
            return true;
        }
        if link.acks.is_settled(digest) {
            return true;
        }
        if config.role == Role::Client {
            link.acks.settle(digest);
        }
        if !may_ack_all {
            return false;
        }
        link.digests.retry_soon(now, config.have_interval);
        link.acks.keep_waiting(now, digest, config.anti_entropy_interval)
    }

    /// Announces some documents whose edits this client sent on an earlier link without getting an Ack. If
    /// the peer has these edits, the documents do not differ, and nothing else would bring them up.
    pub(crate) fn announce_unconfirmed<D: Document>(&self, link: &mut Link, docs: &Docs<D>, config: &Config) {
        let is_due = |doc: &&DocId| {
            link.scope.wants(doc) && link.docs.get(doc).is_none_or(|state| !state.is_have_sent())
        };
        let due: Vec<DocId> = self.unconfirmed.iter().filter(is_due).take(MAX_UNCONFIRMED).cloned().collect();
        for doc in due {
            link.announce_difference(&doc, docs, config);
        }
    }
}
