//! [`Depths`]: for each event, the length of the longest chain of runs that leads to it.
//!
//! Sorting by depth gives a causal order. Later events never change the depth of an earlier one, so a text that is stored
//! in this order keeps its bytes whatever happens to the rest of its document.

use crdt_core::Dot;
use crdt_core::internal::sort::LeanSort;

use super::EventGraph;

/// The first event and the depth of each run, sorted.
#[derive(Debug)]
pub(crate) struct Depths(Vec<(Dot, u64)>);

impl Depths {
    /// Nothing of the graph may have been garbage-collected.
    pub(crate) fn new(graph: &EventGraph) -> Depths {
        let runs = EventGraph::new().order(&graph.remembered(), graph.all_parents()).unwrap_or_default();
        let firsts = runs.iter().map(|run| Dot::new(run.replica, run.after + 1));
        let mut depths = Depths(firsts.clone().map(|first| (first, 0)).collect());
        depths.0.lean_sort_unstable();
        for first in firsts {
            let mut depth = depths.of(Dot { seq: first.seq - 1, ..first });
            for parent in graph.parents(first) {
                depth = depth.max(depths.of(*parent));
            }
            let index = depths.0.partition_point(|(other, _)| *other < first);
            depths.0[index].1 = depth + 1;
        }
        depths
    }

    pub(crate) fn of(&self, event: Dot) -> u64 {
        let begun = &self.0[..self.0.partition_point(|(first, _)| *first <= event)];
        begun.last().filter(|(first, _)| first.replica == event.replica).map_or(0, |(_, depth)| *depth)
    }
}
