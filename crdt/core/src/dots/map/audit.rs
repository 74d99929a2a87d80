//! Lets the test kit check the index of a [`DotMap`] against its entries. A stale index entry causes no wrong
//! result, only a leak, so no other check would notice it.

use alloc::vec::Vec;

use super::{Debug, Dot, DotMap, DotStore, FEW, Index, Span};

impl<K: Ord + Clone + Debug, S: DotStore> DotMap<K, S> {
    /// Whether the index equals one rebuilt from scratch, leaving out the dots for which `is_implicit` holds.
    pub(crate) fn is_indexed(&self, is_implicit: fn(&K, Dot) -> bool) -> bool {
        let Index::Many(replicas) = &self.index else {
            let mut live = 0;
            self.for_each_dot(&mut |_| live += 1);
            return matches!(self.index, Index::Few(dots) if dots == live && dots <= FEW);
        };
        let mut indexed: Vec<(Dot, &K)> = Vec::new();
        for (key, store) in self.iter() {
            store.for_each_dot(&mut |dot| indexed.extend((!is_implicit(key, dot)).then_some((dot, key))));
        }
        indexed.sort_unstable();
        let next = |dot: Dot| Dot::new(dot.replica, dot.seq + 1);
        let runs = || indexed.chunk_by(|(a, here), (b, there)| (next(*a), here) == (*b, there));
        let noted = replicas.iter().flat_map(|(replica, runs)| {
            runs.iter().map(|(first, (last, key))| (Dot::new(*replica, *first), last + 1 - first, key))
        });
        // Search bugs would show at the ends of runs.
        let finds = |dot: Dot| {
            let (mut found, nothing) = (Vec::new(), Span { to: dot.seq - 1, ..dot.into() });
            let here = indexed.binary_search_by_key(&dot, |(dot, _)| *dot).ok().map(|at| indexed[at].1);
            self.index.within([nothing, dot.into()].into_iter(), |key| found.push(key))
                && found == here.as_slice()
        };
        runs().map(|run| (run[0].0, run.len() as u64, run[0].1)).eq(noted)
            && runs().take(4).map(|run| run[run.len() - 1].0).all(|last| finds(last) && finds(next(last)))
            && replicas.iter().all(|(_, runs)| !runs.is_empty())
            && !self.index.is_due()
    }
}
