//! [`NewRecords`]: the records that the last write has created.
//!
//! A drag may assign its new list first. The card is then there twice until the next write removes the original, which has
//! to find the copy.

use crdt_core::{Dot, Hlc};

use crate::state::path::Path;

#[derive(Clone, Debug, Default)]
pub(crate) struct NewRecords {
    homes: Vec<Path>,
    /// The time of their transaction, and the last event of their write.
    written: Option<(Hlc, Dot)>,
}

impl NewRecords {
    /// The homes, if they are from the transaction at this time or nothing has been written since.
    pub(crate) fn take(&mut self, now: Hlc, last_event: Dot) -> Vec<Path> {
        let homes = std::mem::take(&mut self.homes);
        let is_recent = self.written.is_some_and(|(stamp, event)| stamp == now || event == last_event);
        if is_recent { homes } else { Vec::new() }
    }

    pub(crate) fn is_from(&self, transaction: Hlc) -> bool {
        self.written.is_some_and(|(stamp, _)| stamp == transaction)
    }

    pub(crate) fn set(&mut self, homes: Vec<Path>, now: Hlc, last_event: Dot) {
        *self = NewRecords { homes, written: Some((now, last_event)) };
    }
}

impl super::Doc {
    pub(crate) fn new_records(&mut self) -> &mut NewRecords {
        &mut self.new_records
    }
}
