//! Exchanges deltas with other replicas, directly or through a sync node.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crdt_core::authors::Authors;
use crdt_core::{Applied, ApplyError, Delta, ReplicaId, Replicated, Span, VersionVector};

use super::Doc;
use crate::api::doc::lineage::Lineage;
use crate::compress::damage::Damage;
use crate::compress::file_block::SaveMode;
use crate::encoding::delta::Source;
use crate::encoding::dependencies::dependencies;
use crate::encoding::history::{has_history, without_history};
use crate::encoding::snapshot::{encode_snapshot, is_snapshot};
use crate::encoding::stored::{decode_stored, encode_stored, is_stored, refusal};
use crate::graph::derived::{is_derived_id, is_unedited};
use crate::history::History;
use crate::history::exchange::{Incoming, part_with_steps};
use crate::merge::Merge;
use crate::merge::causality::verify_snapshot;
use crate::merge::clock_skew::ClockLimit;
use crate::merge::contradiction::contradict;
use crate::merge::diff::Diff;
use crate::merge::screen::screen;
use crate::merge::validate::{validate_authors, validate_spans};
use crate::state::State;

const COLLISION: ApplyError = ApplyError::Refused(
    "one replica id has written both documents, so they have different edits under the same ids",
);

impl Replicated for Doc {
    fn version(&self) -> &VersionVector {
        self.state.version()
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let shortest = self.shortest_delta(since, until, self.history.as_deref());
        shortest.unwrap_or_else(|| self.plain_delta(since, until))
    }

    fn is_behind(&self, since: &VersionVector) -> bool {
        self.state.is_behind(since)
    }

    fn step(&self, since: &VersionVector, events: u64) -> VersionVector {
        Diff::new(&self.state, since).split_point(events, false)
    }

    fn whole_step(&self, since: &VersionVector, events: u64) -> VersionVector {
        Diff::new(&self.state, since).split_point(events, true)
    }

    fn verify(&self, delta: &Delta) -> Result<(), ApplyError> {
        if is_stored(delta) {
            return Err(refusal(delta));
        }
        verify_snapshot(self.version(), &without_history(delta))
    }

    fn dependencies(&self, delta: &Delta) -> VersionVector {
        dependencies(&without_history(delta))
    }

    fn apply_stored(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.apply_with_history(delta, u64::MAX, Source::Storage)
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        // A duplicate from another replica is common, and must stay cheap.
        let is_suspect =
            |span: &Span| span.to > self.version().get(span.replica) || span.replica == self.author();
        if delta.spans.iter().all(|span| span.after == 0) && delta.spans.iter().any(is_suspect) {
            return self.apply_whole(delta);
        }
        self.apply_until(delta, u64::MAX)
    }

    fn part_until(&self, delta: &Delta, latest_ms: u64) -> Option<Delta> {
        part_with_steps(delta, self.version(), |events| {
            if events.events() < 2 {
                return None;
            }
            let mut all = Doc { ancestry: self.ancestry.clone(), ..Doc::with_state(self.state.clone()) };
            all.apply(events).ok()?;
            ClockLimit::new(&self.state, latest_ms).acceptable_part(events, &all.state)
        })
    }

    fn peer_limit(&self, delta: &Delta, latest_ms: u64) -> u64 {
        ClockLimit::new(&self.state, latest_ms).for_peers(delta)
    }

    fn apply_until(&mut self, delta: &Delta, latest_ms: u64) -> Result<Applied, ApplyError> {
        self.apply_with_history(delta, latest_ms, Source::Peer)
    }
}

impl Doc {
    /// Merges the edits of `other` that this document lacks. This is short for [`apply`](Replicated::apply)
    /// with a delta of `other`, so subscribers see it as a remote change. The two documents must not have
    /// made different edits under the same author; see [`fork`](Self::fork).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let mut draft = doc.fork(ReplicaId::from_u128(2));
    /// doc.transact(1_000, |tx| tx.put("title", "Trip"));
    /// draft.transact(1_000, |tx| tx.put("days", 3));
    /// doc.merge(&draft)?;
    /// assert_eq!(doc.value().to_string(), r#"{"days":3,"title":"Trip"}"#);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    ///
    /// # Errors
    /// [`ApplyError::Behind`] or [`ApplyError::Late`] if one document has
    /// [garbage-collected](Self::collect_garbage) history that the other one's edits need, and
    /// [`ApplyError::Refused`] if `other` has new edits under this document's author. The document is
    /// unchanged. [`ApplyError::Damaged`] if it is [damaged](Self::damage), or if it needs events that `other` has
    /// loaded from a damaged file.
    pub fn merge(&mut self, other: &Doc) -> Result<Applied, ApplyError> {
        if other.author() == self.author() && self.version().get(self.author()) > 0 && self.contradicts(other)
        {
            return Err(COLLISION);
        }
        let delta = other.plain_delta(self.version(), other.version());
        if is_stored(&delta) {
            other.state.check()?;
        }
        let applied = self.apply(&delta)?;
        if let Some((log, draft)) = self.observers.undo_log_mut().zip(other.observers.undo_log()) {
            log.adopt(draft, self.state.author(), &applied.novel);
        }
        Ok(applied)
    }

    /// Returns a [fork](Self::fork) for the edits of this document's own user, as in a dialog. Each time that this
    /// document [merges](Self::merge) the draft, the new edits become one step of its
    /// [`UndoManager`](crate::UndoManager). The edits of an ordinary fork count as those of another user.
    ///
    /// The manager must be recording at both calls. A draft that gets a manager of its own becomes an ordinary fork.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::{UndoManager, UndoOptions}};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    /// let mut dialog = doc.draft(ReplicaId::from_u128(2));
    /// dialog.transact(1_000, |tx| tx.put("title", "Trip"));
    /// dialog.transact(9_000, |tx| tx.put("days", 3));
    /// doc.merge(&dialog)?;
    /// undo.undo(&mut doc, 10_000);
    /// assert_eq!(doc.to_string(), "{}");
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    #[must_use]
    pub fn draft(&self, author: ReplicaId) -> Doc {
        let mut draft = self.fork(author);
        if let Some(log) = self.observers.undo_log() {
            draft.observers.set_undo_log(log.for_draft(self.author()));
        }
        draft
    }

    /// Whether the two documents have different edits under the same event ids, so that merging them would lose
    /// content. That happens if one [`ReplicaId`] has written to both separately.
    ///
    /// This is never true for replicas of one document, whatever they have trimmed or garbage-collected. It compares
    /// the current content, so it misses a difference in values that later edits have overwritten or deleted. The
    /// time taken is proportional to the size of both documents.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let [a, b] = [1, 2].map(ReplicaId::from_u128);
    /// let (mut note, mut unrelated) = (Doc::new(a), Doc::new(a));
    /// note.transact(0, |tx| tx.put("title", "draft"));
    /// unrelated.transact(0, |tx| tx.put("price", 5));
    /// assert!(note.contradicts(&unrelated));
    ///
    /// let mut fork = note.fork(b);
    /// fork.transact(1, |tx| tx.put("title", "final"));
    /// assert!(!note.contradicts(&fork));
    /// ```
    pub fn contradicts(&self, other: &Doc) -> bool {
        contradict(&self.state, &other.state)
    }

    /// Returns the delta that [`delta_since`](Replicated::delta_since) would if the document did not
    /// [keep its history](Self::keep_history). If the receiver keeps one, the whole delta is a single step of it.
    #[doc(hidden)]
    pub fn delta_without_history(&self, since: &VersionVector) -> Delta {
        self.delta_or_snapshot(since, self.version())
    }

    /// Applies a delta that has a whole document, unless that contradicts this one.
    #[inline(never)]
    fn apply_whole(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        let is_plain_snapshot = is_snapshot(delta) && self.history.is_none();
        let Some(snapshot) = self.compared_state(delta)?.filter(|_| is_plain_snapshot) else {
            return self.apply_until(delta, u64::MAX);
        };
        // The comparison has decoded the snapshot and its texts, which is a third of the work.
        self.state.check()?;
        let result = Merge::new(&mut self.state, &mut self.observers, &mut self.ancestry)
            .apply_decoded(delta, snapshot);
        self.state.check()?;
        result
    }

    /// Compares a whole document with this one if they share events, and then returns its state.
    fn compared_state(&self, delta: &Delta) -> Result<Option<State>, ApplyError> {
        let is_whole = delta.spans.iter().all(|span| span.after == 0);
        let is_shared = |span: &Span| self.version().get(span.replica) > 0 && !is_derived_id(span.replica);
        if !is_whole || !delta.spans.iter().any(is_shared) {
            return Ok(None);
        }
        // Whatever else is wrong with the delta shows when it is applied.
        let mut theirs = Doc::new(ReplicaId::MIN);
        if theirs.apply_until(delta, u64::MAX).is_err() {
            return Ok(None);
        }
        if self.contradicts(&theirs) { Err(COLLISION) } else { Ok(Some(theirs.state)) }
    }

    /// The shorter of the ordinary delta and the snapshot, unless the document is or turns out to be damaged.
    #[inline]
    fn shortest_delta(
        &self,
        since: &VersionVector,
        until: &VersionVector,
        history: Option<&History>,
    ) -> Option<Delta> {
        self.state.check().ok()?;
        let delta = Diff::new(&self.state, since).shortest(until, &|delta| match history {
            Some(history) => history.attach_to(delta, since),
            None => delta,
        });
        self.state.check().is_ok().then_some(delta)
    }

    /// The delta between two versions with its history, whatever its length.
    #[inline]
    fn plain_delta(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        match (self.complete_delta(since, until), &self.history) {
            (Some(delta), Some(history)) => history.attach_to(delta, since),
            (Some(delta), None) => delta,
            (None, _) => self.stored_delta(),
        }
    }

    /// The delta between two versions, unless something that belongs in it may be missing because of damage.
    #[inline]
    fn complete_delta(&self, since: &VersionVector, until: &VersionVector) -> Option<Delta> {
        let delta = Diff::new(&self.state, since).until(until);
        let is_affected =
            |damage: &Damage| damage.affects(since) || is_snapshot(&delta) && damage.check().is_err();
        (!self.state.damage().is_some_and(is_affected)).then_some(delta)
    }

    /// Applies a delta, and records its steps. A delta with history makes this document keep one too.
    #[inline]
    fn apply_with_history(
        &mut self,
        delta: &Delta,
        latest_ms: u64,
        source: Source,
    ) -> Result<Applied, ApplyError> {
        let delta = &*crdt_core::authors::section::strip(delta);
        self.state.check()?;
        if is_stored(delta) {
            return if source == Source::Storage { self.load_stored(delta) } else { Err(refusal(delta)) };
        }
        let result = if self.history.is_none() && !has_history(delta) {
            self.apply_events(delta, latest_ms, source)
        } else {
            self.apply_and_record(delta, latest_ms, source)
        };
        self.state.check()?;
        result
    }

    /// Applies a [stored delta](Self::stored_delta). A new document takes its blocks without decoding them.
    fn load_stored(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        validate_spans(&self.state, &delta.spans)?;
        let stored = Doc::with_indexed(decode_stored(delta)?);
        // An app writes its initial content before its first download, which has the same events.
        let is_new = is_unedited(self.version()) && stored.version().covers(self.version());
        if !is_new || self.keeps_history() && !stored.keeps_history() {
            let missing = stored.plain_delta(self.version(), stored.version());
            stored.state.check()?;
            return self.apply_stored(&missing);
        }
        self.history = stored.history;
        Ok(Merge::new(&mut self.state, &mut self.observers, &mut self.ancestry).replace(stored.state))
    }

    fn apply_and_record(
        &mut self,
        delta: &Delta,
        latest_ms: u64,
        source: Source,
    ) -> Result<Applied, ApplyError> {
        let incoming = Incoming::new(delta, source, self.version())?;
        // Starting a history encodes the document, which is not worth it for a delta that has to wait.
        let must_start = self.history.is_none() && incoming.is_ready();
        let started = must_start.then(|| Box::new(History::starting_at(&self.state)));
        // A subscriber may panic after the events were applied, and the history must have them even then.
        let result =
            catch_unwind(AssertUnwindSafe(|| self.apply_events(incoming.events(), latest_ms, source)));
        if !matches!(result, Ok(Err(_)))
            && let Some(mut history) = self.history.take().or(started)
        {
            incoming.add_to(&mut history, &self.state);
            self.history = Some(history);
        }
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    #[inline]
    fn apply_events(&mut self, delta: &Delta, latest_ms: u64, source: Source) -> Result<Applied, ApplyError> {
        Merge::new(&mut self.state, &mut self.observers, &mut self.ancestry).apply(delta, latest_ms, source)
    }
}

/// What `AnyDoc` needs in order to host a document in a sync node.
#[doc(hidden)]
impl Doc {
    /// Fails if a delta holds a whole document that has other edits under the ids of events here. Applying it would skip
    /// those edits as duplicates.
    pub fn check_same_events(&self, delta: &Delta) -> Result<(), ApplyError> {
        self.compared_state(delta).map(drop)
    }

    /// Whether a replica at this version lacks events, and has no more than initial content.
    pub fn is_new_to(&self, version: &VersionVector) -> bool {
        is_unedited(version) && !version.covers(self.version())
    }

    pub fn attributions(&self) -> &Authors {
        &self.authors
    }

    pub fn attributions_mut(&mut self) -> &mut Authors {
        &mut self.authors
    }

    pub fn lineage(&mut self) -> &mut Lineage {
        &mut self.lineage
    }

    /// Whether the document has local state that reloading it would lose: observers, or a history that the store
    /// does not know of.
    pub fn is_watched(&self) -> bool {
        self.has_unannounced_history() || !self.observers.is_empty()
    }

    /// Like [`delta_between`](Replicated::delta_between), without the history.
    pub fn delta_or_snapshot(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let delta = self.shortest_delta(since, until, None).or_else(|| self.complete_delta(since, until));
        delta.unwrap_or_else(|| encode_stored(&self.state, None, SaveMode::Indexed))
    }

    /// The whole document as a snapshot, without the history.
    pub fn snapshot(&self) -> Delta {
        let snapshot = encode_snapshot(&self.state);
        if self.state.check().is_ok() {
            snapshot
        } else {
            encode_stored(&self.state, None, SaveMode::Indexed)
        }
    }

    /// Keeps a delta from `subject` from changing events that are here already. Returns the delta to apply instead,
    /// if any.
    pub fn screen(&self, delta: &Delta, subject: Option<&str>) -> Result<Option<Delta>, ApplyError> {
        screen(self.version(), &self.authors, delta, subject)
    }

    /// Checks that the spans are not empty, are in range, and have valid authors.
    pub fn validate_authors(spans: &[Span]) -> Result<(), ApplyError> {
        validate_authors(spans)
    }
}
