//! [`RunIndex`]: finds the runs of a delta's events in which one of its texts was edited.

use std::borrow::Cow;

use crdt_core::internal::sort::LeanSort;
use crdt_core::{Dot, Span};

use crate::text::{Op, small};

/// With at most this many runs or texts, each text simply passes all runs.
const FEW: usize = small(8, 1);

/// The new events of a delta, as runs in causal order. Without this index, a delta with many runs and many texts
/// would take time for each combination of the two.
#[derive(Debug)]
pub(super) struct RunIndex<'a> {
    ordered: &'a [Span],
    /// The last event of each run with its position in `ordered`, sorted. Empty if there are [`FEW`].
    ends: Vec<(Dot, usize)>,
}

impl<'a> RunIndex<'a> {
    /// Indexes the runs of a delta that edits this many texts.
    #[inline]
    pub(super) fn new(ordered: &'a [Span], texts: usize) -> Self {
        let mut ends = Vec::new();
        if texts.min(ordered.len()) > FEW {
            ends.extend(ordered.iter().map(|run| Dot::new(run.replica, run.to)).zip(0..));
            ends.lean_sort_unstable();
        }
        RunIndex { ordered, ends }
    }

    /// In causal order, all runs that contain some of `ops`, and possibly others.
    #[inline]
    pub(super) fn of(&self, ops: &[(Dot, Op<'_>)]) -> Cow<'a, [Span]> {
        if self.ends.is_empty() { Cow::Borrowed(self.ordered) } else { Cow::Owned(self.search(ops)) }
    }

    fn search(&self, ops: &[(Dot, Op<'_>)]) -> Vec<Span> {
        let mut found: Vec<usize> = Vec::new();
        for (at, op) in ops {
            if found.last().is_some_and(|run| self.ordered[*run].includes(&op.events(*at))) {
                continue;
            }
            let overlaps = |run: &usize| {
                let run = self.ordered[*run];
                run.replica == at.replica && run.after < op.events(*at).to
            };
            let from = self.ends.partition_point(|(end, _)| end < at);
            found.extend(self.ends[from..].iter().map(|(_, run)| *run).take_while(overlaps));
        }
        found.lean_sort_unstable();
        found.dedup();
        found.into_iter().map(|run| self.ordered[run]).collect()
    }
}
