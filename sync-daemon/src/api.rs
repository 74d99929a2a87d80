//! The HTTP interface.

#[doc(hidden)] // for the program, tests and benchmarks
pub mod client;
pub(crate) mod health;
pub(crate) mod metrics;
