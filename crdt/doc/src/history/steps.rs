//! [`History`]: the steps that a document has taken since it began to keep its history.

use std::sync::{Arc, OnceLock};

use crdt_core::codec::DecodeError;
use crdt_core::{Span, VersionVector};

use super::initial::is_initial;
use super::log::Log;
use super::timeline::Timelines;
use crate::compress::Compressed;
use crate::encoding::dependencies::dependencies;
use crate::encoding::history::{Step, decode_batch, encode_batch};
use crate::encoding::snapshot::encode_snapshot;
use crate::merge::diff::Diff;
use crate::state::State;
use crate::text::small;

/// A batch ends once its steps have this many bytes in memory.
const BATCH_BYTES: usize = small(128 << 10, 512);
/// A loaded last batch that is smaller is continued, so that short sessions do not leave a batch each.
const MIN_BATCH_BYTES: usize = BATCH_BYTES / 8;

/// The steps that came from an indexed file.
#[derive(Debug)]
struct Loaded {
    batches: Vec<Compressed>,
    /// The steps, as far as they are well formed, and whether all are.
    decoded: OnceLock<(Log, Result<(), DecodeError>)>,
}

/// Recent steps that are saved together.
#[derive(Clone, Debug, Default)]
struct Batch {
    /// The index of the first one.
    first: usize,
    /// Their encoding, if none has been added since they were saved.
    saved: OnceLock<Compressed>,
}

/// The steps of a document in the order of their arrival, which is a causal order. Together they contain all of
/// its events. Two steps may overlap.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    loaded: Option<Arc<Loaded>>,
    /// The steps after those.
    recent: Log,
    batches: Vec<Batch>,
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

    /// Takes what [`save`](Self::save) returned at `version`. It is decoded when one of its steps is first needed.
    pub(crate) fn load(batches: Vec<Compressed>, version: &VersionVector) -> Self {
        let loaded = Some(Arc::new(Loaded { batches, decoded: OnceLock::new() }));
        History { loaded, recent: Log::after(version.clone()), is_announced: true, ..History::default() }
    }

    fn decoded(&self) -> Option<&(Log, Result<(), DecodeError>)> {
        let (loaded, version) = (self.loaded.as_ref()?, self.recent.start());
        Some(loaded.decoded.get_or_init(|| {
            let mut log = Log::default();
            let mut add = |step: &Step| _ = step.delta.is_known_to(version) && log.add(step);
            let read = loaded.batches.iter().try_for_each(|batch| decode_batch(batch, &mut add));
            let is_whole = log.covers(&Vec::from_iter(version.since(&VersionVector::new())));
            let gap = DecodeError::Invalid { at: 0, what: "the history lacks events of its document" };
            (log, read.and(is_whole.then_some(()).ok_or(gap)))
        }))
    }

    /// Decodes the loaded steps, and fails if they are malformed.
    pub(crate) fn check(&self) -> Result<(), DecodeError> {
        self.decoded().map_or(Ok(()), |(_, result)| result.clone())
    }

    /// All steps in batches. Those that have not changed since they were loaded or saved are copied.
    pub(crate) fn save(&self) -> Vec<Compressed> {
        let mut all = self.loaded.as_ref().map(|loaded| loaded.batches.clone()).unwrap_or_default();
        let mut steps = Vec::new();
        let is_continued = |last: &mut Compressed| {
            !self.batches.is_empty()
                && last.len() < MIN_BATCH_BYTES
                && decode_batch(last, &mut |step| steps.push(step.clone())).is_ok()
        };
        if all.pop_if(is_continued).is_none() {
            steps.clear();
        }
        for (at, Batch { first, saved }) in self.batches.iter().enumerate() {
            let end = self.batches.get(at + 1).map_or(self.recent.len(), |next| next.first);
            let earlier = std::mem::take(&mut steps).into_iter();
            let own = (*first..end).filter_map(|index| self.recent.step(index));
            all.push(saved.get_or_init(|| encode_batch(earlier.chain(own).collect())).clone());
        }
        all
    }

    /// Appends a step, unless it has no new events or there is a gap before them.
    pub(super) fn add(&mut self, step: &Step) {
        let open = self.batches.last_mut().filter(|last| self.recent.bytes_from(last.first) < BATCH_BYTES);
        match (self.recent.add(step), open) {
            (false, _) => {}
            (true, Some(open)) => _ = open.saved.take(),
            (true, None) => self.batches.push(Batch { first: self.recent.len() - 1, ..Batch::default() }),
        }
    }

    /// Appends the local events after `since` as one step, if there are any.
    pub(crate) fn add_local(&mut self, state: &State, since: &VersionVector) {
        if since.get(state.author()) < state.version().get(state.author()) {
            self.add(&Step { delta: Diff::new(state, since).events_until(state.version()), is_start: false });
            self.mark_announced();
        }
    }

    /// Whether the steps contain all of these events.
    pub(super) fn covers(&self, spans: &[Span]) -> bool {
        self.recent.covers(spans)
    }

    pub(super) fn starts_late(&self) -> bool {
        self.starts_late
    }

    /// All steps, in order.
    pub(super) fn steps(&self) -> impl Iterator<Item = Step> {
        self.decoded().into_iter().flat_map(|(log, _)| log.steps()).chain(self.recent.steps())
    }

    /// The steps in which the new events of some author end within `spans`, in order.
    pub(super) fn steps_ending_in(&self, spans: &[Span]) -> impl Iterator<Item = Step> + use<'_> {
        let is_loaded = |span: &Span| span.after < self.recent.start().get(span.replica);
        let loaded = spans.iter().any(is_loaded).then(|| self.decoded()).flatten();
        let loaded = loaded.map(|(log, _)| log.steps_ending_in(spans));
        loaded.into_iter().flatten().chain(self.recent.steps_ending_in(spans))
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
                && !delta.spans.iter().all(is_initial)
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
