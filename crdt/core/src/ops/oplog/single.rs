//! Operations without keys, on a counter, a flag, a register or a log of entries.

use alloc::vec;
use alloc::vec::Vec;
use core::fmt::Debug;

use super::PureOp;

/// An operation that adds to a counter.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Add(pub i64);

impl PureOp for Add {
    type Value = i64;

    fn needs_order(&self) -> bool {
        false
    }

    fn keeps_total(&self) -> bool {
        true
    }

    fn is_overridden_by(&self, _: &Self) -> bool {
        false
    }

    fn overrides_nothing(&self) -> bool {
        true
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> i64 {
        within_i64(sum(ops))
    }

    fn compact(stable: Vec<Self>, _: &[&Self]) -> Vec<Self> {
        // What is beyond the bounds counts still: it may be taken away again.
        let (mut rest, mut parts) = (sum(stable.iter()), Vec::new());
        while rest != 0 || parts.len() < stable.len().min(1) {
            parts.push(Add(within_i64(rest)));
            rest -= i128::from(within_i64(rest));
        }
        parts
    }
}

fn sum<'a>(all: impl Iterator<Item = &'a Add>) -> i128 {
    all.fold(0, |sum, op| sum.saturating_add(op.0.into()))
}

fn within_i64(n: i128) -> i64 {
    n.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

/// An operation on an enable-wins flag.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum EwFlagOp {
    /// Enables the flag.
    Enable,
    /// Disables the flag. Concurrent enables are not affected.
    Disable,
}

impl PureOp for EwFlagOp {
    type Value = bool;

    fn needs_order(&self) -> bool {
        false
    }

    fn is_overridden_by(&self, _: &Self) -> bool {
        true
    }

    fn is_done_at_once(&self) -> bool {
        *self == EwFlagOp::Disable
    }

    fn eval<'a>(mut ops: impl Iterator<Item = &'a Self>) -> bool {
        ops.next().is_some()
    }

    fn compact(mut stable: Vec<Self>, _: &[&Self]) -> Vec<Self> {
        stable.truncate(1);
        stable
    }
}

/// An operation on a disable-wins flag.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum DwFlagOp {
    /// Enables the flag, overriding the disables that the author had seen.
    Enable,
    /// Disables the flag, overriding concurrent enables too.
    Disable,
}

impl PureOp for DwFlagOp {
    type Value = bool;

    fn needs_order(&self) -> bool {
        false
    }

    fn is_overridden_by(&self, _: &Self) -> bool {
        true
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> bool {
        let (mut raised, mut lowered) = (false, false);
        for op in ops {
            raised |= *op == DwFlagOp::Enable;
            lowered |= *op == DwFlagOp::Disable;
        }
        raised && !lowered
    }

    /// Keeps a disable as long as it may have to win over an enable that is not stable yet.
    fn compact(stable: Vec<Self>, others: &[&Self]) -> Vec<Self> {
        match (others.is_empty(), Self::eval(stable.iter())) {
            (true, true) => vec![DwFlagOp::Enable],
            (true, false) => Vec::new(),
            (false, _) => stable,
        }
    }
}

/// A write to a last-writer-wins register.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct LwwWrite<T>(pub T);

impl<T: Clone + PartialEq + Debug> PureOp for LwwWrite<T> {
    type Value = Option<T>;

    fn needs_order(&self) -> bool {
        false
    }

    fn is_overridden_by(&self, _: &Self) -> bool {
        true
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> Option<T>
    where
        T: 'a,
    {
        ops.last().map(|op| op.0.clone())
    }

    fn compact(stable: Vec<Self>, _: &[&Self]) -> Vec<Self> {
        stable.into_iter().next_back().into_iter().collect()
    }
}

/// A write to a multi-value register, which keeps all concurrent values.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct MvWrite<T>(pub T);

impl<T: Clone + PartialEq + Debug> PureOp for MvWrite<T> {
    type Value = Vec<T>;

    fn needs_order(&self) -> bool {
        false
    }

    fn is_overridden_by(&self, _: &Self) -> bool {
        true
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> Vec<T>
    where
        T: 'a,
    {
        ops.map(|op| op.0.clone()).collect()
    }
}

/// An operation that appends an entry to a log.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Append<T>(pub T);

impl<T: Clone + PartialEq + Debug> PureOp for Append<T> {
    type Value = Vec<T>;

    fn compacts_nothing(&self) -> bool {
        true
    }

    fn is_overridden_by(&self, _: &Self) -> bool {
        false
    }

    fn overrides_nothing(&self) -> bool {
        true
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> Vec<T>
    where
        T: 'a,
    {
        ops.map(|op| op.0.clone()).collect()
    }
}
