//! How much of a large difference goes into the next delta.
//!
//! A receiver applies each delta at once and shows the result, so a step must end between transactions. Where no such
//! place is known, the delta is as large as it has to be, and travels in fragments. Only a delta that the link cannot
//! carry is cut inside a transaction.

use std::sync::Arc;

use crate::clock::id::Span;
use crate::clock::version::VersionVector;
use crate::delta::Delta;
use crate::sync::docs::delta_cache::events;
use crate::sync::docs::slot::Live;
use crate::sync::link::Peered;
use crate::sync::{Document, STEP_BYTES, STEP_EVENTS};

/// A larger difference is sent in steps, if it can be divided, even if it was made already.
const MAX_WHOLE: usize = 16 << 20;

impl<D: Document> Live<D> {
    /// The next delta for a peer that lacks `spans`, which leave out the authors that it pruned unless they are `all`.
    /// Returns whether the delta is a step through all that the peer lacks. The delta exceeds `limit` only if it cannot
    /// be divided.
    pub(super) fn next_delta(
        &mut self,
        peered: &mut Peered,
        mut spans: Vec<Span>,
        all: bool,
        limit: usize,
    ) -> (Arc<Delta>, bool) {
        if !all {
            let delta = self.delta(&peered.known, &spans, true);
            if !delta.is_larger_than(limit) {
                return (delta, false);
            }
            // Steps follow the causal order, so they need the pruned authors too.
            spans = self.doc.version().since(&peered.known).collect();
        }
        if peered.has_nothing_of(self.doc.version()) && self.is_unwritten() {
            self.write();
        }
        let made = self.made.small(&spans).is_none().then(|| self.large(&peered.known)).flatten();
        if let Some(delta) = made.filter(|delta| delta.body.len() <= MAX_WHOLE) {
            return (delta, true);
        }
        let mut delta = match peered.atomic {
            true => self.delta(&peered.known, &spans, false),
            false => self.whole_step(peered, &mut spans),
        };
        while delta.is_larger_than(limit) {
            let until = self.doc.step(&peered.known, events(&spans).div_ceil(2));
            let Some(fewer) = shorter(&spans, &peered.known, &until) else { break };
            spans = fewer;
            delta = self.delta(&peered.known, &spans, false);
        }
        // One event may have been large while those after it are small.
        if delta.body.len() < STEP_BYTES / 4 {
            peered.step = peered.step.saturating_mul(2).min(STEP_EVENTS);
        }
        (delta, true)
    }

    /// Reduces `spans`, which are all that the peer lacks, to one step of whole transactions, and returns its delta.
    fn whole_step(&mut self, peered: &mut Peered, spans: &mut Vec<Span>) -> Arc<Delta> {
        if peered.step == 0 {
            peered.step = STEP_EVENTS;
        }
        loop {
            let delta = (events(spans) <= peered.step).then(|| self.delta(&peered.known, spans, false));
            if let Some(delta) = delta.as_ref().filter(|delta| delta.body.len() <= STEP_BYTES) {
                return Arc::clone(delta);
            }
            let step = peered.step.min(events(spans).div_ceil(2));
            let Some(fewer) = shorter(spans, &peered.known, &self.doc.whole_step(&peered.known, step)) else {
                return delta.unwrap_or_else(|| self.delta(&peered.known, spans, false));
            };
            peered.step = step.max(1);
            *spans = fewer;
        }
    }
}

/// The events from `known` to `until`, if there are some and they are fewer than `spans`.
fn shorter(spans: &[Span], known: &VersionVector, until: &VersionVector) -> Option<Vec<Span>> {
    let fewer: Vec<Span> = until.since(known).collect();
    (!fewer.is_empty() && events(&fewer) < events(spans)).then_some(fewer)
}
