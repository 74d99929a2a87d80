//! Deleting documents. What is left is a document of a kind that replaces every other ([`Kind::DELETED`]).
//!
//! So a deletion travels like any edit: it is an event that is stored and relayed, found by comparing, and reaches
//! peers that were away. It has no content, so every peer can apply it, whatever it has of the document.
//!
//! | A | B, concurrently | both have |
//! |---|---|---|
//! | deletes the document | writes in it | a deleted document |
//! | deletes the document | deletes it | a deleted document |

use std::sync::Arc;

use crate::clock::id::{Dot, ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::delta::{Applied, ApplyError, Delta, Replicated};
use crate::sync::docs::slot::Held;
use crate::sync::node::Node;
use crate::sync::{DocId, Document, Kind, LinkId, MAX_DELETED, Millis, Output, Role};

/// What is left of a deleted document: which events it had, but nothing of what they wrote.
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
            return Err(ApplyError::Refused("content for a deleted document"));
        }
        let before = self.version.clone();
        for span in &delta.spans {
            self.version.advance(span.replica, span.to);
        }
        Ok(Applied { novel: self.version.since(&before).collect() })
    }
}

/// What is left of a document after its deletion: a delta that names its events, and the resulting document.
fn left_of<D: Document>(held: &Held<D>) -> Option<(Delta, Held<D>)> {
    let spans = held.version().since(&VersionVector::new()).collect();
    let seen = Delta { spans, ..Delta::default() };
    let mut left = D::create(Kind::DELETED, ReplicaId::MIN)?;
    left.apply(&seen).ok()?;
    Some((seen, Held::new(left, 0)))
}

impl<D: Document> Node<D> {
    /// Deletes a document of any kind, here and on all peers that receive the deletion. Concurrent edits are deleted
    /// too, and the name stays taken. Returns `false` if there is no such document, or if it is already deleted.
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
        let there = |held: &&Held<D>| held.kind() != Kind::DELETED && !held.version().is_empty();
        // This node cannot write in a lost document: see `loaded`.
        let Some(held) = self.docs.get(id).filter(there).filter(|_| !self.lost.contains(id)) else {
            return false;
        };
        // If a peer has forged events of this node up to the last number, there is none left for the deletion, which
        // is sent all the same.
        let (replica, after) = (self.config.id, held.version().get(self.config.id).min(Dot::MAX_SEQ - 1));
        if !self.bury(id) {
            return false;
        }
        let event = Span { replica, after, to: after + 1 };
        let deletion = Delta { spans: vec![event], ..Delta::default() };
        let taken = self.take_delta(now, id, &deletion, None);
        self.stirred = true;
        taken.is_ok()
    }

    /// A deleted document as it was here, once: an app may have written in it what nobody else has. `None` for a
    /// daemon, for a document that this node deleted itself while it was not in memory, and after sixteen later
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
        let at = self.deleted.iter().rposition(|(doc, _)| doc == id)?;
        self.deleted.remove(at).map(|(_, doc)| doc)
    }

    /// Replaces a deleted document by what is left of it. Returns `false` if documents cannot be deleted.
    pub(crate) fn bury(&mut self, id: &DocId) -> bool {
        let Some((seen, mut left)) = self.docs.get(id).and_then(left_of) else { return false };
        left.live().into_iter().for_each(|live| live.durable = VersionVector::new()); // the deletion is not durable yet
        let last = self.put_in_place(id, left).filter(|_| self.config.role == Role::Client);
        self.deleted.extend(last.map(|last| (id.clone(), last)));
        if self.deleted.len() > MAX_DELETED {
            self.deleted.pop_front();
        }
        self.early.forget(id);
        // What was said about it on a link concerned the old document.
        let links: Vec<LinkId> =
            self.links.iter().filter(|(_, link)| link.docs.contains_key(id)).map(|(link, _)| link).collect();
        for link in links.into_iter().chain(self.links.wanting(id)) {
            let (Some(link), Some(held)) = (self.links.get_mut(&link), self.docs.get(id)) else { continue };
            // The peer may not have accepted everything it was sent, because it may have deleted the document
            // earlier.
            link.expect(&self.config.interest, id, held.version(), &[]);
            if let Some(peered) = link.docs.get_mut(id) {
                (peered.told, peered.announced, peered.too_large) = (false, None, false);
                link.refused -= usize::from(std::mem::take(&mut peered.refused));
            }
            link.have.insert(id.clone());
        }
        if !seen.is_empty() {
            let (doc, delta) = (id.clone(), Arc::new(seen));
            self.outputs.push_back(Output::Store { doc, kind: Kind::DELETED, delta });
        }
        self.outputs.push_back(Output::Deleted { doc: id.clone() });
        true
    }

    /// Restores in memory what is left of a deleted document, which needs no disk. Returns `false` for other
    /// documents.
    pub(crate) fn remake(&mut self, id: &DocId) -> bool {
        let held = self.docs.get(id).filter(|held| held.kind() == Kind::DELETED);
        let Some((_, left)) = held.and_then(left_of) else { return false };
        self.hold(id.clone(), left);
        true
    }

    /// Whether to accept what a peer says about a document of this kind: the document is here, or wanted. If the peer
    /// has deleted it, it is deleted here too; if it was deleted here, the peer is told.
    pub(crate) fn accepts(&mut self, id: LinkId, doc: &DocId, kind: Kind) -> bool {
        let here = match self.docs.get(doc) {
            None => return self.config.interest.includes(doc),
            Some(held) if held.kind() == kind => return true,
            Some(held) => held.kind(),
        };
        let Some(link) = self.links.get_mut(&id) else { return false };
        if here == Kind::DELETED {
            // Even if it was told before: it may have received the document from others since.
            link.docs.get_mut(doc).into_iter().for_each(|peered| peered.announced = None);
            link.have.insert(doc.clone());
        }
        if kind != Kind::DELETED || !link.may_write(doc) {
            return false;
        }
        // An app must get what it wrote, perhaps offline and before its last start, so that is loaded from disk
        // first.
        if self.config.role == Role::Client && !self.ensure(doc) {
            return self.docs.get_mut(doc).is_some_and(Held::doom);
        }
        self.bury(doc)
    }
}
