//! The tests that `.ci/full` also runs in WebAssembly, where `usize` has 32 bits.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // a test may

mod golden;
mod released;
mod released_initial_content;
#[path = "../support/mod.rs"]
mod support;
mod undo;
