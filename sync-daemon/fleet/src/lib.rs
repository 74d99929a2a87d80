//! The fleet of [`sync-daemon`](https://docs.rs/sync-daemon): a store in PostgreSQL that several daemons share, and the
//! Redis bus over which they tell each other of changes.
//!
//! Apps use `sync-daemon`. What is public here serves only the layers above,
//! and can change in any release.

#![allow(missing_debug_implementations)] // most items are public only for the crates above

mod bus;
mod database;
mod health;
#[cfg(feature = "local")]
pub mod local;
mod member;
mod message;
mod relay;
mod url;

pub use crate::bus::BusUrl;
pub use crate::database::{ImportError, Importer, StoreUrl};
pub use crate::member::{Member, Settings};
pub use crate::url::BadUrl;
