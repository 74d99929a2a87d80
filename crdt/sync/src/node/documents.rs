//! The documents of a node: reading them, and moving them between the store and memory.

use std::sync::Arc;

use crdt_core::{Delta, Hlc, ReplicaId, Span, VersionVector};

use crate::docs::DocSlot;
use crate::docs::slot::Waiting;
use crate::docs::tombstone::SWEPT;
use crate::index::catalogue::Catalogue;
use crate::index::{Index, Total};
use crate::node::Node;
use crate::sketch::Sketch;
use crate::{DocId, Document, Interest, Kind, Millis, OpenError, Output, frame};

/// Opening and reading documents.
impl<D: Document> Node<D> {
    /// Opens a document, and creates it if it does not exist.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open(&mut self, id: &DocId, kind: Kind) -> Result<&D, OpenError> {
        self.open_slot(id, kind)?;
        self.mark_links_dirty();
        self.doc(id).ok_or(OpenError::Parked)
    }

    /// Opens a document for the app. It stays even while it is empty, and peers are told about it.
    pub(super) fn open_slot(&mut self, id: &DocId, kind: Kind) -> Result<&mut DocSlot<D>, OpenError> {
        if !self.docs.contains_key(id) {
            self.docs.get_or_create(id, kind, &self.config)?;
            self.links.for_each_wanting(id, None, |link| link.queue.push_created(id));
        }
        let slot = self.docs.get_or_create(id, kind, &self.config)?;
        slot.mark_opened();
        Ok(slot)
    }

    /// The document, if it is in memory.
    pub fn doc(&self, id: &DocId) -> Option<&D> {
        self.docs.doc(id)
    }

    /// A document in memory, for changes that write no events, such as taking its patches. To write, use
    /// [`edit`](Self::edit): events written here would be neither stored nor sent.
    pub fn doc_mut(&mut self, id: &DocId) -> Option<&mut D> {
        Some(&mut self.docs.get_mut(id)?.touch()?.doc)
    }

    /// The documents in memory, ordered by [`DocId`].
    pub fn docs(&self) -> impl Iterator<Item = (&DocId, &D)> {
        self.docs.here().filter_map(|(id, slot)| Some((id, slot.doc()?)))
    }

    /// The kind of a document.
    pub fn kind(&self, doc: &DocId) -> Option<Kind> {
        if self.docs.is_erased(doc) { Some(Kind::DELETED) } else { self.docs.kind(doc) }
    }

    /// The version of a document, whether or not it is in memory.
    pub fn version(&self, id: &DocId) -> Option<&VersionVector> {
        self.docs.get(id).map(DocSlot::version)
    }

    /// The version of a document that is durable on this node's own disk.
    pub fn durable(&self, doc: &DocId) -> Option<&VersionVector> {
        self.docs.get(doc).map(DocSlot::durable)
    }

    /// The name, kind and version of all documents, including evicted ones. They are ordered by [`DocId`],
    /// except that those only in a [`Catalogue`] come last.
    pub fn versions(&self) -> impl Iterator<Item = (&DocId, Kind, &VersionVector)> {
        self.docs.iter().map(|(id, slot)| (id, slot.kind(), slot.version()))
    }

    /// The documents within an interest, ordered by [`DocId`].
    pub fn versions_within(
        &self,
        interest: &Interest,
    ) -> impl Iterator<Item = (&DocId, Kind, &VersionVector)> {
        self.docs.within(interest).into_iter().map(|(id, slot)| (id, slot.kind(), slot.version()))
    }

    /// The number of non-empty documents.
    pub fn doc_count(&self) -> usize {
        self.docs.index().len()
    }

    /// A hash over all documents and their versions. A store can keep it to recognize this state later.
    pub fn fingerprint(&self) -> u64 {
        self.docs.index().fingerprint()
    }

    /// The documents within an interest, as peers compare them: if two peers carry this interest and their
    /// [fingerprints](Index::fingerprint) are equal, they have the same versions. Costs as much as it
    /// returns.
    pub fn index_of(&self, interest: &Interest) -> Index {
        self.docs.index_of(interest)
    }

    /// How many documents are in memory, and roughly how many bytes they take.
    pub fn memory(&self) -> (usize, usize) {
        self.docs.memory()
    }

    /// Roughly how many bytes of memory a document takes.
    #[doc(hidden)]
    pub fn memory_of(&self, id: &DocId) -> usize {
        self.docs.get(id).map_or(0, DocSlot::memory)
    }

    /// Whether a document in memory is large enough to have a large value, or to have had one.
    #[doc(hidden)]
    pub fn is_bulky(&self, id: &DocId) -> bool {
        self.docs.get(id).is_some_and(DocSlot::is_bulky)
    }

    /// A peer's snapshot that was [refused](crate::Output::Refused): the peer has
    /// garbage-collected events that this replica lacks, and this replica has edits
    /// that the peer lacks. Rebase those edits on the snapshot, then
    /// [`replace`](Self::replace) the document. Returns `None` also if there was no room to keep the
    /// snapshot.
    pub fn refused_snapshot(&self, id: &DocId) -> Option<&Delta> {
        self.docs.get(id)?.refused_snapshot()
    }

    /// What is held back because its time has not come: the document, the author, and the author's latest
    /// stamp.
    pub fn held_back(&self) -> impl Iterator<Item = (&DocId, ReplicaId, Hlc)> {
        self.clock_skew.iter()
    }
}

/// Loading and evicting documents.
impl<D: Document> Node<D> {
    /// Adds a document from the store, before links come up. All its events count as durable.
    pub fn load(&mut self, id: DocId, doc: D) {
        self.docs.insert(id, DocSlot::measured(doc));
    }

    /// Lets the node look up idle documents on disk, so that they need no memory. It still keeps as many
    /// names in memory as there is room for. Call this before adding documents.
    pub fn set_catalogue(&mut self, disk: Arc<dyn Catalogue>) {
        self.docs.set_catalogue(disk, self.config.cache_bytes);
    }

    /// Adds a document in the evicted state, before links come up. Its content stays in the store until it is
    /// needed, and all its events count as durable.
    ///
    /// ```
    /// use crdt::doc::AnyDoc;
    /// use crdt::sync::{Config, DocId, Document, Kind, Node, Output, Role};
    /// use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    ///
    /// let mut stored = Doc::new(ReplicaId::from_u128(1));
    /// stored.transact(0, |tx| tx.put("x", 1));
    /// let (note, id): (DocId, _) = ("notes/a".parse()?, ReplicaId::from_u128(2));
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(id, "n2", Role::Daemon), 1);
    /// node.add_evicted(note.clone(), Kind::DOC, stored.version().clone());
    /// assert!(node.doc(&note).is_none() && node.version(&note) == Some(stored.version()));
    ///
    /// assert!(!node.ensure(&note));
    /// assert!(matches!(node.poll_output(), Some(Output::Load { .. })));
    /// let mut doc = AnyDoc::create(Kind::DOC, id).unwrap();
    /// doc.apply(&stored.delta_since(&VersionVector::new()))?;
    /// node.loaded(0, &note, Some((doc, 100)));
    /// assert!(node.ensure(&note) && node.doc(&note).is_some());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[doc(alias = "evict")]
    pub fn add_evicted(&mut self, id: DocId, kind: Kind, version: VersionVector) {
        self.docs.add_evicted(id, kind, version);
    }

    /// Does the same as [`add_evicted`](Self::add_evicted) for all documents of the [`Catalogue`] at once, from the total
    /// of each [bucket](DocId::bucket), so that starting takes the same time however many there are. The
    /// totals must cover the documents that the node carries. A member of a
    /// [fleet](crate::Config::fleet) also needs the `sketch` of these documents; without a matching
    /// one, it reconciles by ranges.
    pub fn add_all_evicted(
        &mut self,
        totals: impl IntoIterator<Item = (u64, Total)>,
        sketch: Option<Sketch>,
    ) {
        self.docs.add_all_evicted(totals, sketch.filter(|sketch| Some(sketch.fleet()) == self.config.fleet));
    }

    /// Whether the names of this many more documents can be kept in memory; others are looked up in the
    /// [`Catalogue`].
    pub fn has_room_for(&self, documents: usize) -> bool {
        self.docs.has_room_for(documents)
    }

    /// Whether a document is in memory, offloaded, or being loaded. If not, the store has the only copy.
    pub fn is_in_use(&self, id: &DocId) -> bool {
        self.docs.get(id).is_some_and(|slot| !slot.is_evicted())
    }

    /// Says that the document that has just been created is unlikely to be needed soon, as during an import. It is
    /// evicted once 64 more documents were marked like this, even if the cache has room. If it is not durable by then,
    /// or is loaded again later, it is cached like any other. The call has no effect on an older document.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Input, Kind, Node, Role};
    /// # use crdt::ReplicaId;
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// for n in 0..200 {
    ///     let doc: DocId = format!("archive/{n}").parse()?;
    ///     node.edit(0, &doc, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("n", n)))?;
    ///     node.evict_early(&doc);
    ///     let version = node.version(&doc).unwrap().clone();
    ///     node.handle(0, Input::Durable { doc, version });
    /// }
    /// assert_eq!((node.doc_count(), node.memory().0), (200, 64));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn evict_early(&mut self, id: &DocId) {
        self.docs.evict_early(id);
    }

    /// Whether a document can be used now: it is in memory, or new. Otherwise the shell is asked for it with
    /// [`Output::Load`].
    pub fn ensure(&mut self, id: &DocId) -> bool {
        self.docs.ensure(id, &mut self.outputs)
    }

    /// Supplies a document that the node asked for, with the encoded size of its events in bytes.
    ///
    /// Pass `None` if it cannot be read; a [`Catalogue`] must then no longer contain it. The node fetches it
    /// again from peers, but does not edit it, because it might reuse the number of one of its earlier events
    /// (see [`allow_edits`](Self::allow_edits)).
    pub fn loaded(&mut self, now: Millis, id: &DocId, doc: Option<(D, usize)>) {
        if !self.docs.get(id).is_some_and(DocSlot::is_loading) {
            return;
        }
        let old = match doc {
            Some((doc, encoded)) => self.docs.insert(id.clone(), DocSlot::new(doc, encoded)),
            None => {
                let had = self.docs.version(id);
                self.links.for_each_wanting(id, None, |link| {
                    link.request_lost(now, id, had, &self.config.interest)
                });
                self.docs.remove_lost(id)
            }
        };
        let Some((_, waiting)) = old.map(DocSlot::into_parts) else { return };
        self.resume_waiting(now, id, waiting);
    }

    /// Allows edits to a document again that could not be [read from disk](Self::loaded). Call it only if the
    /// document has all the events that this node wrote in it, or if there were none. If the document is in
    /// memory, it has the nil id as its author, and the caller must set the node's id. Returns `false`, and
    /// changes nothing, while the document is offloaded or being loaded.
    pub fn allow_edits(&mut self, id: &DocId) -> bool {
        self.docs.allow_edits(id)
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
        } else if !self.replace_with_tombstone(id, false) {
            // The deletion is reported even if the document could not be read from disk.
            self.outputs.push_back(Output::Deleted { doc: id.clone() });
        }
        self.check_waiting_presences(now, id);
        self.settle(now);
    }
}

/// Replacing documents.
impl<D: Document> Node<D> {
    /// Replaces a document by another, such as the result of a rebase. The store must already contain the new
    /// one instead of the old. Links on which the old one was synced are closed, and must be dialed again.
    pub fn replace(&mut self, now: Millis, id: &DocId, doc: D) {
        self.swap_doc(id, DocSlot::measured(doc));
        let ours = &self.config.interest;
        for link in self.links.matching(|link| link.docs.contains(id) || link.was_in_sync(ours, id)) {
            self.close(now, link, format!("{id} was replaced"));
        }
    }

    /// Puts a different document in the place of one, and drops what waited for the old one. Returns the old
    /// one if it was in memory.
    pub(super) fn swap_doc(&mut self, id: &DocId, slot: DocSlot<D>) -> Option<D> {
        self.unfinished.forget(id);
        for state in self.links.values_mut().filter_map(|link| link.docs.get_mut(id)) {
            state.set_caught_up(None);
        }
        let mut old = self.docs.replace(id, slot)?;
        self.pending.release(&mut old);
        let (doc, waiting) = old.into_parts();
        for link in waiting.links {
            if let Some(link) = self.links.get_mut(&link) {
                link.queue.cancel_load(id);
            }
        }
        doc
    }
}

/// Sharing a store with other nodes. The node then knows only the documents that its peers use: the shell adds
/// them as they are needed, reports what the other nodes have stored, and removes them when they are idle.
///
/// A peer must never be told that a stored document is missing. So the shell holds back each message until the
/// node knows all stored documents that the message [mentions](Self::mentions).
impl<D: Document> Node<D> {
    /// The documents that a message names or asks for. The part of a message after a fault is left out.
    pub fn mentions(message: &[u8]) -> Interest {
        frame::mentions(message, true)
    }

    /// Records that the store has these events of a document, and offers them to the peers that want it. The node
    /// asks for the content with [`Output::Load`] when it needs it. Returns the new events.
    ///
    /// The stored kind wins over another one here, unless the document was deleted here. A document of the same
    /// kind that is in memory does not change: use [`apply_stored`](crate::Offloaded::apply_stored) for it.
    pub fn learn_stored(&mut self, now: Millis, id: &DocId, kind: Kind, events: &VersionVector) -> Vec<Span> {
        if !D::IS_CLIENT_ONLY && self.docs.deleted_prefixes().is_dead(id, kind) {
            return Vec::new();
        }
        match self.docs.kind(id) {
            None => drop(self.docs.insert(id.clone(), DocSlot::evicted(kind, VersionVector::new()))),
            Some(here) if here == kind => {}
            Some(Kind::DELETED) => return Vec::new(),
            Some(_) if kind == Kind::DELETED => {
                self.dropped.record_seen(id, events);
                self.replace_with_tombstone(id, events.get(SWEPT) > 0);
            }
            Some(_) => self.replace_kind(now, id, kind),
        }
        let Some(slot) = self.docs.get_mut(id) else { return Vec::new() };
        let novel = Vec::from_iter(events.since(slot.version()));
        if novel.is_empty() {
            return novel;
        } else if slot.advance_stored(&novel) {
            self.docs.record_events(id, &novel);
            self.plumtree.record_local_source(now, &novel, &mut self.links, self.config.role);
            self.mark_dirty(now, id, &novel, None);
            self.report_progress(id);
        } else if kind == Kind::DELETED {
            // A tombstone accepts any events.
            let _ = self.apply_delta(now, id, &Delta { spans: novel.clone(), ..Delta::default() }, None);
        } else {
            return Vec::new();
        }
        self.mark_links_dirty();
        novel
    }

    /// Replaces a document by an evicted one of another kind. Peers that have synced the old one must start again.
    fn replace_kind(&mut self, now: Millis, id: &DocId, kind: Kind) {
        let was_written = !self.docs.version(id).is_empty();
        self.swap_doc(id, DocSlot::evicted(kind, VersionVector::new()));
        for link in self.links.matching(|link| was_written && link.docs.contains(id)) {
            self.close(now, link, format!("{id} was created with another kind at the same time"));
        }
    }

    /// Records that the store has gone back, and has at most these events of a document that is in memory. The document
    /// then stays in memory until the rest is reported as durable again.
    pub fn lower_durable(&mut self, id: &DocId, stored: &VersionVector) {
        if let Some(slot) = self.docs.get_mut(id) {
            slot.lower_durable(stored);
        }
    }

    /// The id under which this node edits the documents that it creates. The shell gives it to those that it loads.
    pub fn author(&self) -> ReplicaId {
        self.docs.author()
    }

    /// Replaces the [author](Self::author) by an id that was never used. A node needs that if the store may have lost
    /// events of its own in documents that are not in memory, because it would use their numbers again.
    pub fn set_author(&mut self, author: ReplicaId) {
        self.docs.set_author(author);
    }

    /// Removes those of these documents that are idle, as if the node had never had them, and returns their names.
    /// A document is idle if all of it is durable, no peer wants it, and nothing waits for it or listens to it.
    pub fn release_idle(&mut self, mut ids: Vec<DocId>) -> Vec<DocId> {
        ids.retain(|id| self.docs.get(id).is_none_or(DocSlot::is_idle) && self.links.wanting(id).is_empty());
        for id in &ids {
            self.docs.remove(id);
            self.allow_edits(id);
        }
        if !ids.is_empty() {
            self.docs.purge_queues();
        }
        ids
    }
}
