//! Sorts many dots and detects duplicates, in linear time when their sequence numbers are dense.

use alloc::vec::Vec;

use smallvec::SmallVec;

use crate::clock::context::DotRanges;
use crate::id::Span;
use crate::id::{Dot, ReplicaId};
use crate::util::sort::LeanSort;
use crate::util::sorted::SortedMap;

/// The dots of one edit or of a small set need no allocation.
type Dots<T> = SmallVec<(Dot, T), 8>;

/// Collects dots in any order, each with a payload, and then sorts them.
#[derive(Debug)]
#[doc(hidden)]
pub struct DotSorter<T> {
    dots: Dots<T>,
    /// Whether the dots have arrived in order so far.
    in_order: bool,
}

impl<T: Copy> DotSorter<T> {
    #[doc(hidden)]
    pub const fn new() -> Self {
        DotSorter { dots: Dots::new(), in_order: true }
    }

    #[doc(hidden)]
    #[inline]
    pub fn push(&mut self, dot: Dot, note: T) {
        self.in_order = self.in_order && self.dots.last().is_none_or(|(last, _)| *last < dot);
        self.dots.push((dot, note));
    }

    pub(crate) fn len(&self) -> usize {
        self.dots.len()
    }

    /// Returns the entries sorted by dot, or `None` if a dot occurs twice.
    #[doc(hidden)]
    pub fn sorted(mut self) -> Option<Dots<T>> {
        if self.in_order {
            return Some(self.dots);
        }
        if !self.dots.spilled() {
            self.dots.lean_sort_unstable_by_key(|entry| entry.0);
            return self.dots.windows(2).all(|pair| pair[0].0 != pair[1].0).then_some(self.dots);
        }
        let mut replicas: SortedMap<ReplicaId, Vec<(Dot, T)>> = SortedMap::new();
        for run in self.dots.chunk_by(|a, b| a.0.replica == b.0.replica) {
            replicas.entry(run[0].0.replica).or_default().extend_from_slice(run);
        }
        let mut sorted = Vec::new();
        for (_, dots) in replicas {
            by_number(dots, &mut sorted)?;
        }
        Some(sorted.into())
    }
}

/// Marks a slot whose sequence number has no dot.
const NONE: u32 = u32::MAX;

/// Whether `dots` dots that span `distance` sequence numbers are dense enough to sort with one slot per
/// number. This is the usual case, because most events of a document are live.
fn are_dense(distance: u64, dots: usize) -> bool {
    distance < 4 * dots as u64 && dots < NONE as usize
}

/// Appends the dots of one replica to `sorted`, in order. Returns `None` if a dot occurs twice.
fn by_number<T: Copy>(mut dots: Vec<(Dot, T)>, sorted: &mut Vec<(Dot, T)>) -> Option<()> {
    let numbers = || dots.iter().map(|(dot, _)| dot.seq);
    let (first, last) = (numbers().min()?, numbers().max()?);
    if are_dense(last - first, dots.len()) {
        let mut places = alloc::vec![NONE; (last - first) as usize + 1];
        for (i, (dot, _)) in (0..).zip(&dots) {
            let place = &mut places[(dot.seq - first) as usize];
            if *place != NONE {
                return None;
            }
            *place = i;
        }
        sorted.reserve(dots.len());
        sorted.extend(places.into_iter().filter(|i| *i != NONE).map(|i| dots[i as usize]));
        return Some(());
    }
    dots.lean_sort_unstable_by_key(|entry| entry.0);
    if dots.windows(2).any(|pair| pair[0].0 == pair[1].0) {
        return None;
    }
    sorted.append(&mut dots);
    Some(())
}

impl DotSorter<()> {
    /// Returns the dots as a set, or `None` if one occurs twice.
    #[doc(hidden)]
    pub fn into_ranges(self) -> Option<DotRanges> {
        let sorted = self.sorted()?;
        let runs = sorted.chunk_by(|(a, ()), (b, ())| a.replica == b.replica && a.seq + 1 == b.seq);
        let spans = runs.map(|run| {
            let (first, last) = (run[0].0, run[run.len() - 1].0);
            Span { replica: first.replica, after: first.seq.saturating_sub(1), to: last.seq }
        });
        Some(spans.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_sorter_detects_ordered_input() {
        let dot = |replica, seq| Dot::new(ReplicaId::from_u128(replica), seq);
        let gathered = |dots: &[Dot]| {
            let mut gathered = DotSorter::new();
            dots.iter().for_each(|dot| gathered.push(*dot, ()));
            gathered
        };
        let one = gathered(&[dot(1, 2)]);
        assert!(one.in_order);
        assert!(!one.dots.spilled());
        assert!(gathered(&[dot(1, 2), dot(1, 3), dot(2, 1)]).in_order);
        assert!(!gathered(&[dot(1, 3), dot(1, 2), dot(1, 4)]).in_order);
        assert!(!gathered(&[dot(1, 3), dot(1, 3)]).in_order);
    }

    #[test]
    fn dots_count_as_dense_up_to_the_threshold() {
        assert!(are_dense(11, 3) && !are_dense(12, 3) && !are_dense(13, 3));
        assert!(
            are_dense(0, NONE as usize - 1)
                && !are_dense(0, NONE as usize)
                && !are_dense(0, NONE as usize + 1)
        );
    }

    #[test]
    fn runs_of_dots_are_one_range_each() {
        let mut gathered = DotSorter::new();
        let dots = [(2, 9), (1, 4), (1, 2), (1, 3), (1, 7), (2, 10)].map(|(replica, seq)| {
            let dot = Dot::new(ReplicaId::from_u128(replica), seq);
            gathered.push(dot, ());
            dot
        });
        assert_eq!(gathered.into_ranges(), Some(dots.into_iter().collect()));
    }

    proptest! {
        #[test]
        fn the_sorter_orders_dots_and_rejects_duplicates(dots in prop::collection::vec((0u128..3, prop_oneof![1u64..60, 1..Dot::MAX_SEQ]), 0..40)) {
            let dots = || dots.iter().map(|(replica, seq)| Dot::new(ReplicaId::from_u128(*replica), *seq));
            let mut gathered = DotSorter::new();
            (0u32..).zip(dots()).for_each(|(i, dot)| gathered.push(dot, i));
            let once: SortedMap<Dot, u32> = dots().zip(0..).collect();
            let wanted = (once.len() == dots().count()).then(|| once.into_iter().collect::<Vec<_>>());
            prop_assert_eq!(gathered.sorted().map(Dots::into_vec), wanted);
        }
    }
}
