//! Garbage collection in a text. `gc/history.rs` drops old operations, and `gc/tombstones.rs` drops deleted
//! characters one round later. `gc/erase.rs` drops only the values of deleted characters, and `gc/conceal.rs` leaves
//! them out of an encoding.

pub(super) mod conceal;
pub(super) mod erase;
pub(super) mod history;
pub(super) mod tombstones;
