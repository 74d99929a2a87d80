//! The engine of [`sync-daemon`](https://docs.rs/sync-daemon): the lanes that hold documents, and the connections
//! between peers. It dials, but does not listen.
//!
//! Apps use `sync-daemon` or `sync-daemon-client`. The module [`internal`] has what the layers above need.

#![allow(missing_debug_implementations)] // most items are public only for the crates above
#![allow(rustdoc::private_intra_doc_links)] // these pages are for contributors

// These stay public under their paths of release 0.3.0. A plain `doc(hidden)` would turn off `missing_docs` in them.
#[cfg_attr(doc, doc(hidden))]
pub mod access;
#[cfg_attr(doc, doc(hidden))]
pub mod attachments;
#[cfg_attr(doc, doc(hidden))]
pub mod authors;
#[cfg_attr(doc, doc(hidden))]
pub mod backend;
#[cfg_attr(doc, doc(hidden))]
pub mod conn;
#[cfg_attr(doc, doc(hidden))]
pub mod dial;
#[cfg_attr(doc, doc(hidden))]
pub mod documents;
#[cfg_attr(doc, doc(hidden))]
pub mod dropped;
#[cfg_attr(doc, doc(hidden))]
pub mod engine;
#[cfg_attr(doc, doc(hidden))]
pub mod event;
pub mod internal;
#[cfg_attr(doc, doc(hidden))]
pub mod lane;
#[cfg_attr(doc, doc(hidden))]
pub mod members;
#[cfg_attr(doc, doc(hidden))]
pub mod metrics;
#[cfg_attr(doc, doc(hidden))]
pub mod monitor;
#[cfg_attr(doc, doc(hidden))]
pub mod neighbours;
#[cfg_attr(doc, doc(hidden))]
pub mod net;
#[cfg_attr(doc, doc(hidden))]
pub mod peers;
#[cfg_attr(doc, doc(hidden))]
pub mod prefixes;
#[cfg_attr(doc, doc(hidden))]
pub mod quota;
#[cfg_attr(doc, doc(hidden))]
pub mod status;
#[cfg_attr(doc, doc(hidden))]
pub mod store_handle;
#[cfg_attr(doc, doc(hidden))]
pub mod streams;
#[cfg_attr(doc, doc(hidden))]
pub mod tasks;
#[cfg(any(test, feature = "test-support"))]
#[cfg_attr(doc, doc(hidden))]
pub mod testing;
#[cfg_attr(doc, doc(hidden))]
pub mod wire;
#[cfg_attr(doc, doc(hidden))]
pub mod write_concern;
