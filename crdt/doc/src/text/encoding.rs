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

pub(super) mod columns;
pub(super) mod lazy;
mod order;
pub(super) mod replay;
pub(super) mod runs;
pub(super) mod standalone;
