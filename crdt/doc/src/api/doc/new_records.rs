//! [`NewRecords`]: the records that this replica has created last.
//!
//! A drag may assign its new list first. The card is then there twice until a later write removes the original, which has
//! to find the copy without reading the whole document.

use std::collections::VecDeque;

use crdt_core::Dot;
use crdt_core::internal::sorted::SortedSet;

use super::Doc;
use crate::state::State;
use crate::state::path::Path;

/// It bounds the memory, and the number of records that one drag can add before it removes any.
const MAX_REMEMBERED: usize = 1_000;

#[derive(Clone, Debug)]
pub(crate) struct NewRecord {
    pub(crate) home: Path,
    /// The hash of the id with which it was created.
    pub(crate) id: u64,
    /// The last event of the transaction that has created it; `None` while that is open.
    pub(crate) end: Option<Dot>,
}

impl NewRecord {
    /// Whether it may have one of some ids. The transaction that creates a record may give it its id afterwards.
    pub(crate) fn may_have(&self, ids: &SortedSet<u64>) -> bool {
        self.end.is_none() || ids.contains(&self.id)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct NewRecords(VecDeque<NewRecord>);

impl NewRecords {
    pub(crate) fn add(&mut self, home: Path, id: u64) {
        self.0.truncate(MAX_REMEMBERED - 1);
        self.0.push_front(NewRecord { home, id, end: None });
    }

    #[inline]
    pub(super) fn end_transaction(&mut self, state: &State) {
        for record in self.0.iter_mut().take_while(|record| record.end.is_none()) {
            record.end = Some(state.next_event(0));
        }
    }

    /// The latest comes first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &NewRecord> {
        self.0.iter()
    }
}

impl Doc {
    pub(crate) fn new_records(&self) -> &NewRecords {
        &self.new_records
    }

    pub(crate) fn new_records_mut(&mut self) -> &mut NewRecords {
        &mut self.new_records
    }
}
