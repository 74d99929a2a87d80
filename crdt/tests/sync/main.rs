//! Tests of the sync protocol on simulated networks, and of Yjs and automerge documents.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // a test may

mod authors;
mod automerge;
mod clock_skew;
mod compact;
mod costs;
mod delta_sizes;
mod documents;
mod first_sync;
mod graphs;
mod history;
mod mesh;
mod net;
mod network;
mod protocol;
mod readers;
mod relays;
mod runs;
mod simulator;
mod slow_lines;
#[path = "../support/mod.rs"]
mod support;
mod topologies;
mod toy;
mod transactions;
mod typed;
mod workload;
mod yjs;
mod yjs_view;

/// The daemon's allocator, which is faster than the system's and reuses large blocks.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
