//! Tests of real peers and daemons, over sockets on loopback.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // a test may

mod access;
mod apps;
mod automerge_repo;
mod automerge_sync;
mod cli;
mod commands;
mod common;
mod damage;
mod demo;
mod edits;
mod eviction;
mod history;
mod keys;
mod kill;
mod limits;
mod namespaces;
mod network;
mod refusals;
mod released_store;
mod reporting;
mod retention;
mod sockets;
mod typed;
mod write_concern;
mod writers;
mod yjs;
