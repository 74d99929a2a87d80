//! Documents that come from disk to a [`Node`], whole or by name, and replacing documents.

use std::sync::Arc;

use crate::clock::version::VersionVector;
use crate::sync::anti_entropy::reconcile::Total;
use crate::sync::anti_entropy::sketch::Sketch;
use crate::sync::docs::slot::Held;
use crate::sync::node::Node;
use crate::sync::{Catalogue, DocId, Document, Kind, LinkId, MAX_LOOKS, Millis, Output};

/// The minimum size in memory of a document that can be [`Spared`].
const LARGE: usize = 1 << 20;
/// For how long at least it is spared after its last use; at most twice that.
const SPARED: Millis = 10_000;

/// A document in use that takes up most of the memory for documents, or more. It does not count for a while:
/// otherwise it and the small ones beside it would be read from disk for each edit.
#[derive(Clone, Debug)]
pub(crate) struct Spared {
    id: DocId,
    memory: usize,
    pub(crate) until: Millis,
}

impl<D: Document> Node<D> {
    /// Parks the least recently used documents while those in memory take too much. A document that was used since
    /// the last check is skipped once.
    pub(crate) fn park_idle(&mut self, now: Millis) {
        self.docs.settle(self.ring.len(), |doc, item| self.shared.rest(doc, item));
        self.spared.take_if(|spared| spared.until <= now);
        for _ in 0..MAX_LOOKS.min(self.ring.len()) {
            let spared = self.spared.as_ref().map_or(0, |spared| spared.memory);
            if self.memory <= self.config.cache_bytes.saturating_add(spared) {
                return;
            }
            let Some(id) = self.ring.pop_front() else { return };
            let Some(held) = self.docs.get_mut(&id) else { continue };
            let (kind, memory) = (held.kind(), held.memory());
            let stays = match held.idle() {
                Some(_) if self.spared.as_ref().is_some_and(|spared| spared.id == id) => true,
                Some(version) if version.is_empty() => self.let_go(&id).is_none(),
                Some(version) => {
                    self.docs.park(&id, kind, version);
                    self.memory -= memory;
                    false
                }
                None if memory >= LARGE.max(self.config.cache_bytes / 2) => {
                    self.spared = Some(Spared { id: id.clone(), memory, until: now + SPARED });
                    true
                }
                // A document that was loaded again may be there twice.
                None => memory > 0,
            };
            if stays {
                self.ring.push_back(id);
            }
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
        self.hold(id, Held::new(doc, encoded));
    }

    /// From now on, documents that are on disk and not in use are looked up there, except for the names that there is
    /// room for: they then take no memory. Call this before adding documents.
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

    /// Adds a document that stays in the store until it is needed, before links come up. All its events count as
    /// durable.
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
    pub fn park(&mut self, id: DocId, kind: Kind, version: VersionVector) {
        let held = Held::parked(kind, version);
        match held.item(&id).filter(|_| !self.docs.has_room_for(1)) {
            Some(item) => {
                self.docs.index.rest(item);
                self.sketch.iter_mut().for_each(|sketch| sketch.add(item));
            }
            None => drop(self.hold(id, held)),
        }
    }

    /// Does the same as [`park`](Self::park) for all documents of the [`Catalogue`] at once, from the total of each
    /// [part](DocId::part), so that starting costs the same however many there are. The totals must be of the
    /// documents that the node carries. A member of a [fleet](crate::sync::Config::fleet) also needs the `sketch` of these
    /// documents; without one of its fleet, it compares by ranges, as other nodes do.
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
        self.docs.index.rest_parts(totals);
        self.sketch = sketch.filter(|sketch| Some(sketch.fleet()) == self.config.fleet);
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
        let Some(held) = self.docs.get_mut(id) else { return true };
        if held.work().is_some() || self.remake(id) {
            return true;
        }
        if self.docs.get_mut(id).is_some_and(Held::ask) {
            self.outputs.push_back(Output::Load { doc: id.clone() });
        }
        false
    }

    /// Adds a document that the node asked for, with the encoded size of its events in bytes. `None` if it cannot be
    /// read: the node then receives it again from others, but writes nothing in it, because it might use the number
    /// of an event that it wrote before for another one (see [`allow_edits`](Self::allow_edits)). By then, a [`Catalogue`] must no longer contain it.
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
        if !self.docs.get(id).is_some_and(Held::is_loading) {
            return;
        }
        let old = match doc {
            Some((doc, encoded)) => self.hold(id.clone(), Held::new(doc, encoded)),
            None => {
                self.lost.insert(id.clone());
                self.ask_again_for(now, id);
                self.let_go(id)
            }
        };
        let Some((_, waiting)) = old.map(Held::into_parts) else { return };
        self.go_on(now, id, waiting);
    }

    /// Requests a document that is about to be dropped from the peers that have it. They assume that it is here, and
    /// would otherwise send it only after the next periodic comparison.
    fn ask_again_for(&mut self, now: Millis, id: &DocId) {
        let (had, nothing) = (self.docs.version(id).clone(), VersionVector::new());
        for link in self.links.wanting(id) {
            let Some(link) = self.links.get_mut(&link) else { continue };
            link.expect(&self.config.interest, id, &had, &[]);
            link.tell_digest = true;
            if let Some(peered) = link.docs.get(id).filter(|peered| !peered.refused && link.may_write(id)) {
                link.wants.begin(id, now, 0, &peered.theirs, &nothing);
            }
        }
    }

    /// Allows edits to a document again that could not be [read from disk](Self::loaded). Call it only if the document
    /// has all the events that this node wrote in it, or if there were none. If the document is in memory, it has
    /// the nil id as its author, and the caller must set the node's id. Returns `false`, and changes nothing, while the
    /// document is lent or being loaded.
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
        let is_away = self.docs.get(id).is_some_and(Held::is_coming);
        if !is_away {
            self.lost.remove(id);
        }
        !is_away
    }

    /// Replaces a document by another one, such as the result of a rescue. The store must already contain the new
    /// one, and no longer the old one. Links on which the old one was sent are closed: dial them again.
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
        self.put_in_place(id, Held::new(doc, encoded));
        let mine = &self.config.interest;
        let went =
            self.links.iter().filter(|(_, link)| link.docs.contains_key(id) || link.had_equal(mine, id));
        let links: Vec<LinkId> = went.map(|(link, _)| link).collect();
        links.into_iter().for_each(|link| self.close(now, link, format!("{id} was replaced")));
    }

    /// Replaces a document, and forgets what waited for the old one. Returns the old one, if it was in memory.
    pub(crate) fn put_in_place(&mut self, id: &DocId, held: Held<D>) -> Option<D> {
        self.feed.note(id);
        self.unfinished.forget(id);
        for peered in self.links.values_mut().filter_map(|link| link.docs.get_mut(id)) {
            peered.at = 0; // it had all of the old one
        }
        let mut old = self.hold(id.clone(), held)?;
        self.pending_bytes -= old.pending().map_or(0, |pending| pending.bytes) + old.ahead_bytes();
        let (doc, waiting) = old.into_parts();
        for link in waiting.links {
            if let Some(link) = self.links.get_mut(&link) {
                link.warming.remove(id);
            }
        }
        doc
    }
}

#[cfg(test)]
mod tests {
    use super::SPARED;
    use crate::ReplicaId;
    use crate::doc::AnyDoc;
    use crate::sync::{Config, DocId, Input, Kind, Millis, Node, Role};

    /// Writes, and lets the disk report all of it as durable.
    fn edit(node: &mut Node<AnyDoc>, now: Millis, doc: &DocId, text: &str) {
        let write = |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", text));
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

        while let Some(at) = node.next_deadline().filter(|at| *at < 20_000 + 2 * SPARED) {
            node.handle(at, Input::Wake);
        }
        assert!(node.doc(&large).is_none());
    }
}
