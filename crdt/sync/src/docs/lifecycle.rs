//! Creating, replacing and removing documents. These functions keep the table, the cache and the indexes
//! consistent with each other.

use std::sync::Arc;

use crdt_core::{ReplicaId, Span, VersionVector};

use crate::deleted_prefixes::{DeletedPrefixes, Fate};
use crate::docs::{DocSlot, Docs};
use crate::index::{Item, Total};
use crate::sketch::Sketch;
use crate::{Config, DocId, Document, Kind, MAX_DOCS, OpenError};

impl<D: Document> Docs<D> {
    pub(crate) fn deleted_prefixes(&self) -> &DeletedPrefixes {
        &self.deleted_prefixes
    }

    pub(crate) fn replace_deleted_prefixes(&mut self, new: Arc<DeletedPrefixes>) -> Arc<DeletedPrefixes> {
        std::mem::replace(&mut self.deleted_prefixes, new)
    }

    /// Only a daemon knows deleted prefixes.
    pub(crate) fn fate(&self, id: &DocId) -> Fate<'_> {
        if D::IS_CLIENT_ONLY { Fate::Alive } else { self.deleted_prefixes.fate(id) }
    }

    /// Whether a document under a deleted prefix has yet to be removed.
    pub(crate) fn holds_dead(&self, id: &DocId) -> bool {
        self.fate(id) != Fate::Alive
            && self.kind(id).is_some_and(|kind| self.deleted_prefixes.is_dead(id, kind))
    }

    /// Whether an id is dead, and has no tombstone that peers should get.
    pub(crate) fn is_erased(&self, id: &DocId) -> bool {
        matches!(self.fate(id), Fate::Deleted(_)) || self.holds_dead(id)
    }

    /// The slot of a document, which is created empty if there is none.
    pub(crate) fn get_or_create(
        &mut self,
        id: &DocId,
        kind: Kind,
        config: &Config,
    ) -> Result<&mut DocSlot<D>, OpenError> {
        if !D::IS_CLIENT_ONLY && self.deleted_prefixes.is_dead(id, kind) {
            return Err(OpenError::Deleted);
        }
        if !self.contains_key(id) {
            if !config.carries(id) {
                return Err(OpenError::NotCarried);
            } else if self.len() >= MAX_DOCS {
                return Err(OpenError::TooMany);
            }
            // The nil id never writes.
            let author = if self.is_lost(id) { ReplicaId::MIN } else { self.author_of(id) };
            let doc = D::create(kind, author).ok_or(OpenError::UnknownKind(kind))?;
            self.insert(id.clone(), DocSlot::new(doc, 0));
        }
        let slot = self.get_mut(id).ok_or(OpenError::TooMany)?;
        match slot.kind() {
            found if found == kind => Ok(slot),
            Kind::DELETED => Err(OpenError::Deleted),
            found => Err(OpenError::OtherKind(found)),
        }
    }

    /// Inserts a document, and returns its previous slot.
    pub(crate) fn insert(&mut self, id: DocId, slot: DocSlot<D>) -> Option<DocSlot<D>> {
        self.unindex(&id);
        let (is_resident, memory) = (slot.doc().is_some(), slot.memory());
        let old = self.insert_slot(id.clone(), slot);
        self.cache.resize(old.as_ref().map_or(0, DocSlot::memory), memory);
        self.reindex(&id);
        if !D::IS_CLIENT_ONLY && is_resident && old.as_ref().is_none_or(|old| old.doc().is_none()) {
            self.cache.push(id);
        }
        old
    }

    /// Like [`insert`](Self::insert), for a different document than the one that had this name.
    pub(crate) fn replace(&mut self, id: &DocId, slot: DocSlot<D>) -> Option<DocSlot<D>> {
        self.feed.push(id);
        self.insert(id.clone(), slot)
    }

    /// Adds a document from the store in the evicted state. If there is no room for its name, it is only indexed.
    pub(crate) fn add_evicted(&mut self, id: DocId, kind: Kind, version: VersionVector) {
        let slot = DocSlot::evicted(kind, version);
        match slot.item(&id).filter(|_| !self.has_room_for(1)) {
            Some(item) => {
                self.index.move_to_disk(item);
                if let Some(sketch) = &mut self.sketch {
                    sketch.add(item);
                }
            }
            None => drop(self.insert(id, slot)),
        }
    }

    /// Indexes all documents of the catalogue from the totals of their buckets, and takes over their sketch.
    pub(crate) fn add_all_evicted(
        &mut self,
        totals: impl IntoIterator<Item = (u64, Total)>,
        sketch: Option<Sketch>,
    ) {
        self.index.add_on_disk_buckets(totals);
        self.sketch = sketch;
    }

    pub(crate) fn remove(&mut self, id: &DocId) -> Option<DocSlot<D>> {
        self.unindex(id);
        let slot = self.remove_slot(id)?;
        self.cache.resize(slot.memory(), 0);
        if !D::IS_CLIENT_ONLY && self.deleted_prefixes().is_dead(id, slot.kind()) {
            self.feed.remove(id);
        }
        Some(slot)
    }

    /// Removes a document that was created for a peer's delta and has stayed empty.
    pub(crate) fn drop_if_unused(&mut self, id: &DocId) {
        if self.get(id).is_some_and(DocSlot::is_unused) {
            self.remove(id);
            self.cache.remove_if_last(id);
        }
    }

    /// Updates the indexes and the change feed after these events were added to a document.
    pub(crate) fn record_events(&mut self, id: &DocId, new_spans: &[Span]) {
        let Some(slot) = self.get_mut(id) else { return };
        slot.advance_hash(new_spans);
        self.reindex(id);
        self.feed.push(id);
    }

    /// Brings a document's item in all indexes up to date, unless it is empty.
    fn reindex(&mut self, id: &DocId) {
        if let Some(new) = self.item(id) {
            let old = self.index.replace(new);
            self.replace_item(id, old, Some(new));
        }
    }

    fn unindex(&mut self, id: &DocId) {
        self.load_name(id);
        if let Some(old) = self.item(id).filter(|item| self.index.take(*item)) {
            self.replace_item(id, Some(old), None);
        }
    }

    /// Replaces an item in the scoped indexes and the sketch. `None` stands for a document without events.
    fn replace_item(&mut self, id: &DocId, old: Option<Item>, new: Option<Item>) {
        self.scoped.update(id, old, new);
        if let Some(sketch) = &mut self.sketch {
            old.into_iter().for_each(|item| sketch.remove(item));
            new.into_iter().for_each(|item| sketch.add(item));
        }
    }
}
