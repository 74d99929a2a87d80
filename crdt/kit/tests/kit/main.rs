//! Tests of the convergence kit and its programs, and those of `crdt` that need files from the rest of the repository.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // a test may

mod external;
mod fuzz_crdt;
mod javascript;
mod laws;
mod programs;
mod replay;
mod situations;
mod stories;
