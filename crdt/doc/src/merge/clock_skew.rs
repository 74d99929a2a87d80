//! Handles clock skew: [`apply_until`](crdt_core::Replicated::apply_until) rejects events whose timestamps are
//! too far in the future, and [`part_until`](crdt_core::Replicated::part_until) extracts the rest of their delta.

use crdt_core::context::DotRanges;
use std::collections::BTreeMap;

use crdt_core::internal::sorted::SortedSet;
use crdt_core::{ApplyError, Delta, Dot, Hlc, ReplicaId, Span};

use super::diff::Diff;
use crate::state::State;
use crate::state::nodes::NodeRef;

/// An overwrite is stamped at least one tick after the value that it replaces, so a delta may run ahead of the
/// document by one tick for each of its events. This caps that allowance, because a delta can claim any number of
/// events.
const MAX_TICKS: u64 = 1 << 16;

/// An edit that has to sort after one from the future is stamped up to [`Hlc::MAX_STEP`] after it, so a delta
/// may run ahead of the document by that much for each of its events. This caps the number of such steps,
/// because a delta can claim any number of events.
const MAX_STEPS: u64 = 16;

/// How often the acceptable part of a delta is shrunk in search of a consistent state before giving up.
const MAX_ROUNDS: usize = 64;

/// The latest timestamp that a state accepts.
#[derive(Debug)]
pub(crate) struct ClockLimit<'a> {
    state: &'a State,
    latest_ms: u64,
}

impl<'a> ClockLimit<'a> {
    pub(crate) fn new(state: &'a State, latest_ms: u64) -> Self {
        ClockLimit { state, latest_ms }
    }

    /// Checks that no new event in `children`, the fragment of `delta`, is stamped later than allowed.
    pub(super) fn check(&self, delta: &Delta, children: NodeRef<'_>) -> Result<(), ApplyError> {
        let future = self.future_events(delta.events(), children);
        if future.is_empty() {
            return Ok(());
        }
        let mut stamps: BTreeMap<ReplicaId, Hlc> = BTreeMap::new();
        future.into_iter().for_each(|(dot, stamp)| stamps.entry(dot.replica).or_default().observe(stamp));
        Err(ApplyError::Early(stamps))
    }

    /// The new events in `children` that are stamped later than allowed, for a delta with `events` events.
    fn future_events(&self, events: u64, children: NodeRef<'_>) -> Vec<(Dot, Hlc)> {
        let mut future = Vec::new();
        if self.latest_ms < u64::MAX {
            each_stamp(children, &mut |dot, stamp| {
                if stamp.millis() > self.latest_ms && !self.state.version().contains(dot) {
                    future.push((dot, stamp));
                }
            });
        }
        if !future.is_empty()
            && let Some(here) = self.future_stamp_here()
        {
            remove_successors(&mut future, here, events);
        }
        future
    }

    /// The limit under which a peer takes every edit of `delta` that may follow a timestamp from the future.
    ///
    /// It also lets through a clock that is slightly further ahead than that timestamp. The alternative is worse:
    /// [`remove_successors`] can mistake a successor for such a clock, and it would wait until its time has come.
    pub(crate) fn for_peers(&self, delta: &Delta) -> u64 {
        match self.future_stamp_here() {
            Some(here) => last_successor(here, delta.events()).millis(),
            None => self.latest_ms,
        }
    }

    /// The latest timestamp in the state, if it is beyond the limit.
    fn future_stamp_here(&self) -> Option<Hlc> {
        let mut here = Hlc::ZERO;
        each_stamp(self.state.root(), &mut |_, stamp| here.observe(stamp));
        (here.millis() > self.latest_ms).then_some(here)
    }

    /// Returns the delta without its future events and the events that depend on them. Events are left out in
    /// whole runs, so that no transaction is applied in part. `all` is a copy of the state that has applied the
    /// whole delta.
    pub(crate) fn acceptable_part(&self, delta: &Delta, all: &State) -> Option<Delta> {
        let here = self.state.version();
        if all.is_behind(here) {
            return None;
        }
        let spans: Vec<Span> = all.version().since(here).collect();
        let parents = all.graph().parents_in(&spans);
        let ordered = self.state.graph().order(&spans, &parents).ok()?;
        let future = self.future_events(delta.events(), all.root());
        let mut out: DotRanges = future.into_iter().map(|(dot, _)| Span::from(dot)).collect();
        let diff = Diff::new(all, here);
        for _ in 0..MAX_ROUNDS {
            let until = parents.without(here, &ordered, &out);
            let spans: Vec<Span> = until.since(here).collect();
            let (needed, placeholders) = diff.references(&spans, &until);
            if spans.is_empty() || !placeholders.iter().all(|dot| until.contains(*dot)) {
                return None;
            }
            if needed.is_empty() {
                return Some(diff.events_until(&until));
            }
            // What a left-out event removed must not be shown without that event.
            let wanted: DotRanges = spans.into_iter().collect();
            for by in needed {
                out.extend(&all.removals().of(by)?.meet(&wanted));
            }
        }
        None
    }
}

/// Removes the events of a delta of `events` events whose timestamps are explained by having to sort after `here`, and
/// not by a clock that is even further ahead.
fn remove_successors(future: &mut Vec<(Dot, Hlc)>, here: Hlc, events: u64) {
    let ticks = events.min(MAX_TICKS);
    let last_tick = Hlc::from_bits(here.to_bits().saturating_add(ticks));
    let last_successor = last_successor(here, events);

    // A writer whose clock is far behind `here` takes longer steps, and puts its own time into the low bits. A clock
    // gives the counter 0, which the events of this delta cannot have raised beyond their number. So one higher
    // counter shows that its writer takes such steps, although its other counters may happen to be low.
    let mut stepping_writers = SortedSet::new();
    for (dot, stamp) in future.iter() {
        let clock_reading = Hlc::new(stamp.millis(), 0);
        let counter = stamp.to_bits() - clock_reading.to_bits();
        if counter >= ticks {
            stepping_writers.insert(dot.replica);
        }
    }
    future.retain(|(dot, stamp)| {
        let last = if stepping_writers.contains(&dot.replica) { last_successor } else { last_tick };
        *stamp > last
    });
}

/// The latest timestamp that `events` edits can get by sorting after `here` and each other.
fn last_successor(here: Hlc, events: u64) -> Hlc {
    let lead = events.min(MAX_STEPS) * Hlc::MAX_STEP;
    Hlc::from_bits(here.to_bits().saturating_add(lead))
}

/// Calls `f` with the event and timestamp of each stored write, including those that lost a conflict.
fn each_stamp(children: NodeRef<'_>, f: &mut dyn FnMut(Dot, Hlc)) {
    children.for_each_child(&mut |child| {
        if child.ty().nests() {
            each_stamp(child, f);
        }
        let Some(container) = child.peek_own() else { return };
        container.each_stamp(f);
    });
}
