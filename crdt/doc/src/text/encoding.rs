//! How a text and its history are stored in files and snapshots.
//!
//! | file | purpose |
//! |---|---|
//! | `lazy.rs` | a loaded text, whose history is decoded when first needed |
//! | `columns.rs` | the full operation log, in columns |
//! | `replay.rs` | turns character ids into positions for `columns.rs` |
//! | `runs.rs` | the order of the characters, for a garbage-collected text |
//! | `standalone.rs` | a history that an indexed file can copy |
//! | `order.rs` | the order of the operations in such a history |
//! | `saving.rs` | chooses among these forms for a file in blocks |
//! | `past.rs` | what a compact file has of a text, which consists of the next three |
//! | `histories.rs` | standalone histories in shared columns |
//! | `layout.rs` | the ids that reading and editing need |
//! | `segment.rs` | operations that were appended to a history |

pub(super) mod columns;
pub(super) mod histories;
pub(super) mod layout;
pub(super) mod lazy;
mod order;
pub(super) mod past;
pub(super) mod replay;
pub(super) mod runs;
pub(super) mod saving;
pub(super) mod segment;
pub(super) mod standalone;
