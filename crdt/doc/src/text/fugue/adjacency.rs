//! Checks that the two neighbours of an insertion can have been adjacent, and repairs them if not.
//!
//! FugueMax gives an insertion the same place in every order of delivery only if its author saw nothing between its
//! neighbours. A file replays operations in an order of its own, so forged neighbours could make a saved text load
//! reordered or empty.
//!
//! What the author saw does not have to be looked up. It is enough that nothing which the neighbours themselves depend
//! on lies between them, because an honest author who had seen only that much would have written the same operation.
//! By induction, only two characters can break this: the right neighbour of `left` and the left neighbour of `right`.

use std::cmp::Ordering;

use crate::text::core::Core;
use crate::text::oplog::OpKind;
use crate::text::sequence::chunk::Id;

impl Core {
    /// Whether some author can have seen these characters side by side. `None` is the start or the end of the text.
    /// A character whose insertion was garbage-collected has no recorded neighbours, and contradicts nothing.
    fn can_be_adjacent(&self, left: Option<Id>, right: Option<Id>) -> bool {
        let precedes = |a: Id, b: Id| self.sequence.order(a, b).is_some_and(Ordering::is_lt);
        let after_left = left.and_then(|left| self.log.origins(left).1);
        let before_right = right.and_then(|right| self.log.origins(right).0);
        left.zip(right).is_none_or(|(left, right)| precedes(left, right))
            && !after_left.is_some_and(|after| right.is_none_or(|right| precedes(after, right)))
            && !before_right.is_some_and(|before| left.is_none_or(|left| precedes(left, before)))
    }

    /// The right neighbour to record for an insertion: `right` unless it is forged. The substitute is the right
    /// neighbour of `left`, which always fits and is the same on every replica.
    pub(in crate::text) fn checked_right(&self, left: Option<Id>, right: Option<Id>) -> Option<Id> {
        if self.can_be_adjacent(left, right) { right } else { left.and_then(|left| self.log.origins(left).1) }
    }

    /// Whether the log contains an insertion with forged neighbours. Only a log that was read from a file can.
    pub(in crate::text) fn has_forged_neighbours(&self) -> bool {
        let mut entries = self.replicas.iter().flat_map(|(n, _)| self.log.entries(Some(n), 0, u64::MAX));
        entries.any(|(entry, _)| match entry.kind {
            OpKind::Insert { left, right } => !self.can_be_adjacent(left, right),
            OpKind::Delete { .. } => false,
        })
    }
}
