//! Loading documents from the store, and evicting them when memory is short.
//!
//! Eviction approximates least recently used with a second-chance queue: a document that was used since its
//! last turn goes to the back. Documents that are [unlikely to be needed](Node::evict_early) wait in a short queue of
//! their own, so that an import neither fills the cache nor displaces the documents in use.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crdt_core::VersionVector;

use crate::anti_entropy::reconcile::Total;
use crate::anti_entropy::sketch::Sketch;
use crate::docs::slot::DocSlot;
use crate::node::Node;
use crate::{Catalogue, DocId, Document, Kind, Millis, Output};

/// How many documents are considered for eviction after one input.
const MAX_CANDIDATES: usize = 16;
/// How many documents that are to be evicted early stay in memory.
const MAX_EARLY: usize = 64;
/// The minimum size in memory of a document that can be [`Pinned`].
const MIN_PINNED_BYTES: usize = 1 << 20;
/// How long a document stays pinned after its last use, at least. It may stay for twice as long.
const PINNED_FOR: Millis = 10_000;

/// A document in use that takes half of the cache or more. It does not count towards the limit for a while,
/// because otherwise it and the small documents beside it would be read from disk for each edit.
#[derive(Clone, Debug)]
struct Pinned {
    id: DocId,
    memory: usize,
    until: Millis,
}

/// The bookkeeping for the documents in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct DocCache {
    /// The resident documents, in the order in which they are considered for eviction.
    eviction_queue: VecDeque<DocId>,
    /// The resident documents that are evicted before those, oldest first.
    early: VecDeque<DocId>,
    /// The approximate size of all of them, in bytes.
    memory: usize,
    pinned: Option<Pinned>,
    /// Documents that could not be loaded. They can be received from peers, but not edited here.
    lost: BTreeSet<DocId>,
}

impl DocCache {
    pub(crate) fn len(&self) -> usize {
        self.eviction_queue.len() + self.early.len()
    }

    pub(crate) fn memory(&self) -> usize {
        self.memory
    }

    /// Records that the size of one document has changed.
    pub(crate) fn resize(&mut self, before: usize, after: usize) {
        self.memory = self.memory.saturating_sub(before).saturating_add(after);
    }

    /// Puts a resident document at the back of the eviction queue.
    pub(super) fn push(&mut self, id: DocId) {
        self.eviction_queue.push_back(id);
    }

    /// Takes a removed document out of the queue if that is cheap. Otherwise it is skipped when its turn
    /// comes.
    pub(super) fn remove_if_last(&mut self, id: &DocId) {
        if self.eviction_queue.back() == Some(id) {
            self.eviction_queue.pop_back();
        }
    }

    pub(super) fn retain(&mut self, mut keep: impl FnMut(&DocId) -> bool) {
        self.eviction_queue.retain(&mut keep);
        self.early.retain(keep);
    }

    /// Takes the next document to consider for eviction, if the documents take more than `limit` or too many are to be
    /// evicted early. Also returns whether it gets a second chance.
    fn next_candidate(&mut self, limit: usize) -> Option<(DocId, bool)> {
        let pinned = self.pinned.as_ref().map_or(0, |pinned| pinned.memory);
        let is_full = self.memory > limit.saturating_add(pinned);
        if self.early.len() > if is_full { 0 } else { MAX_EARLY } {
            self.early.pop_front().map(|id| (id, false))
        } else if is_full {
            self.eviction_queue.pop_front().map(|id| (id, true))
        } else {
            None
        }
    }

    /// Pins a document that is in use, if it is large enough for that.
    fn pin_if_large(&mut self, now: Millis, id: &DocId, memory: usize, limit: usize) {
        if memory >= MIN_PINNED_BYTES.max(limit / 2) {
            self.pinned = Some(Pinned { id: id.clone(), memory, until: now + PINNED_FOR });
        }
    }

    fn is_pinned(&self, id: &DocId) -> bool {
        self.pinned.as_ref().is_some_and(|pinned| pinned.id == *id)
    }

    fn expire_pin(&mut self, now: Millis) {
        self.pinned.take_if(|pinned| pinned.until <= now);
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.pinned.as_ref().map(|pinned| pinned.until)
    }

    pub(crate) fn is_lost(&self, id: &DocId) -> bool {
        self.lost.contains(id)
    }

    pub(super) fn mark_lost(&mut self, id: &DocId) {
        self.lost.insert(id.clone());
    }
}

impl<D: Document> Node<D> {
    /// Evicts idle documents while those in memory exceed `Config::cache_bytes`.
    pub(crate) fn evict_idle(&mut self, now: Millis) {
        self.docs.trim_names(self.cache.len(), |doc, item| self.anti_entropy.move_to_disk(doc, item));
        self.cache.expire_pin(now);
        for _ in 0..MAX_CANDIDATES.min(self.cache.len()) {
            let Some((id, second_chance)) = self.cache.next_candidate(self.config.cache_bytes) else {
                return;
            };
            let Some(slot) = self.docs.get_mut(&id) else { continue };
            let (kind, memory) = (slot.kind(), slot.memory());
            let stays = match slot.poll_evictable(second_chance) {
                Some(_) if self.cache.is_pinned(&id) => true,
                Some(version) if version.is_empty() => self.remove_doc(&id).is_none(),
                Some(version) => {
                    self.docs.evict(&id, kind, version);
                    self.cache.resize(memory, 0);
                    false
                }
                None => {
                    self.cache.pin_if_large(now, &id, memory, self.config.cache_bytes);
                    // A document that was loaded again may be in the queue twice, and be evicted already.
                    memory > 0
                }
            };
            if stays {
                self.cache.push(id);
            }
        }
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
    /// assert_eq!((node.written(), node.memory().0), (200, 64));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn evict_early(&mut self, id: &DocId) {
        if self.cache.eviction_queue.back() == Some(id) {
            self.cache.early.extend(self.cache.eviction_queue.pop_back());
        }
    }

    /// Adds a document from the store, before links come up. All its events count as durable.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let mut stored = AnyDoc::create(Kind::DOC, ReplicaId::from_u128(1)).unwrap();
    /// stored.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)); // read from disk
    /// node.load(note.clone(), stored);
    /// assert_eq!(node.durable(&note).map(VersionVector::total), Some(1));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn load(&mut self, id: DocId, doc: D) {
        let encoded = doc.weight(&doc.delta_since(&VersionVector::new()));
        self.insert_doc(id, DocSlot::new(doc, encoded));
    }

    /// Lets the node look up idle documents on disk, so that they need no memory. It still keeps as many
    /// names in memory as there is room for. Call this before adding documents.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Catalogue, Config, DocId, Entry, Node, Page, Role};
    /// # use crdt::ReplicaId;
    /// # #[derive(Debug)]
    /// # struct EmptyDisk;
    /// # impl Catalogue for EmptyDisk {
    /// #     fn find(&self, _: &DocId) -> std::io::Result<Option<Entry>> {
    /// #         Ok(None)
    /// #     }
    /// #     fn between(&self, _: &str, _: std::ops::RangeInclusive<u64>) -> std::io::Result<Vec<Entry>> {
    /// #         Ok(vec![])
    /// #     }
    /// #     fn beginning(&self, _: &str, _: &str) -> std::io::Result<Page> {
    /// #         Ok((vec![], None))
    /// #     }
    /// # }
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.set_catalogue(std::sync::Arc::new(EmptyDisk)); // see `Catalogue` for an example
    /// assert_eq!(node.written(), 0);
    /// ```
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
    /// node.park(note.clone(), Kind::DOC, stored.version().clone());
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
    pub fn park(&mut self, id: DocId, kind: Kind, version: VersionVector) {
        let slot = DocSlot::evicted(kind, version);
        match slot.item(&id).filter(|_| !self.docs.has_room_for(1)) {
            Some(item) => {
                self.docs.add_on_disk(item);
                self.anti_entropy.add_on_disk(item);
            }
            None => drop(self.insert_doc(id, slot)),
        }
    }

    /// Does the same as [`park`](Self::park) for all documents of the [`Catalogue`] at once, from the total
    /// of each [bucket](DocId::bucket), so that starting takes the same time however many there are. The
    /// totals must cover the documents that the node carries. A member of a
    /// [fleet](crate::Config::fleet) also needs the `sketch` of these documents; without a matching
    /// one, it reconciles by ranges.
    ///
    /// ```
    /// # use std::io;
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Catalogue, Config, DocId, Entry, Kind, Node, Page, Role};
    /// # use crdt::{ReplicaId, VersionVector};
    /// use crdt::sync::reconcile::{Item, Total, VersionHash};
    /// # #[derive(Debug)]
    /// # struct Disk(Entry);
    /// # impl Catalogue for Disk {
    /// #     fn find(&self, doc: &DocId) -> io::Result<Option<Entry>> {
    /// #         Ok(Some(self.0.clone()).filter(|row| row.0 == *doc))
    /// #     }
    /// #     fn between(&self, _: &str, places: std::ops::RangeInclusive<u64>) -> io::Result<Vec<Entry>> {
    /// #         Ok(Some(self.0.clone()).into_iter().filter(|row| places.contains(&row.0.place())).collect())
    /// #     }
    /// #     fn beginning(&self, _: &str, _: &str) -> io::Result<Page> {
    /// #         Ok((vec![self.0.clone()], None))
    /// #     }
    /// # }
    /// let (note, version): (DocId, VersionVector) =
    ///     ("notes/a".parse()?, [(ReplicaId::from_u128(7), 3)].into_iter().collect());
    /// let mut total = Total::default(); // as stored on disk
    /// total.add(&Item::new(&note, Kind::DOC, VersionHash::of(&version)));
    ///
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.set_catalogue(std::sync::Arc::new(Disk((note.clone(), Kind::DOC, version.clone()))));
    /// node.park_all([(note.part(), total)], None);
    /// assert_eq!((node.written(), node.version(&note)), (1, Some(&version)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn park_all(&mut self, totals: impl IntoIterator<Item = (u64, Total)>, sketch: Option<Sketch>) {
        self.docs.add_on_disk_buckets(totals);
        self.anti_entropy.restore_sketch(sketch, self.config.fleet);
    }

    /// Whether the names of this many more documents can be kept in memory; others are looked up in the
    /// [`Catalogue`].
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, Node, Role};
    /// # use crdt::ReplicaId;
    /// let node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// assert!(node.has_room_for(1_000_000)); // without a catalogue, there must always be room
    /// ```
    pub fn has_room_for(&self, documents: usize) -> bool {
        self.docs.has_room_for(documents)
    }

    /// Whether a document is in memory, offloaded, or being loaded. If not, the store has the only copy.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::ReplicaId;
    /// let (note, id): (DocId, _) = ("notes/a".parse()?, ReplicaId::from_u128(1));
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(id, "n1", Role::Daemon), 1);
    /// node.park(note.clone(), Kind::DOC, [(id, 1)].into_iter().collect());
    /// assert!(!node.is_in_use(&note));
    /// node.ensure(&note);
    /// assert!(node.is_in_use(&note));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn is_in_use(&self, id: &DocId) -> bool {
        self.docs.get(id).is_some_and(|slot| !slot.is_evicted())
    }

    /// Whether a document can be used now: it is in memory, or new. Otherwise the shell is asked for it with
    /// [`Output::Load`].
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # let mut stored = AnyDoc::create(Kind::DOC, ReplicaId::from_u128(9)).unwrap();
    /// # stored.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1));
    /// assert!(node.ensure(&note)); // new, so it can be written
    /// node.park(note.clone(), Kind::DOC, stored.version().clone());
    /// assert!(!node.ensure(&note)); // on disk
    /// assert!(matches!(node.poll_output(), Some(Output::Load { .. })));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn ensure(&mut self, id: &DocId) -> bool {
        let Some(slot) = self.docs.get_mut(id) else { return true };
        if slot.touch().is_some() || self.restore_tombstone(id) {
            return true;
        }
        if self.docs.get_mut(id).is_some_and(DocSlot::begin_load) {
            self.outputs.push_back(Output::Load { doc: id.clone() });
        }
        false
    }

    /// Supplies a document that the node asked for, with the encoded size of its events in bytes.
    ///
    /// Pass `None` if it cannot be read; a [`Catalogue`] must then no longer contain it. The node fetches it
    /// again from peers, but does not edit it, because it might reuse the number of one of its earlier events
    /// (see [`allow_edits`](Self::allow_edits)).
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # let mut stored = AnyDoc::create(Kind::DOC, ReplicaId::from_u128(9)).unwrap();
    /// # stored.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1));
    /// node.park(note.clone(), Kind::DOC, stored.version().clone());
    /// node.ensure(&note);
    /// let bytes = 100; // the approximate size of its events
    /// node.loaded(0, &note, Some((stored, bytes)));
    /// assert!(node.doc(&note).is_some());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn loaded(&mut self, now: Millis, id: &DocId, doc: Option<(D, usize)>) {
        if !self.docs.get(id).is_some_and(DocSlot::is_loading) {
            return;
        }
        let old = match doc {
            Some((doc, encoded)) => self.insert_doc(id.clone(), DocSlot::new(doc, encoded)),
            None => {
                self.cache.mark_lost(id);
                self.request_lost_doc(now, id);
                self.remove_doc(id)
            }
        };
        let Some((_, waiting)) = old.map(DocSlot::into_parts) else { return };
        self.resume_waiting(now, id, waiting);
    }

    /// Requests a document that is about to be dropped from the peers that have it. They assume that it is
    /// here, and would otherwise send it only after the next periodic comparison.
    fn request_lost_doc(&mut self, now: Millis, id: &DocId) {
        let (had, nothing) = (self.docs.version(id).clone(), VersionVector::new());
        for link in self.links.wanting(id) {
            let Some(link) = self.links.get_mut(&link) else { continue };
            link.infer_version(&self.config.interest, id, &had, &[]);
            link.digests.queue();
            if let Some(state) =
                link.docs.get(id).filter(|state| !state.is_refused() && link.scope.may_write(id))
            {
                link.requests.schedule(id, now, 0, state.reported(), &nothing);
            }
        }
    }

    /// Allows edits to a document again that could not be [read from disk](Self::loaded). Call it only if the
    /// document has all the events that this node wrote in it, or if there were none. If the document is in
    /// memory, it has the nil id as its author, and the caller must set the node's id. Returns `false`, and
    /// changes nothing, while the document is offloaded or being loaded.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, OpenError, Role};
    /// # use crdt::ReplicaId;
    /// # let note: DocId = "notes/a".parse()?;
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.park(note.clone(), Kind::DOC, [(ReplicaId::from_u128(9), 1)].into_iter().collect());
    /// node.ensure(&note);
    /// node.loaded(0, &note, None);
    /// assert_eq!(node.edit(0, &note, Kind::DOC, |_| ()), Err(OpenError::Lost));
    /// assert!(node.allow_edits(&note)); // only another replica had written in it
    /// assert_eq!(node.edit(0, &note, Kind::DOC, |_| ()), Ok(()));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn allow_edits(&mut self, id: &DocId) -> bool {
        let is_away = self.docs.get(id).is_some_and(DocSlot::is_in_transit);
        if !is_away {
            self.cache.lost.remove(id);
        }
        !is_away
    }

    /// Replaces a document by another, such as the result of a rebase. The store must already contain the new
    /// one instead of the old. Links on which the old one was synced are closed, and must be dialed again.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # let mut stored = AnyDoc::create(Kind::DOC, ReplicaId::from_u128(9)).unwrap();
    /// # stored.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1));
    /// node.open(&note, Kind::DOC)?;
    /// node.replace(0, &note, stored); // the result of a rescue
    /// assert_eq!(node.version(&note).map(VersionVector::total), Some(1));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn replace(&mut self, now: Millis, id: &DocId, doc: D) {
        let encoded = doc.weight(&doc.delta_since(&VersionVector::new()));
        self.swap_doc(id, DocSlot::new(doc, encoded));
        let ours = &self.config.interest;
        for link in self.links.matching(|link| link.docs.contains(id) || link.was_in_sync(ours, id)) {
            self.close(now, link, format!("{id} was replaced"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::PINNED_FOR;
    use crate::{Config, DocId, Input, Kind, Millis, Node, Role};
    use crdt_core::ReplicaId;
    use crdt_doc::Doc;

    /// Writes, and lets the disk report all of it as durable.
    fn edit(node: &mut Node<Doc>, now: Millis, doc: &DocId, text: &str) {
        let write = |doc: &mut Doc| doc.transact(0, |tx| tx.put("x", text));
        node.edit(now, doc, Kind::DOC, write).unwrap();
        let version = node.version(doc).unwrap().clone();
        node.handle(now, Input::Durable { doc: doc.clone(), version });
    }

    #[test]
    fn a_document_larger_than_the_cache_stays_while_it_is_edited_and_so_do_small_ones() {
        let mut config = Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon);
        config.cache_bytes = 1 << 20;
        let mut node = Node::new(config, 1);
        let (large, small): (DocId, DocId) = ("large".parse().unwrap(), "small".parse().unwrap());
        edit(&mut node, 0, &large, &"x".repeat(1 << 19));
        for n in 1..100 {
            edit(&mut node, n * 200, &small, "a");
            edit(&mut node, n * 200, &large, "b");
        }

        while let Some(at) = node.next_deadline().filter(|at| *at < 20_000 + 2 * PINNED_FOR) {
            node.handle(at, Input::Wake);
        }
        assert!(node.doc(&large).is_none());
    }
}
