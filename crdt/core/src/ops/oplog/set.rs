//! Operations on sets whose members can come and go: [`AwSetOp`] and [`RwSetOp`].

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt::Debug;

use super::PureOp;

/// An operation on an add-wins set.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum AwSetOp<E> {
    /// Inserts a member.
    Insert(E),
    /// Removes a member. Concurrent insertions are not affected.
    Remove(E),
    /// Removes all members. Concurrent insertions are not affected.
    Clear,
}

impl<E> AwSetOp<E> {
    pub(super) fn member(&self) -> Option<&E> {
        match self {
            AwSetOp::Insert(member) | AwSetOp::Remove(member) => Some(member),
            AwSetOp::Clear => None,
        }
    }
}

impl<E: Ord + Clone + Debug> PureOp for AwSetOp<E> {
    type Value = BTreeSet<E>;

    fn needs_order(&self) -> bool {
        false
    }

    fn compare_keys(&self, other: &Self) -> Ordering {
        match (self.member(), other.member()) {
            (Some(ours), Some(theirs)) => ours.cmp(theirs),
            _ => Ordering::Equal,
        }
    }

    fn is_overridden_by(&self, newer: &Self) -> bool {
        match (self, newer) {
            (_, AwSetOp::Clear) => true,
            (AwSetOp::Insert(old), AwSetOp::Insert(new) | AwSetOp::Remove(new)) => old == new,
            _ => false,
        }
    }

    fn is_done_at_once(&self) -> bool {
        !matches!(self, AwSetOp::Insert(_))
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> BTreeSet<E>
    where
        E: 'a,
    {
        let insert = |op: &Self| match op {
            AwSetOp::Insert(member) => Some(member.clone()),
            _ => None,
        };
        ops.filter_map(insert).collect()
    }

    fn compact(stable: Vec<Self>, _: &[&Self]) -> Vec<Self> {
        Self::eval(stable.iter()).into_iter().map(AwSetOp::Insert).collect()
    }
}

/// An operation on a remove-wins set.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum RwSetOp<E> {
    /// Inserts a member, overriding the removals that the author had seen.
    Insert(E),
    /// Removes a member, overriding concurrent insertions too.
    Remove(E),
}

impl<E> RwSetOp<E> {
    pub(super) fn member(&self) -> &E {
        match self {
            RwSetOp::Insert(member) | RwSetOp::Remove(member) => member,
        }
    }
}

/// The members that were put in, without those that were taken out; each with whether it was put in.
pub(super) fn inserted_without_removed<'a, E: Ord + Clone + 'a>(
    ops: impl Iterator<Item = (bool, &'a E)>,
) -> BTreeSet<E> {
    let (mut inserted, mut removed) = (BTreeSet::new(), BTreeSet::new());
    for (is_in, member) in ops {
        if is_in {
            inserted.insert(member)
        } else {
            removed.insert(member)
        };
    }
    inserted.difference(&removed).map(|member| (*member).clone()).collect()
}

impl<E: Ord + Clone + Debug> PureOp for RwSetOp<E> {
    type Value = BTreeSet<E>;

    fn needs_order(&self) -> bool {
        false
    }

    fn compare_keys(&self, other: &Self) -> Ordering {
        self.member().cmp(other.member())
    }

    fn is_overridden_by(&self, newer: &Self) -> bool {
        self.member() == newer.member()
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> BTreeSet<E>
    where
        E: 'a,
    {
        inserted_without_removed(ops.map(|op| match op {
            RwSetOp::Insert(member) => (true, member),
            RwSetOp::Remove(member) => (false, member),
        }))
    }

    /// Keeps a removal as long as it may have to win over an insertion that is not stable yet.
    fn compact(stable: Vec<Self>, others: &[&Self]) -> Vec<Self> {
        let open: BTreeSet<&E> = others.iter().map(|op| op.member()).collect();
        let (mut left, done): (Vec<_>, Vec<_>) =
            stable.into_iter().partition(|op| open.contains(op.member()));
        left.extend(Self::eval(done.iter()).into_iter().map(RwSetOp::Insert));
        left
    }
}
