//! Merging: computing the delta that another replica lacks, and applying another replica's delta.
//!
//! This file applies deltas. A delta is decoded and validated before the document changes, so a rejected delta
//! leaves the document as it was.
//!
//! | file | purpose |
//! |---|---|
//! | `diff.rs` | computes the delta between two versions, and where a large one may be divided |
//! | `overtaken.rs` | finds the events outside a delta that have removed or erased some of its content |
//! | `validate.rs` | checks that a delta fits the document |
//! | `causality.rs` | checks that text edits refer only to characters that their author had seen |
//! | `screen.rs` | keeps a client's delta from changing events that are here already |
//! | `contradiction.rs` | finds out whether two documents have different events under the same ids |
//! | `run_index.rs` | finds the runs of a delta's events in which a text was edited |
//! | `buffer.rs` | holds deltas that arrive before the events that they depend on |
//! | `clock_skew.rs` | holds back events whose timestamps are too far in the future |

pub(crate) mod buffer;
pub(crate) mod causality;
pub(crate) mod clock_skew;
pub(crate) mod contradiction;
pub(crate) mod diff;
pub(crate) mod overtaken;
mod run_index;
pub(crate) mod screen;
pub(crate) mod validate;

use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::{Applied, ApplyError, Delta, Dot, ReplicaId, Span};
use smallvec::SmallVec;

use crate::changes::observers::Observers;
use crate::changes::recorder::{Subject, settle_links};
use crate::compress::damage::Damaged;
use crate::encoding::delta::{Body, SHALLOW, Source, StateDelta, decode_into, deletes, in_order, is_one_run};
use crate::encoding::snapshot::{decode_snapshot, is_snapshot};
use crate::graph::derived::is_derived_id;
use crate::graph::{Ancestry, GraphError};
use crate::state::State;
use crate::state::container::Container;
use crate::state::marks::{MarkChanges, Marks};
use crate::state::nodes::{Join, NodeIdx, WrittenNodes};
use crate::state::path::{ContainerType, Path};
use crate::text::{Op, Ops};
use clock_skew::ClockLimit;
use diff::{Apart, Diff};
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
        let result = self.validate_and_join(delta, None, latest_ms, source);
        // A rejected delta may have named nodes, too. An open transaction frees them when it ends.
        if self.is_reported {
            self.state.nodes_mut().sweep();
        }
        result
    }

    /// Like [`apply`](Self::apply), for the snapshot of a peer that has been decoded already.
    pub(crate) fn apply_decoded(&mut self, delta: &Delta, snapshot: State) -> Result<Applied, ApplyError> {
        validate_spans(self.state, &delta.spans)?;
        let result = self.apply_snapshot(delta, Some(Box::new(snapshot)), u64::MAX, Source::Peer);
        self.state.nodes_mut().sweep();
        result
    }

    /// `apart` has what the delta was encoded without.
    #[inline]
    fn validate_and_join(
        &mut self,
        delta: &Delta,
        apart: Option<&mut Apart<'_>>,
        latest_ms: u64,
        source: Source,
    ) -> Result<Applied, ApplyError> {
        if is_snapshot(delta) {
            validate_spans(self.state, &delta.spans)?;
            return self.apply_snapshot(delta, None, latest_ms, source);
        }
        if delta.is_known_to(self.state.version()) {
            return Ok(Applied::default());
        }

        // Decode and validate. The content of the document does not change here.
        validate_spans(self.state, &delta.spans)?;
        let several: SmallVec<ReplicaId, 4>;
        let table = match (delta.spans.as_slice(), delta.others.as_slice()) {
            ([span], []) => std::slice::from_ref(&span.replica),
            _ => {
                several = delta.replicas().collect();
                &several
            }
        };
        let mut body = Body::default();
        if let Some(apart) = apart {
            body.removals_apart = Some(Box::new(std::mem::take(&mut apart.removals)));
            for (path, ops) in &apart.texts {
                body.texts.push((path.clone(), Ops::from(ops.as_slice())));
            }
        }
        decode_into(&mut body, delta, table)?;
        let ordered = self.state.graph().order(&delta.spans, &body.parents).map_err(|error| match error {
            GraphError::Missing => ApplyError::Missing,
            GraphError::Cycle => ApplyError::Refused("the dependencies of the events form a cycle"),
            GraphError::Late => ApplyError::Late,
        })?;
        let seen = self.state.check_horizon(&ordered, &body.parents).map_err(|_| ApplyError::Late)?;
        let marks = body.state.fragment.marks();
        let mut texts = SmallVec::<NodeIdx, 2>::new();
        for (path, _) in &body.texts {
            texts.push(self.state.nodes_mut().node_at(path));
        }
        if !self.state.forgotten().is_empty() {
            for (node, (_, ops)) in texts.iter().zip(&body.texts) {
                self.state.restore_dropped_text(*node, ops);
            }
        }
        let validator = Validator::new(self.state, delta, &ordered, &body, &texts);
        validator.check(&marks)?;
        if latest_ms < u64::MAX && !body.is_text_only() {
            let limit = ClockLimit::new(self.state, latest_ms);
            limit.check(delta, body.state.fragment.root()).map_err(|early| validator.cause_of(early))?;
        }
        if source == Source::Peer
            && let Err(refused) =
                causality::check(self.state.graph(), self.ancestry, &ordered, &body.parents, &body.texts)
        {
            // The ancestry cache must not keep answers about events that are then rejected.
            *self.ancestry = Ancestry::default();
            return Err(validator.cause_of(refused));
        }

        if self.is_reported {
            self.observers.begin_merge();
        }
        if let Err(refused) = self.join(&delta.spans, &ordered, &body, &texts, !marks.is_empty()) {
            if self.is_reported {
                self.observers.abort_merge();
            }
            *self.ancestry = Ancestry::default();
            return Err(refused);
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

    /// Writes a valid delta to the containers and to the `texts`, and records what that changes.
    #[inline]
    fn join(
        &mut self,
        spans: &[Span],
        ordered: &[Span],
        body: &Body<'_>,
        texts: &[NodeIdx],
        has_marks: bool,
    ) -> Result<(), ApplyError> {
        let StateDelta { removals, fragment, .. } = &body.state;
        let mut join = None;
        let mut mark_changes = Vec::new();
        // A list has its elements in the containers and its order in a text, so all is recorded before either changes.
        if self.observers.recorder().is_some() {
            self.record_lists(ordered, texts, &body.texts);
        }
        if !body.is_text_only() {
            let join = join.insert(Join::new(spans, removals.removed(), fragment));
            self.state.prepare_join(join);
            if has_marks || self.state.has_any_marks() {
                mark_changes = self.mark_changes(join);
            }
            if let Some(recorder) = self.observers.recorder_mut().filter(|recorder| recorder.wants_patches())
            {
                recorder.before_join(self.state, join);
            }
        }

        // The texts come first, because a single operation can still fail.
        let mut written = WrittenNodes::default();
        let runs = RunIndex::new(ordered, texts.len());
        for (text, (_, ops)) in texts.iter().zip(&body.texts) {
            self.join_text(*text, &runs.of(ops), ops, &mut written)?;
        }
        if let Some(join) = &join {
            if self.is_reported {
                let is_next = || self.state.graph().is_seen_by_all(ordered, &body.parents);
                self.observers.track_removals(self.state, removals, &is_next);
            }
            self.state.join_containers(join, removals, &mut written);
        }

        self.state.nodes_mut().note_written(&mut written);
        for (text, (_, ops)) in texts.iter().zip(&body.texts) {
            let nodes = self.state.nodes();
            if nodes.get(*text).moves().is_some() || nodes.has_moves() && nodes.is_list(*text) {
                self.note_deleted_placeholders(*text, ops);
            }
        }
        for (text, changes) in mark_changes {
            self.index_marks(text, changes);
        }
        if self.state.nodes().has_moves() {
            settle_links(self.state, self.observers.recorder_mut());
        }
        Ok(())
    }

    /// Records the list elements at the placeholders that a delta is about to insert or delete.
    fn record_lists(&mut self, ordered: &[Span], nodes: &[NodeIdx], texts: &[(Path, Ops<'_>)]) {
        let Some(recorder) = self.observers.recorder_mut() else { return };
        let runs = RunIndex::new(ordered, texts.len());
        for (node, (_, ops)) in nodes.iter().zip(texts).filter(|(_, (path, _))| path.is_list()) {
            let list = Subject::of(self.state, *node);
            for (at, op) in in_order(&runs.of(ops), ops) {
                if let Some(inserted) = op.inserted(at) {
                    recorder.new_placeholders(list, inserted);
                }
            }
            let order = self.state.nodes().text(*node);
            for targets in deletes(ops, self.state.version()).iter_ranges() {
                recorder.list(list, order.visible_within(targets).into_iter());
            }
        }
    }

    /// The marks that a join will add and remove, by text.
    fn mark_changes(&mut self, join: &Join<'_>) -> Vec<(NodeIdx, MarkChanges)> {
        let mut all = Vec::new();
        for target in join.targets() {
            let here = self.state.nodes().get(target.node);
            if here.ty() != ContainerType::Marks {
                continue;
            }
            let ours = CausalContext::from(self.state.version().clone());
            let incoming = join.incoming(target).and_then(Container::marks);
            let changes =
                Marks::changes(here.container().and_then(Container::marks), &ours, incoming, &join.ended());
            if !changes.is_empty() {
                all.push((self.state.nodes_mut().beside(target.node, ContainerType::Text), changes));
            }
        }
        all
    }

    /// Applies the operations of a text in the causal order of some runs. This can fail only for the single operation
    /// of a delta, which validation skips, and then nothing has changed.
    #[inline]
    fn join_text(
        &mut self,
        node: NodeIdx,
        ordered: &[Span],
        ops: &[(Dot, Op<'_>)],
        written: &mut WrittenNodes,
    ) -> Result<(), ApplyError> {
        let recorder = self.observers.recorder_mut().filter(|_| !self.state.nodes().is_list(node));
        let is_marked = recorder.is_some() && self.state.has_marks_at(node);
        let mut patches = Vec::new();
        let mut inserted = Vec::new();
        let text = self.state.nodes_mut().text_mut(node);
        let mut apply = |at: Dot, op: Op<'_>| {
            if is_marked {
                inserted.extend(op.inserted(at));
            }
            text.apply(at, op, recorder.is_some().then_some(&mut patches))
        };
        let applied = if is_one_run(ordered, ops) {
            ops.iter().try_for_each(|(at, op)| {
                written.push(*at, node);
                apply(*at, *op)
            })
        } else {
            let mut next = None;
            in_order(ordered, ops).try_for_each(|(at, op)| {
                // An entry holds until the author's next one, so consecutive operations share it.
                if next != Some(at) {
                    written.push(at, node);
                }
                next = Some(Dot::new(at.replica, at.seq + op.len()));
                apply(at, op)
            })
        };
        if applied.is_none() {
            return Err(UNKNOWN_ANCHOR);
        }
        if let Some(recorder) = recorder {
            for patch in patches {
                recorder.text(node, patch);
            }
            if is_marked {
                recorder.inserted(node, inserted);
            }
        }
        Ok(())
    }

    /// Tells the moves of a list which of its placeholders some operations have deleted.
    fn note_deleted_placeholders(&mut self, list: NodeIdx, ops: &[(Dot, Op<'_>)]) {
        let deleted: DotRanges = ops.iter().filter_map(|(_, op)| op.targets()).collect();
        for span in deleted.iter_ranges() {
            self.state.nodes_mut().note_deleted_placeholders(list, span);
        }
    }

    /// Updates the mark index of a text, and records the marks that were added and removed.
    fn index_marks(&mut self, text: NodeIdx, changes: MarkChanges) {
        self.state.index_marks(&self.state.nodes().path(text), &changes);
        if let Some(recorder) = self.observers.recorder_mut() {
            recorder.marks(text, changes);
        }
    }

    /// Applies a snapshot. If this document is empty or behind the snapshot's horizon, the snapshot replaces
    /// it. Otherwise the missing events are extracted and merged, which decodes the snapshot's history.
    fn apply_snapshot(
        &mut self,
        delta: &Delta,
        decoded: Option<Box<State>>,
        latest_ms: u64,
        source: Source,
    ) -> Result<Applied, ApplyError> {
        let here = self.state.version().clone();
        let known = delta.is_known_to(&here);
        if known && delta.body.first().is_some_and(|flags| flags & SHALLOW == 0) {
            return Ok(Applied::default());
        }
        let mut snapshot = match decoded {
            Some(snapshot) => *snapshot,
            None => decode_snapshot(delta)?,
        };
        if !snapshot.version().covers(&here) && !self.descends_from_horizon(&mut snapshot) {
            self.carry_derived_events_into(&mut snapshot)?;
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
            let (missing, mut apart) = Diff::new(&snapshot, &here).events_apart();
            snapshot.check().map_err(|Damaged(error)| ApplyError::Invalid(error))?;
            return self.validate_and_join(&missing, Some(&mut apart), u64::MAX, source);
        }
        Ok(self.replace(snapshot))
    }

    /// Adds the local events that a garbage-collected snapshot lacks to it. Only derived events, such as the initial
    /// content of a later release of the app, merge without having seen its horizon.
    fn carry_derived_events_into(&self, snapshot: &mut State) -> Result<(), ApplyError> {
        let here = self.state.version();
        let are_derived = here.since(snapshot.version()).all(|span| is_derived_id(span.replica));
        if !are_derived || !snapshot.version().covers(self.state.forgotten()) {
            return Err(ApplyError::Behind);
        }
        let shared = here.meet(snapshot.version());
        let derived = Diff::new(self.state, &shared).events_until(here);
        apply_stored(snapshot, &mut Observers::default(), &derived).map_err(|_| ApplyError::Behind)?;
        Ok(())
    }

    /// Takes the content of a snapshot that includes all local events.
    pub(crate) fn replace(&mut self, mut snapshot: State) -> Applied {
        let novel = snapshot.version().since(self.state.version()).collect();
        self.observers.begin_replacement(self.state, &mut snapshot);
        self.state.replace_with(snapshot);
        self.observers.end_merge(self.state);
        self.state.nodes_mut().sweep();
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
