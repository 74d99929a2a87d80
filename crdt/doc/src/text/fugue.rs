//! FugueMax: decides the order of concurrent insertions at the same position.
//!
//! Each character records the left and right neighbours that its author saw. These define a tree (Weidner,
//! Kleppmann, "The Art of the Fugue", section 4). A character is a left child of its right neighbour if both
//! have the same left neighbour, and otherwise a right child of its left neighbour.
//!
//! This file scans the siblings one by one. `fugue/sibling_search.rs` takes over with a binary search when
//! there are many, using `fugue/ancestors.rs`.

pub(super) mod ancestors;
pub(super) mod sibling_search;

use std::cmp::Ordering;

use super::core::Core;
use super::oplog::OpKind;
use super::sequence::Place;
use super::sequence::chunk::Id;
use sibling_search::MAX_LINEAR_SCAN;

impl Core {
    /// Where a run goes whose first character has these neighbours, left before right; `here` is the place behind the
    /// left one.
    pub(super) fn destination(
        &mut self,
        here: Place,
        first: Id,
        left: Option<Id>,
        right: Option<Id>,
    ) -> Place {
        match right.filter(|right| self.is_right_of(*right, left)) {
            Some(right) => self.among_left_children(here, first, left, right),
            None => self.among_right_children(here, first, left, right),
        }
    }

    /// The parent of a character in the tree; `None` if that is the root, or if its insertion is forgotten.
    pub(super) fn parent(&self, id: Id) -> Option<Id> {
        let (left, right) = self.log.origins(id);
        right.filter(|right| self.is_right_of(*right, left)).or(left)
    }

    /// Whether a child of a character comes before another one on the same side, whose right neighbour is `right`.
    pub(super) fn stands_before(&self, other: Id, first: Id, right: Option<Id>) -> bool {
        let (_, its_right) = self.log.origins(other);
        match self.right_order(its_right, right) {
            Ordering::Equal => self.dot(other) < self.dot(first),
            order => order.is_gt(),
        }
    }

    /// Left children of a character come before it in the order of their dots, each with its subtree. Searches from
    /// the character to the left, down to `end`, so backwards typing, where each character is a left child of the
    /// previous one, costs one step for each.
    fn among_left_children(&mut self, end: Place, first: Id, left: Option<Id>, right: Id) -> Place {
        let Some(from) = self.sequence.find(right) else { return end };
        let (mut here, mut destination, mut passed) = (from, from, 0);
        while let Some((start, other)) = self.sequence.previous(here, left) {
            if passed == MAX_LINEAR_SCAN {
                return self.among_many_left(end, destination, first, left, right);
            }
            self.count_step();
            (here, passed) = (start, passed + 1);
            let (its_left, its_right) = self.log.origins(other);
            if its_left != left {
                continue;
            }
            match its_right.and_then(|its| self.sequence.order(its, right)) {
                // A left child of something below the child that was passed last.
                Some(Ordering::Less) => {}
                Some(Ordering::Equal) if self.dot(first) < self.dot(other) => {}
                _ => break,
            }
            destination = here;
        }
        destination
    }

    /// Right children of a character come after it in the reverse order of their right neighbours, then by dot, each
    /// with its subtree. Searches from behind the character to the right.
    fn among_right_children(&mut self, from: Place, first: Id, left: Option<Id>, right: Option<Id>) -> Place {
        let (mut here, mut destination, mut passing, mut passed) = (from, from, false, 0);
        loop {
            if passed == MAX_LINEAR_SCAN {
                return self.among_many_right(destination, first, left, right);
            }
            self.count_step();
            passed += 1;
            here = self.sequence.settle(here);
            let Some(other) = self.sequence.id(here).filter(|other| Some(*other) != right) else { break };
            let (its_left, its_right) = self.log.origins(other);
            match self.left_order(its_left, left) {
                Ordering::Less => break,
                Ordering::Greater => {}
                Ordering::Equal => match self.right_order(its_right, right) {
                    Ordering::Equal if self.dot(first) < self.dot(other) => break,
                    order => passing = order.is_lt(),
                },
            }
            here = self.sequence.behind_run(here, right);
            if !passing {
                destination = here;
            }
        }
        destination
    }

    /// Which of two left neighbours comes first; `None` is the start of the text.
    fn left_order(&self, a: Option<Id>, b: Option<Id>) -> Ordering {
        match (a, b) {
            (Some(a), Some(b)) => self.sequence.order(a, b).unwrap_or(Ordering::Equal),
            (a, b) => a.is_some().cmp(&b.is_some()),
        }
    }

    /// Which of two right neighbours comes first; `None` is the end of the text.
    fn right_order(&self, a: Option<Id>, b: Option<Id>) -> Ordering {
        match (a, b) {
            (Some(a), Some(b)) => self.sequence.order(a, b).unwrap_or(Ordering::Equal),
            (a, b) => a.is_none().cmp(&b.is_none()),
        }
    }
}

/// Checks that the two neighbours of an insertion can have been adjacent, and repairs them if not.
///
/// FugueMax gives an insertion the same place in every order of delivery only if its author saw nothing between its
/// neighbours. A file replays operations in an order of its own, so forged neighbours could make a saved text load
/// reordered or empty.
///
/// What the author saw does not have to be looked up. It is enough that nothing which the neighbours themselves depend
/// on lies between them, because an honest author who had seen only that much would have written the same operation.
/// By induction, only two characters can break this: the right neighbour of `left` and the left neighbour of `right`.
impl Core {
    /// Whether some author can have seen these characters side by side. `None` is the start or the end of the text.
    /// A character whose insertion was garbage-collected has no recorded neighbours, and contradicts nothing.
    pub(super) fn can_be_adjacent(&self, left: Option<Id>, right: Option<Id>) -> bool {
        let precedes = |a: Id, b: Id| self.sequence.order(a, b).is_some_and(Ordering::is_lt);
        let after_left = left.and_then(|left| self.log.origins(left).1);
        let before_right = right.and_then(|right| self.log.origins(right).0);
        left.zip(right).is_none_or(|(left, right)| precedes(left, right))
            && !after_left.is_some_and(|after| right.is_none_or(|right| precedes(after, right)))
            && !before_right.is_some_and(|before| left.is_none_or(|left| precedes(left, before)))
    }

    /// The right neighbour to record for an insertion: `right` unless it is forged. The substitute is the right
    /// neighbour of `left`, which always fits and is the same on every replica.
    pub(super) fn checked_right(&self, left: Option<Id>, right: Option<Id>) -> Option<Id> {
        if self.can_be_adjacent(left, right) { right } else { left.and_then(|left| self.log.origins(left).1) }
    }

    /// Whether the log contains an insertion with forged neighbours. Only a log that was read from a file can.
    pub(super) fn has_forged_neighbours(&self) -> bool {
        let mut entries = self.replicas.iter().flat_map(|(n, _)| self.log.entries(Some(n), 0, u64::MAX));
        entries.any(|(entry, _)| match entry.kind {
            OpKind::Insert { left, right } => !self.can_be_adjacent(left, right),
            OpKind::Delete { .. } => false,
        })
    }
}
