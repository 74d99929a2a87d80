//! The HTTP interface.

#[cfg(any(feature = "cli", test))]
#[doc(hidden)] // for the program, tests and benchmarks
pub mod client;
pub(crate) mod health;
pub(crate) mod metrics;
