//! Replicates a history: a delta carries the steps of its events, and the receiver adds them to its own.
//!
//! The document itself is always updated from the ordinary part of the delta, never from the steps. Their content
//! is validated when they are replayed, like any delta, so forged steps can affect only what the past looks like.
//! Steps travel only with events that the receiver lacks, which keeps a trimmed history from coming back.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crdt_core::{Applied, ApplyError, Delta, ReplicaId, Replicated, Span, VersionVector};

use crate::Doc;
use crate::buffer::dependencies;
use crate::encoding::history::{Steps, attach, has_history, split};
use crate::encoding::snapshot::is_snapshot;
use crate::merge::validate::Source;

use super::{History, Step};

/// The size of the largest step that is sent whole to a replica that has a part of it, in bytes.
const MAX_RESENT: usize = 1 << 20;

impl Doc {
    /// Adds the history of its events to a delta for a replica at `since`, if the document keeps one.
    pub(crate) fn with_history(&self, delta: Delta, since: &VersionVector) -> Delta {
        let Some(history) = &self.history else { return delta };
        // A snapshot suits every replica, so a node may cache it and send it to one that has nothing.
        let nothing = VersionVector::new();
        let since = if is_snapshot(&delta) { &nothing } else { since };
        let steps = history.steps_ending_in(&delta.spans).filter(|step| step.is_within(since, &delta.spans));
        attach(&delta, steps.filter_map(|step| step.after(since)))
    }

    /// Applies a delta, and records its steps. A delta with history makes this document keep one too.
    #[inline]
    pub(crate) fn apply_with_history(
        &mut self,
        delta: &Delta,
        latest_ms: u64,
        source: Source,
    ) -> Result<Applied, ApplyError> {
        let delta = &*crdt_core::authors::section::strip(delta);
        if self.history.is_none() && !has_history(delta) {
            return self.apply_from(delta, latest_ms, source);
        }
        self.apply_and_record(delta, latest_ms, source)
    }

    fn apply_and_record(
        &mut self,
        delta: &Delta,
        latest_ms: u64,
        source: Source,
    ) -> Result<Applied, ApplyError> {
        let (events, section) = split(delta)?;
        let before = self.version().clone();
        let steps =
            if events.is_known_to(&before) { Steps::default() } else { section.steps(delta, source)? };
        // Starting a history encodes the document, which is not worth it for a delta that has to wait.
        let must_start = self.history.is_none() && before.covers(&dependencies::of(&events));
        let started = must_start.then(|| Box::new(History::starting_at(self)));

        // A subscriber may panic after the events were applied, and the history must have them even then.
        let result = catch_unwind(AssertUnwindSafe(|| self.apply_from(&events, latest_ms, source)));
        if !matches!(result, Ok(Err(_)))
            && let Some(mut history) = self.history.take().or(started)
        {
            steps.for_each(|step| {
                if step.delta.is_known_to(self.version()) {
                    history.add(step);
                }
            });
            // If the steps leave out any of the new events, all of those together are one step.
            let new: Vec<Span> = self.version().since(&before).collect();
            if !history.covers(&new) {
                let is_usable = new == events.spans || self.is_behind(&before);
                let delta =
                    if is_usable { events.into_owned() } else { self.encode_delta(&before, self.version()) };
                history.add(&Step { delta, is_start: section.is_start() });
            }
            if has_history(delta) {
                history.mark_announced();
            }
            self.history = Some(history);
        }
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Implements [`part_until`](Replicated::part_until). The part carries the steps that lie within it.
    pub(crate) fn part_with_history(&self, delta: &Delta, latest_ms: u64) -> Option<Delta> {
        let (events, section) = split(delta).ok()?;
        let part = self.without_future_events(&events, latest_ms)?;
        if !has_history(delta) {
            return Some(part);
        }
        let mut within = Vec::new();
        section.steps(delta, Source::Peer).ok()?.for_each(|step| {
            if step.is_within(self.version(), &part.spans) {
                within.push(step.clone());
            }
        });
        Some(attach(&part, within.into_iter()))
    }
}

impl Step {
    /// Whether a replica at `version` has all events of this step once it has received `spans`.
    fn is_within(&self, version: &VersionVector, spans: &[Span]) -> bool {
        self.delta.spans.iter().all(|ours| {
            let received = spans.binary_search_by_key(&ours.replica, |span| span.replica).ok();
            let received = received.and_then(|index| spans.get(index)).map_or(0, |span| span.to);
            ours.to <= received.max(version.get(ours.replica))
        })
    }

    /// What a replica at `version` needs of this step. Known events can only be taken out of a step that depends
    /// on no other, such as the start of the history. Any other is sent whole, or not at all if it is large.
    fn after(self, version: &VersionVector) -> Option<Step> {
        if self.delta.spans.iter().all(|span| version.get(span.replica) <= span.after) {
            return Some(self);
        }
        let mut doc = Doc::new(ReplicaId::MIN);
        if doc.apply_from(&self.delta, u64::MAX, Source::Storage).is_ok() {
            return Some(Step { delta: doc.delta_since(version), ..self });
        }
        (self.delta.body.len() <= MAX_RESENT).then_some(self)
    }
}
