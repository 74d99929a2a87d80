//! [`DotColumn`]: a sorted list of dots that stores each replica id once.

use std::ops::Range;

use crdt_core::{Dot, ReplicaId, Span};

/// Dots in ascending order, which may repeat. Each takes eight bytes.
#[derive(Clone, Debug, Default)]
pub(super) struct DotColumn {
    /// Each replica, with the positions of its dots.
    replicas: Vec<(ReplicaId, Range<usize>)>,
    seqs: Vec<u64>,
}

impl DotColumn {
    /// Appends a dot, which must not be less than the last one.
    pub(super) fn push(&mut self, dot: Dot) {
        let at = self.seqs.len();
        match self.replicas.last_mut() {
            Some((replica, positions)) if *replica == dot.replica => positions.end += 1,
            _ => self.replicas.push((dot.replica, at..at + 1)),
        }
        self.seqs.push(dot.seq);
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.replicas.shrink_to_fit();
        self.seqs.shrink_to_fit();
    }

    pub(super) fn get(&self, at: usize) -> Dot {
        let group = self.replicas.partition_point(|(_, positions)| positions.end <= at);
        Dot::new(self.replicas[group].0, self.seqs[at])
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Dot> {
        self.replicas.iter().flat_map(|(replica, positions)| {
            self.seqs[positions.clone()].iter().map(|seq| Dot::new(*replica, *seq))
        })
    }

    /// The number of dots that are less than `dot`.
    pub(super) fn rank(&self, dot: Dot) -> usize {
        match self.replicas.get(self.replicas.partition_point(|(replica, _)| *replica < dot.replica)) {
            Some((replica, positions)) if *replica == dot.replica => {
                positions.start + self.seqs[positions.clone()].partition_point(|seq| *seq < dot.seq)
            }
            Some((_, positions)) => positions.start,
            None => self.seqs.len(),
        }
    }

    /// The positions of the dots in a span.
    pub(super) fn within(&self, span: Span) -> Range<usize> {
        let after = |seq: u64| self.rank(Dot::new(span.replica, seq.saturating_add(1)));
        after(span.after)..after(span.to)
    }
}
