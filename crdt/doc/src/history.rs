//! Past versions of a document: [`Replay`] rebuilds them for [`Doc::at`](crate::Doc::at) and
//! [`Doc::diff`](crate::Doc::diff).
//!
//! The state of a document does not include overwritten values. After
//! [`Doc::keep_history`](crate::Doc::keep_history), the document keeps a snapshot of itself and the delta of every
//! later transaction, and rebuilds a past version by replaying these steps. They are separate from the state, so
//! garbage collection does not affect them.
//!
//! | file | purpose |
//! |---|---|
//! | `steps.rs` | holds the steps, and loads and saves them in batches |
//! | `log.rs` | finds steps by their events |
//! | `initial.rs` | divides a step between the parts of its initial content |
//! | `exchange.rs` | sends and receives steps with deltas |
//! | `timeline.rs` | remembers the patches of replayed steps, for diffs |
//! | `backup.rs` | rebuilds a document as it was before a failed transaction; needs no steps |
//! | `rebase.rs` | finds the unsent edits of a replica behind the garbage collection horizon; needs no steps |

pub(crate) mod backup;
pub(crate) mod exchange;
mod initial;
mod log;
pub(crate) mod rebase;
mod steps;
mod timeline;

use crdt_core::internal::MAX_WITHOUT_HEADS;
use crdt_core::{ReplicaId, Span, VersionVector, messages};

use crate::changes::change::Patch;
use crate::changes::observers::Observers;
use crate::encoding::history::Step;
use crate::graph::EventGraph;
use crate::merge::apply_stored;
use crate::state::State;

pub(crate) use steps::History;

/// Why a past version cannot be shown. The document is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum HistoryError {
    /// The document keeps no history, or the version is from before the history began or was
    /// [trimmed](crate::Doc::trim_history).
    NotKept,
    /// The version is in the middle of a transaction, or of several that arrived without their history. That
    /// happens if their author did not know yet that the document keeps one, or if they passed through a peer that
    /// does not support it.
    TooCoarse,
    /// The document lacks events of this version, or no replica can have been at it.
    NeverWas,
    /// The first version is not before the second. [`Doc::diff`](crate::Doc::diff) accepts such versions, so nothing
    /// returns this.
    NotBefore,
    /// The history up to this version is invalid, which is the fault of the peer or file that it came from.
    /// [Trimming](crate::Doc::trim_history) past the damage starts a new history, unless the document itself is
    /// [damaged](crate::Doc::damage).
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

/// The whole version, if `version` has only its [heads](VersionVector::heads), as that of a token may.
pub(crate) fn completed(graph: &EventGraph, version: &VersionVector) -> VersionVector {
    // The token of a command names only its own events, however few writers there are.
    let is_single = version.len() == 1;
    let may_be_heads =
        is_single || version.len() <= MAX_WITHOUT_HEADS && graph.version().len() > MAX_WITHOUT_HEADS;
    let whole = (may_be_heads && graph.version().covers(version)).then(|| graph.with_ancestors(version));
    let is_shortened = |whole: &VersionVector| is_single || whole.len() > MAX_WITHOUT_HEADS;
    // The horizon counts as an ancestor of every event, which is wrong for the events below it.
    let is_above_horizon = version.since(graph.forgotten()).next().is_some();
    whole.filter(|whole| is_above_horizon && is_shortened(whole)).unwrap_or_else(|| version.clone())
}

/// Rebuilds past versions of a state from its history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Replay<'a> {
    history: &'a History,
    state: &'a State,
}

impl<'a> Replay<'a> {
    pub(crate) fn new(history: &'a History, state: &'a State) -> Self {
        Replay { history, state }
    }

    /// Fails if it is clear without a replay that the history does not have `version`.
    pub(crate) fn check(&self, version: &VersionVector) -> Result<(), HistoryError> {
        self.state.check().map_err(|_| HistoryError::Damaged)?;
        if version.is_empty() && self.history.starts_late() {
            return Err(HistoryError::NotKept);
        }
        if self.state.version().covers(version) { Ok(()) } else { Err(HistoryError::NeverWas) }
    }

    /// The state at `version`, and the history up to it.
    pub(crate) fn at(&self, version: &VersionVector) -> Result<(State, History), HistoryError> {
        // A replica that never wrote rebuilds the past, so that no delta seems to be its own.
        let mut past = State::new(ReplicaId::MIN);
        let mut earlier = History::default();
        let versions = [&VersionVector::new(), version];
        self.run(&mut past, &mut Observers::default(), versions, |_, step, _| earlier.add(step))?;
        Ok((past, earlier))
    }

    /// The patches from one version to a later one.
    pub(crate) fn diff(&self, versions: [&VersionVector; 2]) -> Result<Vec<Patch>, HistoryError> {
        versions.into_iter().try_for_each(|version| self.check(version))?;
        self.history.timelines().diff(*self, versions)
    }

    /// The history without what precedes `before`.
    pub(crate) fn trimmed(&self, before: &VersionVector) -> History {
        let end = self.history.round_up(before.meet(self.state.version()));
        let mut start = self.new_start(&end).unwrap_or_else(|| self.state.fork(ReplicaId::MIN));
        start.erase_deleted(&end);
        let mut trimmed = History::starting_at(&start);
        for step in self.history.steps() {
            trimmed.add(&step);
        }
        if self.history.is_announced() {
            trimmed.mark_announced();
        }
        trimmed
    }

    /// Brings `past` from the version `from` to `to`, or as close to it as whole steps lead. Calls `applied` after
    /// each step, with its new events.
    fn run(
        &self,
        past: &mut State,
        observers: &mut Observers,
        [from, to]: [&VersionVector; 2],
        mut applied: impl FnMut(&mut Observers, &Step, &[Span]),
    ) -> Result<(), HistoryError> {
        let spans: Vec<Span> = to.since(from).collect();
        for step in self.history.steps_ending_in(&spans).filter_map(|step| step.until(to)) {
            // A step that fails changes nothing, and a later one may contain its events too.
            if let Ok(new) = apply_stored(past, observers, &step.delta)
                && !new.novel.is_empty()
            {
                applied(observers, &step, &new.novel);
            }
        }
        past.check().map_err(|_| HistoryError::Damaged)?;
        if spans.iter().all(|span| past.version().get(span.replica) == span.to) {
            Ok(())
        } else {
            Err(self.why_unreachable(past.version(), to))
        }
    }

    /// Finds out why a replay got only as far as `reached` on its way to `version`.
    fn why_unreachable(&self, reached: &VersionVector, version: &VersionVector) -> HistoryError {
        let is_missed =
            |span: &Span| span.after.max(reached.get(span.replica)) < span.to.min(version.get(span.replica));
        let is_cut = |step: &Step| !step.delta.is_known_to(version) && step.delta.spans.iter().any(is_missed);
        let missing: Vec<Span> = version.since(reached).collect();
        let has_all_parents = version.covers(self.state.forgotten())
            && self.state.graph().parents_in(&missing).all().all(|parent| version.contains(parent));
        match self.history.steps().filter(is_cut).map(|step| step.is_start).max() {
            Some(true) => HistoryError::NotKept,
            Some(false) => HistoryError::TooCoarse,
            None if has_all_parents => HistoryError::Damaged,
            None => HistoryError::NeverWas,
        }
    }

    /// The document at `before`, for the start of a trimmed history; `None` to start from the current one.
    fn new_start(&self, before: &VersionVector) -> Option<State> {
        let replay = |past: &mut State, to: &VersionVector| {
            let from = past.version().clone();
            self.run(past, &mut Observers::default(), [&from, to], |_, _, _| ())
        };
        let mut start = State::new(ReplicaId::MIN);
        if before == self.state.version() || replay(&mut start, before) == Err(HistoryError::Damaged) {
            return None;
        }
        // Steps that are concurrent with the horizon need the operations below it.
        let mut collected = start.clone();
        collected.forget(self.state.forgotten());
        let is_enough = collected.forgotten() == start.forgotten()
            || replay(&mut collected.clone(), self.state.version()).is_ok();
        Some(if is_enough { collected } else { start })
    }
}
