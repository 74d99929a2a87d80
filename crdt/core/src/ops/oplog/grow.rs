//! Operations of the types that only grow: [`Insert`], [`TwoPhaseOp`], [`MaxWrite`] and [`MinWrite`].

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt::Debug;

use super::PureOp;
use super::set::inserted_without_removed;

/// An operation that inserts a member into a grow-only set.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Insert<E>(pub E);

impl<E> Insert<E> {
    pub(super) fn member(&self) -> &E {
        &self.0
    }
}

impl<E: Ord + Clone + Debug> PureOp for Insert<E> {
    type Value = BTreeSet<E>;

    fn needs_order(&self) -> bool {
        false
    }

    fn compare_keys(&self, other: &Self) -> Ordering {
        self.member().cmp(other.member())
    }

    fn is_overridden_by(&self, newer: &Self) -> bool {
        self.0 == newer.0
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> BTreeSet<E>
    where
        E: 'a,
    {
        ops.map(|op| op.0.clone()).collect()
    }

    fn compact(stable: Vec<Self>, _: &[&Self]) -> Vec<Self> {
        Self::eval(stable.iter()).into_iter().map(Insert).collect()
    }
}

/// An operation on a two-phase set, in which removal is permanent.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum TwoPhaseOp<E> {
    /// Inserts a member, unless it has ever been removed.
    Insert(E),
    /// Removes a member permanently.
    Remove(E),
}

impl<E> TwoPhaseOp<E> {
    pub(super) fn member(&self) -> &E {
        match self {
            TwoPhaseOp::Insert(member) | TwoPhaseOp::Remove(member) => member,
        }
    }
}

impl<E: Ord + Clone + Debug> PureOp for TwoPhaseOp<E> {
    type Value = BTreeSet<E>;

    fn needs_order(&self) -> bool {
        false
    }

    fn compare_keys(&self, other: &Self) -> Ordering {
        self.member().cmp(other.member())
    }

    fn is_overridden_by(&self, newer: &Self) -> bool {
        match (self, newer) {
            (TwoPhaseOp::Insert(old), TwoPhaseOp::Insert(new) | TwoPhaseOp::Remove(new)) => old == new,
            (TwoPhaseOp::Remove(old), TwoPhaseOp::Remove(new)) => old == new,
            (TwoPhaseOp::Remove(_), TwoPhaseOp::Insert(_)) => false,
        }
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> BTreeSet<E>
    where
        E: 'a,
    {
        inserted_without_removed(ops.map(|op| match op {
            TwoPhaseOp::Insert(member) => (true, member),
            TwoPhaseOp::Remove(member) => (false, member),
        }))
    }

    /// Keeps removals forever.
    fn compact(stable: Vec<Self>, _: &[&Self]) -> Vec<Self> {
        let members = Self::eval(stable.iter()).into_iter().map(TwoPhaseOp::Insert);
        let removed = stable.iter().filter_map(|op| match op {
            TwoPhaseOp::Insert(_) => None,
            TwoPhaseOp::Remove(member) => Some(member.clone()),
        });
        let removed: BTreeSet<E> = removed.collect();
        members.chain(removed.into_iter().map(TwoPhaseOp::Remove)).collect()
    }
}

/// A write to a register that keeps the greatest value.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct MaxWrite<T>(pub T);

impl<T: Ord + Clone + Debug> PureOp for MaxWrite<T> {
    type Value = Option<T>;

    fn needs_order(&self) -> bool {
        false
    }

    fn keeps_total(&self) -> bool {
        true
    }

    fn is_overridden_by(&self, newer: &Self) -> bool {
        newer.0 >= self.0
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> Option<T>
    where
        T: 'a,
    {
        ops.map(|op| &op.0).max().cloned()
    }

    fn compact(stable: Vec<Self>, _: &[&Self]) -> Vec<Self> {
        Self::eval(stable.iter()).map(MaxWrite).into_iter().collect()
    }
}

/// A write to a register that keeps the least value.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct MinWrite<T>(pub T);

impl<T: Ord + Clone + Debug> PureOp for MinWrite<T> {
    type Value = Option<T>;

    fn needs_order(&self) -> bool {
        false
    }

    fn keeps_total(&self) -> bool {
        true
    }

    fn is_overridden_by(&self, newer: &Self) -> bool {
        newer.0 <= self.0
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> Option<T>
    where
        T: 'a,
    {
        ops.map(|op| &op.0).min().cloned()
    }

    fn compact(stable: Vec<Self>, _: &[&Self]) -> Vec<Self> {
        Self::eval(stable.iter()).map(MinWrite).into_iter().collect()
    }
}
