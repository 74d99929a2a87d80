//! The engine of [`sync-daemon`](https://docs.rs/sync-daemon): the lanes that hold documents, and the connections
//! between peers. It dials, but does not listen.
//!
//! Apps use `sync-daemon` or `sync-daemon-client`. What is public here serves only the layers above,
//! and can change in any release.

#![allow(missing_debug_implementations)] // most items are public only for the crates above
#![allow(rustdoc::private_intra_doc_links)] // these pages are for contributors

pub mod access;
pub mod attachments;
pub mod authors;
pub mod backend;
pub mod conn;
pub mod dial;
pub mod documents;
pub mod dropped;
pub mod engine;
pub mod event;
pub mod lane;
pub mod members;
pub mod metrics;
pub mod monitor;
pub mod neighbours;
pub mod net;
pub mod peers;
pub mod prefixes;
pub mod quota;
pub mod status;
pub mod store_handle;
pub mod streams;
pub mod tasks;
#[cfg(any(test, feature = "test-support"))]
pub mod testing;
pub mod wire;
pub mod write_concern;
