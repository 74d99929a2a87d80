//! Deleting documents. A deleted document leaves a tombstone: a document of [`Kind::DELETED`], which replaces
//! every other kind.
//!
//! A deletion therefore replicates like any edit. It is stored, relayed and found by anti-entropy, so it also
//! reaches peers that were offline. It has no content, so a peer can apply it whatever version it has.
//!
//! | A | B, concurrently | both have |
//! |---|---|---|
//! | deletes the document | writes in it | a deleted document |
//! | deletes the document | deletes it | a deleted document |

use std::collections::VecDeque;
use std::sync::Arc;

use crdt_core::{Applied, ApplyError, Delta, Dot, ReplicaId, Replicated, Span, VersionVector};

use crate::docs::slot::DocSlot;
use crate::node::Node;
use crate::{DocId, Document, Kind, LinkId, Millis, Output, Role};

/// The tombstone of a deleted document. It keeps the version, but none of the content.
///
/// ```
/// use crdt::sync::Deleted;
/// use crdt::{Delta, ReplicaId, Replicated, Span};
/// let mut deleted = Deleted::default();
/// let event = Span { replica: ReplicaId::from_u128(1), after: 4, to: 5 };
/// deleted.apply(&Delta { spans: vec![event], ..Delta::default() })?;
/// assert_eq!(deleted.version().get(event.replica), 5);
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Deleted {
    version: VersionVector,
}

impl Replicated for Deleted {
    fn version(&self) -> &VersionVector {
        &self.version
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        Delta { spans: until.meet(&self.version).since(since).collect(), ..Delta::default() }
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        if !delta.body.is_empty() {
            return Err(ApplyError::Refused("a deleted document cannot receive content"));
        }
        let before = self.version.clone();
        for span in &delta.spans {
            self.version.advance(span.replica, span.to);
        }
        Ok(Applied { novel: self.version.since(&before).collect() })
    }
}

/// How many deleted documents a client keeps for its app.
const MAX_RECENTLY_DELETED: usize = 16;

/// The last contents of the documents that were most recently deleted. They may hold edits that no peer has.
#[derive(Clone, Debug)]
pub(crate) struct RecentlyDeleted<D>(VecDeque<(DocId, D)>);

impl<D> Default for RecentlyDeleted<D> {
    fn default() -> Self {
        RecentlyDeleted(VecDeque::new())
    }
}

impl<D> RecentlyDeleted<D> {
    fn push(&mut self, id: &DocId, doc: D) {
        self.0.push_back((id.clone(), doc));
        if self.0.len() > MAX_RECENTLY_DELETED {
            self.0.pop_front();
        }
    }

    fn take(&mut self, id: &DocId) -> Option<D> {
        let at = self.0.iter().rposition(|(doc, _)| doc == id)?;
        self.0.remove(at).map(|(_, doc)| doc)
    }
}

/// The tombstone for a document, and the delta that brings an empty tombstone to the document's version.
fn tombstone_of<D: Document>(slot: &DocSlot<D>) -> Option<(Delta, DocSlot<D>)> {
    let spans = slot.version().since(&VersionVector::new()).collect();
    let seen = Delta { spans, ..Delta::default() };
    let mut tombstone = D::create(Kind::DELETED, ReplicaId::MIN)?;
    tombstone.apply(&seen).ok()?;
    Some((seen, DocSlot::new(tombstone, 0)))
}

impl<D: Document> Node<D> {
    /// Deletes a document of any kind, here and on all peers that receive the deletion. Concurrent edits are
    /// deleted too, and the name stays taken. Returns `false` if there is no such document, or if it is
    /// already deleted.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::ReplicaId;
    /// use crdt::sync::{Config, DocId, Kind, Node, OpenError, Role};
    /// let note: DocId = "notes/a".parse()?;
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let mut write = |node: &mut Node<AnyDoc>| {
    ///     node.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// };
    /// write(&mut node)?;
    /// assert!(node.delete(0, &note));
    /// assert_eq!(write(&mut node), Err(OpenError::Deleted));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn delete(&mut self, now: Millis, id: &DocId) -> bool {
        let there = |slot: &&DocSlot<D>| slot.kind() != Kind::DELETED && !slot.version().is_empty();
        // This node cannot write in a lost document: see `loaded`.
        let Some(slot) = self.docs.get(id).filter(there).filter(|_| !self.cache.is_lost(id)) else {
            return false;
        };
        // If a peer has forged events of this node up to the last number, there is none left for the
        // deletion, which is sent all the same.
        let (replica, after) = (self.config.id, slot.version().get(self.config.id).min(Dot::MAX_SEQ - 1));
        if !self.replace_with_tombstone(id) {
            return false;
        }
        let event = Span { replica, after, to: after + 1 };
        let deletion = Delta { spans: vec![event], ..Delta::default() };
        let result = self.apply_delta(now, id, &deletion, None);
        self.mark_links_dirty();
        result.is_ok()
    }

    /// Takes the last content of a deleted document, which may hold edits that no peer has. Returns `None` on
    /// a daemon, for a document that this node deleted while it was not in memory, and after sixteen later
    /// deletions.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::ReplicaId;
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "app", Role::Client), 1);
    /// node.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))?;
    /// node.delete(0, &note);
    /// assert_eq!(node.take_deleted(&note).unwrap().value().to_string(), r#"{"x":1}"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn take_deleted(&mut self, id: &DocId) -> Option<D> {
        self.deleted.take(id)
    }

    /// Replaces a document by its tombstone. Returns `false` if this program does not support tombstones.
    pub(super) fn replace_with_tombstone(&mut self, id: &DocId) -> bool {
        let Some((seen, mut tombstone)) = self.docs.get(id).and_then(tombstone_of) else { return false };
        tombstone.mark_unstored();
        if let Some(last) = self.swap_doc(id, tombstone).filter(|_| self.config.role == Role::Client) {
            self.deleted.push(id, last);
        }
        self.clock_skew.forget(id);
        // Everything said about the document so far concerned the old one, so each link starts afresh.
        let tracking = self.links.matching(|link| link.docs.contains(id));
        for link in tracking.into_iter().chain(self.links.wanting(id)) {
            let (Some(link), Some(slot)) = (self.links.get_mut(&link), self.docs.get(id)) else { continue };
            link.infer_version(&self.config.interest, id, slot.version(), &[]);
            link.docs.restart(id);
            link.announcements.push(id);
        }
        if !seen.is_empty() {
            let (doc, delta) = (id.clone(), Arc::new(seen));
            self.outputs.push_back(Output::Store { doc, kind: Kind::DELETED, delta });
        }
        self.outputs.push_back(Output::Deleted { doc: id.clone() });
        true
    }

    /// Makes an evicted tombstone resident, which needs no disk. Returns `false` for other documents.
    pub(crate) fn restore_tombstone(&mut self, id: &DocId) -> bool {
        let slot = self.docs.get(id).filter(|slot| slot.kind() == Kind::DELETED);
        let Some((_, tombstone)) = slot.and_then(tombstone_of) else { return false };
        self.insert_doc(id.clone(), tombstone);
        true
    }

    /// Whether to handle a frame about a document of this kind: the document is here with that kind, or is
    /// wanted. If the peer has deleted it, it is deleted here too. If it was deleted here, the peer is told.
    pub(crate) fn admit_doc(&mut self, id: LinkId, doc: &DocId, kind: Kind) -> bool {
        let here = match self.docs.get(doc) {
            None => return self.config.interest.includes(doc),
            Some(slot) if slot.kind() == kind => return true,
            Some(slot) => slot.kind(),
        };
        let Some(link) = self.links.get_mut(&id) else { return false };
        if here == Kind::DELETED {
            // Even if it was told before: it may have received the document from others since.
            if let Some(state) = link.docs.get_mut(doc) {
                state.reannounce();
            }
            link.announcements.push(doc);
        }
        if kind != Kind::DELETED || !link.scope.may_write(doc) {
            return false;
        }
        // An app must get what it wrote, perhaps offline and before its last start, so that is loaded from
        // disk first.
        if self.config.role == Role::Client && !self.ensure(doc) {
            return self.docs.get_mut(doc).is_some_and(DocSlot::delete_on_load);
        }
        self.replace_with_tombstone(doc)
    }
}
