//! Documents and client protocols of other libraries.

#[cfg(feature = "yjs")]
pub mod yjs;

#[cfg(feature = "automerge")]
pub mod automerge;
