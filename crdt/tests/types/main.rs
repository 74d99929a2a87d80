//! Tests of the clocks and of the state-based and op-based types.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // a test may

mod assignments;
mod clocks;
mod collections;
mod derive;
mod errors;
mod expire;
mod in_order;
mod indexed_logs;
mod laws;
mod lease;
mod messages;
mod ops;
mod queries;
mod releases;
mod removals;
mod serde_forms;
#[path = "../support/mod.rs"]
mod support;
mod tree;
mod values;

/// The daemon's allocator, which is faster than the system's and reuses large blocks.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
