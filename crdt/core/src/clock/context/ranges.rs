//! [`DotRanges`], a set of dots stored as sorted ranges for each replica.

mod by_replica;
mod runs;

use alloc::format;
use alloc::vec::Vec;
use core::fmt;

use smallvec::SmallVec;

use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::id::{Dot, ReplicaId, Span};
use crate::util::sort::LeanSort;
use by_replica::ByReplica;
use runs::Runs;

/// A set of dots, stored for each replica as sorted ranges that neither touch nor overlap.
///
/// ```
/// use crdt::context::DotRanges;
/// use crdt::{Dot, ReplicaId};
/// let a = ReplicaId::from_u128(1);
/// let mut set = DotRanges::new();
/// set.insert(Dot::new(a, 1));
/// set.insert(Dot::new(a, 3));
/// set.insert(Dot::new(a, 2));
/// assert_eq!(set.iter_ranges().count(), 1); // 1..=3
/// ```
#[derive(Clone, Default, PartialEq, Eq)]
pub struct DotRanges {
    /// No replica has an empty list of runs.
    ranges: ByReplica,
}

impl DotRanges {
    /// Creates an empty set.
    #[inline]
    pub const fn new() -> Self {
        DotRanges { ranges: ByReplica::new() }
    }

    /// Returns `true` if the set has no dots.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.ranges.len() == 0
    }

    /// Returns the number of dots in the set.
    pub fn len(&self) -> u64 {
        self.iter_ranges().fold(0, |n, span| n.saturating_add(span.len()))
    }

    /// The number of runs in the set.
    pub(crate) fn run_count(&self) -> usize {
        self.ranges.iter().map(|(_, runs)| runs.len()).sum()
    }

    /// Returns `true` if the set contains `dot`, in `O(log ranges)` time.
    #[inline]
    pub fn contains(&self, dot: Dot) -> bool {
        self.run_from(dot).is_some()
    }

    /// The last number of the run that contains a dot; `None` if it is not in the set.
    #[doc(hidden)]
    #[inline]
    pub fn run_from(&self, dot: Dot) -> Option<u64> {
        let (after, to) = self.ranges.get(dot.replica)?.first_ending_from(dot.seq)?;
        (after < dot.seq).then_some(to)
    }

    /// The dot of a set with exactly one.
    #[doc(hidden)]
    #[inline]
    pub fn only_dot(&self) -> Option<Dot> {
        let span = self.only_span()?;
        (span.after + 1 == span.to).then_some(Dot::new(span.replica, span.to))
    }

    /// The set of the dots in a run.
    #[doc(hidden)]
    #[inline]
    pub fn of(span: Span) -> DotRanges {
        if span.after >= span.to {
            return DotRanges::new();
        }
        DotRanges { ranges: ByReplica::One((span.replica, Runs::One((span.after, span.to)))) }
    }

    /// The run that the set consists of, if it has exactly one.
    #[inline]
    pub(crate) fn only_span(&self) -> Option<Span> {
        let (replica, runs) = match &self.ranges {
            ByReplica::One((replica, runs)) => (*replica, runs),
            ranges if ranges.len() == 1 => ranges.iter().next()?,
            _ => return None,
        };
        let (after, to) = runs.only()?;
        Some(Span { replica, after, to })
    }

    /// Whether the set has a dot of this replica.
    #[inline]
    pub(super) fn has_replica(&self, replica: ReplicaId) -> bool {
        self.ranges.get(replica).is_some()
    }

    /// Adds a dot.
    #[inline]
    pub fn insert(&mut self, dot: Dot) {
        if dot.seq > 0 {
            self.insert_span(Span { replica: dot.replica, after: dot.seq - 1, to: dot.seq });
        }
    }

    /// Adds a run of dots, and merges it with the ranges that it touches.
    ///
    /// This takes `O(log ranges)` time, and shifts at most a few hundred other runs.
    #[inline]
    pub fn insert_span(&mut self, span: Span) {
        if span.after >= span.to {
            return;
        }
        match self.ranges.get_mut(span.replica) {
            Some(runs) => runs.insert((span.after, span.to)),
            None => self.ranges.insert(span.replica, Runs::One((span.after, span.to))),
        }
    }

    /// Adds all dots of another set.
    #[inline]
    pub fn extend(&mut self, other: &DotRanges) {
        if let Some(span) = other.only_span() {
            return self.insert_span(span);
        }
        for (replica, runs) in other.ranges.iter() {
            self.extend_runs(replica, runs);
        }
    }

    /// The union; the content of `more` is not copied.
    #[doc(hidden)]
    pub fn united(self, mut more: DotRanges) -> DotRanges {
        more.extend(&self);
        more
    }

    /// Builds a small set anew, with more spans.
    fn with_all(self, mut spans: Vec<Span>) -> Self {
        if spans.is_empty() {
            return self;
        }
        // At the front, they keep sorted input sorted.
        spans.reserve_exact(self.run_count());
        for (at, span) in self.iter_ranges().enumerate() {
            spans.insert(at, span);
        }
        spans.retain(|span| span.after < span.to);
        spans.lean_sort_unstable();
        spans.dedup_by(|next, kept| {
            let touches = next.replica == kept.replica && next.after <= kept.to;
            if touches {
                kept.to = kept.to.max(next.to);
            }
            touches
        });
        let entry = |own: &[Span]| match own {
            [only] => (only.replica, Runs::One((only.after, only.to))),
            _ => (own[0].replica, Runs::Flat(own.iter().map(|span| (span.after, span.to)).collect())),
        };
        let ranges = match spans.as_slice() {
            all @ [first, ..] if first.replica == all[all.len() - 1].replica => ByReplica::One(entry(all)),
            all => ByReplica::Sorted(all.chunk_by(|a, b| a.replica == b.replica).map(entry).collect()),
        };
        DotRanges { ranges }
    }

    fn extend_runs(&mut self, replica: ReplicaId, runs: &Runs) {
        match self.ranges.get_mut(replica) {
            Some(ours) => ours.extend(runs),
            None => self.ranges.insert(replica, runs.clone()),
        }
    }

    /// Adds those dots of another set that are in `span`.
    #[doc(hidden)]
    pub fn extend_within(&mut self, other: &DotRanges, span: Span) {
        self.extend(&other.parts(span).collect());
    }

    /// The parts of a run that are in the set, in order.
    #[doc(hidden)]
    #[inline]
    pub fn parts(&self, span: Span) -> impl Iterator<Item = Span> + '_ {
        let runs = self.ranges.get(span.replica).map(|runs| runs.ending_from(span.after.saturating_add(1)));
        let runs = runs.unwrap_or_default().take_while(move |(after, _)| *after < span.to);
        runs.map(move |(after, to)| Span { after: after.max(span.after), to: to.min(span.to), ..span })
    }

    /// Returns the dots that are in both sets (the intersection), in `O(ranges · log ranges)` time.
    pub fn meet(&self, other: &DotRanges) -> DotRanges {
        self.iter_ranges().flat_map(|span| other.parts(span)).collect()
    }

    /// The dots that are not in another set.
    #[doc(hidden)]
    pub fn without(&self, other: &DotRanges) -> DotRanges {
        let mut left = DotRanges::new();
        for span in self.iter_ranges() {
            let mut after = span.after;
            for part in other.parts(span) {
                left.insert_span(Span { after, to: part.after, ..span });
                after = part.to;
            }
            left.insert_span(Span { after, ..span });
        }
        left
    }

    /// Iterates over the runs of dots, sorted by replica and sequence number.
    #[inline]
    pub fn iter_ranges(&self) -> impl Iterator<Item = Span> + '_ {
        let mut replicas = self.ranges.iter();
        let mut replica = ReplicaId::MIN;
        let mut runs = runs::Iter::default();
        core::iter::from_fn(move || {
            loop {
                if let Some((after, to)) = runs.next() {
                    return Some(Span { replica, after, to });
                }
                let (next, its_runs) = replicas.next()?;
                replica = next;
                runs = its_runs.iter();
            }
        })
    }

    /// Returns `true` if `version` contains every dot of the set.
    pub fn within(&self, version: &VersionVector) -> bool {
        self.iter_ranges().all(|span| version.get(span.replica) >= span.to)
    }

    /// Returns `true` if the set contains every dot of `span`.
    #[inline]
    pub fn contains_span(&self, span: Span) -> bool {
        span.after >= span.to
            || self.run_from(Dot::new(span.replica, span.after + 1)).is_some_and(|end| end >= span.to)
    }

    /// Returns `true` if the sets have a dot in common, in `O(ranges · log ranges)` time.
    pub fn intersects(&self, other: &DotRanges) -> bool {
        self.iter_ranges().any(|span| other.overlaps(span))
    }

    /// Whether any dot of a span is in the set.
    #[doc(hidden)]
    #[inline]
    pub fn overlaps(&self, span: Span) -> bool {
        let runs = self.ranges.get(span.replica);
        let next = runs.and_then(|runs| runs.first_ending_from(span.after.saturating_add(1)));
        next.is_some_and(|(after, _)| after < span.to)
    }

    /// Moves the runs of a replica that have no gap before them into `version`.
    pub(super) fn settle(&mut self, replica: ReplicaId, version: &mut VersionVector) {
        if self.ranges.get_mut(replica).is_some_and(|runs| settle(replica, runs, version)) {
            self.ranges.remove(replica);
        }
    }

    /// [`settle`](Self::settle) for all replicas.
    pub(super) fn settle_all(&mut self, version: &mut VersionVector) {
        self.ranges.retain(|replica, runs| !settle(replica, runs, version));
    }
}

/// Moves the runs without a gap before them into `version`; returns whether none is left.
fn settle(replica: ReplicaId, runs: &mut Runs, version: &mut VersionVector) -> bool {
    // Runs do not touch, so only the last of those that start in `version` can extend beyond it.
    if let Some((_, to)) = runs.drop_starting_until(version.get(replica)) {
        version.advance(replica, to);
    }
    runs.iter().next().is_none()
}

/// Collects spans in `O(n log n)` time. They may overlap and come in any order.
impl FromIterator<Span> for DotRanges {
    fn from_iter<I: IntoIterator<Item = Span>>(spans: I) -> Self {
        let mut spans = spans.into_iter();
        let Some(first) = spans.next() else { return DotRanges::new() };
        let mut set = DotRanges::of(first);
        // A few spans are inserted as they come. Many are sorted first, which saves a search for each.
        for _ in 0..3 {
            match spans.next() {
                Some(span) => set.insert_span(span),
                None => return set,
            }
        }
        set.with_all(spans.collect())
    }
}

/// Collects dots in `O(n log n)` time. They may repeat and come in any order.
impl FromIterator<Dot> for DotRanges {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Self {
        let run = |dot: Dot| Span { replica: dot.replica, after: dot.seq.saturating_sub(1), to: dot.seq };
        dots.into_iter().map(run).collect()
    }
}

impl fmt::Debug for DotRanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ranges = self.iter_ranges().map(|s| format!("{:?}:{}..={}", s.replica, s.after + 1, s.to));
        f.debug_set().entries(ranges).finish()
    }
}

/// For each replica in order: the number of runs, then for each the gap before it and its length minus one.
/// The compact encoding writes a single dot directly.
impl Encode for DotRanges {
    fn encode(&self, w: &mut Writer) {
        if w.is_compact() {
            if let Some(dot) = self.only_dot() {
                return w.only(dot);
            }
            w.values(self.ranges.len());
        } else {
            w.u64(self.ranges.len() as u64);
        }
        for (replica, ranges) in self.ranges.iter() {
            w.replica(replica);
            w.u64(ranges.len() as u64);
            let mut end = 0;
            for (after, to) in ranges.iter() {
                w.u64(after - end);
                w.u64(to - after - 1);
                end = to;
            }
        }
    }
}

impl Decode for DotRanges {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut set = DotRanges::new();
        let n = if r.is_compact() {
            match r.values()? {
                (_, Some(dot)) => {
                    set.insert(dot);
                    return Ok(set);
                }
                (n, None) => n,
            }
        } else {
            r.count(4)?
        };
        let mut last = None;
        for _ in 0..n {
            let replica = r.replica()?;
            if last.replace(replica).is_some_and(|last| last >= replica) {
                return Err(r.invalid("dot ranges must be sorted by replica"));
            }
            set.ranges.insert(replica, decode_runs(r)?);
        }
        if r.is_compact() && set.only_dot().is_some() {
            return Err(r.invalid("a single dot is encoded as a range"));
        }
        Ok(set)
    }
}

fn decode_runs(r: &mut Reader<'_>) -> Result<Runs, DecodeError> {
    let n = r.count(2)?;
    let mut ranges: SmallVec<(u64, u64), 1> = SmallVec::with_capacity(n);
    for i in 0..n {
        let end = ranges.last().map_or(0, |last| last.1);
        let (gap, less_one) = (r.u64()?, r.u64()?);
        let after = end.checked_add(gap).filter(|_| i == 0 || gap > 0);
        let after = after.ok_or_else(|| r.invalid("dot ranges are adjacent or overflow"))?;
        let to = after.checked_add(less_one).and_then(|n| n.checked_add(1)).filter(|to| *to <= Dot::MAX_SEQ);
        ranges.push((after, to.ok_or_else(|| r.invalid("dot range exceeds the maximum sequence number"))?));
    }
    match *ranges {
        [] => Err(r.invalid("a replica has no dot ranges")),
        [run] => Ok(Runs::One(run)),
        _ => Ok(Runs::Flat(ranges.into_vec())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each run was put before all others, which moved them: this took hours.
    #[test]
    fn many_runs_are_collected_in_any_order() {
        let run = |n: u64| Span { replica: ReplicaId::from_u128(1), after: 3 * n, to: 3 * n + 2 };
        let set: DotRanges = (0..1_000_000).rev().map(run).collect();
        assert!(set.iter_ranges().eq((0..1_000_000).map(run)));
        let between = |n: u64| Span { replica: ReplicaId::from_u128(1), after: 3 * n + 2, to: 3 * n + 3 };
        let mut all: DotRanges = (0..1_000_000).map(between).collect();
        all.extend_within(&set, Span { after: 0, ..run(999_999) });
        assert_eq!(all.iter_ranges().count(), 1);
    }
}
