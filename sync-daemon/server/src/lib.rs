//! The HTTP server of [`sync-daemon`](https://docs.rs/sync-daemon): its API, its console, and the gateways for Yjs and
//! automerge-repo clients.
//!
//! Apps use `sync-daemon`. What is public here serves only the layers above,
//! and can change in any release.

#![allow(missing_debug_implementations)] // the items are public only for `sync-daemon`
// Some helpers have callers only in the gateways.
#![cfg_attr(not(feature = "gateways"), allow(dead_code))]

mod api;
mod caller;
#[cfg(feature = "gateways")]
mod gateway;
mod limits;
mod listener;
mod services;
mod upgrade;

pub use crate::api::describe_routes;
pub use crate::api::policy::{check_host, check_origin};
pub use crate::listener::{Listener, Server, Settings};
pub use crate::services::{KeepDeleted, ReloadReport, ReloadRequest, Services};
