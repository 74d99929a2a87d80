//! [`Trimming`]: what [retention](crate::retention) and the erasing of deleted Yjs content need from a shared store.

use crdt::VersionVector;
use crdt::sync::DocId;

use super::Pending;
use crate::store::retention::Retention;

pub(crate) trait Trimming {
    /// This daemon's periods and counters.
    fn retention(&self) -> &Retention;

    /// Has a document compacted soon, because its committed rows have much deleted content.
    fn request_compaction(&self, doc: DocId);

    /// Replaces the rows of a document by a snapshot that is [trimmed](crdt::doc::AnyDoc::trim) up to a version.
    fn trim<'a>(&'a self, doc: &'a DocId, before: &'a VersionVector) -> Pending<'a, Rewrite>;
}

/// The outcome of replacing the rows of a document.
#[derive(Debug)]
pub(crate) enum Rewrite {
    /// So many characters and items were erased, and the rows took so many bytes `before` and `after`.
    Done { erased: u64, before: usize, after: usize },
    /// The document does not exist, or another daemon has compacted or deleted it meanwhile.
    Skipped,
    /// No snapshot can be made of the document, for this reason.
    Failed(String),
}
