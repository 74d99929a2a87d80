//! The services of [`sync-daemon`](https://docs.rs/sync-daemon). Each is given the handles of the engine that it needs.
//!
//! Apps use `sync-daemon`. What is public here serves only the layers above,
//! and can change in any release.

#![allow(missing_debug_implementations)] // most items are public only for the crates above
#![allow(rustdoc::private_intra_doc_links)] // these pages are for contributors
// Some helpers have callers only behind a feature.
#![cfg_attr(not(all(feature = "fleet", feature = "gateways", feature = "tools")), allow(dead_code))]

pub mod accounting;
pub mod attachments;
pub mod auth;
pub mod backup;
pub mod bases;
pub mod builtin;
pub mod changes;
pub mod command;
pub mod content;
pub mod decision;
pub mod devices;
pub mod freeing;
pub mod http_client;
pub mod jobs;
pub mod lease;
pub mod metrics;
pub mod prefixes;
pub mod retention;
pub mod survey;
pub mod topology;
pub mod versions;
pub mod webhook;
