//! [`History`]: the steps that a document has taken since it began to keep its history.

use std::collections::BTreeMap;

use crdt_core::util::sort::LeanSort;
use crdt_core::{Delta, ReplicaId, Span, VersionVector};

use super::timeline::Timelines;
use crate::encoding::dependencies::dependencies;
use crate::encoding::history::Step;
use crate::encoding::snapshot::encode_snapshot;
use crate::merge::diff::Diff;
use crate::state::State;

/// The steps of a document in the order of their arrival, which is a causal order. Together they contain all of
/// its events. Two steps may overlap.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    /// The encoded steps, each a byte for [`Step::is_start`] and a stand-alone delta.
    bytes: Vec<u8>,
    /// The offset of each step in `bytes`.
    offsets: Vec<usize>,
    /// For each author, the steps that brought new events of it: the last such event, and the index of the step.
    by_author: BTreeMap<ReplicaId, Vec<(u64, usize)>>,
    /// Whether some event has told other replicas and the store that the document keeps its history.
    is_announced: bool,
    /// Whether this replica already had events when it began or trimmed the history.
    starts_late: bool,
    timelines: Timelines,
}

impl History {
    /// A history that begins with the current `state`.
    pub(crate) fn starting_at(state: &State) -> Self {
        let mut history = History { starts_late: !state.version().is_empty(), ..History::default() };
        if history.starts_late {
            history.add(&Step { delta: encode_snapshot(state), is_start: true });
        }
        history
    }

    /// Appends a step, unless it has no new events or there is a gap before them.
    pub(super) fn add(&mut self, step: &Step) {
        let spans = &step.delta.spans;
        if self.covers(spans) || spans.iter().any(|span| span.after > self.last_event(span.replica)) {
            return;
        }
        for span in spans {
            if span.to > self.last_event(span.replica) {
                self.by_author.entry(span.replica).or_default().push((span.to, self.offsets.len()));
            }
        }
        self.offsets.push(self.bytes.len());
        self.bytes.push(step.is_start.into());
        self.bytes.extend(step.delta.head(0));
        self.bytes.extend(&step.delta.body);
    }

    /// Appends the local events after `since` as one step, if there are any.
    pub(crate) fn add_local(&mut self, state: &State, since: &VersionVector) {
        if since.get(state.author()) < state.version().get(state.author()) {
            self.add(&Step { delta: Diff::new(state, since).events_until(state.version()), is_start: false });
            self.mark_announced();
        }
    }

    fn last_event(&self, author: ReplicaId) -> u64 {
        self.by_author.get(&author).and_then(|steps| steps.last()).map_or(0, |(last, _)| *last)
    }

    /// Whether the steps contain all of these events.
    pub(super) fn covers(&self, spans: &[Span]) -> bool {
        spans.iter().all(|span| span.to <= self.last_event(span.replica))
    }

    pub(super) fn starts_late(&self) -> bool {
        self.starts_late
    }

    fn step(&self, index: usize) -> Option<Step> {
        let end = self.offsets.get(index + 1).copied().unwrap_or(self.bytes.len());
        let (is_start, delta) = self.bytes.get(*self.offsets.get(index)?..end)?.split_first()?;
        Some(Step { delta: Delta::from_bytes(delta).ok()?, is_start: *is_start == 1 })
    }

    /// All steps, in order.
    pub(super) fn steps(&self) -> impl Iterator<Item = Step> {
        (0..self.offsets.len()).filter_map(|index| self.step(index))
    }

    /// The steps in which the new events of some author end within `spans`, in order. Takes `O(log n)` for each
    /// span and each step that is returned.
    pub(super) fn steps_ending_in(&self, spans: &[Span]) -> impl Iterator<Item = Step> + use<'_> {
        let mut indexes = Vec::new();
        for span in spans {
            let steps = self.by_author.get(&span.replica).map_or(&[][..], Vec::as_slice);
            let later = steps.iter().skip(steps.partition_point(|(last, _)| *last <= span.after));
            indexes.extend(later.take_while(|(last, _)| *last <= span.to).map(|(_, index)| *index));
        }
        indexes.lean_sort_unstable();
        indexes.dedup();
        indexes.into_iter().filter_map(|index| self.step(index))
    }

    /// Extends a version by a step, and by the steps that it depends on.
    pub(super) fn with_dependencies(&self, mut version: VersionVector, step: Step) -> VersionVector {
        let mut open = vec![step];
        while let Some(Step { delta, .. }) = open.pop() {
            let mut needed = dependencies(&delta);
            delta.spans.iter().for_each(|span| _ = needed.advance(span.replica, span.to));
            let new: Vec<Span> = needed.since(&version).collect();
            new.iter().for_each(|span| _ = version.advance(span.replica, span.to));
            open.extend(self.steps_ending_in(&new).filter(|other| other.delta.spans != delta.spans));
        }
        version
    }

    /// Extends a version that contains some step only in part, so that it contains that step and all before it.
    pub(super) fn round_up(&self, mut version: VersionVector) -> VersionVector {
        let is_cut = |Step { delta, .. }: &Step| {
            !delta.is_known_to(&version)
                && delta.spans.iter().any(|span| span.after < version.get(span.replica))
        };
        let cut = self.steps().enumerate().filter(|(_, step)| is_cut(step));
        let count = cut.last().map_or(0, |(index, _)| index + 1);
        for span in self.steps().take(count).flat_map(|step| step.delta.spans) {
            version.advance(span.replica, span.to);
        }
        version
    }

    pub(crate) fn is_announced(&self) -> bool {
        self.is_announced
    }

    pub(super) fn mark_announced(&mut self) {
        self.is_announced = true;
    }

    pub(super) fn timelines(&self) -> &Timelines {
        &self.timelines
    }
}
