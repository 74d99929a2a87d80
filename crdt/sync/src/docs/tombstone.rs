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

use crdt_core::{Applied, ApplyError, Delta, ReplicaId, Replicated, VersionVector};

use crate::docs::DocSlot;
use crate::{DocId, Document, Kind};

/// The tombstone of a deleted document. It keeps the version, but none of the content.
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
    pub(crate) fn push(&mut self, id: &DocId, doc: D) {
        self.0.push_back((id.clone(), doc));
        if self.0.len() > MAX_RECENTLY_DELETED {
            self.0.pop_front();
        }
    }

    pub(crate) fn take(&mut self, id: &DocId) -> Option<D> {
        let at = self.0.iter().rposition(|(doc, _)| doc == id)?;
        self.0.remove(at).map(|(_, doc)| doc)
    }
}

impl<D: Document> DocSlot<D> {
    /// The tombstone for the document, and the delta that brings an empty tombstone to the document's version.
    pub(crate) fn tombstone(&self) -> Option<(Delta, DocSlot<D>)> {
        let spans = self.version().since(&VersionVector::new()).collect();
        let seen = Delta { spans, ..Delta::default() };
        let mut tombstone = D::create(Kind::DELETED, ReplicaId::MIN)?;
        tombstone.apply(&seen).ok()?;
        Some((seen, DocSlot::new(tombstone, 0)))
    }
}
