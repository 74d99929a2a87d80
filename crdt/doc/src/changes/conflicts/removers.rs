//! [`Removers`]: finds the events that removed some dots, without scanning the removal log.

use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, Span, VersionVector};
use smallvec::SmallVec;

/// An index from removed dots to the entries of the removal log that name them. It is only a cache: it is
/// built when an edit first meets a concurrent removal, and catches up whenever that happens again.
#[derive(Clone, Debug, Default)]
pub(super) struct Removers {
    /// The events whose entries are indexed.
    version: VersionVector,
    /// Disjoint runs of dots, by their last dot.
    runs: SortedMap<Dot, Run>,
}

#[derive(Clone, Debug)]
struct Run {
    /// The sequence number before its first dot.
    after: u64,
    /// The events that removed it. Some of their entries may have left the log since.
    by: SmallVec<Dot, 1>,
}

impl Removers {
    /// Whether the index has all entries of a document at this version.
    pub(super) fn is_current(&self, version: &VersionVector) -> bool {
        self.version == *version
    }

    /// Adds the entries that the log has gained since the last call. `version` is that of its document.
    pub(super) fn update(&mut self, log: &RemovalLog, version: &VersionVector) {
        let new_events: DotRanges = version.since(&self.version).collect();
        for (by, removed) in log.part(&new_events).iter() {
            for span in removed.iter_ranges() {
                self.insert(span, by, log);
            }
        }
        self.version = version.clone();
    }

    /// The events that removed any of these dots.
    pub(super) fn of(&self, dots: &DotRanges) -> SortedSet<Dot> {
        let runs = dots.iter_ranges().flat_map(|span| self.overlapping(span));
        let mut events = SortedSet::new();
        events.extend(runs.flat_map(|(_, run)| run.by.iter().copied()));
        events
    }

    fn overlapping(&self, span: Span) -> impl Iterator<Item = (&Dot, &Run)> {
        let from = self.runs.range(Dot::new(span.replica, span.after + 1)..);
        from.take_while(move |(last, run)| last.replica == span.replica && run.after < span.to)
    }

    fn insert(&mut self, span: Span, by: Dot, log: &RemovalLog) {
        let dot = |seq: u64| Dot::new(span.replica, seq);
        self.split(dot(span.after));
        self.split(dot(span.to));
        // An entry includes those that it replaces, so a key that is often overwritten keeps a single run.
        let inside: Vec<Dot> = self.overlapping(span).map(|(last, _)| *last).collect();
        let mut after = span.after;
        for last in inside {
            let Some(mut run) = self.runs.remove(&last) else { continue };
            run.by.retain(|other| log.of(*other).is_some());
            if !run.by.is_empty() {
                self.add_run(after, dot(run.after), by);
                run.by.push(by);
                self.runs.insert(last, run);
                after = last.seq;
            }
        }
        self.add_run(after, dot(span.to), by);
    }

    /// Adds a run that only one event has removed, unless it is empty.
    fn add_run(&mut self, after: u64, last: Dot, by: Dot) {
        if after < last.seq {
            self.runs.insert(last, Run { after, by: SmallVec::inline([by]) });
        }
    }

    /// Makes `last` the end of its run, if it is in one.
    fn split(&mut self, last: Dot) {
        if let Some((end, run)) = self.runs.first_from_mut(&last)
            && end.replica == last.replica
            && (run.after + 1..end.seq).contains(&last.seq)
        {
            let front = run.clone();
            run.after = last.seq;
            self.runs.insert(last, front);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crdt_core::ReplicaId;

    fn run(after: u64, len: u64) -> DotRanges {
        [Span { replica: ReplicaId::from_u128(1), after, to: after + len }].into_iter().collect()
    }

    proptest! {
        #[test]
        fn it_finds_the_same_events_as_a_scan(
            removals in prop::collection::vec((0..40_u64, 1..6_u64, any::<bool>()), 1..30),
        ) {
            let (mut log, mut version, mut index) = (RemovalLog::default(), VersionVector::new(), Removers::default());
            for (seq, (back, len, updates)) in (50..).zip(removals) {
                let by = Dot::new(ReplicaId::from_u128(1), seq);
                log.record(by, run(seq - 1 - len - back, len));
                version.advance(by.replica, seq);
                if updates {
                    index.update(&log, &version);
                    let dots = run(2 * back, len);
                    let scanned = log.iter().filter(|(_, removed)| removed.intersects(&dots)).map(|(by, _)| by);
                    prop_assert!(index.of(&dots).into_iter().filter(|by| log.of(*by).is_some()).eq(scanned));
                }
            }
        }
    }
}
