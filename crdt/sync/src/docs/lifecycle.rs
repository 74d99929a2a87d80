//! Creating, replacing and removing documents. These functions keep the document table, the cache and the
//! anti-entropy summaries consistent with each other.

use crdt_core::ReplicaId;

use crate::docs::slot::{DocSlot, Waiting};
use crate::node::Node;
use crate::{DocId, Document, Kind, MAX_DOCS, Millis, OpenError, Output};

impl<D: Document> Node<D> {
    /// The slot of a document, which is created empty if there is none.
    pub(crate) fn slot_or_create(&mut self, id: &DocId, kind: Kind) -> Result<&mut DocSlot<D>, OpenError> {
        if !self.docs.contains_key(id) {
            if !self.config.carries(id) {
                return Err(OpenError::NotCarried);
            } else if self.docs.len() >= MAX_DOCS {
                return Err(OpenError::TooMany);
            }
            // The nil id never writes.
            let author = if self.cache.is_lost(id) { ReplicaId::MIN } else { self.author };
            let doc = D::create(kind, author).ok_or(OpenError::UnknownKind(kind))?;
            self.insert_doc(id.clone(), DocSlot::new(doc, 0));
        }
        let slot = self.docs.get_mut(id).ok_or(OpenError::TooMany)?;
        match slot.kind() {
            found if found == kind => Ok(slot),
            Kind::DELETED => Err(OpenError::Deleted),
            found => Err(OpenError::OtherKind(found)),
        }
    }

    /// Inserts a document, and returns its previous slot.
    pub(super) fn insert_doc(&mut self, id: DocId, slot: DocSlot<D>) -> Option<DocSlot<D>> {
        self.unindex(&id);
        let (is_resident, memory) = (slot.doc().is_some(), slot.memory());
        let old = self.docs.insert(id.clone(), slot);
        self.cache.resize(old.as_ref().map_or(0, DocSlot::memory), memory);
        self.reindex(&id);
        if is_resident && old.as_ref().is_none_or(|old| old.doc().is_none()) {
            self.cache.push(id);
        }
        old
    }

    /// Puts a different document in the place of one, and drops what waited for the old one. Returns the old
    /// one if it was in memory.
    pub(super) fn swap_doc(&mut self, id: &DocId, slot: DocSlot<D>) -> Option<D> {
        self.anti_entropy.record_change(id);
        self.unfinished.forget(id);
        for state in self.links.values_mut().filter_map(|link| link.docs.get_mut(id)) {
            state.set_caught_up(None);
        }
        let mut old = self.insert_doc(id.clone(), slot)?;
        self.pending.release(&mut old);
        let (doc, waiting) = old.into_parts();
        for link in waiting.links {
            if let Some(link) = self.links.get_mut(&link) {
                link.queue.cancel_load(id);
            }
        }
        doc
    }

    pub(super) fn remove_doc(&mut self, id: &DocId) -> Option<DocSlot<D>> {
        self.unindex(id);
        let slot = self.docs.remove(id)?;
        self.cache.resize(slot.memory(), 0);
        Some(slot)
    }

    /// Removes a document that was created for a peer's delta and has stayed empty.
    pub(super) fn drop_if_unused(&mut self, id: &DocId) {
        if self.docs.get(id).is_some_and(DocSlot::is_unused) {
            self.remove_doc(id);
            self.cache.remove_if_last(id);
        }
    }

    /// Continues with everything that waited for a document to be loaded or given back.
    pub(super) fn resume_waiting(&mut self, now: Millis, id: &DocId, mut waiting: Waiting) {
        for link in waiting.links {
            if let Some(link) = self.links.get_mut(&link) {
                link.queue.finish_load(id);
            }
        }
        let deltas = self.pending.drain(&mut waiting.pending);
        if !waiting.deleted {
            self.retry_deltas(now, id, deltas);
        } else if !self.replace_with_tombstone(id) {
            // The deletion is reported even if the document could not be read from disk.
            self.outputs.push_back(Output::Deleted { doc: id.clone() });
        }
        self.check_waiting_presences(now, id);
        self.evict_idle(now);
        self.mark_links_dirty();
    }

    /// Updates the anti-entropy summaries with the current version of a document.
    pub(super) fn reindex(&mut self, id: &DocId) {
        if let Some((old, new)) = self.docs.reindex(id) {
            self.anti_entropy.update(&self.config.interest, id, old, Some(new));
        }
    }

    fn unindex(&mut self, id: &DocId) {
        if let Some(old) = self.docs.unindex(id) {
            self.anti_entropy.update(&self.config.interest, id, Some(old), None);
        }
    }
}
