//! Keeps the history of a document, and shows past versions.

mod compare;

use std::ops::Deref;

use crdt_core::{ReplicaId, Replicated, VersionVector};

use super::Doc;
use crate::changes::change::Patch;
use crate::history::{History, HistoryError, Replay, completed};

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
    /// Starts keeping the history that [`at`](Self::at) and [`diff`](Self::diff) need: a snapshot of the current
    /// document, and every later transaction. This does nothing if the document already keeps its history.
    ///
    /// The history is part of what [`save`](Self::save) and [`save_incremental`](Self::save_incremental) write, and of every
    /// delta. A replica that applies such a delta keeps the history too from then on, including that of its own
    /// edits. This cannot be turned off, but old history can be [trimmed](Self::trim_history).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.keep_history();
    /// doc.transact(1_000, |tx| tx.put("title", "draft"));
    /// let first = doc.version().clone();
    /// doc.transact(2_000, |tx| tx.put("title", "final"));
    ///
    /// let copy = Doc::load(&doc.save(), ReplicaId::from_u128(2))?;
    /// assert!(copy.keeps_history());
    /// assert_eq!(copy.at(&first)?.get("/title"), Some("draft".into()));
    /// assert_eq!(copy.diff(&first, copy.version())?.len(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn keep_history(&mut self) {
        if self.history.is_none() {
            self.history = Some(Box::new(History::starting_at(&self.state)));
        }
    }

    /// Whether the document keeps its history, because this replica or another one has called
    /// [`keep_history`](Self::keep_history).
    pub fn keeps_history(&self) -> bool {
        self.history.is_some()
    }

    /// Writes an event without any effect if nothing was written since [`keep_history`](Self::keep_history) was
    /// called here.
    ///
    /// Incremental saves and sync nodes pass on only new events, so they record the call with the next edit. Use
    /// this to have it recorded at once. A `Peer` does so automatically.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, VersionVector};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.keep_history();
    /// doc.announce_history();
    /// let file = doc.save_incremental(&VersionVector::new());
    /// assert!(Doc::load_incremental(&file, ReplicaId::from_u128(2))?.doc.keeps_history());
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn announce_history(&mut self) {
        if self.has_unannounced_history() {
            let before = self.start_of_step();
            self.state.write_empty_event();
            self.add_to_history(before);
        }
    }

    /// Whether the document keeps a history that no stored or sent delta mentions yet.
    pub(super) fn has_unannounced_history(&self) -> bool {
        self.history.as_ref().is_some_and(|history| !history.is_announced())
    }

    /// The current version, if a history is kept. Pass it to [`add_to_history`](Self::add_to_history) after an edit.
    #[inline]
    pub(super) fn start_of_step(&self) -> Option<VersionVector> {
        self.history.is_some().then(|| self.version().clone())
    }

    /// Appends the local events after `since` to the history as one step, if a history is kept.
    pub(super) fn add_to_history(&mut self, since: Option<VersionVector>) {
        if let (Some(since), Some(history)) = (since, &mut self.history) {
            history.add_local(&self.state, &since);
        }
    }

    /// Rebuilds the document as it was at `version`, by replaying the history up to it. The result is
    /// read-only; [`fork`](Self::fork) it to continue from there.
    ///
    /// The version may be one that any replica had between two transactions.
    ///
    /// # Errors
    /// See [`HistoryError`].
    pub fn at(&self, version: &VersionVector) -> Result<Past, HistoryError> {
        let version = &completed(self.graph(), version);
        let replay = self.replay()?;
        replay.check(version)?;
        if version == self.version() {
            return Ok(Past(self.fork(ReplicaId::MIN)));
        }
        let (state, history) = replay.at(version)?;
        Ok(Past(Doc { history: Some(Box::new(history)), ..Doc::with_state(state) }))
    }

    /// The patches that turn the content at one version, with its marks, into that at another.
    ///
    /// If `to` includes `from`, these are the patches of each transaction in between, in order. The first such call
    /// replays the history up to `to`, and keeps the patches and a copy of the document in memory. After that, a call
    /// takes time proportional to the changes between its versions, however old they are, plus that of replaying what
    /// is newer than all earlier calls. A replica that received concurrent edits in another order had other versions,
    /// which may need a replay and a copy of their own. Up to eight of these are kept.
    ///
    /// If `to` is earlier than `from` or concurrent with it, both versions are rebuilt as by [`at`](Self::at) and
    /// compared. Texts, lists and trees get patches only where they differ.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.keep_history();
    /// doc.transact(0, |tx| tx.text("note").insert(0, "Bring a tent."));
    /// let first = doc.version().clone();
    /// doc.transact(0, |tx| tx.text("note").insert(8, "large "));
    ///
    /// let mut value = doc.value();
    /// for patch in doc.diff(doc.version(), &first)? {
    ///     value.apply_patch(&patch)?;
    /// }
    /// assert_eq!(value.to_string(), r#"{"note":"Bring a tent."}"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// See [`HistoryError`].
    pub fn diff(&self, from: &VersionVector, to: &VersionVector) -> Result<Vec<Patch>, HistoryError> {
        let [from, to] = [from, to].map(|version| completed(self.graph(), version));
        if !to.covers(&from) {
            return Ok(compare::patches(&self.at(&from)?.state, &self.at(&to)?.state));
        }
        self.replay()?.diff([&from, &to])
    }

    /// Drops the history before a version, including the values that had been overwritten or removed by then.
    /// [`at`](Self::at) and [`diff`](Self::diff) still accept that version and those that include it.
    ///
    /// The document itself keeps deleted text until it is [erased](Self::erase_deleted) or garbage-collected. If
    /// `before` is in the [middle](HistoryError::TooCoarse) of a step, the history is dropped up to the end of that
    /// step, and if the part before it is [damaged](HistoryError::Damaged), all of it is.
    ///
    /// This affects only this replica and what it saves and sends from now on. Other replicas keep their history,
    /// but do not send it back. The time taken is proportional to the document and its history.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated, doc::HistoryError};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.keep_history();
    /// let [first, second, _] = ["one", "two", "three"].map(|title| {
    ///     doc.transact(0, |tx| tx.put("title", title));
    ///     doc.version().clone()
    /// });
    /// doc.trim_history(&second);
    /// assert_eq!(doc.at(&first).unwrap_err(), HistoryError::NotKept);
    /// assert_eq!(doc.at(&second)?.get("/title"), Some("two".into()));
    /// # Ok::<(), HistoryError>(())
    /// ```
    pub fn trim_history(&mut self, before: &VersionVector) {
        let trimmed = self.replay().map(|replay| replay.trimmed(before));
        // The history of a damaged document may be the only copy of what it lacks.
        if let (Ok(trimmed), Ok(())) = (trimmed, self.state.check()) {
            self.history = Some(Box::new(trimmed));
        }
    }

    fn replay(&self) -> Result<Replay<'_>, HistoryError> {
        Ok(Replay::new(self.history.as_deref().ok_or(HistoryError::NotKept)?, &self.state))
    }

    #[cfg(test)]
    pub(crate) fn history(&self) -> Option<&History> {
        self.history.as_deref()
    }
}
