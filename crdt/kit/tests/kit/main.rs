//! Tests of the convergence kit and its programs, and those of `crdt` that need files from the rest of the repository.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // tests fail by panicking

mod exhaustive;
mod external;
mod failures;
mod fuzz_crdt;
mod javascript;
mod laws;
mod live;
mod live_runs;
mod pictures;
mod programs;
mod released_failures;
mod replay;
mod running;
mod semantics;
mod situations;
mod stories;
mod yrs_document;
