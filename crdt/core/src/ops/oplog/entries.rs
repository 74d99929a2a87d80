//! [`Entries`]: the operations of a log that still matter, indexed by their keys and by their timestamps.

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt::{self, Debug};

use smallvec::SmallVec;

use super::PureOp;
use super::history::{History, Open};
use crate::clock::version::VersionVector;
use crate::hlc::Hlc;
use crate::id::Dot;
use crate::util::sorted::{SortedList, SortedMap};

/// The number of a history. Both indexes refer to it, so that neither needs a copy of a key.
type Slot = usize;

#[derive(Clone)]
pub(super) struct Entries<O> {
    /// One for each key, in no order. Those in `free` are empty, and no other is.
    histories: Vec<History<O>>,
    free: Vec<Slot>,
    by_key: SortedList<Slot>,
    /// The operations that are not compacted yet, in the order in which they will be.
    by_time: SortedMap<(Hlc, Dot), Slot>,
    /// The number of compacted operations.
    stable: usize,
}

impl<O: PureOp> Entries<O> {
    pub(super) fn new() -> Self {
        Entries {
            histories: Vec::new(),
            free: Vec::new(),
            by_key: SortedList::new(),
            by_time: SortedMap::new(),
            stable: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.stable + self.by_time.len()
    }

    /// Whether some operations have lost their ids to [`compact`](Self::compact).
    pub(super) fn has_stable(&self) -> bool {
        self.stable > 0
    }

    /// The compacted operations. Those of one key are in order.
    pub(super) fn stable(&self) -> impl Iterator<Item = &O> {
        self.in_order().flat_map(History::stable)
    }

    /// The other operations, sorted by their event ids.
    pub(super) fn open(&self) -> Vec<Open<&O>> {
        let mut open = Vec::from_iter(self.histories.iter().flat_map(History::open));
        open.sort_unstable_by_key(|open| open.dot);
        open
    }

    pub(super) fn into_open(self) -> impl Iterator<Item = Open<O>> {
        self.histories.into_iter().flat_map(History::into_open)
    }

    /// The value of the keys for which `locate` returns `Equal`.
    pub(super) fn value_at(&self, locate: impl Fn(&O) -> Ordering) -> O::Value {
        let mut ops = SmallVec::new();
        for slot in self.matching(&locate) {
            self.histories[slot].collect_for_value(&mut ops);
        }
        O::eval(ops.into_iter())
    }

    /// Adds a compacted operation after the others of its key.
    pub(super) fn push_stable(&mut self, op: O) {
        let slot = self.slot_for(&op);
        self.histories[slot].push_stable(op);
        self.stable += 1;
    }

    /// Adds an operation whose event is not here yet.
    pub(super) fn insert(&mut self, open: Open<O>) {
        let slot = self.slot_for(&open.op);
        self.insert_at(slot, open);
    }

    fn insert_at(&mut self, slot: Slot, open: Open<O>) {
        self.by_time.insert((open.stamp, open.dot), slot);
        self.histories[slot].insert(open);
    }

    /// The events within `past` whose operations `newer` overrides.
    pub(super) fn overridden_by(&self, newer: &O, past: &VersionVector) -> Vec<Dot> {
        let slots = self.matching(|old| old.compare_keys(newer));
        slots.flat_map(|slot| self.histories[slot].overridden_by(newer, past)).collect()
    }

    /// Drops what a new operation overrides, and keeps it unless it is done. Its author had seen `past`.
    pub(super) fn deliver(&mut self, new: Open<O>, past: &VersionVector) {
        if new.op.is_done_at_once() {
            let slots: SmallVec<Slot, 1> = self.matching(|old| old.compare_keys(&new.op)).collect();
            for slot in slots {
                if let Some(last) = self.drop_overridden(slot, &new.op, past) {
                    self.release(slot, &last);
                }
            }
            return;
        }
        // An operation that stays has a single key, so one search finds both its place and what it overrides.
        let slot = self.slot_for(&new.op);
        self.drop_overridden(slot, &new.op, past);
        self.insert_at(slot, new);
    }

    /// If nothing is left in the slot, returns one of the dropped operations.
    fn drop_overridden(&mut self, slot: Slot, newer: &O, past: &VersionVector) -> Option<O> {
        if newer.overrides_nothing() {
            return None;
        }
        let history = &mut self.histories[slot];
        let stable_before = history.stable().len();
        let last = history.drop_overridden(newer, past, |stamp, dot| _ = self.by_time.remove(&(stamp, dot)));
        self.stable -= stable_before - history.stable().len();
        last
    }

    /// Compacts the operations that are stable and earlier than all unstable ones. Only their keys are visited.
    pub(super) fn compact(&mut self, stable: &VersionVector) {
        let mut due: SortedMap<Slot, Vec<Dot>> = SortedMap::new();
        while let Some((&(_, dot), &slot)) = self.by_time.first_key_value()
            && stable.contains(dot)
        {
            self.by_time.pop_first();
            due.entry(slot).or_default().push(dot);
        }
        // Operations without keys may shrink merely because an unstable one has gone since the last call.
        if self.by_key.len() == 1 {
            for slot in self.by_key.iter() {
                due.entry(slot).or_default();
            }
        }
        for (slot, dots) in due {
            let history = &mut self.histories[slot];
            self.stable -= history.stable().len();
            let last = history.compact(&dots);
            self.stable += history.stable().len();
            if let Some(last) = last {
                self.release(slot, &last);
            }
        }
    }

    fn in_order(&self) -> impl Iterator<Item = &History<O>> {
        self.by_key.iter().map(|slot| &self.histories[slot])
    }

    fn matching(&self, locate: impl Fn(&O) -> Ordering) -> impl Iterator<Item = Slot> {
        self.by_key.matching(move |slot| self.histories[slot].locate(&locate))
    }

    /// The slot for the key of an operation. The caller must fill a new one.
    fn slot_for(&mut self, op: &O) -> Slot {
        let spare = self.free.last().copied().unwrap_or(self.histories.len());
        let slot = self
            .by_key
            .find_or_insert(spare, |other| self.histories[other].locate(|old| old.compare_keys(op)));
        if slot == self.histories.len() {
            self.histories.push(History::Empty);
        } else if slot == spare {
            self.free.pop();
        }
        slot
    }

    /// Frees the slot of a history that has become empty. `last` was one of its operations, and tells its place.
    fn release(&mut self, slot: Slot, last: &O) {
        self.by_key.remove(slot, |other| self.histories[other].locate(|old| old.compare_keys(last)));
        self.free.push(slot);
        if self.free.len() == self.histories.len() {
            *self = Entries::new(); // returns the memory
        }
    }
}

/// Slots depend on the order of arrival, so they do not count.
impl<O: PureOp> PartialEq for Entries<O> {
    fn eq(&self, other: &Self) -> bool {
        self.stable().eq(other.stable()) && self.open() == other.open()
    }
}

impl<O: PureOp> Debug for Entries<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.stable()).entries(self.open()).finish()
    }
}
