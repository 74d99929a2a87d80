//! Garbage collection in a text. `gc/history.rs` drops old operations, and `gc/tombstones.rs` drops deleted
//! characters one round later.

pub(super) mod history;
pub(super) mod tombstones;
