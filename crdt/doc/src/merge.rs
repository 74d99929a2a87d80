//! Merging: computing the delta that another replica lacks, and applying another replica's delta.
//!
//! This file applies deltas. A delta is decoded and validated before the document changes, so a rejected delta
//! leaves the document as it was.
//!
//! | file | purpose |
//! |---|---|
//! | `diff.rs` | computes the delta between two versions, and where a large one may be divided |
//! | `validate.rs` | checks that a delta fits the document |
//! | `causality.rs` | checks that text edits refer only to characters that their author had seen |
//! | `screen.rs` | keeps a client's delta from changing events that are here already |
//! | `contradiction.rs` | finds out whether two documents have different events under the same ids |
//! | `run_index.rs` | finds the runs of a delta's events in which a text was edited |
//! | `clock_skew.rs` | holds back events whose timestamps are too far in the future |

pub(crate) mod causality;
pub(crate) mod clock_skew;
pub(crate) mod contradiction;
pub(crate) mod diff;
mod run_index;
pub(crate) mod screen;
pub(crate) mod validate;

use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::util::sorted::SortedMap;
use crdt_core::{Applied, ApplyError, Delta, ReplicaId, Span};
use smallvec::SmallVec;

use crate::damage::Damaged;
use crate::encoding::delta::{SHALLOW, Source, StateDelta, decode, deletes, in_order};
use crate::encoding::snapshot::{decode_snapshot, is_snapshot};
use crate::graph::{Ancestry, GraphError};
use crate::observers::Observers;
use crate::state::State;
use crate::state::container::{Container, for_each_touched};
use crate::state::marks::{MarkChanges, Marks};
use crate::state::path::{ContainerType, Path};
use crate::text::Ops;
use clock_skew::ClockLimit;
use diff::Diff;
use run_index::RunIndex;
use validate::{UNKNOWN_ANCHOR, Validator, validate_spans};

/// Applies deltas to a state, and tells its observers.
#[derive(Debug)]
pub(crate) struct Merge<'a> {
    state: &'a mut State,
    observers: &'a mut Observers,
    /// Caches which events the authors of recent deltas had seen, for the causality check.
    ancestry: &'a mut Ancestry,
    /// Whether the observers hear of the merge as a change of its own, and not as a part of the open transaction.
    is_reported: bool,
}

/// Applies a delta that was accepted before, such as a step of a history.
pub(crate) fn apply_stored(
    state: &mut State,
    observers: &mut Observers,
    delta: &Delta,
) -> Result<Applied, ApplyError> {
    Merge::new(state, observers, &mut Ancestry::default()).apply(delta, u64::MAX, Source::Storage)
}

/// Applies derived events as a part of the open transaction.
#[cfg(feature = "serde")]
pub(crate) fn apply_in_transaction(
    state: &mut State,
    observers: &mut Observers,
    delta: &Delta,
) -> Result<Applied, ApplyError> {
    let ancestry = &mut Ancestry::default();
    Merge { state, observers, ancestry, is_reported: false }.apply(delta, u64::MAX, Source::Storage)
}

impl<'a> Merge<'a> {
    #[inline]
    pub(crate) fn new(
        state: &'a mut State,
        observers: &'a mut Observers,
        ancestry: &'a mut Ancestry,
    ) -> Self {
        Merge { state, observers, ancestry, is_reported: true }
    }

    /// Validates a delta or snapshot and joins it into the document. Fails if a new event has a timestamp after
    /// `latest_ms`.
    pub(crate) fn apply(
        &mut self,
        delta: &Delta,
        latest_ms: u64,
        source: Source,
    ) -> Result<Applied, ApplyError> {
        if is_snapshot(delta) {
            validate_spans(self.state, &delta.spans)?;
            return self.apply_snapshot(delta, latest_ms, source);
        }
        if delta.is_known_to(self.state.version()) {
            return Ok(Applied::default());
        }

        // Decode and validate. The content of the document does not change here.
        validate_spans(self.state, &delta.spans)?;
        let mut table = SmallVec::<[ReplicaId; 4]>::new();
        delta.replicas().for_each(|replica| table.push(replica));
        let body = decode(delta, &table)?;
        let ordered = self.state.graph().order(&delta.spans, &body.parents).map_err(|error| match error {
            GraphError::Missing => ApplyError::Missing,
            GraphError::Cycle => ApplyError::Refused("the dependencies of the events form a cycle"),
            GraphError::Late => ApplyError::Late,
        })?;
        let seen = self.state.check_horizon(&ordered, &body.parents).map_err(|_| ApplyError::Late)?;
        let marks = if body.is_text_only() { Vec::new() } else { body.state.marks() };
        Validator::new(self.state, delta, &ordered, &body).check(&marks)?;
        if !body.is_text_only() {
            ClockLimit::new(self.state, latest_ms).check(delta, &body.state.fragment)?;
        }
        if source == Source::Peer {
            // The ancestry cache must not keep answers about events that are then rejected.
            causality::check(self.state.graph(), self.ancestry, &ordered, &body.parents, &body.texts)
                .inspect_err(|_| *self.ancestry = Ancestry::default())?;
        }

        // Join. A list has its elements in the containers and its order in a text, so record it before either
        // changes.
        if self.is_reported {
            self.observers.begin_merge();
        }
        if self.observers.recorder().is_some() {
            self.record_lists(&ordered, &body.texts);
        }
        let mark_changes = if body.is_text_only() {
            SortedMap::new()
        } else {
            self.join_state(&delta.spans, &body.state, !marks.is_empty())
        };
        if let Err(refused) = self.join_texts(&ordered, &body.texts) {
            if self.is_reported {
                self.observers.abort_merge();
            }
            *self.ancestry = Ancestry::default();
            return Err(refused);
        }
        if !mark_changes.is_empty() {
            self.index_marks(mark_changes);
        }

        // Add the new events to the graph, and report the change.
        let version = self.state.version();
        let unseen_part = |span: &Span| {
            let after = version.get(span.replica).max(span.after);
            (after < span.to).then_some(Span { after, ..*span })
        };
        if let Some(recorder) = self.observers.recorder_mut().filter(|_| self.is_reported) {
            recorder.set_new_events(delta.spans.iter().filter_map(unseen_part).collect());
        }
        let new_events = match (delta.spans.as_slice(), ordered.as_slice()) {
            ([_], [_]) => None, // `ordered` is the answer already, which saves an allocation
            (spans, _) => Some(spans.iter().filter_map(unseen_part).collect()),
        };
        self.state.add_events(&ordered, &body.parents, seen);
        if self.is_reported {
            self.observers.end_merge(self.state);
        }
        Ok(Applied { novel: new_events.unwrap_or(ordered) })
    }

    /// Records the list elements at the placeholders that a delta is about to insert or delete.
    fn record_lists(&mut self, ordered: &[Span], texts: &[(Path, Ops<'_>)]) {
        let Some(recorder) = self.observers.recorder_mut() else { return };
        let runs = RunIndex::new(ordered, texts.len());
        for (path, ops) in texts.iter().filter(|(path, _)| path.is_list()) {
            let runs = runs.of(ops);
            let inserted = in_order(&runs, ops).filter_map(|(at, op)| op.inserted(at)).flat_map(Span::dots);
            let targets = deletes(ops, self.state.version());
            let order = self.state.texts().get(path).into_iter();
            let deleted = order
                .flat_map(|order| targets.iter_ranges().flat_map(move |span| order.visible_within(span)));
            recorder.list(path, self.state, inserted.chain(deleted));
        }
    }

    /// Joins a delta's containers and removals. Returns the marks that this added and removed, by text.
    fn join_state(
        &mut self,
        spans: &[Span],
        delta: &StateDelta,
        has_marks: bool,
    ) -> SortedMap<Path, MarkChanges> {
        let mut theirs: CausalContext = spans.iter().copied().collect();
        for span in delta.removals.removed().iter_ranges() {
            theirs.insert_span(span);
        }
        let ended: DotRanges = theirs.iter_ranges().collect();
        let ours = CausalContext::from(self.state.version().clone());
        let mut mark_changes = SortedMap::new();
        let mut recorder = self.observers.recorder_mut();
        if recorder.is_some() || self.state.marked_texts().next().is_some() || has_marks {
            for_each_touched(self.state.root(), &delta.fragment, &ended, |path, key, here, there| {
                if key.ty == ContainerType::Marks {
                    let [here, there] = [here, there].map(|container| container.and_then(Container::marks));
                    let changes = Marks::changes(here, &ours, there, &ended);
                    mark_changes.insert(path.beside(ContainerType::Text), changes);
                }
                if let Some(recorder) = &mut recorder {
                    recorder.before_join(path, key, [here, there], &ended, self.state);
                    if key.ty.nests() {
                        recorder.moves(path, here, there);
                    }
                }
            });
        }
        if self.is_reported {
            self.observers.track_removals(self.state, &delta.removals);
        }
        self.state.join_containers(&ours, &delta.fragment, &theirs, &delta.removals);
        mark_changes
    }

    /// Applies text operations in causal order. This can fail only for a delta of a single operation, which
    /// validation skips, and then nothing has changed.
    fn join_texts(&mut self, ordered: &[Span], texts: &[(Path, Ops<'_>)]) -> Result<(), ApplyError> {
        let runs = RunIndex::new(ordered, texts.len());
        for (path, ops) in texts {
            let mut recorder = self.observers.recorder_mut().filter(|_| !path.is_list());
            let mut patches = Vec::new();
            let mut inserted = Vec::new();
            let is_marked = recorder.is_some() && self.state.has_marks(path);
            let text = self.state.text_to_join(path);
            in_order(&runs.of(ops), ops).try_for_each(|(at, part)| {
                let wanted = recorder.is_some().then_some(&mut patches);
                if is_marked {
                    inserted.extend(part.inserted(at));
                }
                text.apply(at, part, wanted).ok_or(UNKNOWN_ANCHOR)
            })?;
            if let Some(recorder) = &mut recorder {
                for patch in patches {
                    recorder.text(path, patch);
                }
                recorder.inserted(path, inserted);
            }
            if path.is_list()
                && let Some(list) = self.state.list_mut(path)
            {
                let deleted: DotRanges = ops.iter().filter_map(|(_, op)| op.targets()).collect();
                for span in deleted.iter_ranges() {
                    list.deleted(span);
                }
            }
        }
        self.state.note_joined_texts(texts);
        Ok(())
    }

    /// Updates the mark indexes, and records the marks that were added and removed.
    fn index_marks(&mut self, changes: SortedMap<Path, MarkChanges>) {
        for (path, changes) in changes.into_iter().filter(|(_, changes)| !changes.is_empty()) {
            self.state.index_marks(&path, &changes);
            if let Some(recorder) = self.observers.recorder_mut() {
                recorder.marks(&path, changes);
            }
        }
    }

    /// Applies a snapshot. If this document is empty or behind the snapshot's horizon, the snapshot replaces
    /// it. Otherwise the missing events are extracted and merged, which decodes the snapshot's history.
    fn apply_snapshot(
        &mut self,
        delta: &Delta,
        latest_ms: u64,
        source: Source,
    ) -> Result<Applied, ApplyError> {
        let here = self.state.version().clone();
        let known = delta.is_known_to(&here);
        if known && delta.body.first().is_some_and(|flags| flags & SHALLOW == 0) {
            return Ok(Applied::default());
        }
        let mut snapshot = decode_snapshot(delta)?;
        if !snapshot.version().covers(&here) && !self.descends_from_horizon(&mut snapshot) {
            return Err(ApplyError::Behind);
        }
        if known {
            return Ok(Applied::default());
        }
        ClockLimit::new(self.state, latest_ms).check(delta, snapshot.root()).map_err(
            |error| match error {
                // A shallow snapshot cannot be applied in part, so all of its authors have to wait.
                ApplyError::Early(mut early) if !snapshot.forgotten().is_empty() => {
                    let latest = early.values().max().copied().unwrap_or_default();
                    early.extend(delta.spans.iter().map(|span| (span.replica, latest)));
                    ApplyError::Early(early)
                }
                error => error,
            },
        )?;
        if !here.is_empty() && here.covers(snapshot.forgotten()) {
            let missing = Diff::new(&snapshot, &here).events_until(snapshot.version());
            snapshot.check().map_err(|Damaged(error)| ApplyError::Invalid(error))?;
            return self.apply(&missing, u64::MAX, source);
        }
        Ok(self.replace(snapshot))
    }

    /// Takes the content of a snapshot that includes all local events.
    pub(crate) fn replace(&mut self, snapshot: State) -> Applied {
        let novel = snapshot.version().since(self.state.version()).collect();
        self.observers.begin_replacement(self.state, &snapshot);
        self.state.replace_with(snapshot);
        self.observers.end_merge(self.state);
        Applied { novel }
    }

    /// Whether every local event that the snapshot lacks was written after seeing the snapshot's horizon.
    fn descends_from_horizon(&self, snapshot: &mut State) -> bool {
        let unseen: Vec<Span> = self.state.version().since(snapshot.version()).collect();
        let parents = self.state.graph().parents_in(&unseen);
        let ordered = snapshot.graph().order(&unseen, &parents);
        self.state.version().covers(snapshot.forgotten())
            && (snapshot.forgotten().is_empty()
                || ordered.is_ok_and(|ordered| snapshot.check_horizon(&ordered, &parents).is_ok()))
    }
}
