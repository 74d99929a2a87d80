//! Garbage collection in a text. `gc/history.rs` drops old operations, and `gc/tombstones.rs` drops deleted
//! characters one round later. `gc/erase.rs` drops only the values of deleted characters.

pub(super) mod erase;
pub(super) mod history;
pub(super) mod tombstones;
