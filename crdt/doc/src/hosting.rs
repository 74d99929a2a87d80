//! What `AnyDoc` needs from a [`Doc`] in order to host it in a sync node. The `crdt` crate does not re-export this.

mod lineage;
mod savepoint;

use crdt_core::Delta;
use crdt_core::authors::Authors;

use crate::Doc;
use crate::compress::MAX_RATIO_OF_LONG;
use crate::encoding::history::{self, has_history, split};
use crate::encoding::snapshot::unpacked;

pub use crate::read::rich::Formatter;
pub use lineage::Lineage;
pub use savepoint::Savepoint;

#[doc(hidden)]
impl Doc {
    pub fn attributions(&self) -> &Authors {
        &self.authors
    }

    pub fn attributions_mut(&mut self) -> &mut Authors {
        &mut self.authors
    }

    pub fn lineage(&mut self) -> &mut Lineage {
        &mut self.lineage
    }
}

/// How many bytes the compressed parts of a delta count for in memory.
pub fn compressed_weight(delta: &Delta) -> usize {
    // The events and the history are compressed separately, each up to the limit.
    let unpacked = split(delta).map_or(0, |(events, history)| unpacked(&events).max(history.unpacked()));
    unpacked / MAX_RATIO_OF_LONG
}

/// The delta without its history, or `None` if it has none.
pub fn without_history(delta: &Delta) -> Option<Delta> {
    has_history(delta).then(|| history::without_history(delta).into_owned())
}
