//! [`Trimming`]: what retention and the erasing of deleted Yjs content need from a shared store.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crdt::VersionVector;
use crdt::sync::DocId;

use super::Pending;
use super::policy::Policy;

/// What retention and the erasing of deleted Yjs content need from a shared store.
pub trait Trimming {
    /// The retention periods.
    fn policy(&self) -> &Policy;

    /// What this daemon has trimmed.
    fn tally(&self) -> &Tally;

    /// Has a document compacted soon, because its committed rows have much deleted content.
    fn request_compaction(&self, doc: DocId);

    /// Replaces the rows of a document by a snapshot that is [trimmed](crdt::doc::AnyDoc::trim) up to a version.
    fn trim<'a>(&'a self, doc: &'a DocId, before: &'a VersionVector) -> Pending<'a, Rewrite>;
}

/// The outcome of replacing the rows of a document.
#[derive(Debug)]
pub enum Rewrite {
    /// So many characters and items were erased, and the rows took so many bytes `before` and `after`.
    /// With `has_dead_marks`, there is old trash, or formatting of erased text, that only an edit can
    /// [remove](crdt::Doc::erase_deleted_marks).
    Done {
        /// How many characters and items were erased.
        erased: u64,
        /// The size of the old rows, in bytes.
        before: usize,
        /// The size of what has replaced them, in bytes.
        after: usize,
        /// Whether erased text has formatting left, which only an edit can remove.
        has_dead_marks: bool,
    },
    /// The document does not exist, or another daemon has compacted or deleted it meanwhile.
    Skipped,
    /// No snapshot can be made of the document, for this reason.
    Failed(String),
}

/// What retention has trimmed since a peer started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Trimmed {
    /// How many times a document was trimmed.
    pub documents: u64,
    /// How many deleted characters and Yjs items were erased.
    pub erased: u64,
    /// By how many bytes the stored documents shrank.
    pub bytes: u64,
}

/// Counts what a store has trimmed.
#[derive(Debug, Default)]
pub struct Tally(Mutex<Trimmed>);

impl Tally {
    /// A copy of the totals so far.
    pub fn trimmed(&self) -> Trimmed {
        *self.lock()
    }

    /// Logs and counts a trimming that has replaced `before` bytes with `after` bytes.
    pub fn report(&self, doc: &DocId, erased: u64, before: usize, after: usize) {
        tracing::info!(%doc, erased, bytes_before = before, bytes_after = after, "trimmed a document");
        let mut trimmed = self.lock();
        trimmed.documents += 1;
        trimmed.erased += erased;
        trimmed.bytes += before.saturating_sub(after) as u64;
    }

    fn lock(&self) -> MutexGuard<'_, Trimmed> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
