//! Reading and replacing the content of a document of any kind, without I/O.

#[cfg(feature = "gateways")]
mod automerge;
#[doc(hidden)]
pub mod deep;
pub mod json;
pub mod native;
pub mod restore;
#[cfg(feature = "gateways")]
mod yjs;
