//! What `AnyDoc` needs from a [`Doc`](crate::Doc) in order to host it in a sync node. The `crdt` crate does not
//! re-export this.

mod bulk;
mod savepoint;

use crdt_core::Delta;

use crate::api::doc::Doc;
use crate::compress::MAX_RATIO_OF_LONG;
use crate::encoding::history::{self, has_history, split};
use crate::encoding::snapshot::unpacked;
use crate::encoding::stored::{self, is_stored};
use crate::value::Value;

pub use crate::encoding::runs::{with_runs, without_runs};
pub use crate::lineage::Lineage;
pub use crate::read::rich::Formatter;
pub use bulk::{freed_bytes, live_bytes};
pub use savepoint::Savepoint;

impl Doc {
    /// Like [`value`](Self::value), but each formatted text is a list of runs. With the feature `json`, one that has
    /// blocks is the JSON of a ProseMirror document.
    pub fn rich_value(&self) -> Value {
        #[cfg(feature = "json")]
        let blocks = |pointer: &str| crate::blocks::value_of(self, pointer);
        #[cfg(not(feature = "json"))]
        let blocks = |_: &str| None;
        let mut value = self.value();
        Formatter::default().format(self.state(), &mut value, &mut String::new(), &blocks);
        value
    }
}

/// How many bytes the compressed parts of a delta count for in memory.
pub fn compressed_weight(delta: &Delta) -> usize {
    if is_stored(delta) {
        return stored::unpacked(delta) / MAX_RATIO_OF_LONG;
    }
    // The events and the history are compressed separately, each up to the limit.
    let unpacked = split(delta).map_or(0, |(events, history)| unpacked(&events).max(history.unpacked()));
    unpacked / MAX_RATIO_OF_LONG
}

/// Whether a delta is what [`Doc::stored_delta`](crate::Doc::stored_delta) returns.
pub fn is_in_blocks(delta: &Delta) -> bool {
    is_stored(&crdt_core::authors::section::strip(delta))
}

/// The delta without its history, or `None` if it has none.
pub fn without_history(delta: &Delta) -> Option<Delta> {
    has_history(delta).then(|| history::without_history(delta).into_owned())
}
