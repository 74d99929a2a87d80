//! [`DotIndex`]: finds the keys under which a dot may be stored.

use crdt_core::dots::DotStore;
use crdt_core::util::sort::LeanSort;
use crdt_core::util::sorted::SortedMap;
use crdt_core::{Dot, Span};

use crate::state::container::Container;
use crate::state::path::Key;

/// Maps disjoint ranges of events to keys. If a dot in a range is live, it is stored under that key.
///
/// A range may include events that wrote nothing, or whose values were removed. So a list needs only one range
/// in its parent, although every second event writes a placeholder, and a removal needs no update.
#[derive(Clone, Default)]
pub(super) struct DotIndex {
    /// For the first event of each range: the last sequence number, and the key.
    ranges: SortedMap<Dot, (u64, Key)>,
}

impl DotIndex {
    pub(super) fn of(entries: &SortedMap<Key, Container>) -> Self {
        let mut dots: Vec<(Dot, &Key)> = Vec::new();
        for (key, container) in entries.iter() {
            container.for_each_dot(&mut |dot| dots.push((dot, key)));
        }
        dots.lean_sort_by_key(|(dot, _)| *dot);
        dots.dedup_by_key(|(dot, _)| *dot); // only invalid input has duplicates, and it is refused later
        let ranges = dots.chunk_by(|a, b| a.0.replica == b.0.replica && std::ptr::eq(a.1, b.1));
        let ranges = ranges.map(|range| (range[0].0, (range[range.len() - 1].0.seq, range[0].1.clone())));
        DotIndex { ranges: SortedMap::from_sorted(ranges.collect()) }
    }

    pub(super) fn len(&self) -> usize {
        self.ranges.len()
    }

    /// Records that a dot is stored under a key.
    pub(super) fn insert(&mut self, dot: Dot, key: &Key) {
        if let Some((first, (last, other))) = self.ranges.last_mut()
            && *last < dot.seq
            && first.replica.cmp(&dot.replica).is_eq()
            && *other == *key
        {
            *last = dot.seq;
            return;
        }
        let before = self.ranges.onward(&dot).next().map(|(first, _)| *first);
        let before = before.filter(|first| first.replica == dot.replica && first.seq <= dot.seq);
        if let Some((last, other)) = before.and_then(|first| self.ranges.get_mut(&first)) {
            if *other == *key {
                *last = dot.seq.max(*last);
                return;
            }
            if dot.seq <= *last {
                // Split the range. If it starts at `dot`, the insertion below replaces its first part.
                let rest = (dot.seq < *last).then(|| (*last, other.clone()));
                *last = dot.seq - 1;
                if let Some(rest) = rest {
                    self.ranges.insert(Dot::new(dot.replica, dot.seq + 1), rest);
                }
            }
        }
        self.ranges.insert(dot, (dot.seq, key.clone()));
    }

    /// The keys of the ranges that overlap a span, which must not be empty.
    pub(super) fn within(&self, span: Span) -> impl Iterator<Item = &Key> {
        let [start, end] = [span.after + 1, span.to].map(|seq| Dot::new(span.replica, seq));
        let ranges = self.ranges.onward(&start).take_while(move |(first, _)| **first <= end);
        ranges
            .filter(move |(first, (last, _))| first.replica == span.replica && *last > span.after)
            .map(|(_, (_, key))| key)
    }
}
