//! Past versions of a document: [`Doc::at`], [`Doc::diff`] and [`Doc::fork`].
//!
//! The state of a document does not include overwritten values. After [`Doc::keep_history`], the document
//! keeps a snapshot of itself and the delta of every later transaction, and rebuilds a past version by replaying
//! these steps. They are separate from the state, so garbage collection does not affect them.
//!
//! | file | purpose |
//! |---|---|
//! | `steps.rs` | stores the steps, and finds them by their events |
//! | `exchange.rs` | sends and receives steps with deltas |
//! | `timeline.rs` | remembers the patches of replayed steps, for diffs |
//! | `gc.rs` | garbage-collects old events |
//! | `rebase.rs` | recovers the edits of a replica that fell behind such a collection |

mod exchange;
pub(super) mod gc;
pub(super) mod rebase;
mod steps;
mod timeline;

use std::ops::Deref;

use crdt_core::context::DotRanges;
use crdt_core::{Delta, MAX_WITHOUT_HEADS, ReplicaId, Replicated, Span, VersionVector, messages};

use super::merge::validate::Source;
use super::{Doc, Patch};
pub(super) use steps::{History, Step};

/// Why a past version cannot be shown. The document is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum HistoryError {
    /// The document keeps no history, or the version is from before the history began or was
    /// [trimmed](Doc::trim_history).
    NotKept,
    /// The version is in the middle of a transaction, or of several that arrived without their history. That
    /// happens if their author did not know yet that the document keeps one, or if they passed through a peer that
    /// does not support it.
    TooCoarse,
    /// The document lacks events of this version, or no replica can have been at it.
    NeverWas,
    /// The first version is not before the second.
    NotBefore,
    /// The history up to this version is invalid, which is the fault of the peer or file that it came from.
    /// [Trimming](Doc::trim_history) past the damage starts a new history.
    Damaged,
}

messages! { HistoryError {
    Self::NotKept => "no history is kept for that version: it is from before keep_history was called, or was \
        trimmed; the document is unchanged",
    Self::TooCoarse => "the version is in the middle of a transaction, or of edits that arrived without their \
        history; the document is unchanged",
    Self::NeverWas => "the document was never at this version; it is unchanged",
    Self::NotBefore => "the start version must precede the end version; the document is unchanged",
    Self::Damaged => "the history up to that version is invalid and cannot be replayed; the document is unchanged",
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
    /// Starts keeping the history that [`at`](Self::at) and [`diff`](Self::diff) need: a snapshot of the current
    /// document, and every later transaction. This does nothing if the document already keeps its history.
    ///
    /// The history is part of what [`save`](Self::save) and [`save_since`](Self::save_since) write, and of every
    /// delta. A replica that applies such a delta keeps the history too from then on, including that of its own
    /// edits. This cannot be turned off, but old history can be [trimmed](Self::trim_history).
    ///
    /// Releases of this crate that do not replicate history refuse such files and deltas. The sync protocol leaves
    /// the history out for them. If you hand them bytes yourself, use
    /// [`save_without_history`](Self::save_without_history) and
    /// [`delta_without_history`](Self::delta_without_history).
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
            self.history = Some(Box::new(History::starting_at(self)));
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
            let before = self.version().clone();
            // This is an expiry event that expires nothing, which every release can read.
            self.removals.record_expired(self.next_event(1), DotRanges::new());
            self.graph.append(self.author, 1);
            self.add_to_history(Some(before));
        }
    }

    /// Whether the document keeps a history that no stored or sent delta mentions yet.
    pub(super) fn has_unannounced_history(&self) -> bool {
        self.history.as_ref().is_some_and(|history| !history.is_announced())
    }

    /// Appends the local events after `since` to the history as one step, if a history is kept.
    pub(super) fn add_to_history(&mut self, since: Option<VersionVector>) {
        let Some(since) = since.filter(|since| since.get(self.author) < self.version().get(self.author))
        else {
            return;
        };
        let step = Step { delta: self.encode_delta(&since, self.version()), is_start: false };
        if let Some(history) = &mut self.history {
            history.add(&step);
            history.mark_announced();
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
        let version = &self.completed(version);
        let history = self.history_at(version)?;
        if version == self.version() {
            return Ok(Past(self.fork(ReplicaId::MIN)));
        }
        // A replica that never wrote rebuilds the past, so that no delta seems to be its own.
        let (mut past, mut earlier) = (Doc::new(ReplicaId::MIN), History::default());
        self.replay(history, &mut past, [&VersionVector::new(), version], |_, step, _| earlier.add(step))?;
        past.history = Some(Box::new(earlier));
        Ok(Past(past))
    }

    /// What changed from one version to a later one: the patches of each transaction in between, in order.
    ///
    /// The first call replays the history up to `to`, and keeps the patches and a copy of the document in memory.
    /// After that, a call takes time proportional to the changes between its versions, however old they are, plus
    /// that of replaying what is newer than all earlier calls. The exception is a version that only other replicas
    /// had, because they received concurrent edits in another order. It may need a new replay, unless it follows
    /// the versions of the earlier calls.
    ///
    /// # Errors
    /// See [`HistoryError`].
    pub fn diff(&self, from: &VersionVector, to: &VersionVector) -> Result<Vec<Patch>, HistoryError> {
        let (from, to) = (&self.completed(from), &self.completed(to));
        if !to.covers(from) {
            return Err(HistoryError::NotBefore);
        }
        self.history_at(from)?;
        self.patches_between(self.history_at(to)?, [from, to])
    }

    /// The whole version, if `version` has only its [heads](VersionVector::heads), as that of a token may.
    fn completed(&self, version: &VersionVector) -> VersionVector {
        // The token of a command names only its own events, however few writers there are.
        let is_single = version.len() == 1;
        let may_be_heads =
            is_single || version.len() <= MAX_WITHOUT_HEADS && self.version().len() > MAX_WITHOUT_HEADS;
        let whole =
            (may_be_heads && self.version().covers(version)).then(|| self.graph.with_ancestors(version));
        let is_shortened = |whole: &VersionVector| is_single || whole.len() > MAX_WITHOUT_HEADS;
        // The horizon counts as an ancestor of every event, which is wrong for the events below it.
        let is_above_horizon = version.since(self.forgotten()).next().is_some();
        whole.filter(|whole| is_above_horizon && is_shortened(whole)).unwrap_or_else(|| version.clone())
    }

    /// The history, unless it is clear without a replay that it does not have `version`.
    fn history_at(&self, version: &VersionVector) -> Result<&History, HistoryError> {
        match self.history.as_deref() {
            None => Err(HistoryError::NotKept),
            Some(history) if version.is_empty() && history.starts_late() => Err(HistoryError::NotKept),
            Some(_) if !self.version().covers(version) => Err(HistoryError::NeverWas),
            Some(history) => Ok(history),
        }
    }

    /// Brings `past` from the version `from` to `to`, or as close to it as whole steps lead. Calls `applied` after
    /// each step, with its new events.
    fn replay(
        &self,
        history: &History,
        past: &mut Doc,
        [from, to]: [&VersionVector; 2],
        mut applied: impl FnMut(&mut Doc, &Step, &[Span]),
    ) -> Result<(), HistoryError> {
        let spans: Vec<Span> = to.since(from).collect();
        for step in history.steps_ending_in(&spans).filter(|step| step.delta.is_known_to(to)) {
            // A step that fails changes nothing, and a later one may contain its events too.
            if let Ok(new) = past.apply_from(&step.delta, u64::MAX, Source::Storage)
                && !new.novel.is_empty()
            {
                applied(past, &step, &new.novel);
            }
        }
        if spans.iter().all(|span| past.version().get(span.replica) == span.to) {
            Ok(())
        } else {
            Err(self.why_unreachable(history, past.version(), to))
        }
    }

    /// Finds out why a replay got only as far as `reached` on its way to `version`.
    fn why_unreachable(
        &self,
        history: &History,
        reached: &VersionVector,
        version: &VersionVector,
    ) -> HistoryError {
        let is_missed =
            |span: &Span| span.after.max(reached.get(span.replica)) < span.to.min(version.get(span.replica));
        let is_cut = |step: &Step| !step.delta.is_known_to(version) && step.delta.spans.iter().any(is_missed);
        let missing: Vec<Span> = version.since(reached).collect();
        let has_all_parents = version.covers(self.forgotten())
            && self.graph.parents_in(&missing).all().all(|parent| version.contains(parent));
        match history.steps().filter(is_cut).map(|step| step.is_start).max() {
            Some(true) => HistoryError::NotKept,
            Some(false) => HistoryError::TooCoarse,
            None if has_all_parents => HistoryError::Damaged,
            None => HistoryError::NeverWas,
        }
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
        let Some(history) = &self.history else { return };
        let end = history.round_up(before.meet(self.version()));
        let mut start = self.new_start(history, &end).unwrap_or_else(|| self.fork_content(ReplicaId::MIN));
        start.erase_deleted(&end);
        let mut trimmed = History::starting_at(&start);
        for step in history.steps() {
            trimmed.add(&step);
        }
        if history.is_announced() {
            trimmed.mark_announced();
        }
        self.history = Some(Box::new(trimmed));
    }

    /// The document at `before`, for the start of a trimmed history; `None` to start from the current one.
    fn new_start(&self, history: &History, before: &VersionVector) -> Option<Doc> {
        let replay = |past: &mut Doc, to: &VersionVector| {
            let from = past.version().clone();
            self.replay(history, past, [&from, to], |_, _, _| ())
        };
        let mut start = Doc::new(ReplicaId::MIN);
        if before == self.version() || replay(&mut start, before) == Err(HistoryError::Damaged) {
            return None;
        }
        // Steps that are concurrent with the horizon need the operations below it.
        let mut collected = start.clone();
        collected.forget(self.forgotten());
        let is_enough = collected.forgotten() == start.forgotten()
            || replay(&mut collected.clone(), self.version()).is_ok();
        Some(if is_enough { collected } else { start })
    }

    /// Serializes the document as [`save`](Self::save) would if it did not [keep its history](Self::keep_history).
    /// Unlike the result of [`save_shallow`](Self::save_shallow), this one merges with every replica, and contains
    /// deleted text.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.keep_history();
    /// doc.transact(0, |tx| tx.put("title", "draft"));
    /// let copy = Doc::load(&doc.save_without_history(), ReplicaId::from_u128(2))?;
    /// assert_eq!((copy.value(), copy.keeps_history()), (doc.value(), false));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn save_without_history(&self) -> Vec<u8> {
        self.save_content()
    }

    /// Returns the delta that [`delta_since`](Replicated::delta_since) would if the document did not
    /// [keep its history](Self::keep_history). If the receiver keeps one, the whole delta is a single step of it.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let [mut doc, mut other] = [1, 2].map(|n| Doc::new(ReplicaId::from_u128(n)));
    /// doc.keep_history();
    /// doc.transact(0, |tx| tx.put("title", "draft"));
    /// other.apply(&doc.delta_without_history(other.version()))?;
    /// assert_eq!((other.value(), other.keeps_history()), (doc.value(), false));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn delta_without_history(&self, since: &VersionVector) -> Delta {
        self.delta_or_snapshot(since, self.version())
    }

    /// Returns a copy that makes its edits under `author`, which must be a new id. The copy can be edited
    /// independently and merged back. It has no subscribers or undo log. If this document
    /// [keeps its history](Self::keep_history), so does the copy.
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
        Doc { history: self.history.clone(), ..self.fork_content(author) }
    }

    /// Copies the replicated state, without observers or history.
    pub(super) fn fork_content(&self, author: ReplicaId) -> Doc {
        Doc {
            graph: self.graph.clone(),
            root: self.root.clone(),
            removals: self.removals.clone(),
            expiring: self.expiring.clone(),
            texts: self.texts.clone(),
            marks: self.marks.clone(),
            ..Doc::new(author)
        }
    }
}
