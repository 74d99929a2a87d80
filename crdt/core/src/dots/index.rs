//! [`Index`] maps each live dot of a `DotMap` to its key, so that a join can find the entries it affects.

use alloc::boxed::Box;
use alloc::vec::Vec;

use smallvec::SmallVec;

use super::DotSorter;
use crate::id::{Dot, ReplicaId, Span};
use crate::util::sort::LeanSort;
use crate::util::sorted::SortedMap;

/// The most dots that are searched without an index.
pub(super) const FEW: usize = 32;

/// Maps each live dot to the key under which it is stored.
///
/// Consecutive dots under one key share an entry, so a bulk write below one key of an outer map adds only
/// one.
#[derive(Clone)]
pub(super) enum Index<K> {
    /// Not built, because the map is a delta, which is joined into a state and never searched.
    Unbuilt,
    /// Only the number of dots, while scanning the map is as fast as an index.
    Few(usize),
    /// For each replica, in order, its runs of dots: the first and last sequence number, and the key.
    #[expect(clippy::box_collection, reason = "most maps are small, and should not need room for an index")]
    Many(Box<Vec<(ReplicaId, Runs<K>)>>),
}

type Runs<K> = SortedMap<u64, (u64, K)>;

/// For a map whose keys are derived from the event that created them: maps a dot to the lowest key that it,
/// or a later event of its replica, can have created. A dot stored under a key that it created needs no index
/// entry.
pub(crate) type ImplicitKey<K> = fn(Dot) -> K;

/// Whether `key` was created by `dot`, so that the dot needs no index entry.
pub(super) fn is_implicit<K: Ord>(implicit_key: Option<ImplicitKey<K>>, key: &K, dot: Dot) -> bool {
    implicit_key.is_some_and(|implicit_key| {
        implicit_key(dot) <= *key && *key < implicit_key(Dot::new(dot.replica, dot.seq + 1))
    })
}

impl<K> Default for Index<K> {
    fn default() -> Self {
        Index::Few(0)
    }
}

impl<K: Ord + Clone> Index<K> {
    /// Builds the index from dots paired with the positions of their keys. `implicit` counts the dots that
    /// need no entry. Returns `None` if a dot is under two keys.
    pub(super) fn of(dots: DotSorter<u32>, implicit: usize, key: impl Fn(u32) -> K) -> Option<Self> {
        let dots = dots.sorted()?;
        if dots.len() + implicit <= FEW {
            return Some(Index::Few(dots.len() + implicit));
        }
        let follows = |a: &(Dot, u32), b: &(Dot, u32)| a.1 == b.1 && a.0.seq + 1 == b.0.seq;
        let run = |run: &[(Dot, u32)]| (run[0].0.seq, (run[run.len() - 1].0.seq, key(run[0].1)));
        let runs = |dots: &[(Dot, u32)]| Runs::from_sorted(dots.chunk_by(follows).map(run).collect());
        let replicas = dots.chunk_by(|a, b| a.0.replica == b.0.replica);
        Some(Index::Many(Box::new(replicas.map(|dots| (dots[0].0.replica, runs(dots))).collect())))
    }

    /// Returns the index for this many dots, if a count is enough.
    pub(super) fn few(dots: usize) -> Option<Self> {
        (dots <= FEW).then_some(Index::Few(dots))
    }

    /// Whether the index must be built before the map changes.
    pub(super) fn is_due(&self) -> bool {
        matches!(self, Index::Few(dots) if *dots > FEW) || matches!(self, Index::Unbuilt)
    }

    /// Whether the index has entries, rather than just a count.
    pub(super) fn is_built(&self) -> bool {
        matches!(self, Index::Many(_))
    }

    /// Records the dots that were added and removed under one key.
    pub(super) fn note(&mut self, key: K, added: &[Dot], removed: &[Dot]) {
        match self {
            Index::Unbuilt => {}
            Index::Few(dots) => *dots = (*dots + added.len()).saturating_sub(removed.len()),
            Index::Many(all) => {
                match added {
                    [] => {}
                    [dot] => insert(all, dot.replica, dot.seq, dot.seq, key),
                    dots => {
                        let mut dots: SmallVec<Dot, 4> = dots.into();
                        dots.lean_sort_unstable();
                        for run in dots.chunk_by(|a, b| a.replica == b.replica && a.seq + 1 == b.seq) {
                            insert(all, run[0].replica, run[0].seq, run[run.len() - 1].seq, key.clone());
                        }
                    }
                }
                removed.iter().for_each(|dot| remove(all, *dot));
            }
        }
    }

    /// Records added dots with their keys, in any order. This is faster than adding them one by one.
    pub(super) fn extend(&mut self, mut added: Vec<(Dot, K)>) {
        match self {
            Index::Unbuilt => {}
            Index::Few(dots) => *dots += added.len(),
            Index::Many(all) => {
                added.lean_sort_unstable_by_key(|entry| entry.0);
                for (dot, key) in added {
                    insert(all, dot.replica, dot.seq, dot.seq, key);
                }
            }
        }
    }

    /// Removes a dot.
    pub(super) fn remove(&mut self, dot: Dot) {
        match self {
            Index::Unbuilt => {}
            Index::Few(dots) => *dots = dots.saturating_sub(1),
            Index::Many(all) => remove(all, dot),
        }
    }

    /// Whether the index is built, and all its dots of the span's replica come before the span.
    pub(super) fn ends_before(&self, span: Span) -> bool {
        let Index::Many(all) = self else { return false };
        let Ok(i) = all.binary_search_by_key(&span.replica, |entry| entry.0) else { return true };
        all[i].1.last_key_value().is_none_or(|(_, (last, _))| *last <= span.after)
    }

    /// Calls `f` with the key of each dot in `spans`, possibly more than once. Returns `false` if the index
    /// is not built. The cost is proportional to the spans and the results.
    pub(super) fn within<'a>(&'a self, spans: impl Iterator<Item = Span>, mut f: impl FnMut(&'a K)) -> bool {
        let Index::Many(all) = self else { return false };
        for span in spans.filter(|span| span.after < span.to) {
            let Ok(i) = all.binary_search_by_key(&span.replica, |entry| entry.0) else { continue };
            let first = span.after + 1;
            let runs = all[i].1.onward(&first).take_while(|(first, _)| **first <= span.to);
            runs.filter(|(_, (last, _))| *last > span.after).for_each(|(_, (_, key))| f(key));
        }
        true
    }
}

fn insert<K: Ord + Clone>(
    all: &mut Vec<(ReplicaId, Runs<K>)>,
    replica: ReplicaId,
    mut first: u64,
    mut last: u64,
    key: K,
) {
    let i = match all.binary_search_by_key(&replica, |entry| entry.0) {
        Ok(i) => i,
        Err(i) => {
            all.insert(i, (replica, Runs::default()));
            i
        }
    };
    let runs = &mut all[i].1;
    // Most dots are later than all before them.
    let (mut touches, mut is_last) = (false, true);
    if let Some((start, (end, before))) = runs.last_mut() {
        is_last = *start < first;
        touches = *end + 1 == first && *before == key;
        if touches {
            *end = last;
            return;
        }
    }
    if !is_last {
        if let Some((start, (end, before))) = runs.range(0..=first).next_back() {
            touches = *end + 1 == first && *before == key;
            first = if touches { *start } else { first };
        }
        if let Some((end, after)) = runs.get(&(last + 1))
            && *after == key
        {
            let start = last + 1;
            last = *end;
            runs.remove(&start);
        }
    }
    if !touches {
        runs.insert(first, (last, key));
    } else if let Some(run) = runs.get_mut(&first) {
        run.0 = last;
    }
}

fn remove<K: Ord + Clone>(all: &mut Vec<(ReplicaId, Runs<K>)>, dot: Dot) {
    let Ok(i) = all.binary_search_by_key(&dot.replica, |entry| entry.0) else { return };
    let runs = &mut all[i].1;
    let rest = match runs.remove(&dot.seq) {
        Some((last, key)) => (dot.seq < last).then_some((last, key)),
        None => {
            let Some((&first, _)) = runs.range(0..=dot.seq).next_back() else { return };
            let Some((last, key)) = runs.get_mut(&first).filter(|run| run.0 >= dot.seq) else { return };
            let rest = (dot.seq < *last).then(|| (*last, key.clone()));
            *last = dot.seq - 1;
            rest
        }
    };
    if let Some(run) = rest {
        runs.insert(dot.seq + 1, run);
    }
    if runs.is_empty() {
        all.remove(i);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::{BTreeMap, BTreeSet};
    use alloc::vec;
    use proptest::prelude::*;

    fn dot(seq: u64) -> Dot {
        Dot::new(ReplicaId::from_u128(1), seq)
    }

    /// How many dots are counted; `None` if it is no count.
    fn count(index: &Index<u8>) -> Option<usize> {
        let Index::Few(dots) = index else { return None };
        Some(*dots)
    }

    #[test]
    fn an_index_is_due_once_the_dots_exceed_the_threshold() {
        let mut index = Index::default();
        index.note(1, &[dot(1), dot(2), dot(3)], &[]);
        index.note(1, &[dot(4), dot(5)], &[dot(1)]);
        assert_eq!(count(&index), Some(4));
        index.remove(dot(2));
        assert_eq!(count(&index), Some(3));
        index.extend(vec![(dot(6), 1), (dot(7), 2)]);
        assert_eq!(count(&index), Some(5));
        index.extend((8..8 + FEW as u64 - 5).map(|seq| (dot(seq), 1)).collect());
        assert_eq!((count(&index), index.is_due()), (Some(FEW), false));
        index.note(1, &[dot(99)], &[]);
        assert!(index.is_due());
        assert!(Index::<u8>::Unbuilt.is_due() && !Index::<u8>::Many(Box::default()).is_due());
        assert_eq!(Index::<u8>::few(FEW).as_ref().and_then(count), Some(FEW));
        assert!(Index::<u8>::few(FEW + 1).is_none());
    }

    #[test]
    fn dots_of_different_replicas_are_not_joined_into_a_run() {
        let mut index = Index::Many(Box::default());
        let other = Dot::new(ReplicaId::from_u128(2), 6);
        index.note(1, &[dot(5), other], &[]);
        for (dot, wanted) in [(dot(5), 1), (dot(6), 0), (other, 1)] {
            let span = Span { replica: dot.replica, after: dot.seq - 1, to: dot.seq };
            let mut found = 0;
            index.within(core::iter::once(span), |_| found += 1);
            assert_eq!(found, wanted, "{dot:?}");
        }
    }

    #[test]
    fn an_index_is_built_only_above_the_threshold() {
        let of = |dots: u64| {
            let mut gathered = DotSorter::new();
            (1..=dots).for_each(|seq| gathered.push(dot(seq), 0));
            Index::of(gathered, 0, |_| 0u8).unwrap()
        };
        assert_eq!(count(&of(FEW as u64)), Some(FEW));
        let Index::Many(all) = of(FEW as u64 + 1) else { panic!("no index") };
        assert_eq!(all[0].1.len(), 1, "dots that follow each other under one key are one entry");
    }

    proptest! {
        #[test]
        fn the_index_finds_the_live_dots(steps in prop::collection::vec((0u128..3, 1u64..40, 0u8..3), 0..300)) {
            let (mut index, mut model) = (Index::Many(Box::default()), BTreeMap::new());
            for (replica, seq, key) in steps {
                let dot = Dot::new(ReplicaId::from_u128(replica), seq);
                if let Some(key) = model.remove(&dot) {
                    index.note(key, &[], &[dot]);
                } else {
                    let dots: Vec<Dot> = (seq..seq + 1 + u64::from(key))
                        .map(|seq| Dot::new(dot.replica, seq))
                        .filter(|dot| !model.contains_key(dot))
                        .collect();
                    index.note(key, &dots, &[]);
                    model.extend(dots.into_iter().map(|dot| (dot, key)));
                }
                let span = Span { replica: dot.replica, after: seq / 2, to: seq };
                let mut found = BTreeSet::new();
                index.within(core::iter::once(span), |key| found.extend([*key]));
                let within = |dot: &Dot| dot.replica == span.replica && span.after < dot.seq && dot.seq <= span.to;
                let wanted: BTreeSet<u8> =
                    model.iter().filter(|(dot, _)| within(dot)).map(|(_, key)| *key).collect();
                prop_assert_eq!(found, wanted);
            }
            let mut dots = DotSorter::new();
            model.iter().for_each(|(dot, key)| dots.push(*dot, u32::from(*key)));
            if let (Some(Index::Many(built)), Index::Many(kept)) = (Index::of(dots, 0, |key| key as u8), index) {
                let runs = |all: &[(ReplicaId, Runs<u8>)]| all.iter().map(|(_, runs)| runs.len()).sum::<usize>();
                prop_assert_eq!(runs(&built), runs(&kept));
            }
        }
    }
}
