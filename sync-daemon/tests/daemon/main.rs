//! Tests of real peers and daemons, over sockets on loopback.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // a test may

mod access;
mod apps;
mod attachments;
mod authors;
mod automerge_repo;
mod automerge_sync;
mod backup;
mod belonging;
mod by_name;
mod changes;
mod cli;
mod commands;
mod console;
mod damage;
mod deletion;
mod demo;
mod dropped;
mod edits;
mod eviction;
mod failover;
mod feed;
mod forgetting;
mod freeing;
mod handle;
mod handle_releases;
mod handle_rights;
mod headers;
mod history;
mod http;
mod http_client;
mod identity;
mod json;
mod keys;
mod kill;
mod large_values;
mod light_client;
mod limits;
mod maintenance;
mod members;
mod mesh;
mod metrics;
mod names;
mod namespaces;
mod native;
mod network;
mod offloading;
mod openapi;
mod packaging;
mod pairing;
mod permissions;
mod prefixes;
mod quotas;
mod readers;
mod refusals;
mod released_store;
mod reload;
mod reporting;
mod retention;
mod revoked_peers;
mod slow_lines;
mod slow_member;
mod sockets;
mod stars;
mod streams;
mod stuck;
#[path = "../support/mod.rs"]
mod support;
mod transfer;
mod typed;
mod users;
mod vault;
mod versions;
mod webhooks;
mod window;
mod write_concern;
mod writers;
mod writes;
mod yjs;

/// The maximum time for any step of a test.
const PATIENCE: std::time::Duration = std::time::Duration::from_secs(30);

/// The daemon's allocator, which is faster than the system's and reuses large blocks.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
