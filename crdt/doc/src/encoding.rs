//! The binary formats of a document. `docs/internals/formats.md` specifies them.
//!
//! | file | format |
//! |---|---|
//! | `delta.rs` | the body of a delta: some events and their effects |
//! | `dependencies.rs` | the events that such a body refers to |
//! | `runs.rs` | a shorter form of a body that inserts many list elements |
//! | `file.rs` | a saved document |
//! | `indexed.rs` | the content of a large one, in blocks |
//! | `sections.rs` | the content of any other, followed by its history |
//! | `snapshot.rs` | a whole document inside a delta, for a replica that is new or far behind |
//! | `stored.rs` | a whole document in blocks inside a delta, for a store |
//! | `history.rs` | the section of a delta or file that holds a kept history |
//! | `incremental.rs` | an append-only file of deltas |

pub(crate) mod delta;
pub(crate) mod dependencies;
pub(crate) mod file;
pub(crate) mod history;
pub(crate) mod incremental;
pub(crate) mod indexed;
pub(crate) mod runs;
mod sections;
pub(crate) mod snapshot;
pub(crate) mod stored;
