//! [`Dropped`]: the last states of documents that had edits which their deleter had not seen.

use crdt_core::VersionVector;
use crdt_core::internal::sorted::SortedMap;

use crate::{Deleted, DocId, Document, Role};

#[derive(Clone, Debug)]
pub(crate) struct Dropped<D> {
    is_enabled: bool,
    /// What the deleters had seen of the documents that are about to be replaced by tombstones.
    seen: SortedMap<DocId, VersionVector>,
    /// The states that wait for the shell.
    copies: SortedMap<DocId, D>,
}

impl<D> Default for Dropped<D> {
    fn default() -> Self {
        Dropped { is_enabled: false, seen: SortedMap::new(), copies: SortedMap::new() }
    }
}

impl<D: Document> Dropped<D> {
    pub(crate) fn enable(&mut self) {
        self.is_enabled = true;
    }

    /// Whether the document is kept if it has unseen edits. The parts of attachments are never edited.
    pub(crate) fn applies_to(&self, doc: &DocId) -> bool {
        !D::IS_CLIENT_ONLY && self.is_enabled && !doc.as_str().starts_with(DocId::PART_MARK)
    }

    /// Records the version of a peer's tombstone. It is compared later, because an edit may still be under way.
    pub(crate) fn record_seen(&mut self, doc: &DocId, seen: &VersionVector) {
        if self.applies_to(doc) {
            self.seen.insert(doc.clone(), seen.clone());
        }
    }

    /// Ends the deletion of a document. Gives its last state back, unless that is kept here.
    pub(crate) fn settle(&mut self, doc: &DocId, last: Option<D>, role: Role) -> Option<D> {
        if !self.applies_to(doc) {
            return last;
        }
        let seen = self.seen.remove(doc);
        let last = last?;
        if seen.is_none_or(|seen| !has_unseen_edits(last.version(), &seen, role)) {
            return Some(last);
        }
        self.copies.insert(doc.clone(), last);
        None
    }

    pub(crate) fn take(&mut self, doc: &DocId) -> Option<D> {
        self.copies.remove(doc)
    }
}

fn has_unseen_edits(version: &VersionVector, seen: &VersionVector, role: Role) -> bool {
    // An app can write its initial content again, but a daemon may have the only copy of some.
    if role == Role::Client {
        return Deleted::identifying_writers(version).any(|writer| version.get(writer) > seen.get(writer));
    }
    !seen.covers(version)
}
