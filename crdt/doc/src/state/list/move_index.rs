//! [`MoveIndex`]: maps the placeholders of a list to its elements after moves.
//!
//! Of several concurrent moves of an element only one wins. The placeholders of the others stay in the order
//! without an element. They are called *ghosts*, and list indexes must skip them. Placeholders never change
//! their relative order, so the ghosts are kept sorted, and a binary search counts those before a position.

mod ghosts;

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, ReplicaId, Span};

use crate::text::Text;
use ghosts::Ghosts;

/// The placeholders that moves have touched, and the ghosts among them.
#[derive(Debug, Default)]
pub(crate) struct MoveIndex {
    /// By placeholder and element: whether the element is there.
    all: SortedMap<(Dot, Dot), bool>,
    /// The ghosts that are visible in the order, sorted by it; updated when needed.
    ghosts: OnceLock<Ghosts>,
    /// The value of `ghosts` before the latest changes, which the update takes over.
    outdated: Mutex<Ghosts>,
    /// The placeholders that may have become ghosts since, or may no longer be any.
    changed: SortedSet<Dot>,
}

impl Clone for MoveIndex {
    fn clone(&self) -> Self {
        // Another thread may be updating the ghosts, so the clone finds them anew unless they are ready.
        let ghosts = self.ghosts.clone();
        let placeholders = self.all.keys().map(|(placeholder, _)| *placeholder);
        let changed = match ghosts.get() {
            Some(_) => SortedSet::new(),
            None => placeholders.filter(|placeholder| self.at(*placeholder).is_none()).collect(),
        };
        MoveIndex { all: self.all.clone(), ghosts, outdated: Mutex::default(), changed }
    }
}

impl MoveIndex {
    /// The index in which each placeholder and element are [set](Self::set) like this.
    pub(super) fn new(mut all: Vec<((Dot, Dot), bool)>) -> Self {
        all.lean_sort_unstable_by_key(|(key, _)| *key);
        all.dedup();
        let changed = all.iter().filter(|(_, stands)| !stands).map(|((slot, _), _)| *slot).collect();
        MoveIndex { all: SortedMap::from_sorted(all), changed, ..MoveIndex::default() }
    }

    /// The element at a placeholder, if there is one: its own, if nothing was moved.
    pub(crate) fn at(&self, placeholder: Dot) -> Option<Dot> {
        // Reading a list asks this for each element, and most lists have no moves.
        if self.all.is_empty() {
            return Some(placeholder);
        }
        let from = (placeholder, Dot::new(ReplicaId::MIN, 0));
        let mut here = self.all.range(from..).take_while(|((slot, _), _)| *slot == placeholder).peekable();
        if here.peek().is_none() {
            return Some(placeholder);
        }
        here.find(|(_, stands)| **stands).map(|((_, element), _)| *element)
    }

    /// Records whether an element is at a placeholder; `None` if they are unrelated.
    pub(crate) fn set(&mut self, placeholder: Dot, element: Dot, stands: Option<bool>) {
        if self.all.get(&(placeholder, element)).copied() == stands {
            return;
        }
        let was_ghost = self.at(placeholder).is_none();
        match stands {
            Some(stands) => drop(self.all.insert((placeholder, element), stands)),
            None => drop(self.all.remove(&(placeholder, element))),
        }
        if was_ghost || stands != Some(true) && self.at(placeholder).is_none() {
            self.note(placeholder);
        }
    }

    /// Records that placeholders were deleted in the order.
    pub(crate) fn deleted(&mut self, span: Span) {
        let [first, last] = [span.after + 1, span.to].map(|seq| Dot::new(span.replica, seq));
        let from = self.all.range((first, Dot::new(ReplicaId::MIN, 0))..).map(|((slot, _), _)| *slot);
        let ghosts = from.take_while(|slot| *slot <= last).filter(|slot| self.at(*slot).is_none());
        ghosts.collect::<Vec<Dot>>().into_iter().for_each(|ghost| self.note(ghost));
    }

    fn note(&mut self, placeholder: Dot) {
        if let Some(ghosts) = self.ghosts.take() {
            *self.outdated() = ghosts;
            self.changed.clear();
        }
        self.changed.insert(placeholder);
    }

    fn outdated(&self) -> MutexGuard<'_, Ghosts> {
        self.outdated.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The ghosts that are visible in the order. Costs a search for each that changed since the last call.
    fn ghosts(&self, order: &Text) -> &Ghosts {
        self.ghosts.get_or_init(|| {
            let mut ghosts = std::mem::take(&mut *self.outdated());
            // After a load all are new, and one sort costs far less than a search for each.
            if ghosts.len() == 0 {
                let empty =
                    self.changed.iter().copied().filter(|placeholder| self.at(*placeholder).is_none());
                return Ghosts::of(empty, order);
            }
            ghosts.remove_all(&self.changed, order);
            let is_ghost = |placeholder: &Dot| {
                self.at(*placeholder).is_none() && order.position_of(*placeholder).is_some()
            };
            self.changed.iter().copied().filter(is_ghost).for_each(|ghost| ghosts.insert(ghost, order));
            ghosts
        })
    }

    /// How many placeholders of an order have an element. `O(1)`.
    pub(crate) fn len(&self, order: &Text) -> usize {
        order.len().saturating_sub(self.ghosts(order).len())
    }

    /// How many elements precede a position in the order. `O(log n · log g)` with `g` ghosts.
    pub(crate) fn before(&self, order: &Text, pos: usize) -> usize {
        let ghosts = self.ghosts(order).count_while(|_, ghost| order.position_of(ghost) < Some(pos));
        pos.saturating_sub(ghosts)
    }

    /// The position in the order of the element at `index`; past the end, the end. Costs the same as
    /// [`before`](Self::before).
    pub(crate) fn position(&self, order: &Text, index: usize) -> usize {
        let index = index.min(order.len());
        // The `i`-th ghost has `i` ghosts before it; everything else before it is an element.
        let precedes = |i, ghost| order.position_of(ghost).is_some_and(|pos| pos <= index + i);
        (index + self.ghosts(order).count_while(precedes)).min(order.len())
    }
}
