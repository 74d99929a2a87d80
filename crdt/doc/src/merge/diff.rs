//! Computes the delta between two versions of a document.
//!
//! A document keeps no log of the deltas that it has applied. Each delta is extracted from the current state:
//! the values whose dots lie between the two versions, the matching entries of the removal log, and the matching
//! text operations.

use std::borrow::Cow;
use std::cell::OnceCell;

use crdt_core::context::DotRanges;
use crdt_core::dots::DotStore;
use crdt_core::{Delta, Dot, Replicated, Span, VersionVector};

use crate::Doc;
use crate::encoding::delta::{StateDelta, encode};

impl Doc {
    /// Implements [`Replicated::delta_between`].
    #[doc(hidden)]
    pub fn delta_or_snapshot(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let until = if std::ptr::eq(until, self.version()) || self.version().covers(until) {
            Cow::Borrowed(until)
        } else {
            Cow::Owned(until.meet(self.version()))
        };
        if self.needs_snapshot(since, &until) { self.snapshot() } else { self.encode_delta(since, &until) }
    }

    /// Encodes the events between two versions and their effects, never as a snapshot. `until` must not be ahead
    /// of the document.
    pub(crate) fn encode_delta(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let spans: Vec<Span> = until.since(since).collect();
        let state = self.state_delta(&spans, until, since);
        let texts = self.texts.touched_by(&spans);
        let parents = self.graph.parents_in(&spans);
        encode(spans, &parents, &state, &texts)
    }

    /// Extracts the effects of `spans`, the events between `since` and `until`, on the containers.
    pub(super) fn state_delta(
        &self,
        spans: &[Span],
        until: &VersionVector,
        since: &VersionVector,
    ) -> StateDelta {
        let mut state = StateDelta::default();
        if !self.root.is_bottom() || !self.removals.is_empty() {
            let wanted: DotRanges = spans.iter().copied().collect();
            state.needed = self.later_removals(&wanted, until, since);
            (state.removals, state.fragment) = (self.removals.part(&wanted), self.root.part(&wanted));
        }
        self.add_later_erasures(spans, [since, until], &mut state.needed);
        state
    }

    /// Finds the events after both versions that removed a value written by a `wanted` event. The delta cannot
    /// carry that value any more, so the receiver must wait for these events too.
    fn later_removals(&self, wanted: &DotRanges, until: &VersionVector, since: &VersionVector) -> Vec<Dot> {
        if until == self.version() {
            return Vec::new(); // the usual case: there are no later events
        }
        let later: DotRanges = self.version().since(&until.clone().merged(since)).collect();
        // An event that only expired characters is not needed, because their insertions are still sent.
        let typed = OnceCell::new();
        let is_typed = |ended: &DotRanges| {
            ended.meet(wanted).without(typed.get_or_init(|| self.texts.inserted_by(wanted))).is_empty()
        };
        let ends_wanted = |(by, ended): (Dot, &DotRanges)| {
            (ended.intersects(wanted) && !(ended.contains(by) && is_typed(ended))).then_some(by)
        };
        self.removals.part(&later).iter().filter_map(ends_wanted).collect()
    }
}
