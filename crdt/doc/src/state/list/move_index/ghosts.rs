//! [`Ghosts`]: the placeholders of a list that have no element, in the order of the list.

use std::cmp::Ordering;

use crdt_core::Dot;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedSet;

use crate::text::Text;

/// A chunk with more ghosts than this is split.
const MAX_CHUNK: usize = if cfg!(all(debug_assertions, feature = "small-blocks")) { 2 } else { 512 };

/// The ghosts in chunks, so that a change shifts only a few of them. No chunk is empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Ghosts(Vec<Chunk>);

#[derive(Clone, Debug)]
struct Chunk {
    /// The number of ghosts in earlier chunks.
    before: usize,
    ghosts: Vec<Dot>,
}

impl Ghosts {
    /// Those of some placeholders that are visible in the order.
    pub(super) fn of(placeholders: impl Iterator<Item = Dot>, order: &Text) -> Self {
        let mut all =
            Vec::from_iter(placeholders.filter_map(|ghost| Some((order.position_of(ghost)?, ghost))));
        all.lean_sort_unstable_by_key(|(position, _)| *position);
        let mut ghosts = Ghosts::default();
        for part in all.chunks(MAX_CHUNK / 2) {
            ghosts.0.push(Chunk { before: 0, ghosts: part.iter().map(|(_, ghost)| *ghost).collect() });
        }
        ghosts.recount();
        ghosts
    }

    pub(super) fn len(&self) -> usize {
        self.0.last().map_or(0, |last| last.before + last.ghosts.len())
    }

    /// The number of ghosts for which `holds` is true, given their index. They must precede all others.
    pub(super) fn count_while(&self, holds: impl Fn(usize, Dot) -> bool) -> usize {
        let (chunk, at) = self.last_chunk_where(holds);
        self.0.get(chunk).map_or(0, |chunk| chunk.before + at)
    }

    /// The chunk of the last ghost for which `holds` is true, or else the first, and how many such ghosts it has.
    fn last_chunk_where(&self, holds: impl Fn(usize, Dot) -> bool) -> (usize, usize) {
        let index = self.0.partition_point(|chunk| holds(chunk.before, chunk.ghosts[0])).saturating_sub(1);
        let Some(Chunk { before, ghosts }) = self.0.get(index) else { return (0, 0) };
        let (mut low, mut high) = (0, ghosts.len());
        while low < high {
            let middle = low.midpoint(high);
            if holds(before + middle, ghosts[middle]) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        (index, low)
    }

    /// The place behind a placeholder, or where it would be.
    fn place_behind(&self, placeholder: Dot, order: &Text) -> (usize, usize) {
        self.last_chunk_where(|_, ghost| order.order(ghost, placeholder).is_some_and(Ordering::is_le))
    }

    /// Adds a ghost that is not here.
    pub(super) fn insert(&mut self, ghost: Dot, order: &Text) {
        let (index, at) = self.place_behind(ghost, order);
        let Some(chunk) = self.0.get_mut(index) else {
            return self.0.push(Chunk { before: 0, ghosts: vec![ghost] });
        };
        chunk.ghosts.insert(at, ghost);
        if chunk.ghosts.len() > MAX_CHUNK {
            let ghosts = chunk.ghosts.split_off(MAX_CHUNK / 2);
            self.0.insert(index + 1, Chunk { before: 0, ghosts });
        }
        self.recount();
    }

    /// Removes those of the placeholders that are here.
    pub(super) fn remove_all(&mut self, placeholders: &SortedSet<Dot>, order: &Text) {
        // Garbage collection may have dropped some from the order, and a search cannot pass those. Looking for an old
        // placeholder may also open the past of the list, which is not worth it for a few ghosts.
        if placeholders.len().max(MAX_CHUNK) >= self.len()
            || placeholders.iter().any(|dot| order.place_of(*dot).is_none())
        {
            self.0.iter_mut().for_each(|chunk| chunk.ghosts.retain(|ghost| !placeholders.contains(ghost)));
            return self.recount();
        }
        for placeholder in placeholders {
            let (index, behind) = self.place_behind(*placeholder, order);
            if let Some((chunk, at)) = self.0.get_mut(index).zip(behind.checked_sub(1))
                && chunk.ghosts[at] == *placeholder
            {
                chunk.ghosts.remove(at);
                self.recount();
            }
        }
    }

    fn recount(&mut self) {
        let mut before = 0;
        self.0.retain_mut(|chunk| {
            chunk.before = before;
            before += chunk.ghosts.len();
            !chunk.ghosts.is_empty()
        });
    }
}
