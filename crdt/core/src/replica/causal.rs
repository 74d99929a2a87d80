//! A [`Replica`] whose changes are delivered in causal order, as those of a typed document are.
//!
//! The removal log serves `delta_since`, and removals that overtake what they remove. Neither occurs here, so
//! the log is kept empty, and a snapshot holds only the live values. Tombstones inside the value stay.

use super::{Change, Replica};
use crate::dots::{Cx, DotStore, RemovalLog};
use crate::hlc::Hlc;
use crate::id::{Dot, ReplicaId};

impl<T: DotStore> Replica<T> {
    /// Edits the value as `author`.
    #[doc(hidden)]
    pub fn edit_in_order<R>(
        &mut self,
        author: ReplicaId,
        now_ms: u64,
        edit: impl FnOnce(&mut T, &mut Cx) -> R,
    ) -> (Change<T>, R) {
        self.author = author;
        let edited = self.edit_with(now_ms, edit);
        self.removals = RemovalLog::default();
        edited
    }

    /// Applies a change whose dependencies have been applied.
    #[doc(hidden)]
    pub fn apply_in_order(&mut self, change: &Change<T>) {
        self.apply(change);
        self.removals = RemovalLog::default();
    }

    /// Makes later edits follow this timestamp.
    pub(crate) fn observe(&mut self, stamp: Hlc) {
        self.clock.observe(stamp);
    }

    /// Adds an event without any effect to the latest change of this replica.
    #[doc(hidden)]
    pub fn pass(&mut self, dot: Dot, change: &mut Change<T>) {
        self.seen.insert(dot);
        change.events.insert(dot);
    }

    /// Joins a whole state. Unlike `merge`, this does not need the removal log of `other`.
    pub(crate) fn join_state(&mut self, other: &Self) {
        self.join(other.sent(), &other.seen, &RemovalLog::default(), other.clock);
    }
}
