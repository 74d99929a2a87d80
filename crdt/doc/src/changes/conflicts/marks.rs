//! Finds the ranges in which concurrent marks of one key give the same characters different values.

use std::ops::Range;

use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, ReplicaId};

use crate::changes::change::{Candidate, Conflict, MarkedRange, Rule};
use crate::graph::EventGraph;
use crate::state::marks::index::{Index, Placed, Rank};
use crate::state::marks::sweep::Sweep;
use crate::text::Text;

/// The number of authors whose marks of one key are compared at one place; marks with lower priority are left out.
const MAX_AUTHORS: usize = 16;

/// One place with the marks that met there, the winner first.
struct Overlap<'a> {
    key: &'a str,
    range: Range<usize>,
    marks: Vec<Placed<'a>>,
}

/// The conflicts in a range of the text at `pointer`.
pub(super) fn conflicts(
    pointer: &str,
    (text, index): (&Text, &Index),
    graph: &EventGraph,
    range: Range<usize>,
) -> Vec<(Conflict, SortedSet<Dot>)> {
    let (from, to) = (Rank::before(range.start), Rank::behind(range.end));
    let mut sweep = Sweep::new(index.between(from, to, text), range);
    let mut seen = SortedMap::new();
    let mut found: Vec<Overlap<'_>> = Vec::new();
    let mut last_of_key: SortedMap<&str, usize> = SortedMap::new();
    while !sweep.is_done() {
        let from = sweep.at();
        let here: Vec<(&str, Vec<Placed<'_>>)> =
            sweep.marks().map(|(key, marks)| (key, contenders(marks, graph, &mut seen))).collect();
        sweep.step();
        for (key, marks) in here.into_iter().filter(|(_, marks)| marks.len() > 1) {
            let goes_on = |met: &&mut Overlap<'_>| {
                met.range.end == from
                    && met.marks.iter().map(|placed| placed.dot).eq(marks.iter().map(|placed| placed.dot))
            };
            match last_of_key.get(key).and_then(|last| found.get_mut(*last)).filter(goes_on) {
                Some(met) => met.range.end = sweep.at(),
                None => {
                    last_of_key.insert(key, found.len());
                    found.push(Overlap { key, range: from..sweep.at(), marks });
                }
            }
        }
    }
    found.into_iter().filter_map(|met| met.into_conflict(pointer)).collect()
}

/// The marks of one key that no author of another of them had seen, without those that agree with the winner.
fn contenders<'a>(
    marks: impl Iterator<Item = Placed<'a>>,
    graph: &EventGraph,
    seen: &mut SortedMap<(Dot, Dot), bool>,
) -> Vec<Placed<'a>> {
    // Each mark of an author has seen that author's earlier ones.
    let (mut authors, mut last): (SortedSet<ReplicaId>, Vec<Placed<'a>>) = Default::default();
    last.extend(marks.filter(|placed| authors.insert(placed.dot.replica)).take(MAX_AUTHORS));
    let mut saw = |a: Dot, b: Dot| *seen.entry((a, b)).or_insert_with(|| graph.saw(a, b));
    let Some(winner) = last.first().copied() else { return last };
    let mut out = vec![winner];
    for (i, placed) in last.iter().enumerate().skip(1) {
        // Only a mark with higher priority can have seen it: stamps grow with what was seen.
        let old = last.iter().take(i).any(|later| saw(later.dot, placed.dot));
        if !old && placed.mark.value != winner.mark.value {
            out.push(*placed);
        }
    }
    out
}

impl Overlap<'_> {
    fn into_conflict(self, path: &str) -> Option<(Conflict, SortedSet<Dot>)> {
        let dots = self.marks.iter().map(|placed| placed.dot).collect();
        let mut all = self.marks.iter().map(|placed| Candidate {
            value: placed.mark.value.clone(),
            author: placed.dot.replica,
            stamp: Some(placed.mark.stamp),
        });
        let winner = all.next()?;
        let mark = Some(MarkedRange { key: self.key.to_owned(), range: self.range });
        let conflict = Conflict {
            path: path.to_owned(),
            mark,
            item: None,
            trashed: None,
            rule: Rule::Later,
            winner,
            losers: all.collect(),
        };
        Some((conflict, dots))
    }
}
