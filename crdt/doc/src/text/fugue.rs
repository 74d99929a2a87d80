//! FugueMax: decides the order of concurrent insertions at the same position.
//!
//! Each character records the left and right neighbours that its author saw. These define a tree (Weidner,
//! Kleppmann, "The Art of the Fugue", section 4). A character is a left child of its right neighbour if both
//! have the same left neighbour, and otherwise a right child of its left neighbour.
//!
//! This file scans the siblings one by one. `fugue/sibling_search.rs` takes over with a binary search when
//! there are many, using `fugue/ancestors.rs`. `fugue/adjacency.rs` repairs forged neighbours.

pub(super) mod adjacency;
pub(super) mod ancestors;
pub(super) mod sibling_search;

use std::cmp::Ordering;

use super::core::Core;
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
