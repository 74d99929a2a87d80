//! Replicates a history: a delta carries the steps of its events, and the receiver adds them to its own.
//!
//! The document itself is always updated from the ordinary part of the delta, never from the steps. Their content
//! is validated when they are replayed, like any delta, so forged steps can affect only what the past looks like.
//! Steps travel only with events that the receiver lacks, which keeps a trimmed history from coming back.

use std::borrow::Cow;

use crdt_core::codec::DecodeError;
use crdt_core::{Delta, ReplicaId, Span, VersionVector};

use super::History;
use crate::changes::observers::Observers;
use crate::encoding::delta::Source;
use crate::encoding::dependencies::dependencies;
use crate::encoding::history::{Step, Steps, attach, has_history, split};
use crate::encoding::snapshot::is_snapshot;
use crate::merge::apply_stored;
use crate::merge::diff::Diff;
use crate::state::State;

/// The size of the largest step that is sent whole to a replica that has a part of it, in bytes.
const MAX_RESENT: usize = 1 << 20;

impl History {
    /// Adds the history of its events to a delta for a replica at `since`.
    pub(crate) fn attach_to(&self, delta: Delta, since: &VersionVector) -> Delta {
        // A snapshot suits every replica, so a node may cache it and send it to one that has nothing.
        let nothing = VersionVector::new();
        let since = if is_snapshot(&delta) { &nothing } else { since };
        let steps = self.steps_ending_in(&delta.spans).filter(|step| step.is_within(since, &delta.spans));
        attach(&delta, steps.filter_map(|step| step.after(since)))
    }
}

/// A delta that is about to be applied, divided into its events and its steps.
#[derive(Debug)]
pub(crate) struct Incoming<'a> {
    events: Cow<'a, Delta>,
    steps: Steps<'a>,
    /// Whether the whole delta is from before the history began.
    is_start: bool,
    has_history: bool,
    /// The version of the receiver before the delta.
    before: VersionVector,
}

impl<'a> Incoming<'a> {
    /// Divides a delta for a replica at `version`.
    pub(crate) fn new(
        delta: &'a Delta,
        source: Source,
        version: &VersionVector,
    ) -> Result<Self, DecodeError> {
        let (events, section) = split(delta)?;
        let steps =
            if events.is_known_to(version) { Steps::default() } else { section.steps(delta, source)? };
        Ok(Incoming {
            events,
            steps,
            is_start: section.is_start(),
            has_history: has_history(delta),
            before: version.clone(),
        })
    }

    /// The delta without its history.
    pub(crate) fn events(&self) -> &Delta {
        &self.events
    }

    /// Whether the receiver has all that the events depend on.
    pub(crate) fn is_ready(&self) -> bool {
        self.before.covers(&dependencies(&self.events))
    }

    /// Adds the steps to the history of a state that has applied the events.
    pub(crate) fn add_to(self, history: &mut History, state: &State) {
        self.steps.for_each(|step| {
            if step.delta.is_known_to(state.version()) {
                history.add(step);
            }
        });
        // If the steps leave out any of the new events, all of those together are one step.
        let new: Vec<Span> = state.version().since(&self.before).collect();
        if !history.covers(&new) {
            let is_usable = new == self.events.spans || state.is_behind(&self.before);
            let delta = if is_usable {
                self.events.into_owned()
            } else {
                Diff::new(state, &self.before).events_until(state.version())
            };
            history.add(&Step { delta, is_start: self.is_start });
        }
        if self.has_history {
            history.mark_announced();
        }
    }
}

/// The part of a delta that `choose` takes from its events, for a replica at `version`. The part carries the steps
/// that lie within it.
pub(crate) fn part_with_steps(
    delta: &Delta,
    version: &VersionVector,
    choose: impl FnOnce(&Delta) -> Option<Delta>,
) -> Option<Delta> {
    let (events, section) = split(delta).ok()?;
    let part = choose(&events)?;
    if !has_history(delta) {
        return Some(part);
    }
    let mut within = Vec::new();
    section.steps(delta, Source::Peer).ok()?.for_each(|step| {
        if step.is_within(version, &part.spans) {
            within.push(step.clone());
        }
    });
    Some(attach(&part, within.into_iter()))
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
        let mut state = State::new(ReplicaId::MIN);
        if apply_stored(&mut state, &mut Observers::default(), &self.delta).is_ok() {
            let delta = Diff::new(&state, version).until(state.version());
            return state.check().is_ok().then_some(Step { delta, ..self });
        }
        (self.delta.body.len() <= MAX_RESENT).then_some(self)
    }
}
