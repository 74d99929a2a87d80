//! Tests of what edits cost in large or old documents. They count allocations, which are the same in every
//! run, instead of measuring time. The allocator counts each thread separately, so the tests run in parallel.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // a test may

mod aged;
mod allocations;
mod bulk;
mod catching_up;
mod edits;
mod files;
mod long_lived;
mod records;
mod set_patches;

mod compact;
mod cost;
#[path = "../support/mod.rs"]
mod support;
mod texts;
mod trash;
