//! Tests of daemons on real PostgreSQL and Redis servers. Without these, each test says that it was left out, or fails
//! if `SYNC_REQUIRE_FLEET` is set.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // a test may

mod backup;
mod bus;
mod conditions;
mod conformance;
mod demo;
mod edges;
mod faults;
mod leases;
mod members;
mod mistakes;
mod services;
mod settings;
mod standby;
mod support;
