//! How a text and its history are stored in files and snapshots.

pub(super) mod columns;
pub(super) mod lazy;
pub(super) mod replay;
pub(super) mod runs;
