//! [`History`]: the operations on one key that still matter.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::{mem, slice};

use smallvec::SmallVec;

use super::PureOp;
use crate::clock::version::VersionVector;
use crate::hlc::Hlc;
use crate::id::Dot;
use crate::util::sorted::SortedMap;

/// A running total that takes more operations than this is given up, because each new one would copy them all.
const MAX_TOTAL: usize = 8;

/// An operation that is not compacted yet.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Open<O> {
    pub(super) dot: Dot,
    pub(super) stamp: Hlc,
    pub(super) op: O,
}

/// Most keys have one operation, which needs no allocation.
#[derive(Clone)]
pub(super) enum History<O> {
    Empty,
    Stable(O),
    Open(Open<O>),
    Many(Box<Many<O>>),
}

#[derive(Clone)]
pub(super) struct Many<O> {
    /// The compacted operations, in order. They come before all others, and all that will come have seen them.
    stable: Vec<O>,
    open: SortedMap<Dot, (Hlc, O)>,
    /// A few operations with the value of them all, if they [keep a total](PureOp::keeps_total).
    total: Option<Vec<O>>,
}

impl<O: PureOp> History<O> {
    /// Asks `locate` about any of the operations, as they all have one key. A history is empty only while it is being
    /// looked for, so it matches then.
    pub(super) fn locate(&self, locate: impl Fn(&O) -> Ordering) -> Ordering {
        self.any().map_or(Ordering::Equal, locate)
    }

    fn any(&self) -> Option<&O> {
        match self {
            History::Empty => None,
            History::Stable(op) | History::Open(Open { op, .. }) => Some(op),
            History::Many(many) => many.ops().next(),
        }
    }

    pub(super) fn stable(&self) -> &[O] {
        match self {
            History::Empty | History::Open(_) => &[],
            History::Stable(op) => slice::from_ref(op),
            History::Many(many) => &many.stable,
        }
    }

    pub(super) fn open(&self) -> impl Iterator<Item = Open<&O>> {
        let (one, many) = match self {
            History::Empty | History::Stable(_) => (None, None),
            History::Open(Open { dot, stamp, op }) => (Some(Open { dot: *dot, stamp: *stamp, op }), None),
            History::Many(many) => (None, Some(&many.open)),
        };
        let many = many.into_iter().flatten().map(|(&dot, (stamp, op))| Open { dot, stamp: *stamp, op });
        one.into_iter().chain(many)
    }

    pub(super) fn into_open(self) -> impl Iterator<Item = Open<O>> {
        let (one, many) = match self {
            History::Empty | History::Stable(_) => (None, None),
            History::Open(open) => (Some(open), None),
            History::Many(many) => (None, Some(many.open)),
        };
        let many = many.into_iter().flatten().map(|(dot, (stamp, op))| Open { dot, stamp, op });
        one.into_iter().chain(many)
    }

    /// Appends what [`PureOp::eval`] needs, in its order.
    pub(super) fn collect_for_value<'a>(&'a self, ops: &mut SmallVec<&'a O, 2>) {
        let History::Many(many) = self else { return ops.extend(self.any()) };
        if let Some(total) = &many.total {
            return ops.extend(total);
        }
        let mut open = Vec::from_iter(self.open());
        open.sort_unstable_by_key(|open| (open.stamp, open.dot));
        ops.extend(&many.stable);
        ops.extend(open.into_iter().map(|open| open.op));
    }

    pub(super) fn push_stable(&mut self, op: O) {
        if let History::Empty = self {
            *self = History::Stable(op);
            return;
        }
        self.change(|many| {
            many.add_to_total(&op);
            many.stable.push(op);
        });
    }

    pub(super) fn insert(&mut self, open: Open<O>) {
        if let History::Empty = self {
            *self = History::Open(open);
            return;
        }
        self.change(|many| many.insert(open));
    }

    /// The events within `past` whose operations `newer` overrides.
    pub(super) fn overridden_by(&self, newer: &O, past: &VersionVector) -> Vec<Dot> {
        match self {
            History::Open(old) if past.contains(old.dot) && old.op.is_overridden_by(newer) => {
                Vec::from([old.dot])
            }
            History::Many(many) => many.overridden_by(newer, past),
            _ => Vec::new(),
        }
    }

    /// Drops what `newer` overrides, and reports each dropped event. If nothing is left, returns one of the operations.
    pub(super) fn drop_overridden(
        &mut self,
        newer: &O,
        past: &VersionVector,
        mut dropped: impl FnMut(Hlc, Dot),
    ) -> Option<O> {
        let is_last = match self {
            History::Empty => false,
            History::Stable(old) => old.is_overridden_by(newer),
            History::Open(old) => past.contains(old.dot) && old.op.is_overridden_by(newer),
            History::Many(_) => {
                let last = self.change(|many| many.drop_overridden(newer, past, dropped));
                return last.filter(|_| self.any().is_none());
            }
        };
        if !is_last {
            return None;
        }
        match mem::replace(self, History::Empty) {
            History::Stable(old) => Some(old),
            History::Open(old) => {
                dropped(old.stamp, old.dot);
                Some(old.op)
            }
            History::Empty | History::Many(_) => None,
        }
    }

    /// Compacts the operations of these events, in this order. If nothing is left, returns one of the operations.
    pub(super) fn compact(&mut self, dots: &[Dot]) -> Option<O> {
        let last = self.change(|many| many.compact(dots));
        last.filter(|_| self.any().is_none())
    }

    /// Runs `change` on the general form, and returns to a short one if that is possible.
    fn change<R>(&mut self, change: impl FnOnce(&mut Many<O>) -> R) -> R {
        if let History::Many(many) = self {
            let result = change(many);
            if many.stable.len() + many.open.len() < 2 {
                *self = many.take_only();
            }
            return result;
        }
        let mut many = Many { stable: Vec::new(), open: SortedMap::new(), total: Some(Vec::new()) };
        match mem::replace(self, History::Empty) {
            History::Stable(op) => {
                many.add_to_total(&op);
                many.stable.push(op);
            }
            History::Open(open) => many.insert(open),
            History::Empty | History::Many(_) => {}
        }
        *self = History::Many(Box::new(many));
        self.change(change)
    }
}

impl<O: PureOp> Many<O> {
    fn ops(&self) -> impl Iterator<Item = &O> {
        self.stable.iter().chain(self.open.values().map(|(_, op)| op))
    }

    fn take_only(&mut self) -> History<O> {
        if let Some((dot, (stamp, op))) = self.open.pop_first() {
            return History::Open(Open { dot, stamp, op });
        }
        self.stable.pop().map_or(History::Empty, History::Stable)
    }

    fn insert(&mut self, Open { dot, stamp, op }: Open<O>) {
        self.add_to_total(&op);
        self.open.insert(dot, (stamp, op));
    }

    fn add_to_total(&mut self, op: &O) {
        let Some(mut total) = self.total.take().filter(|_| op.keeps_total()) else { return };
        total.push(op.clone());
        self.total = Some(O::compact(total, &[])).filter(|total| total.len() <= MAX_TOTAL);
    }

    fn recount_total(&mut self) {
        self.total = None;
        if self.ops().all(O::keeps_total) {
            let total = O::compact(self.ops().cloned().collect(), &[]);
            self.total = Some(total).filter(|total| total.len() <= MAX_TOTAL);
        }
    }

    /// Goes through the authors, and visits only the operations that `newer` has seen.
    fn overridden_by(&self, newer: &O, past: &VersionVector) -> Vec<Dot> {
        let mut overridden = Vec::new();
        let mut next = self.open.first_key_value();
        while let Some((&first, _)) = next {
            let author = first.replica;
            for (dot, (_, old)) in self.open.range(first..=Dot::new(author, past.get(author))).rev() {
                if old.is_overridden_by(newer) {
                    overridden.push(*dot);
                } else if newer.keeps_total() {
                    // What is left of one author's maxima descends, so the earlier ones stay too. For other totals, an
                    // operation that stays too long does not change the value.
                    break;
                }
            }
            next = self.open.range(Dot::new(author, u64::MAX)..).find(|(dot, _)| dot.replica != author);
        }
        overridden
    }

    /// Returns one of the dropped operations.
    fn drop_overridden(
        &mut self,
        newer: &O,
        past: &VersionVector,
        mut dropped: impl FnMut(Hlc, Dot),
    ) -> Option<O> {
        let mut last = self.stable.extract_if(.., |old| old.is_overridden_by(newer)).last();
        for dot in self.overridden_by(newer, past) {
            if let Some((stamp, old)) = self.open.remove(&dot) {
                dropped(stamp, dot);
                last = Some(old);
            }
        }
        // An operation that joins the total makes up for those that it overrides. A removal does not.
        let joins_total = newer.keeps_total() && !newer.is_done_at_once();
        if last.is_some() && !joins_total {
            self.recount_total();
        }
        last
    }

    /// Returns one of the operations if they may all have gone.
    fn compact(&mut self, dots: &[Dot]) -> Option<O> {
        for dot in dots {
            self.stable.extend(self.open.remove(dot).map(|(_, op)| op));
        }
        let first = self.stable.first()?;
        if first.compacts_nothing() {
            return None;
        }
        let last = self.open.is_empty().then(|| first.clone());
        // A total does not depend on what is concurrent, and there may be many unstable operations.
        let mut others = Vec::new();
        if self.total.is_none() {
            others.extend(self.open.values().map(|(_, op)| op));
        }
        self.stable = O::compact(mem::take(&mut self.stable), &others);
        // A total that was given up may fit again.
        if self.total.is_none() {
            self.recount_total();
        }
        last
    }
}
