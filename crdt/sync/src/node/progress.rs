//! Tracks how far each document has synced on each link, and bounds the memory that this takes.

use crate::link::Fault;
use crate::node::Node;
use crate::{DocId, Document, LinkId, MAX_FRAME_ENTRIES, Millis, Output, Role};

/// The maximum number of version entries charged to one peer, in all documents and lanes together. An entry
/// takes up to 72 bytes.
pub(crate) const MAX_CHARGED: usize = 1 << 21;
/// The allowance in each lane is at least this, which fits eight versions that each fill a frame.
pub(crate) const MIN_CHARGED_PER_LANE: usize = 8 * MAX_FRAME_ENTRIES;
/// The maximum for all peers together. Beyond it, the link with the most is closed.
const MAX_TOTAL_CHARGED: usize = 1 << 22;
/// The total is checked after this many new entries from one peer, because the check scans all links.
const CHECK_TOTAL_EVERY: usize = 1 << 10;

impl<D: Document> Node<D> {
    /// Records that the peer's version of a document is known, so that deltas and acknowledgements can flow.
    pub(crate) fn mark_version_known(&mut self, id: LinkId, doc: &DocId) {
        let Some(link) = self.links.get_mut(&id).filter(|link| !link.summaries.awaits(doc)) else { return };
        let state = link.docs.entry(doc);
        let is_new = state.mark_version_known();
        if is_new {
            link.differences.record_answer();
        }
        // A client is told when each of its edits is durable, even one that arrived over another link.
        if link.handshake.is_client() && (is_new || state.has_unacked()) {
            link.acks.push(doc);
            if self.docs.get(doc).is_some_and(|slot| !slot.durable().covers(state.reported())) {
                self.acks.owe(doc, id);
            }
        }
        self.check_synced(id, doc);
    }

    /// Reports the links on which a document that has just changed is now synced.
    pub(crate) fn report_synced(&mut self, doc: &DocId) {
        for id in self.unsynced.of(doc) {
            self.check_synced(id, doc);
        }
    }

    fn check_synced(&mut self, id: LinkId, doc: &DocId) {
        self.share_versions(id, doc);
        let link = self.links.get_mut(&id).filter(|link| !link.summaries.awaits(doc));
        let state = link.and_then(|link| link.docs.get_mut(doc));
        match state.and_then(|state| state.check_synced(self.docs.version(doc))) {
            Some(true) => {
                self.unsynced.remove(doc, id);
                self.outputs.push_back(Output::Synced { link: id, doc: doc.clone() });
            }
            Some(false) => self.unsynced.insert(doc, id),
            None => {}
        }
    }

    /// Compacts a link's state for an idle document, if the link tracks many. Only daemons do this: a client
    /// must remember what is durable of each document.
    pub(crate) fn compact_peer_doc(&mut self, id: LinkId, doc: &DocId) {
        let max_charged = self.max_charged_entries();
        let Some(link) = self.links.get_mut(&id) else { return };
        let has_many =
            link.docs.len() > self.max_doc_indices || link.docs.charged_entries() > max_charged / 2;
        if self.config.role == Role::Daemon
            && has_many
            && let Some(slot) = self.docs.get(doc)
            && link.docs.is_settled(doc, slot.kind(), slot.version())
            && self.config.interest.includes(doc)
            && link.scope.wants(doc)
            && !link.is_busy_with(doc)
            && !self.acks.is_owed(doc, id)
            && !self.unsynced.contains(doc, id)
        {
            link.docs.compact(doc, slot.version());
        }
    }

    /// How many version entries one peer may be charged. A client allows more, because it tracks everything
    /// that it wants until it has it.
    pub(crate) fn max_charged_entries(&self) -> usize {
        match self.config.role {
            Role::Client => MAX_TOTAL_CHARGED,
            Role::Daemon => (MAX_CHARGED / self.config.lane_count()).max(MIN_CHARGED_PER_LANE),
        }
    }

    /// Enforces the memory limits after a message from a peer whose total charge had been `before`.
    pub(super) fn enforce_charge_limits(
        &mut self,
        now: Millis,
        id: LinkId,
        before: usize,
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get(&id) else { return Ok(()) };
        let after = link.docs.total_charge();
        if link.docs.charged_entries() > self.max_charged_entries() {
            return Err("the peer reported too many documents and writers for one connection".into());
        }
        if after / CHECK_TOTAL_EVERY > before / CHECK_TOTAL_EVERY {
            let charges = || self.links.iter().map(|(id, link)| (link.docs.total_charge(), id));
            if charges().map(|(entries, _)| entries).sum::<usize>() > MAX_TOTAL_CHARGED
                && let Some((_, largest)) = charges().max()
            {
                self.close(
                    now,
                    largest,
                    "peers' versions take too much memory, and this peer's take the most".into(),
                );
            }
        }
        Ok(())
    }
}
