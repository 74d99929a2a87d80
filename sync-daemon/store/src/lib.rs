//! The lowest layer of [`sync-daemon`](https://docs.rs/sync-daemon): the interface of a store, the embedded store, and
//! what all layers need from the machine.
//!
//! Apps use `sync-daemon` or `sync-daemon-client`. What is public here serves only the layers above,
//! and can change in any release.

#![allow(missing_debug_implementations)] // most items are public only for the crates above
#![allow(rustdoc::private_intra_doc_links)] // these pages are for contributors

pub mod backoff;
pub mod embedded;
pub mod error;
pub mod feed;
pub mod lanes;
pub mod lease;
pub mod platform;
pub mod reserved;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod storage;
pub mod supervisor;
pub mod throttle;
pub mod uptime;
pub mod version_token;
