//! What a typed document needs of a log: operations with a short causal past, and a join of two logs that were
//! never compacted, so that a saved log can stand in for its operations.

use core::mem;

use super::entries::Entries;
use super::history::Open;
use super::{PoLog, PureOp};
use crate::clock::version::VersionVector;
use crate::id::{Dot, ReplicaId};
use crate::ops::causal::{CausalBuffer, Tagged};
use crate::traits::OpCrdt;
use crate::util::sorted::SortedSet;

impl<O: PureOp> PoLog<O> {
    /// Writes as `author` from now on.
    #[doc(hidden)]
    pub fn set_author(&mut self, author: ReplicaId) {
        self.author = author;
    }

    /// Like [`apply`](Self::apply), for a transport that delivers in causal order by itself.
    ///
    /// The causal past lists only the author's previous operation and those that the new one overrides, so
    /// its size does not depend on the number of writers. The effect is the same everywhere: an operation that
    /// this log has seen but no longer holds is also gone from a receiver's log by then.
    #[doc(hidden)]
    pub fn apply_in_order(&mut self, now_ms: u64, op: O) -> Tagged<O> {
        let previous = self.version().get(self.author);
        let mut past = VersionVector::new();
        if !op.overrides_nothing() {
            for dot in self.entries.overridden_by(&op, self.version()) {
                past.advance(dot.replica, dot.seq);
            }
            // Those who can decode these decide whether they are overridden.
            past.merge(&self.unread);
        }
        past.advance(self.author, previous);
        let dot = Dot::new(self.author, previous + 1);
        let tagged = Tagged { dot, past, stamp: self.stamp_for(&op, now_ms), op };
        let delivered = self.effect(&tagged);
        debug_assert!(delivered.is_ok(), "a local operation has no missing dependencies");
        tagged
    }

    /// Delivers an operation whose dependencies have been delivered or skipped. `None` is one that is skipped.
    pub(crate) fn deliver_in_order(&mut self, Tagged { dot, past, stamp, op }: Tagged<Option<O>>) {
        if self.version().contains(dot) {
            return;
        }
        self.buffer.pass(dot);
        match op {
            Some(op) => self.deliver(Open { dot, stamp, op }, &past),
            None => {
                self.unread.advance(dot.replica, dot.seq);
                self.clock.observe(stamp);
            }
        }
    }

    /// Counts an event that has no operation as seen.
    #[doc(hidden)]
    pub fn pass(&mut self, dot: Dot) {
        self.buffer.pass(dot);
    }

    /// Whether some operations have lost their ids to [`compact`](Self::compact).
    pub(crate) fn is_compacted(&self) -> bool {
        self.entries.has_stable()
    }

    /// Gives the same result as delivering the operations that only `other` has seen.
    ///
    /// An operation that a log has seen but does not hold was overridden there. Whatever overrides an
    /// operation has seen it, so no operation is overridden only in the union of the two logs.
    pub(crate) fn join(&mut self, other: PoLog<O>) {
        let (ours, theirs) = (self.buffer.seen(), other.buffer.seen());
        let mut held_by_both = SortedSet::new();
        let own = mem::replace(&mut self.entries, Entries::new());
        for open in other.entries.into_open() {
            if ours.contains(open.dot) {
                held_by_both.insert(open.dot);
            } else {
                self.entries.insert(open);
            }
        }
        for open in own.into_open() {
            if !theirs.contains(open.dot) || held_by_both.contains(&open.dot) {
                self.entries.insert(open);
            }
        }
        self.buffer = CausalBuffer::after(ours.clone().merged(theirs), 0);
        self.unread.merge(&other.unread);
        self.clock.observe(other.clock);
    }
}
