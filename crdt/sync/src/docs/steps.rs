//! Splits a large delta into steps.
//!
//! A receiver applies each delta at once and shows the result, so a step must end between transactions. Where
//! no such boundary is known, the delta is as large as it has to be, and travels in fragments. Only a delta
//! that exceeds the transfer limit is cut inside a transaction. Nor can a concealed step end between the insertion of a
//! character and its deletion, so the document then gives all that is left.

use std::sync::Arc;

use crdt_core::internal::FREE_WEIGHT;
use crdt_core::{Delta, Span, VersionVector};

use crate::conceal::Conceal;
use crate::docs::events;
use crate::docs::readers::Form;
use crate::docs::slot::Resident;
use crate::docs::tombstone::is_common;
use crate::{Document, Kind};

/// A larger delta is sent in steps, if the document can be divided.
const STEP_BYTES: usize = 1 << 20;
/// The maximum number of events in a step.
const STEP_EVENTS: u64 = 1 << 20;
/// A cached delta up to this size is sent as it is, because that is cheaper than encoding steps.
const MAX_CACHED_BYTES: usize = 16 << 20;
/// With this many authors, even a part of what a peer lacks can be longer than the whole document.
const MANY_AUTHORS: usize = 128;

/// The maximum number of events in the next step for one peer and document. It adapts to the size of events.
#[derive(Clone, Debug)]
pub(crate) struct StepSize(u64);

impl Default for StepSize {
    fn default() -> Self {
        StepSize(STEP_EVENTS)
    }
}

impl<D: Document> Resident<D> {
    /// The next delta for a peer at `known` that lacks `spans`, which leave out pruned authors unless
    /// `has_all_authors`. Also returns whether the delta is a step through the events of all authors. It exceeds
    /// `limit` only if it cannot be divided.
    pub(crate) fn next_delta(
        &mut self,
        (known, step): (&VersionVector, &mut StepSize),
        form: Form,
        mut spans: Vec<Span>,
        has_all_authors: bool,
        atomic: bool,
        limit: usize,
    ) -> (Arc<Delta>, bool) {
        let is_first_of_steps = step.0 == STEP_EVENTS && events(&spans) > STEP_EVENTS;
        if (!has_all_authors || is_first_of_steps)
            && let Some(snapshot) = self.snapshot_instead_of(known, form, &spans)
            && !snapshot.is_larger_than(limit)
        {
            return (snapshot, true);
        }
        if !has_all_authors {
            let delta = self.delta_for(known, form, &spans, true);
            if !delta.is_larger_than(limit) {
                return (delta, false);
            }
            // Steps follow the causal order, so they need the pruned authors too.
            spans = self.doc.version().since(known).collect();
        }
        if self.is_all_new_to(known) && self.needs_snapshot(form) {
            match form {
                Form::Whole => self.encode_snapshot(),
                Form::Concealed => drop(self.delta_for(known, form, &spans, false)),
            }
        }
        let is_small = self.deltas(form).0.small(&spans).is_some();
        let cached = if is_small { None } else { self.cached_large(known, form) };
        if let Some(delta) = cached.filter(|delta| delta.body.len() <= MAX_CACHED_BYTES) {
            return (delta, true);
        }
        let mut delta = if atomic {
            self.delta_for(known, form, &spans, false)
        } else {
            self.whole_step(known, form, step, &mut spans)
        };
        while delta.is_larger_than(limit) {
            let until = self.doc.step(known, events(&spans).div_ceil(2));
            let Some(fewer) = shorter(&spans, known, &until) else { break };
            spans = fewer;
            delta = self.delta_for(known, form, &spans, false);
        }
        // One event may have been large while those after it are small.
        if delta.body.len() < STEP_BYTES / 4 {
            step.0 = step.0.saturating_mul(2).min(STEP_EVENTS);
        }
        (delta, true)
    }

    /// The compact delta, if a peer at `known` has no edit of the document and can take it in one step. Newer
    /// events must be sent after it.
    pub(crate) fn compact_for(
        &mut self,
        known: &VersionVector,
        form: Form,
        limit: usize,
    ) -> Option<Arc<Delta>> {
        if self.bulk > MAX_CACHED_BYTES || !self.are_edits_new_to(known) {
            return None;
        }
        let (cache, doc, conceal) = self.deltas(form);
        let delta = cache.compact(doc, || conceal.map_or_else(|| doc.to_compact(), Conceal::to_compact))?;
        if delta.is_larger_than(limit.min(MAX_CACHED_BYTES)) {
            return None;
        }
        // The peer would refuse one that unpacks to too much.
        (self.doc.weight(&delta) <= delta.body.len().max(FREE_WEIGHT)).then_some(delta)
    }

    /// Whether a peer has at most the initial content, which an app writes before its first download. If that is most
    /// of the document, the edits alone are the shorter answer.
    fn are_edits_new_to(&self, known: &VersionVector) -> bool {
        let (mut shared, mut all) = (0_u64, 0_u64);
        for (author, last) in self.doc.version().iter() {
            if known.get(author) > 0 && !is_common(author) {
                return false;
            }
            shared = shared.saturating_add(known.get(author).min(last));
            all = all.saturating_add(last);
        }
        shared <= all / 2
    }

    fn is_all_new_to(&self, known: &VersionVector) -> bool {
        self.doc.version().iter().all(|(author, _)| known.get(author) == 0)
    }

    /// The snapshot, if `spans` have most of the many authors that a peer lacks, and the document prefers it.
    fn snapshot_instead_of(
        &mut self,
        known: &VersionVector,
        form: Form,
        spans: &[Span],
    ) -> Option<Arc<Delta>> {
        if spans.len() < MANY_AUTHORS || self.doc.kind() != Kind::DOC {
            return None;
        }
        let all: Vec<Span> = self.doc.version().since(known).collect();
        if spans.len() <= all.len() / 2 {
            return None;
        }
        let delta = self.delta_for(known, form, &all, false);
        self.stands_in_for(&delta, &all).then_some(delta)
    }

    /// Whether the document has given its snapshot, or all that the peer lacks, when asked for fewer events. Steps would
    /// add up to more.
    fn stands_in_for(&self, delta: &Delta, spans: &[Span]) -> bool {
        delta.spans != spans && (self.is_snapshot(delta) || events(&delta.spans) > events(spans))
    }

    /// Reduces `spans`, which are all that the peer lacks, to one step of whole transactions, and returns its
    /// delta.
    fn whole_step(
        &mut self,
        known: &VersionVector,
        form: Form,
        step: &mut StepSize,
        spans: &mut Vec<Span>,
    ) -> Arc<Delta> {
        loop {
            let delta = (events(spans) <= step.0).then(|| self.delta_for(known, form, spans, false));
            if let Some(delta) = &delta
                && (delta.body.len() <= STEP_BYTES || self.stands_in_for(delta, spans))
            {
                return Arc::clone(delta);
            }
            let smaller = step.0.min(events(spans).div_ceil(2));
            let Some(fewer) = shorter(spans, known, &self.doc.whole_step(known, smaller)) else {
                return delta.unwrap_or_else(|| self.delta_for(known, form, spans, false));
            };
            step.0 = smaller.max(1);
            *spans = fewer;
        }
    }

    /// The delta with these spans, or a snapshot, for a peer at `known`, from the cache if possible. A delta
    /// `is_partial` if it may depend on events that the peer gets from elsewhere.
    fn delta_for(
        &mut self,
        known: &VersionVector,
        form: Form,
        spans: &[Span],
        is_partial: bool,
    ) -> Arc<Delta> {
        let small = self.deltas(form).0.small(spans).filter(|_| !self.doc.is_behind(known));
        // A delta that cannot be divided is equally large for all peers that lack it.
        let large = || self.cached_large(known, form).filter(|delta| delta.spans == spans);
        if let Some(delta) = small.or_else(large) {
            return delta;
        }
        let mut until = known.clone();
        for span in spans {
            until.advance(span.replica, span.to);
        }
        let delta = Arc::new(match self.deltas(form) {
            (_, _, Some(doc)) => doc.delta_between(known, &until),
            (_, doc, None) => doc.delta_between(known, &until),
        });
        if self.stands_in_for(&delta, spans) {
            // It replaces the cached snapshot, so it must fit new peers, which lack this peer's own events.
            until.clone_from(self.doc.version());
        }
        self.deltas(form).0.put(delta.clone(), || (!is_partial).then_some(until));
        delta
    }
}

/// The events from `known` to `until`, if there are some and they are fewer than `spans`.
fn shorter(spans: &[Span], known: &VersionVector, until: &VersionVector) -> Option<Vec<Span>> {
    let fewer: Vec<Span> = until.since(known).collect();
    (!fewer.is_empty() && events(&fewer) < events(spans)).then_some(fewer)
}
