//! Recognizes an assignment to an element, such as `week[1] = true`, which only its position shows.
//!
//! If it were written as a deletion and an insertion, two replicas that make it would lengthen the list.

use crdt_core::internal::sorted::SortedSet;

use super::{Matcher, NEW, OLD, staying};
use crate::value::{Scalar, Value};

impl Matcher<'_> {
    /// Pairs the elements that have taken the places of as many old ones.
    pub(super) fn by_assignment(&mut self) {
        let len = self.sources.len();
        if self.is_row_of_cells() {
            self.sources = (0..len).map(Some).collect();
            return;
        }
        for [old, new] in self.gaps() {
            if old.len() != new.len() {
                continue;
            }
            // If all of several records have other names, they are other records.
            let may_rename = new.len() == 1 || new.len() < len;
            for (from, to) in old.into_iter().zip(new) {
                if self.may_pair(from, to) && self.is_assigned(from, to, may_rename) {
                    self.pair(from, to);
                }
            }
        }
    }

    fn is_assigned(&self, from: usize, to: usize, may_rename: bool) -> bool {
        match (&self.lists[OLD][from], &self.lists[NEW][to]) {
            (Value::Scalar(_), Value::Scalar(_)) => true,
            (Value::List(old), Value::List(new)) => old.len() == new.len(),
            (Value::Map(old), Value::Map(new)) if old.keys().any(|key| new.contains_key(key)) => {
                let likeness = self.profile(OLD, from).compare(&self.profile(NEW, to));
                likeness.rewritten.is_empty() || may_rename && likeness.is_renamed()
            }
            _ => false,
        }
    }

    /// Whether positions identify the elements. Among repeated values, a diff finds shifts that nobody has made.
    fn is_row_of_cells(&self) -> bool {
        let [old, new] = self.lists;
        if old.len() != new.len() || !old.iter().chain(new).all(is_cell) {
            return false;
        }
        if old.iter().all(|cell| matches!(cell, Value::Scalar(Scalar::Bool(_)))) {
            return true;
        }
        let distinct: SortedSet<u64> = old.iter().map(|cell| self.identity.hash(cell)).collect();
        let assignments = old.iter().zip(new).filter(|(old, new)| old != new).count();
        let displaced = staying(&self.sources).into_iter().filter(|stays| !stays).count();
        // Each displaced element stands for two edits: it leaves one place and takes another.
        distinct.len() < old.len() && assignments <= 2 * displaced
    }
}

/// Whether a value holds no record.
fn is_cell(value: &Value) -> bool {
    match value {
        Value::Scalar(_) => true,
        Value::List(items) => items.iter().all(is_cell),
        Value::Map(_) => false,
    }
}
