//! Reading one member or key of a [`PoLog`], without computing its whole value.

use core::borrow::Borrow;
use core::cmp::Ordering;
use core::fmt::Debug;

use super::{AwSetOp, Insert, LwwMapOp, LwwSetOp, MapOp, PoLog, PureOp, RwSetOp, TwoPhaseOp};

impl<O: PureOp> PoLog<O> {
    /// Computes the value of some keys alone, in `O(log n)` time plus that for their operations.
    ///
    /// `locate` says how the key of an operation compares with the wanted ones, in the order of
    /// [`PureOp::compare_keys`]. Sets and maps have the shorthands `contains` and `get`.
    ///
    /// ```
    /// use crdt::oplog::{AwSetOp, MapOp, PoLog};
    /// let mut tags = PoLog::new(crdt::ReplicaId::from_u128(1), 10);
    /// let [hot, cheap] = ["hot", "cheap"].map(|tag| MapOp::Update("soup", AwSetOp::Insert(tag)));
    /// tags.apply(0, hot.clone());
    /// tags.apply(0, cheap);
    ///
    /// use crdt::oplog::PureOp;
    /// let found = tags.value_at(|op| op.compare_keys(&hot)); // one member of one key's set
    /// assert_eq!(found["soup"], ["hot"].into());
    /// ```
    pub fn value_at(&self, locate: impl Fn(&O) -> Ordering) -> O::Value {
        self.entries.value_at(locate)
    }
}

macro_rules! contains {
    ($($op:ident),*) => { $(
        impl<E: Ord + Clone + Debug> PoLog<$op<E>> {
            /// Returns `true` if the set has this member, in `O(log n)` time.
            pub fn contains<Q: Ord + ?Sized>(&self, member: &Q) -> bool
            where
                E: Borrow<Q>,
            {
                let found = self.value_at(|op| compare(op.member().into(), member));
                !found.is_empty()
            }
        }
    )* };
}

contains!(AwSetOp, RwSetOp, Insert, TwoPhaseOp, LwwSetOp);

fn compare<K: Borrow<Q>, Q: Ord + ?Sized>(key: Option<&K>, wanted: &Q) -> Ordering {
    key.map_or(Ordering::Equal, |key| key.borrow().cmp(wanted))
}

impl<K: Ord + Clone + Debug, T: Clone + PartialEq + Debug> PoLog<LwwMapOp<K, T>> {
    /// Returns the value of a key, in `O(log n)` time.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<T>
    where
        K: Borrow<Q>,
    {
        let found = self.value_at(|op| op.key().borrow().cmp(key));
        found.into_values().next()
    }
}

impl<K: Ord + Clone + Debug, O: PureOp> PoLog<MapOp<K, O>> {
    /// Returns the value of a key, in `O(log n)` time plus that for computing this one value.
    ///
    /// ```
    /// use crdt::oplog::{Add, MapOp, PoLog};
    /// let mut stock = PoLog::new(crdt::ReplicaId::from_u128(1), 10);
    /// stock.apply(0, MapOp::Update(String::from("tea"), Add(5)));
    /// stock.apply(0, MapOp::Update(String::from("tea"), Add(-2)));
    /// assert_eq!((stock.get("tea"), stock.get("milk")), (Some(3), None));
    /// ```
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<O::Value>
    where
        K: Borrow<Q>,
    {
        let found = self.value_at(|op| op.key().borrow().cmp(key));
        found.into_values().next()
    }
}
