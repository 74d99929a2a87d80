//! [`NewRecords`]: the records that this replica has created last.
//!
//! A drag may assign its new list first. The card is then there twice until a later write removes the original, which has
//! to find the copy without reading the whole document.

use std::collections::VecDeque;

use super::Doc;
use crate::state::path::Path;

/// It bounds the memory, and the number of records that one drag can add before it removes any.
const MAX_REMEMBERED: usize = 1_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct NewRecords(VecDeque<Path>);

impl NewRecords {
    pub(crate) fn add(&mut self, home: Path) {
        self.0.truncate(MAX_REMEMBERED - 1);
        self.0.push_front(home);
    }

    /// Their homes, latest first.
    pub(crate) fn homes(&self) -> Vec<Path> {
        self.0.iter().cloned().collect()
    }
}

impl Doc {
    pub(crate) fn new_records(&mut self) -> &mut NewRecords {
        &mut self.new_records
    }
}
