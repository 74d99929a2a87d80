//! The binary formats of a document. `docs/formats.md` specifies them.
//!
//! | file | format |
//! |---|---|
//! | `delta.rs` | the body of a delta: some events and their effects |
//! | `dependencies.rs` | the events that such a body refers to |
//! | `file.rs` | a saved document: its content first, then its history |
//! | `snapshot.rs` | the same sections inside a delta, for a replica that is new or far behind |
//! | `history.rs` | the section of a delta or file that holds a kept history |
//! | `incremental.rs` | an append-only file of deltas |

pub(crate) mod delta;
pub(crate) mod dependencies;
pub(crate) mod file;
pub(crate) mod history;
pub(crate) mod incremental;
pub(crate) mod snapshot;
