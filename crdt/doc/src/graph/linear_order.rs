//! [`LinearOrder`]: all events of a document in one causal order, in which files store text operations.

use std::sync::OnceLock;

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, ReplicaId, Span};

const FEW_TURNS: usize = 8;

/// A run of one replica's events, preceded by the number of events before it in the order.
pub(crate) type Turn = (u64, Span);

/// Events in an order in which each comes after those it builds on, with lookups by position and by replica: so a
/// text in a document with many others costs only its own events.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinearOrder {
    all: Vec<Turn>,
    /// The turns of each replica, as indices into `all`. Only encoding needs them.
    of: OnceLock<SortedMap<ReplicaId, Vec<u32>>>,
}

impl LinearOrder {
    /// The spans of each replica ascend.
    pub(crate) fn new(order: Vec<Span>) -> LinearOrder {
        let mut before = 0;
        let turn = |span: Span| {
            before += span.len();
            (before - span.len(), span)
        };
        LinearOrder { all: order.into_iter().map(turn).collect(), of: OnceLock::new() }
    }

    fn by_replica(&self) -> &SortedMap<ReplicaId, Vec<u32>> {
        self.of.get_or_init(|| {
            let mut of: SortedMap<ReplicaId, Vec<u32>> = SortedMap::new();
            for (n, (_, span)) in (0..).zip(&self.all) {
                of.entry(span.replica).or_default().push(n);
            }
            of
        })
    }

    /// The event at a position, and how many events of its turn are left from there on.
    pub(crate) fn event(&self, before: u64) -> Option<(Dot, u64)> {
        let next = self.all.partition_point(|(first, _)| *first <= before);
        let (first, span) = self.all.get(next.checked_sub(1)?)?;
        let done = before - first;
        (done < span.len()).then(|| (Dot::new(span.replica, span.after + 1 + done), span.len() - done))
    }

    /// Like [`with`](Self::with), but may return other turns too. That saves looking at each event if there are few.
    pub(crate) fn around(&self, events: impl Iterator<Item = Span>) -> Vec<Turn> {
        if self.all.len() <= FEW_TURNS { self.all.clone() } else { self.with(events) }
    }

    /// The turns in which some of these events are, in order.
    pub(crate) fn with(&self, events: impl Iterator<Item = Span>) -> Vec<Turn> {
        let mut found: Vec<u32> = Vec::new();
        for span in events {
            let of = self.by_replica().get(&span.replica).map_or(&[][..], Vec::as_slice);
            let turn = |n: &u32| &self.all[*n as usize].1;
            let from = of.partition_point(|n| turn(n).to <= span.after);
            found.extend(of[from..].iter().take_while(|n| turn(n).after < span.to));
        }
        found.lean_sort_unstable();
        found.dedup();
        found.into_iter().map(|n| self.all[n as usize]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_found_by_position_and_by_replica() {
        let [a, b] = [1, 2].map(ReplicaId::from_u128);
        let span = |replica, after, to| Span { replica, after, to };
        let order = vec![span(a, 0, 3), span(b, 0, 2), span(a, 3, 6), span(b, 2, 9)];
        let linear_order = LinearOrder::new(order.clone());
        let events: Vec<Dot> = (0..).map_while(|n| Some(linear_order.event(n)?.0)).collect();
        assert!(events.into_iter().eq(order.iter().copied().flat_map(Span::dots)));
        assert_eq!(linear_order.event(6), Some((Dot::new(a, 5), 2)));
        let with = |events: &[Span]| linear_order.with(events.iter().copied());
        assert_eq!(with(&[span(a, 0, 3)]), [(0, order[0])]);
        assert_eq!(
            with(&[span(b, 4, 5), span(a, 2, 4), span(a, 4, 5)]),
            [(0, order[0]), (5, order[2]), (8, order[3])]
        );
    }
}
