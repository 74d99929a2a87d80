//! The services of [`sync-daemon`](https://docs.rs/sync-daemon). Each is given the handles of the engine that it needs.
//!
//! Apps use `sync-daemon`. The module [`internal`] has what the layers above need.

#![allow(missing_debug_implementations)] // most items are public only for the crates above
#![allow(rustdoc::private_intra_doc_links)] // these pages are for contributors
// Some helpers have callers only behind a feature.
#![cfg_attr(not(all(feature = "fleet", feature = "gateways", feature = "tools")), allow(dead_code))]

// These stay public under their paths of release 0.3.0. A plain `doc(hidden)` would turn off `missing_docs` in them.
#[cfg_attr(doc, doc(hidden))]
pub mod accounting;
#[cfg_attr(doc, doc(hidden))]
pub mod attachments;
#[cfg_attr(doc, doc(hidden))]
pub mod auth;
#[cfg_attr(doc, doc(hidden))]
pub mod backup;
#[cfg_attr(doc, doc(hidden))]
pub mod bases;
#[cfg_attr(doc, doc(hidden))]
pub mod builtin;
#[cfg_attr(doc, doc(hidden))]
pub mod changes;
#[cfg_attr(doc, doc(hidden))]
pub mod command;
#[cfg_attr(doc, doc(hidden))]
pub mod content;
#[cfg_attr(doc, doc(hidden))]
pub mod decision;
#[cfg_attr(doc, doc(hidden))]
pub mod devices;
#[cfg_attr(doc, doc(hidden))]
pub mod freeing;
#[cfg_attr(doc, doc(hidden))]
pub mod http_client;
pub mod internal;
#[cfg_attr(doc, doc(hidden))]
pub mod jobs;
#[cfg_attr(doc, doc(hidden))]
pub mod lease;
#[cfg_attr(doc, doc(hidden))]
pub mod metrics;
#[cfg_attr(doc, doc(hidden))]
pub mod older_daemons;
#[cfg_attr(doc, doc(hidden))]
pub mod prefixes;
#[cfg_attr(doc, doc(hidden))]
pub mod retention;
#[cfg_attr(doc, doc(hidden))]
pub mod survey;
#[cfg_attr(doc, doc(hidden))]
pub mod topology;
#[cfg_attr(doc, doc(hidden))]
pub mod versions;
#[cfg_attr(doc, doc(hidden))]
pub mod webhook;
