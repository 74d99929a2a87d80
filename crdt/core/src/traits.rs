//! The theory: what makes a type converge, in three equivalent forms.
//!
//! Shapiro and others, "Conflict-free replicated data types", 2011; Almeida, Shoker, Baquero, "Delta state
//! replicated data types", 2018; Baquero, Almeida, Shoker, "Pure operation-based replicated data types", 2017.
//!
//! There are two families. In the dot stores, every event carries its dot and a small state: an operation is one such
//! state, a delta is the join of several, and a state is the join of all. So [`Replica`](crate::replica::Replica)
//! derives all three forms of any [`DotStore`](crate::dots::DotStore) from one join. In the pure operation-based
//! types of [`oplog`](crate::oplog), an operation is the user's action, delivered once and in causal order.
//!
//! ```
//! use crdt::replica::Replica;
//! use crdt::set::AwSet;
//! use crdt::traits::{DeltaCrdt, OpCrdt, StateCrdt};
//! use crdt::ReplicaId;
//!
//! let mut a: Replica<AwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
//! let op = a.edit(1_000, |set, cx| set.insert("tea", cx)); // the edit is its operation
//!
//! let [mut by_op, mut by_delta, mut by_state] = [2, 3, 4].map(|n| Replica::new(ReplicaId::from_u128(n)));
//! by_op.effect(&op).unwrap(); // never fails: operations of dot stores may arrive in any order
//! by_delta.apply_delta(&a.delta_since(by_delta.seen().version()));
//! by_state.merge(&a);
//! assert!(by_op.value() == a.value() && by_delta.value() == a.value() && by_state.value() == a.value());
//! ```

use crate::clock::version::VersionVector;

/// A state-based CRDT: a join-semilattice.
///
/// Laws, for all states of one document: `merge` is commutative, associative and idempotent, and never loses what was
/// seen.
pub trait StateCrdt {
    /// The least state that includes both.
    fn merge(&mut self, other: &Self);
}

/// A delta-state CRDT.
///
/// Law: `x.apply_delta(&y.delta_since(&x's version))` has the same effect as `x.merge(&y)`. Deltas may be lost,
/// duplicated or reordered.
///
/// ```
/// use crdt::replica::Replica;
/// use crdt::set::AwSet;
/// use crdt::ReplicaId;
/// use crdt::traits::DeltaCrdt;
/// let mut a: Replica<AwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<AwSet<&str>> = Replica::new(ReplicaId::from_u128(2));
/// a.edit(0, |set, cx| set.insert("tea", cx));
/// let delta = DeltaCrdt::delta_since(&a, b.seen().version());
/// b.apply_delta(&delta);
/// assert_eq!(a.value(), b.value());
/// ```
pub trait DeltaCrdt: StateCrdt {
    /// A small state.
    type Delta;

    /// What a replica that has seen `since` lacks.
    fn delta_since(&self, since: &VersionVector) -> Self::Delta;

    /// Joins a delta.
    fn apply_delta(&mut self, delta: &Self::Delta);
}

/// An operation-based CRDT.
///
/// Law: replicas that have applied the same operations are equal. Operations may be duplicated.
///
/// ```
/// use crdt::replica::Replica;
/// use crdt::set::AwSet;
/// use crdt::ReplicaId;
/// use crdt::traits::OpCrdt;
/// let mut a: Replica<AwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<AwSet<&str>> = Replica::new(ReplicaId::from_u128(2));
/// let op = a.prepare(0, Box::new(|set, cx| set.insert("tea", cx)));
/// assert!(a.value().is_empty()); // nothing has changed yet
/// a.effect(&op).unwrap();
/// b.effect(&op).unwrap();
/// assert!(a.value().contains(&"tea") && a.value() == b.value());
/// ```
pub trait OpCrdt {
    /// What a user wants to do.
    type Command;
    /// An operation in transit.
    type Op;
    /// Why an operation was not applied; the replica is unchanged.
    type Error;

    /// Makes the operation for a command from the current state, without changing it.
    fn prepare(&self, now_ms: u64, command: Self::Command) -> Self::Op;

    /// Applies an operation, local or remote.
    ///
    /// # Errors
    /// If the operation cannot be applied now, or ever.
    fn effect(&mut self, op: &Self::Op) -> Result<(), Self::Error>;
}
