//! [`PureOp`].

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt::Debug;

/// An operation of a pure operation-based CRDT. The trait defines when an operation becomes redundant, and
/// how a log of operations evaluates to a value.
///
/// ```
/// use crdt::oplog::{PoLog, PureOp};
/// use crdt::ReplicaId;
///
/// /// The greatest bid wins, so smaller bids become redundant.
/// #[derive(Clone, PartialEq, Debug)]
/// struct Bid(u64);
///
/// impl PureOp for Bid {
///     type Value = Option<u64>;
///     fn is_overridden_by(&self, newer: &Self) -> bool {
///         newer.0 >= self.0
///     }
///     fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> Option<u64> {
///         ops.map(|bid| bid.0).max()
///     }
/// }
///
/// let mut log = PoLog::new(ReplicaId::from_u128(1), 10);
/// log.apply(0, Bid(5));
/// log.apply(0, Bid(7));
/// assert_eq!((log.value(), log.len()), (Some(7), 1));
/// ```
pub trait PureOp: Clone + PartialEq + Debug {
    /// The value that a log of these operations evaluates to.
    type Value;

    /// Returns `true` if `newer`, whose author had seen this operation, makes this operation redundant.
    fn is_overridden_by(&self, newer: &Self) -> bool;

    /// Returns `true` if this operation makes no earlier one redundant, so that the log need not be searched
    /// when it is applied. Returning `false` is always correct.
    fn overrides_nothing(&self) -> bool {
        false
    }

    /// Returns `true` if the only effect of this operation is to override earlier ones, so that the log need
    /// not store it.
    fn is_done_at_once(&self) -> bool {
        false
    }

    /// Returns `false` if [`eval`](Self::eval) gives the same value whether this operation comes before or after
    /// the earlier ones that it does not override. It then keeps its author's time even if one of them is
    /// stamped far in the future. Returning `true` is always correct.
    fn needs_order(&self) -> bool {
        true
    }

    /// Compares the keys that two operations concern, such as members of a set. The default gives all operations one
    /// key, so that each new one is checked against the whole log.
    ///
    /// With keys, an operation overrides only those that compare as equal, and the value of one key must not depend on
    /// the operations of another. [`compact`](Self::compact) is then called for each key on its own. The order must
    /// be total, except that an operation that [is done at once](Self::is_done_at_once) may be equal to a run of
    /// neighbouring keys, as one that clears a set is equal to all.
    ///
    /// ```
    /// use std::{cmp::Ordering, collections::BTreeMap};
    /// use crdt::oplog::{PoLog, PureOp};
    ///
    /// #[derive(Clone, PartialEq, Debug)]
    /// struct Bid { lot: u32, amount: u64 }
    ///
    /// impl PureOp for Bid {
    ///     type Value = BTreeMap<u32, u64>;
    ///     fn compare_keys(&self, other: &Self) -> Ordering {
    ///         self.lot.cmp(&other.lot)
    ///     }
    ///     fn is_overridden_by(&self, newer: &Self) -> bool {
    ///         newer.lot == self.lot && newer.amount >= self.amount
    ///     }
    ///     fn eval<'a>(bids: impl Iterator<Item = &'a Self>) -> Self::Value {
    ///         let mut highest = BTreeMap::new();
    ///         for bid in bids {
    ///             let amount = highest.entry(bid.lot).or_insert(0);
    ///             *amount = bid.amount.max(*amount);
    ///         }
    ///         highest
    ///     }
    /// }
    ///
    /// let mut log = PoLog::new(crdt::ReplicaId::from_u128(1), 10);
    /// log.apply(0, Bid { lot: 7, amount: 50 });
    /// log.apply(0, Bid { lot: 8, amount: 20 });
    /// assert_eq!(log.value_at(|bid| bid.lot.cmp(&7)), [(7, 50)].into());
    /// ```
    fn compare_keys(&self, _other: &Self) -> Ordering {
        Ordering::Equal
    }

    /// Returns `true` if the operations of this key add up to a total, such as a sum or a maximum. The log then keeps a
    /// running total, so that a read need not visit them. Returning `false` is always correct.
    ///
    /// The value must not depend on their order, nor on whether those that this one overrides are still there.
    /// [`compact`](Self::compact) must reduce any number of them to a few, and gets no `others` for that.
    fn keeps_total(&self) -> bool {
        false
    }

    /// Returns `true` if [`compact`](Self::compact) keeps all operations of this key, so that it need not be called.
    /// Returning `false` is always correct.
    fn compacts_nothing(&self) -> bool {
        false
    }

    /// Computes the value from the operations that are not redundant. They are given in order of
    /// [key](Self::compare_keys), then of timestamp, then of event id.
    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> Self::Value
    where
        Self: 'a;

    /// Reduces the causally stable operations in `stable` to as few as possible with the same meaning.
    ///
    /// Every future operation will have seen those in `stable`. `others` holds the remaining operations of
    /// the log, which have later timestamps and may be concurrent with the stable ones. The default
    /// implementation keeps all operations, which is correct if each one contributes to the value.
    fn compact(stable: Vec<Self>, _others: &[&Self]) -> Vec<Self> {
        stable
    }
}
