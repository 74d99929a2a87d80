//! The binary formats of a document: deltas, snapshots, files and incremental saves.

pub(super) mod delta;
pub(super) mod file;
pub(super) mod incremental;
pub(super) mod snapshot;
