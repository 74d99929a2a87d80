//! [`Sweep`]: walks along a text from one mark boundary to the next, and tracks the winning mark of each key.

use std::ops::Range;

use crdt_core::util::sort::LeanSort;
use crdt_core::util::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, Hlc};

use super::index::Placed;
use crate::value::Scalar;

/// Where in a range marks start and end, and what they say there. `O(m log m)` for `m` marks in all, besides what is
/// asked on the way.
#[derive(Clone, Debug)]
pub(crate) struct Sweep<'a> {
    marks: Vec<Placed<'a>>,
    /// Where each mark starts or ends, in order, with the number of the mark.
    edges: Vec<(usize, usize)>,
    /// How many edges have been passed.
    crossed: usize,
    at: usize,
    end: usize,
    /// For each key the marks here, the winner last.
    here: SortedMap<&'a str, SortedSet<(Hlc, Dot, usize)>>,
    shown: SortedMap<&'a str, &'a Scalar>,
}

impl<'a> Sweep<'a> {
    /// Starts at the start of a range, with the marks that cover something in it.
    pub(crate) fn new(marks: impl Iterator<Item = Placed<'a>>, range: Range<usize>) -> Sweep<'a> {
        let marks: Vec<Placed<'a>> = marks.filter(|mark| mark.start.pos < mark.end.pos).collect();
        let ends = marks.iter().enumerate().flat_map(|(i, mark)| [(mark.start.pos, i), (mark.end.pos, i)]);
        let mut edges: Vec<(usize, usize)> = ends.collect();
        edges.lean_sort_unstable();
        let mut sweep = Sweep {
            marks,
            edges,
            crossed: 0,
            at: range.start,
            end: range.end,
            here: SortedMap::new(),
            shown: SortedMap::new(),
        };
        sweep.cross();
        sweep
    }

    /// The current position.
    pub(crate) fn at(&self) -> usize {
        self.at
    }

    pub(crate) fn is_done(&self) -> bool {
        self.at >= self.end
    }

    /// The attributes of the next characters.
    pub(crate) fn shown(&self) -> &SortedMap<&'a str, &'a Scalar> {
        &self.shown
    }

    /// The keys of the marks here, with their marks, the winner first.
    pub(crate) fn marks(
        &self,
    ) -> impl Iterator<Item = (&'a str, impl Iterator<Item = Placed<'a>> + '_)> + '_ {
        self.here.iter().map(|(key, all)| (*key, all.iter().rev().map(|(_, _, mark)| self.marks[*mark])))
    }

    /// Moves to where the next mark starts or ends; returns whether the attributes change there.
    pub(crate) fn step(&mut self) -> bool {
        self.at = self.edges.get(self.crossed).map_or(self.end, |(pos, _)| (*pos).min(self.end));
        !self.is_done() && self.cross()
    }

    /// Applies what starts and ends here; returns whether the attributes change.
    fn cross(&mut self) -> bool {
        let mut keys: SortedSet<&'a str> = SortedSet::new();
        while let Some((pos, i)) = self.edges.get(self.crossed).copied().filter(|(pos, _)| *pos <= self.at) {
            self.crossed += 1;
            let Placed { dot, mark, start, .. } = self.marks[i];
            let all = self.here.entry(&mark.key).or_default();
            let entry = (mark.stamp, dot, i);
            if pos == start.pos {
                all.insert(entry)
            } else {
                all.remove(&entry)
            };
            keys.insert(&mark.key);
        }
        let mut changed = false;
        for key in keys {
            let winner = self.here.get(key).and_then(|all| all.last());
            let value = winner.and_then(|(_, _, mark)| self.marks[*mark].mark.shown());
            let before = match value {
                Some(value) => self.shown.insert(key, value),
                None => self.shown.remove(key),
            };
            changed |= before != value;
            if winner.is_none() {
                self.here.remove(key);
            }
        }
        changed
    }
}

/// The parts of a range in which a key has a value, sorted; adjoining parts with equal values are merged.
pub(crate) fn runs<'a>(
    marks: impl Iterator<Item = Placed<'a>>,
    range: Range<usize>,
    key: &str,
) -> Vec<(Range<usize>, &'a Scalar)> {
    let mut runs: Vec<(Range<usize>, &Scalar)> = Vec::new();
    let mut sweep = Sweep::new(marks.filter(|placed| placed.mark.key == key), range);
    while !sweep.is_done() {
        let (from, value) = (sweep.at(), sweep.shown().get(key).copied());
        while !sweep.step() && !sweep.is_done() {}
        runs.extend(value.map(|value| (from..sweep.at(), value)));
    }
    runs
}
