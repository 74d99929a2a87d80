//! Operations that apply to one key or element: [`LwwSetOp`], [`LwwMapOp`] and [`MapOp`].

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt::Debug;

use super::PureOp;

/// An operation on a last-writer-wins set. For each member, the operation with the latest timestamp wins.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum LwwSetOp<E> {
    /// Inserts a member.
    Insert(E),
    /// Removes a member.
    Remove(E),
}

impl<E> LwwSetOp<E> {
    pub(super) fn member(&self) -> &E {
        self.entry().0
    }

    /// The member, and whether it is inserted.
    fn entry(&self) -> (&E, bool) {
        match self {
            LwwSetOp::Insert(member) => (member, true),
            LwwSetOp::Remove(member) => (member, false),
        }
    }
}

impl<E: Ord + Clone + Debug> PureOp for LwwSetOp<E> {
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
        let last: BTreeMap<&E, bool> = ops.map(LwwSetOp::entry).collect();
        last.into_iter().filter(|(_, is_in)| *is_in).map(|(member, _)| member.clone()).collect()
    }

    /// Drops stable removals. All other operations are later, so a removal has nothing left to win over.
    fn compact(stable: Vec<Self>, _: &[&Self]) -> Vec<Self> {
        Self::eval(stable.iter()).into_iter().map(LwwSetOp::Insert).collect()
    }
}

/// An operation on a last-writer-wins map. For each key, the operation with the latest timestamp wins.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum LwwMapOp<K, T> {
    /// Sets the value of a key.
    Put(K, T),
    /// Removes a key.
    Remove(K),
}

impl<K, T> LwwMapOp<K, T> {
    pub(super) fn key(&self) -> &K {
        self.entry().0
    }

    fn entry(&self) -> (&K, Option<&T>) {
        match self {
            LwwMapOp::Put(key, value) => (key, Some(value)),
            LwwMapOp::Remove(key) => (key, None),
        }
    }
}

impl<K: Ord + Clone + Debug, T: Clone + PartialEq + Debug> PureOp for LwwMapOp<K, T> {
    type Value = BTreeMap<K, T>;

    fn needs_order(&self) -> bool {
        false
    }

    fn compare_keys(&self, other: &Self) -> Ordering {
        self.key().cmp(other.key())
    }

    fn is_overridden_by(&self, newer: &Self) -> bool {
        self.key() == newer.key()
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> BTreeMap<K, T>
    where
        K: 'a,
        T: 'a,
    {
        let last: BTreeMap<&K, Option<&T>> = ops.map(LwwMapOp::entry).collect();
        last.into_iter().filter_map(|(key, value)| Some((key.clone(), value?.clone()))).collect()
    }

    /// Drops stable removals. All other operations are later, so a removal has nothing left to win over.
    fn compact(stable: Vec<Self>, _: &[&Self]) -> Vec<Self> {
        Self::eval(stable.iter()).into_iter().map(|(key, value)| LwwMapOp::Put(key, value)).collect()
    }
}

/// An operation on a map whose values are operation-based CRDTs. A key whose value holds only removals stays
/// visible until they are [compacted](crate::oplog::PoLog::compact).
///
/// ```
/// use crdt::oplog::{AwSetOp, MapOp, PoLog};
/// use crdt::{ReplicaId, traits::OpCrdt};
/// let [mut a, mut b] = [1, 2].map(|n| PoLog::new(ReplicaId::from_u128(n), 10));
/// b.effect(&a.apply(0, MapOp::Update("tags", AwSetOp::Insert("x"))))?;
/// let removed = a.apply(0, MapOp::Remove("tags"));
/// b.apply(0, MapOp::Update("tags", AwSetOp::Insert("y"))); // concurrently
/// b.effect(&removed)?;
/// assert_eq!(b.value()["tags"], ["y"].into()); // the concurrent insertion survives
/// # Ok::<(), crdt::causal::ReceiveError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum MapOp<K, O> {
    /// Applies an operation to the value of a key.
    Update(K, O),
    /// Removes a key, together with all operations on its value that the author had seen.
    Remove(K),
}

impl<K, O> MapOp<K, O> {
    pub(super) fn key(&self) -> &K {
        match self {
            MapOp::Update(key, _) | MapOp::Remove(key) => key,
        }
    }
}

impl<K: Ord + Clone + Debug, O: PureOp> PureOp for MapOp<K, O> {
    type Value = BTreeMap<K, O::Value>;

    fn needs_order(&self) -> bool {
        matches!(self, MapOp::Update(_, op) if op.needs_order())
    }

    fn compare_keys(&self, other: &Self) -> Ordering {
        match (self, other) {
            (MapOp::Update(ours, op), MapOp::Update(theirs, other)) => {
                ours.cmp(theirs).then_with(|| op.compare_keys(other))
            }
            _ => self.key().cmp(other.key()),
        }
    }

    fn keeps_total(&self) -> bool {
        matches!(self, MapOp::Update(_, op) if op.keeps_total())
    }

    fn compacts_nothing(&self) -> bool {
        matches!(self, MapOp::Update(_, op) if op.compacts_nothing())
    }

    fn overrides_nothing(&self) -> bool {
        matches!(self, MapOp::Update(_, op) if op.overrides_nothing())
    }

    fn is_overridden_by(&self, newer: &Self) -> bool {
        match (self, newer) {
            (MapOp::Update(old, op), MapOp::Update(new, newer)) => old == new && op.is_overridden_by(newer),
            (MapOp::Update(old, _), MapOp::Remove(new)) => old == new,
            (MapOp::Remove(_), _) => true,
        }
    }

    fn is_done_at_once(&self) -> bool {
        match self {
            MapOp::Update(_, op) => op.is_done_at_once(),
            MapOp::Remove(_) => true,
        }
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> BTreeMap<K, O::Value>
    where
        K: 'a,
        O: 'a,
    {
        by_key(ops).into_iter().map(|(key, ops)| (key.clone(), O::eval(ops.into_iter()))).collect()
    }

    fn compact(stable: Vec<Self>, others: &[&Self]) -> Vec<Self> {
        let others = by_key(others.iter().copied());
        let compact = |(key, ops): (&K, Vec<&O>)| {
            let others = others.get(key).map_or(&[][..], Vec::as_slice);
            let left = O::compact(ops.into_iter().cloned().collect(), others).into_iter();
            left.map(|op| MapOp::Update(key.clone(), op)).collect::<Vec<_>>()
        };
        by_key(stable.iter()).into_iter().flat_map(compact).collect()
    }
}

/// What was done under each key, in order.
fn by_key<'a, K: Ord, O>(ops: impl Iterator<Item = &'a MapOp<K, O>>) -> BTreeMap<&'a K, Vec<&'a O>> {
    let mut by_key: BTreeMap<&K, Vec<&O>> = BTreeMap::new();
    for op in ops {
        if let MapOp::Update(key, op) = op {
            by_key.entry(key).or_default().push(op);
        }
    }
    by_key
}
