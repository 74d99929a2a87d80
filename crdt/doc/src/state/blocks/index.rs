//! [`Index`]: finds the ranges of keys that hold the effects of some events.

use crdt_core::util::sort::LeanSort;
use crdt_core::{Dot, Span};

use crate::state::dot_column::DotColumn;

/// Stands for no range, after the last event of a replica.
const NONE: u32 = u32::MAX;

/// Lists the events in the range at a position.
pub(in crate::state) type SpansOf<'a> = &'a dyn Fn(usize, &mut dyn FnMut(Span));

/// Records each event from which a replica's effects are in another range. A list that was appended to therefore
/// needs one entry for each range.
#[derive(Clone, Debug)]
pub(super) struct Index<K> {
    /// The least key of each range; `None` for the first.
    starts: Vec<Option<K>>,
    events: DotColumn,
    /// For each of `events`, the number of its range.
    ranges: Vec<u32>,
}

impl<K> Index<K> {
    pub(super) fn new(starts: Vec<Option<K>>, spans_of: SpansOf<'_>) -> Self {
        let mut spans = Vec::new();
        for range in 0..starts.len() {
            spans_of(range, &mut |span| spans.push((span, range as u32)));
        }
        spans.lean_sort();
        let mut index = Index { starts, events: DotColumn::default(), ranges: Vec::new() };
        for of_replica in spans.chunk_by(|a, b| a.0.replica == b.0.replica) {
            for in_range in of_replica.chunk_by(|a, b| a.1 == b.1) {
                let (span, range) = in_range[0];
                index.push(Dot::new(span.replica, span.after + 1), range);
            }
            let (last, _) = of_replica[of_replica.len() - 1];
            index.push(Dot::new(last.replica, last.to + 1), NONE);
        }
        index.events.shrink_to_fit();
        index.ranges.shrink_to_fit();
        index
    }

    fn push(&mut self, first: Dot, range: u32) {
        self.events.push(first);
        self.ranges.push(range);
    }

    /// The least key of each range that may have some of these events, and that of the next range.
    pub(super) fn ranges_of(&self, span: Span) -> impl Iterator<Item = (Option<&K>, Option<&K>)> {
        // The entry before the span covers its first event, unless that has an entry of its own.
        let start = self.events.rank(Dot::new(span.replica, span.after.saturating_add(2))).saturating_sub(1);
        let ranges = self.ranges.get(start..self.events.within(span).end).unwrap_or_default();
        let start_of = |range: u32| self.starts.get(range as usize).and_then(Option::as_ref);
        ranges
            .iter()
            .filter(|range| **range != NONE)
            .map(move |range| (start_of(*range), start_of(range + 1)))
    }
}
