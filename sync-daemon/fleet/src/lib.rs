//! The fleet of [`sync-daemon`](https://docs.rs/sync-daemon): a store in PostgreSQL that several daemons share, and the
//! Redis bus over which they tell each other of changes.
//!
//! Apps use `sync-daemon`. Whatever it does not re-export can change in any release.

#![allow(missing_docs, missing_debug_implementations)] // most items are public only for the crates above

mod bus;
mod database;
mod health;
#[cfg(feature = "local")]
pub mod local;
mod member;
mod message;
mod relay;
mod url;

pub use bus::BusUrl;
pub use database::{ImportError, Importer, StoreUrl};
pub use member::{Member, Settings};
pub use url::BadUrl;
