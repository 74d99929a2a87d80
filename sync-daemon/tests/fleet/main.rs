//! Tests of daemons on real PostgreSQL and Redis servers. Without these, each test says that it was left out, or fails
//! if `SYNC_REQUIRE_FLEET` is set.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // a test may

mod backup;
mod bus;
mod conditions;
mod conformance;
mod copies;
mod demo;
mod edges;
mod faults;
mod leases;
mod members;
mod mistakes;
mod servers;
mod services;
mod settings;
mod standby;
#[path = "../support/mod.rs"]
mod support;

/// The maximum time for any step of a test, which may include a failover.
const PATIENCE: std::time::Duration = std::time::Duration::from_secs(60);

/// The daemon's allocator, which is faster than the system's and reuses large blocks.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
