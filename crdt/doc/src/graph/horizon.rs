//! [`Horizon`]: the version up to which an event graph has been garbage-collected, and the check that new events depend on all of it.

use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, Span, VersionVector};

use super::Parents;
use crate::graph::derived::Purpose;

/// The garbage-collected version, and its heads.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(crate) struct Horizon {
    cut: VersionVector,
    /// The forgotten events that no other forgotten one builds on; sorted. An event that has seen these has seen all.
    heads: Vec<Dot>,
}

/// The heads of the horizon that events have seen. There is an entry for each event that has seen more of
/// them than the previous event of its replica.
pub(crate) type Sightings = SortedMap<Dot, Vec<Dot>>;

impl Horizon {
    pub(crate) const fn new(cut: VersionVector, heads: Vec<Dot>) -> Horizon {
        Horizon { cut, heads }
    }

    pub(crate) fn cut(&self) -> &VersionVector {
        &self.cut
    }

    pub(crate) fn heads(&self) -> &[Dot] {
        &self.heads
    }

    pub(super) fn is_none(&self) -> bool {
        self.cut.is_empty()
    }

    /// The horizon moved forward to `cut`; `parents` are those of the events after the current one.
    pub(super) fn moved(&self, cut: VersionVector, parents: &Parents) -> Horizon {
        let named = parents.0.iter().filter(|(event, _)| cut.contains(**event)).flat_map(|(_, named)| named);
        let named: SortedSet<Dot> = named.copied().collect();
        let last = cut.iter().map(|(replica, seq)| Dot::new(replica, seq));
        let is_head = |dot: &Dot| {
            let new = self.cut.get(dot.replica) < dot.seq;
            (new || self.heads.binary_search(dot).is_ok()) && !named.contains(dot)
        };
        let heads = last.filter(is_head).collect();
        Horizon { cut, heads }
    }

    /// The heads that an event has seen.
    fn seen<'a>(&'a self, event: Dot, all: &[&'a Sightings]) -> &'a [Dot] {
        let first = Dot::new(event.replica, self.cut.get(event.replica) + 1);
        if first <= event {
            let entries = all.iter().filter_map(|seen| seen.range(first..=event).next_back());
            if let Some((_, seen)) = entries.max_by_key(|(dot, _)| **dot) {
                return seen;
            }
        }
        let last = Dot::new(event.replica, event.seq.min(first.seq - 1));
        self.heads.binary_search(&last).map_or(&[], |at| &self.heads[at..=at])
    }

    /// Records that an event has seen all heads, unless earlier ones had.
    pub(super) fn sight_all(&self, event: Dot, known: &mut Sightings) {
        if self.seen(event, &[known]).len() < self.heads.len() {
            known.insert(event, self.heads.clone());
        }
    }

    /// Computes the sightings of causally ordered events. With `all`, returns `None` if an event has not seen
    /// every head. Derived events are exempt, because they name only the events that they are derived from. A replica
    /// that has written one without having seen the horizon is recognized by its own events.
    pub(super) fn sight(
        &self,
        ordered: &[Span],
        parents: &Parents,
        known: &Sightings,
        all: bool,
    ) -> Option<Sightings> {
        let mut fresh = Sightings::new();
        for span in ordered {
            let first = Dot::new(span.replica, span.after + 1);
            let before = self.seen(Dot::new(span.replica, span.after), &[known, &fresh]);
            if before.len() == self.heads.len() {
                continue;
            }
            let named = parents.0.get(&first).into_iter().flatten();
            let others = named.flat_map(|parent| self.seen(*parent, &[known, &fresh]));
            let seen: SortedSet<Dot> = before.iter().chain(others).copied().collect();
            if all && seen.len() < self.heads.len() && Purpose::of(span.replica).is_none() {
                return None;
            }
            if seen.len() > before.len() {
                fresh.insert(first, seen.into_iter().collect());
            }
        }
        Some(fresh)
    }
}
