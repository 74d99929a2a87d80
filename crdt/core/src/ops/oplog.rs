//! Pure operation-based CRDTs. An operation holds only the user's action, and the state is a [`PoLog`]: a
//! partially ordered log of the operations that still matter.
//!
//! These types have the same semantics as the dot stores, and the tests compare the two on the same
//! schedules. Each operation must be delivered once and in causal order. When operations become causally
//! stable, [`PoLog::compact`] discards their metadata.
//!
//! Source: Baquero, Almeida, Shoker, "Pure operation-based replicated data types", 2017.
//!
//! | Operations | State-based equivalent | What wins |
//! |---|---|---|
//! | [`Add`] | [`PnCounter`](crate::counter::PnCounter) | – |
//! | [`AwSetOp`] | [`AwSet`](crate::set::AwSet) | adding |
//! | [`RwSetOp`] | [`RwSet`](crate::set::RwSet) | removing |
//! | [`EwFlagOp`] | [`EwFlag`](crate::flag::EwFlag) | enabling |
//! | [`DwFlagOp`] | [`DwFlag`](crate::flag::DwFlag) | disabling |
//! | [`LwwWrite`] | [`LwwRegister`](crate::register::LwwRegister) | the later timestamp |
//! | [`MvWrite`] | [`MvRegister`](crate::register::MvRegister) | all are kept |
//! | [`Append`] | [`Log`](crate::log::Log) | – |
//! | [`Insert`] | [`GSet`](crate::set::GSet) | – |
//! | [`TwoPhaseOp`] | [`TwoPhaseSet`](crate::set::TwoPhaseSet) | removing, permanently |
//! | [`LwwSetOp`] | [`LwwSet`](crate::set::LwwSet) | the later timestamp |
//! | [`LwwMapOp`] | [`LwwMap`](crate::map::LwwMap) | the later timestamp |
//! | [`MaxWrite`], [`MinWrite`] | [`MaxRegister`](crate::register::MaxRegister), [`MinRegister`](crate::register::MinRegister) | the greatest, the least |
//! | [`MapOp`] of these | [`OrMap`](crate::map::OrMap), [`GMap`](crate::map::GMap) | editing |
//!
//! The other types have no pure operations. The rights that a
//! [`BoundedCounter`](crate::counter::BoundedCounter) may transfer, and the previous position of a
//! [`Tree`](crate::tree::Tree) node, are known only where the edit is made. For any dot store, the
//! [`Change`](crate::replica::Change) of one edit serves as an operation, and may arrive in any order. For a
//! document, use the [`Delta`](crate::Delta) of one transaction, and a [`CausalBuffer`] to deliver them in
//! order.

mod entries;
mod grow;
mod history;
mod join;
mod keyed;
mod lookup;
mod op;
mod set;
mod single;
mod wire;

use core::cmp::Ordering;

use crate::clock::version::VersionVector;
use crate::hlc::Hlc;
use crate::id::{Dot, ReplicaId};
use crate::ops::causal::{CausalBuffer, ReceiveError, Tagged};
use crate::traits::OpCrdt;
use entries::Entries;
use history::Open;

pub use grow::{Insert, MaxWrite, MinWrite, TwoPhaseOp};
pub use keyed::{LwwMapOp, LwwSetOp, MapOp};
pub use op::PureOp;
pub use set::{AwSetOp, RwSetOp};
pub use single::{Add, Append, DwFlagOp, EwFlagOp, LwwWrite, MvWrite};

/// A replica of a pure operation-based CRDT, stored as a partially ordered log (PO-Log) of the operations
/// that are not redundant. Operations that arrive before their dependencies wait in a bounded buffer.
///
/// A built-in operation takes `O(log n)` time, plus that for each author and for each operation that it overrides.
/// One that clears a set or removes a map's key visits all that is in it.
///
/// ```
/// use crdt::oplog::{AwSetOp, PoLog};
/// use crdt::traits::OpCrdt;
/// use crdt::ReplicaId;
/// let mut a: PoLog<AwSetOp<&str>> = PoLog::new(ReplicaId::from_u128(1), 1_000);
/// let mut b = PoLog::new(ReplicaId::from_u128(2), 1_000);
/// let tea = a.apply(1_000, AwSetOp::Insert("tea"));
/// b.effect(&tea)?;
/// let removed = a.apply(2_000, AwSetOp::Remove("tea"));
/// let again = b.apply(2_000, AwSetOp::Insert("tea")); // concurrently
/// a.effect(&again)?;
/// b.effect(&removed)?;
/// assert!(a.contains("tea") && b.contains("tea"));
/// assert_eq!(a.len(), 1); // only the last insertion still matters
/// # Ok::<(), crdt::causal::ReceiveError>(())
/// ```
#[derive(Clone, PartialEq, Debug)]
pub struct PoLog<O: PureOp> {
    author: ReplicaId,
    clock: Hlc,
    buffer: CausalBuffer<O>,
    entries: Entries<O>,
    /// In a typed document, the last operation of each author that could not be decoded.
    unread: VersionVector,
}

impl<O: PureOp> PoLog<O> {
    /// Creates an empty replica that writes as `author`. At most `limit` operations can wait for
    /// dependencies.
    pub fn new(author: ReplicaId, limit: usize) -> Self {
        let buffer = CausalBuffer::new(limit);
        PoLog { author, clock: Hlc::ZERO, buffer, entries: Entries::new(), unread: VersionVector::new() }
    }

    /// Returns the id under which this replica writes.
    pub fn author(&self) -> ReplicaId {
        self.author
    }

    /// Returns the version of the operations that have been applied.
    pub fn version(&self) -> &VersionVector {
        self.buffer.seen()
    }

    /// Returns the buffer of out-of-order operations, which tells how many are waiting and which events they
    /// need.
    pub fn buffer(&self) -> &CausalBuffer<O> {
        &self.buffer
    }

    /// Drops the operations that are waiting for dependencies.
    ///
    /// If you use [`Leases`](crate::lease::Leases) for garbage collection, call this before each
    /// [report](crate::lease::Leases::report). A report promises to accept nothing more from replicas that
    /// have been excluded. A waiting operation is not part of the report, so applying it later would break
    /// that promise. Replicas that are still allowed to send the dropped operations will send them again.
    pub fn drop_waiting(&mut self) {
        self.buffer.drop_waiting();
    }

    /// Returns the number of operations in the log.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns `true` if the log holds no operations.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Computes the whole value, in at most `O(n log n)` time. A counter, a maximum and a minimum take constant time.
    /// For one member or key, use `contains`, `get` or [`value_at`](Self::value_at).
    pub fn value(&self) -> O::Value {
        self.value_at(|_| Ordering::Equal)
    }

    /// Applies a local operation, and returns the tagged operation to send to the other replicas.
    pub fn apply(&mut self, now_ms: u64, op: O) -> Tagged<O> {
        let tagged = self.prepare(now_ms, op);
        let delivered = self.effect(&tagged);
        debug_assert!(delivered.is_ok(), "a local operation has no missing dependencies");
        tagged
    }

    /// Compacts the causally stable operations, without changing the value. Get `stable` from
    /// [`MatrixClock::stable`](crate::matrix::MatrixClock::stable).
    ///
    /// Stable operations lose their event ids and timestamps, and only those that the value needs are kept. A
    /// stable operation is not compacted while an unstable one has an earlier timestamp, because their order
    /// may matter. The cost depends on the keys of the newly stable operations, not on the length of the log.
    ///
    /// A replica that was not counted in `stable` and lacks some of the compacted operations can no longer
    /// get them, so later operations wait in its buffer forever. It must continue from a [fork](Self::fork)
    /// of another replica.
    ///
    /// ```
    /// # use crdt::oplog::{Add, PoLog};
    /// # use crdt::{ReplicaId, traits::OpCrdt};
    /// let [mut a, mut b] = [1, 2].map(|n| PoLog::new(ReplicaId::from_u128(n), 10));
    /// (0..100).for_each(|_| drop(a.apply(0, Add(1))));
    /// let all_have_it = a.version().clone();
    /// a.compact(&all_have_it);
    /// assert_eq!((a.value(), a.len()), (100, 1));
    /// # let _ = b.apply(0, Add(0));
    /// ```
    pub fn compact(&mut self, stable: &VersionVector) {
        self.entries.compact(stable);
    }

    /// Returns a copy that writes as `author`, which must be a new id. Waiting operations are not copied.
    ///
    /// This is also how a replica rejoins after it was offline for so long that it has been excluded, as
    /// reported by [`Leases::is_evicted`](crate::lease::Leases::is_evicted). It joins under a new id with a copy of a
    /// member's log, and then repeats the edits that it could not send.
    ///
    /// ```
    /// use crdt::lease::Leases;
    /// use crdt::oplog::{Add, PoLog};
    /// use crdt::{ReplicaId, traits::OpCrdt};
    /// let [a, lost, new] = [1, 2, 3].map(ReplicaId::from_u128);
    /// let (mut log, mut late) = (PoLog::new(a, 10), PoLog::new(lost, 10));
    /// let [mut leases, mut at_late] = [a, lost].map(|me| Leases::new(me, [a, lost], 1_000));
    /// log.apply(0, Add(1)); // `lost` does not get this
    /// leases.retire(lost);
    /// leases.report(log.version());
    /// log.compact(&leases.stable(log.version())); // nobody has the first operation any more
    ///
    /// late.effect(&log.apply(0, Add(2)))?;
    /// assert_eq!((late.value(), late.buffer().waiting()), (0, 1)); // it waits forever for the first
    /// at_late.merge(&leases)?;
    /// assert!(at_late.is_evicted(lost));
    /// let at_late = leases.invite(new)?;
    /// let late = log.fork(new); // or `load` what the other saved
    /// assert_eq!((at_late.owner(), late.value()), (new, 3));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn fork(&self, author: ReplicaId) -> Self {
        let mut copy = PoLog { author, ..self.clone() };
        copy.drop_waiting();
        copy
    }

    fn stamp_for(&self, op: &O, now_ms: u64) -> Hlc {
        let now = Hlc::new(now_ms, 0);
        if op.needs_order() { now.with_room().after(self.clock) } else { now.following(self.clock) }
    }

    fn deliver(&mut self, new: Open<O>, past: &VersionVector) {
        self.clock.observe(new.stamp);
        self.entries.deliver(new, past);
    }
}

impl<O: PureOp + Eq> Eq for PoLog<O> {}

impl<O: PureOp> OpCrdt for PoLog<O> {
    type Command = O;
    type Op = Tagged<O>;
    type Error = ReceiveError;

    fn prepare(&self, now_ms: u64, command: O) -> Tagged<O> {
        let past = self.version().clone();
        let dot = Dot::new(self.author, past.get(self.author) + 1);
        Tagged { dot, past, stamp: self.stamp_for(&command, now_ms), op: command }
    }

    fn effect(&mut self, op: &Tagged<O>) -> Result<(), ReceiveError> {
        // Most operations arrive in order, and need not be copied into the buffer and out again.
        if self.buffer.admit_if_next(op) {
            self.deliver(Open { dot: op.dot, stamp: op.stamp, op: op.op.clone() }, &op.past);
            return Ok(());
        }
        for Tagged { dot, past, stamp, op } in self.buffer.receive(op.clone())? {
            self.deliver(Open { dot, stamp, op }, &past);
        }
        Ok(())
    }
}
