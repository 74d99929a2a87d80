//! The past of a document: [`Doc::at`], [`Doc::diff`], for documents that keep it.
//!
//! A document does not contain what a register held before its last write. It keeps its past only on request: the
//! deltas from which it was built, as they were made or applied.

pub(super) mod gc;
pub(super) mod rebase;

use std::ops::Deref;
use std::sync::Arc;

use crate::clock::id::{ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::delta::{Delta, Replicated};

use super::events::backlog::Backlog;
use super::{Doc, Patch};

/// How a document was built, since it began to keep this.
#[derive(Clone, Debug)]
pub(super) struct History {
    start: Arc<Doc>,
    deltas: Backlog<Delta>,
}

impl History {
    pub(super) fn add(&mut self, delta: &Delta) {
        self.deltas.recent().push(delta.clone());
    }

    /// The history so far, which shares its content with this one.
    #[cfg(feature = "sync")]
    pub(super) fn checkpoint(&mut self) -> History {
        History { start: Arc::clone(&self.start), deltas: self.deltas.checkpoint(Vec::push) }
    }

    /// Brings a past document forward to `version`.
    fn forward(&self, doc: &mut Doc, version: &VersionVector) -> Result<(), HistoryError> {
        self.deltas.try_for_each(|delta| {
            // Some of what it brings may be there already.
            let after = |span: &Span| span.after.max(doc.version().get(span.replica));
            let some = delta.spans.iter().any(|span| version.get(span.replica) > after(span));
            if delta.is_known_to(doc.version()) || !some {
                return Ok(());
            }
            if !delta.is_known_to(version) {
                return Err(HistoryError::TooCoarse);
            }
            doc.apply_stored(delta).map(drop).map_err(|_| HistoryError::NeverWas)
        })?;
        if doc.version() == version { Ok(()) } else { Err(HistoryError::NeverWas) }
    }
}

/// Why a past version cannot be shown. The document is unchanged.
///
/// ```
/// use crdt::doc::HistoryError;
/// # use crdt::{Doc, ReplicaId, Replicated};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| tx.put("title", "draft"));
/// let then = doc.version().clone();
/// doc.transact(0, |tx| tx.put("title", "final"));
/// assert!(matches!(doc.at(&then), Err(HistoryError::NotKept))); // `keep_history` was not called
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum HistoryError {
    /// The document does not keep its history, or began to keep it later; see [`Doc::keep_history`].
    NotKept,
    /// The version lies inside a delta that arrived as one.
    TooCoarse,
    /// The document was never at this version.
    NeverWas,
    /// The first version is not before the second.
    NotBefore,
}

messages! { HistoryError {
    Self::NotKept => "the document did not keep its history at that time; it is unchanged",
    Self::TooCoarse => "the version lies inside changes that arrived as one; the document is unchanged",
    Self::NeverWas => "the document was never at this version; it is unchanged",
    Self::NotBefore => "the first version is not before the second; the document is unchanged",
} }

/// A document [as it was](Doc::at), for reading: an edit in the past would reach nobody. A [fork](Doc::fork) of it can be edited.
///
/// ```
/// # use crdt::{Doc, ReplicaId, Replicated};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.keep_history();
/// doc.transact(0, |tx| tx.put("title", "draft"));
/// let then = doc.version().clone();
/// doc.transact(0, |tx| tx.put("title", "final"));
///
/// let past = doc.at(&then)?;
/// assert_eq!(past.get("/title"), Some("draft".into()));
/// let mut other = past.fork(ReplicaId::from_u128(2));
/// other.transact(0, |tx| tx.put("author", "Ada"));
/// doc.apply(&other.delta_since(doc.version()))?; // what was written in the fork is merged as any other edit
/// assert_eq!(doc.value().to_string(), r#"{"author":"Ada","title":"final"}"#);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct Past(Doc);

impl Deref for Past {
    type Target = Doc;

    fn deref(&self) -> &Doc {
        &self.0
    }
}

impl Doc {
    /// Keeps from now on what [`at`](Self::at) and [`diff`](Self::diff) need: a copy of the current document, and
    /// every delta. The history has one step for each local transaction and each delta from others.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.keep_history();
    /// doc.transact(1_000, |tx| tx.put("title", "draft"));
    /// let first = doc.version().clone();
    /// doc.transact(2_000, |tx| tx.put("title", "final"));
    /// assert_eq!(doc.at(&first)?.get("/title"), Some("draft".into()));
    /// assert_eq!(doc.diff(&first, doc.version())?.len(), 1);
    /// # Ok::<(), crdt::doc::HistoryError>(())
    /// ```
    pub fn keep_history(&mut self) {
        if self.history.is_none() {
            let start = Arc::new(self.plain_copy());
            self.history = Some(Box::new(History { start, deltas: Backlog::default() }));
        }
    }

    /// The document as it was at a version, for reading; to continue from there, [`fork`](Self::fork) it. Costs the
    /// changes up to that version.
    ///
    /// # Errors
    /// See [`HistoryError`].
    pub fn at(&self, version: &VersionVector) -> Result<Past, HistoryError> {
        self.rebuilt(version).map(Past)
    }

    fn rebuilt(&self, version: &VersionVector) -> Result<Doc, HistoryError> {
        let history = self.history.as_deref().ok_or(HistoryError::NotKept)?;
        if !version.covers(history.start.version()) {
            return Err(HistoryError::NotKept);
        }
        // A replica that never wrote rebuilds the past, so that no delta seems to be its own.
        let mut doc = history.start.fork(ReplicaId::MIN);
        history.forward(&mut doc, version)?;
        Ok(doc)
    }

    /// What changed from one version to a later one, as patches.
    ///
    /// # Errors
    /// See [`HistoryError`].
    pub fn diff(&self, from: &VersionVector, to: &VersionVector) -> Result<Vec<Patch>, HistoryError> {
        if !to.covers(from) {
            return Err(HistoryError::NotBefore);
        }
        let history = self.history.as_deref().ok_or(HistoryError::NotKept)?;
        let mut doc = self.rebuilt(from)?;
        doc.record_patches();
        history.forward(&mut doc, to)?;
        Ok(doc.take_patches())
    }

    /// A copy that writes as `author`, which must be a new id. It can be edited separately and merged again.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "shared"));
    /// let mut draft = doc.fork(ReplicaId::from_u128(2));
    /// draft.transact(0, |tx| tx.text("note").insert(6, ", and more"));
    /// doc.apply(&draft.delta_since(doc.version()))?;
    /// assert_eq!(doc.value(), draft.value());
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    #[must_use]
    pub fn fork(&self, author: ReplicaId) -> Doc {
        Doc { author, ..self.plain_copy() }
    }

    /// The document without its listeners and its history.
    fn plain_copy(&self) -> Doc {
        Doc {
            graph: self.graph.clone(),
            tree: self.tree.clone(),
            removals: self.removals.clone(),
            expiring: self.expiring.clone(),
            texts: self.texts.clone(),
            marks: self.marks.clone(),
            ..Doc::new(self.author)
        }
    }
}
