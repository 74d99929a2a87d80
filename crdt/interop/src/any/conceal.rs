//! Encodes an [`AnyDoc`] for a peer that may have only what it shows.

use crdt_core::authors::section;
use crdt_core::{Delta, Replicated, Span, VersionVector};
use crdt_sync::Document;
use crdt_sync::internal::Conceal;

use super::AnyDoc;

/// Only a `Doc` without a kept history and a Yjs document are [concealed](Document::conceal). Automerge always keeps its
/// history, and a node cannot read the log of a typed document.
impl Conceal for AnyDoc {
    fn has_deleted_among(&self, spans: &[Span]) -> bool {
        match self {
            AnyDoc::Doc(doc) => doc.has_deleted_among(spans),
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => doc.has_deleted_among(spans),
            _ => false,
        }
    }

    fn has_deleted_since(&self, version: &VersionVector) -> bool {
        self.as_doc().is_none_or(|doc| doc.has_deleted_since(version))
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let delta = match self {
            AnyDoc::Doc(doc) => doc.concealed_delta(since, until),
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => doc.concealed_delta(since, until),
            _ => return Replicated::delta_between(self, since, until),
        };
        match self.authors() {
            Some(authors) => section::attach(delta, authors),
            None => delta,
        }
    }

    fn to_compact(&self) -> Option<Delta> {
        let doc = self.as_doc()?;
        Some(section::attach(doc.concealed_compact_delta()?, doc.attributions()))
    }

    fn may_have_marks(&self) -> bool {
        self.as_doc().is_some_and(|doc| doc.may_have_marks())
    }

    fn may_have_dead_marks_among(&self, spans: &[Span], or_killed: bool) -> bool {
        self.as_doc().is_some_and(|doc| doc.may_have_dead_marks_among(spans, or_killed))
    }
}
