//! Single queries about what the author of an event had seen. [`Ancestry`](super::Ancestry) answers many in a
//! row.

use std::collections::VecDeque;

use crdt_core::context::DotRanges;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use super::EventGraph;

/// The ancestors of an event that a search has found so far.
struct Past<'a> {
    /// The newest landmark among them, or else the horizon. The search does not go below it.
    base: &'a VersionVector,
    /// The latest event of each replica that the search has reached.
    reached: VersionVector,
}

impl Past<'_> {
    fn contains(&self, event: Dot) -> bool {
        self.reached.contains(event) || self.base.contains(event)
    }
}

impl EventGraph {
    /// Whether `other` happened before `event`. An event below the horizon counts as seen by all others.
    pub(crate) fn saw(&self, event: Dot, other: Dot) -> bool {
        event != other
            && (self.forgotten().contains(other) || self.past(event, Some(&[other])).contains(other))
    }

    /// Whether one of these events of other replicas directly precedes an event.
    pub(crate) fn follows_one_of(&self, event: Dot, events: &DotRanges) -> bool {
        let parents = self.all_parents().0.get(&event);
        parents.is_some_and(|parents| parents.iter().any(|parent| events.contains(*parent)))
    }

    /// The events of other replicas that directly follow one of `replica`. Costs a pass over the graph.
    pub(crate) fn successors(&self, replica: ReplicaId) -> impl Iterator<Item = Dot> + '_ {
        let follows = move |parents: &[Dot]| parents.iter().any(|parent| parent.replica == replica);
        self.all_parents().0.iter().filter(move |(_, parents)| follows(parents)).map(|(event, _)| *event)
    }

    /// Whether any other event directly follows one of these. Costs a pass over the graph.
    pub(crate) fn has_successor_outside(&self, events: &DotRanges) -> bool {
        let is_continued = |span: Span| span.to < self.version.get(span.replica);
        let mut others = self.all_parents().0.iter().filter(|(event, _)| !events.contains(**event));
        events.iter_ranges().any(is_continued)
            || others.any(|(_, parents)| parents.iter().any(|parent| events.contains(*parent)))
    }

    /// The events here that the author of an event had not seen; `None` if it is forgotten.
    pub(crate) fn unseen_by(&self, event: Dot) -> Option<Vec<Span>> {
        if self.forgotten().contains(event) {
            return None;
        }
        let Past { base, reached } = self.past(event, None);
        let seen = reached.merged(base).merged(self.forgotten());
        Some(self.version.since(&seen).collect())
    }

    /// Keeps the items whose events the author of `event` had not seen. Unlike [`unseen_by`](Self::unseen_by), this
    /// searches no further back than to the oldest of them. Returns `None` if `event` is forgotten.
    pub(crate) fn retain_unseen<T>(&self, event: Dot, items: &mut Vec<(Dot, T)>) -> Option<()> {
        if self.forgotten().contains(event) {
            return None;
        }
        items.retain(|(other, _)| !self.forgotten().contains(*other));
        let wanted: Vec<Dot> = items.iter().map(|(other, _)| *other).collect();
        let past = self.past(event, Some(&wanted));
        items.retain(|(other, _)| !past.contains(*other));
        Some(())
    }

    /// The version that consists of these events and all that they depend on.
    pub(crate) fn with_ancestors(&self, heads: &VersionVector) -> VersionVector {
        let pasts = heads.iter().map(|(replica, seq)| self.past(Dot::new(replica, seq), None));
        pasts.fold(VersionVector::new(), |all, past| all.merged(past.base).merged(&past.reached))
    }

    /// Searches for the ancestors of `event`, nearest first, until all are found or all of `wanted` are.
    fn past(&self, event: Dot, mut wanted: Option<&[Dot]>) -> Past<'_> {
        let mut past = Past { base: self.forgotten(), reached: VersionVector::new() };
        past.reached.advance(event.replica, event.seq);
        // The events whose parents are still to be followed.
        let mut open = VecDeque::from([Span { replica: event.replica, after: 0, to: event.seq }]);
        while let Some(span) = open.pop_front() {
            if let Some(landmark) =
                self.landmarks.newest_within(past.base.total(), |head| past.contains(head))
            {
                past.base = landmark;
            }
            if let Some(wanted) = &mut wanted {
                let Some(missing) = wanted.iter().position(|other| !past.contains(*other)) else { break };
                *wanted = &wanted[missing..];
            }
            let after = span.after.max(past.base.get(span.replica));
            if after >= span.to {
                continue;
            }
            let events = Dot::new(span.replica, after + 1)..=Dot::new(span.replica, span.to);
            let Some((last, parents)) = self.all_parents().0.range(events).next_back() else { continue };
            for parent in parents {
                let after = past.reached.get(parent.replica);
                if past.reached.advance(parent.replica, parent.seq) {
                    open.push_back(Span { replica: parent.replica, after, to: parent.seq });
                }
            }
            open.push_back(Span { to: last.seq - 1, ..span });
        }
        past
    }
}
