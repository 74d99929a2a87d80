//! Garbage collection in a text: old operations are dropped first, and tombstones a round later.

pub(super) mod history;
pub(super) mod tombstones;
