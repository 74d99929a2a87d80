//! Sharing a store with other nodes. The node then knows only the documents that its peers use: the shell adds
//! them as they are needed, reports what the other nodes have stored, and removes them when they are idle.
//!
//! A peer must never be told that a stored document is missing. So the shell holds back each message until the
//! node knows all stored documents that the message [mentions](Node::mentions).

use crdt_core::codec::Reader;
use crdt_core::{Delta, ReplicaId, Span, VersionVector};

use crate::docs::slot::DocSlot;
use crate::frame::Frame;
use crate::node::Node;
use crate::{DocId, Document, Interest, Kind, Millis};

impl<D: Document> Node<D> {
    /// The documents that a message names or asks for. The part of a message after a fault is left out.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let new_node = |id| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(id), "n", Role::Daemon), 1);
    /// # let mut node = new_node(1);
    /// # use crdt::sync::{Input, Interest, LinkId};
    /// node.handle(0, Input::LinkUp { link: LinkId(1), dialed: true });
    /// let hello = node.poll_transmit(0, LinkId(1)).unwrap();
    /// assert_eq!(Node::<AnyDoc>::mentions(&hello), Interest::everything());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn mentions(message: &[u8]) -> Interest {
        let (mut r, mut mentioned) = (Reader::new(message, &[]), Interest::default());
        while r.remaining() > 0 {
            let interest = match Frame::read(&mut r) {
                Ok(Some(Frame::Hello(hello))) => hello.interest,
                Ok(Some(Frame::Interest(interest) | Frame::LongInterest(interest))) => interest,
                Ok(Some(Frame::DefineDoc { name, .. })) => Interest::one(name),
                Ok(_) => continue,
                Err(_) => break,
            };
            mentioned.prefixes.extend(interest.prefixes);
            mentioned.names.extend(interest.names);
        }
        mentioned
    }

    /// Records that the store has these events of a document, and offers them to the peers that want it. The node
    /// asks for the content with [`Output::Load`](crate::Output::Load) when it needs it. Returns the new events.
    ///
    /// The stored kind wins over another one here, unless the document was deleted here. A document of the same
    /// kind that is in memory does not change: use [`apply_stored`](crate::Offloaded::apply_stored) for it.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let new_node = |id| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(id), "n", Role::Daemon), 1);
    /// # let mut node = new_node(1);
    /// let stored: VersionVector = [(ReplicaId::from_u128(2), 3)].into_iter().collect();
    /// assert_eq!(node.learn_stored(0, &note, Kind::DOC, &stored).len(), 1);
    /// assert_eq!(node.durable(&note), Some(&stored));
    /// assert!(!node.is_in_use(&note));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn learn_stored(&mut self, now: Millis, id: &DocId, kind: Kind, events: &VersionVector) -> Vec<Span> {
        match self.docs.kind(id) {
            None => drop(self.insert_doc(id.clone(), DocSlot::evicted(kind, VersionVector::new()))),
            Some(here) if here == kind => {}
            Some(Kind::DELETED) => return Vec::new(),
            Some(_) if kind == Kind::DELETED => drop(self.replace_with_tombstone(id)),
            Some(_) => self.replace_kind(now, id, kind),
        }
        let Some(slot) = self.docs.get_mut(id) else { return Vec::new() };
        let novel = Vec::from_iter(events.since(slot.version()));
        if novel.is_empty() {
            return novel;
        } else if slot.advance_stored(&novel) {
            self.reindex(id);
            self.anti_entropy.record_change(id);
            self.record_local_source(now, &novel);
            self.mark_dirty(id, &novel, None);
            self.report_synced(id);
            self.answer_queries_about(id);
        } else if kind == Kind::DELETED {
            // A tombstone accepts any events.
            let _ = self.apply_delta(now, id, &Delta { spans: novel.clone(), ..Delta::default() }, None);
        } else {
            return Vec::new();
        }
        self.mark_links_dirty();
        novel
    }

    /// Records that the store has gone back, and has at most these events of a document that is in memory. The document
    /// then stays in memory until the rest is reported as durable again.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, Node, Role};
    /// # use crdt::ReplicaId;
    /// let mut node = Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(1), "n", Role::Daemon), 1);
    /// # let note: crdt::sync::DocId = "notes/a".parse()?;
    /// # use crdt::sync::{Input, Kind};
    /// node.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))?;
    /// node.handle(0, Input::Durable { doc: note.clone(), version: node.version(&note).unwrap().clone() });
    /// node.lower_durable(&note, &crdt::VersionVector::new());
    /// assert!(node.durable(&note).unwrap().is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn lower_durable(&mut self, id: &DocId, stored: &VersionVector) {
        if let Some(slot) = self.docs.get_mut(id) {
            slot.lower_durable(stored);
        }
    }

    /// The id under which this node edits the documents that it creates. The shell gives it to those that it loads.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, Node, Role};
    /// # use crdt::ReplicaId;
    /// let mut node = Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(1), "n", Role::Daemon), 1);
    /// assert_eq!(node.author(), node.config().id);
    /// ```
    pub fn author(&self) -> ReplicaId {
        self.author
    }

    /// Replaces the [author](Self::author) by an id that was never used. A node needs that if the store may have lost
    /// events of its own in documents that are not in memory, because it would use their numbers again.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, Node, Role};
    /// # use crdt::ReplicaId;
    /// let mut node = Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(1), "n", Role::Daemon), 1);
    /// node.set_author(ReplicaId::from_u128(2));
    /// assert_ne!(node.author(), node.config().id);
    /// ```
    pub fn set_author(&mut self, author: ReplicaId) {
        self.author = author;
    }

    /// Replaces a document by an evicted one of another kind. Peers that have synced the old one must start again.
    fn replace_kind(&mut self, now: Millis, id: &DocId, kind: Kind) {
        let was_written = !self.docs.version(id).is_empty();
        self.swap_doc(id, DocSlot::evicted(kind, VersionVector::new()));
        for link in self.links.matching(|link| was_written && link.docs.contains(id)) {
            self.close(now, link, format!("{id} was created with another kind at the same time"));
        }
    }

    /// Removes those of these documents that are idle, as if the node had never had them, and returns their names.
    /// A document is idle if all of it is durable, no peer wants it, and nothing waits for it or listens to it.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let new_node = |id| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(id), "n", Role::Daemon), 1);
    /// # let mut node = new_node(1);
    /// node.park(note.clone(), Kind::DOC, [(ReplicaId::from_u128(2), 3)].into_iter().collect());
    /// assert_eq!(node.release_idle(vec![note.clone()]), [note.clone()]);
    /// assert_eq!(node.kind(&note), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn release_idle(&mut self, mut ids: Vec<DocId>) -> Vec<DocId> {
        ids.retain(|id| self.docs.get(id).is_none_or(DocSlot::is_idle) && self.links.wanting(id).is_empty());
        for id in &ids {
            self.remove_doc(id);
            self.allow_edits(id);
        }
        if !ids.is_empty() {
            self.cache.retain(|doc| self.docs.is_here(doc));
        }
        ids
    }
}
