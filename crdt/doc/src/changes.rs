//! What a transaction or a merge has changed, in the three forms in which an app gets it: patches, conflicts and undo steps.
//!
//! | module | contents |
//! |---|---|
//! | `change`, `patch` | the types that an app sees, and applying patches to plain values |
//! | `undo` | the inverse edits, and the log of them |
//! | `recorder` | keeps the old values during a change, and makes patches from them |
//! | `conflicts` | finds the concurrent edits that have lost |
//! | `moves` | the part of those three that concerns moved records |
//! | `observers`, `backlog` | who is told of a change, and what waits for them |

pub(crate) mod backlog;
pub(crate) mod change;
pub(crate) mod conflicts;
pub(crate) mod moves;
pub(crate) mod observers;
pub(crate) mod patch;
pub(crate) mod recorder;
pub(crate) mod undo;
