//! Past versions of a document: [`Doc::at`], [`Doc::diff`] and [`Doc::fork`].
//!
//! The state of a document does not include overwritten values. After [`Doc::keep_history`], the document
//! keeps a copy of itself and every later delta, and rebuilds a past version by replaying them.
//!
//! `history/gc.rs` garbage-collects old events, and `history/rebase.rs` recovers the edits of a replica that
//! fell behind such a collection.

pub(super) mod gc;
pub(super) mod rebase;

use std::ops::Deref;
use std::sync::Arc;

use crate::clock::id::{ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::delta::{Delta, Replicated};

use super::events::backlog::Backlog;
use super::{Doc, Patch};

/// The document when it began to keep its history, and all deltas since then.
#[derive(Clone, Debug)]
pub(super) struct History {
    start: Arc<Doc>,
    deltas: Backlog<Delta>,
}

impl History {
    pub(super) fn add(&mut self, delta: &Delta) {
        self.deltas.recent().push(delta.clone());
    }

    /// A checkpoint of the history so far, which shares its deltas instead of copying them.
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
    /// [`Doc::keep_history`] was not called, or was called after that version.
    NotKept,
    /// The version is in the middle of a transaction or of a delta.
    TooCoarse,
    /// The document was never at this version.
    NeverWas,
    /// The first version is not before the second.
    NotBefore,
}

messages! { HistoryError {
    Self::NotKept => "no history was kept for that version: call keep_history before editing; the document is unchanged",
    Self::TooCoarse => "the version is in the middle of a transaction or delta; the document is unchanged",
    Self::NeverWas => "the document was never at this version; it is unchanged",
    Self::NotBefore => "the start version must precede the end version; the document is unchanged",
} }

/// A read-only [past version](Doc::at) of a document. To edit it, [fork](Doc::fork) it.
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
    /// Starts keeping the history that [`at`](Self::at) and [`diff`](Self::diff) need: a copy of the current
    /// document, and every later delta. Each local transaction and each applied delta is one step of the
    /// history.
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
            let start = Arc::new(self.clone_content());
            self.history = Some(Box::new(History { start, deltas: Backlog::default() }));
        }
    }

    /// Rebuilds the document as it was at `version`, by replaying the history up to it. The result is
    /// read-only; [`fork`](Self::fork) it to continue from there.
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

    /// Returns a copy that makes its edits under `author`, which must be a new id. The copy can be edited
    /// independently and merged back. It has no subscribers, undo log or kept history.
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
        Doc { author, ..self.clone_content() }
    }

    /// Copies the replicated state, without observers or history.
    fn clone_content(&self) -> Doc {
        Doc {
            graph: self.graph.clone(),
            root: self.root.clone(),
            removals: self.removals.clone(),
            expiring: self.expiring.clone(),
            texts: self.texts.clone(),
            marks: self.marks.clone(),
            ..Doc::new(self.author)
        }
    }
}
