//! The test harnesses `demo`, `soak` and `chaos`, which run real daemons as child processes and inject
//! faults.
//!
//! The program has `soak` and `chaos` only with the feature `fault-tests`. Its unit tests always have them, so that
//! `cargo test` covers them without a second build of the daemon.

#[cfg(any(test, feature = "fault-tests"))]
pub(crate) mod chaos;
#[cfg_attr(not(any(test, feature = "fault-tests")), allow(dead_code))]
pub(crate) mod cluster;
pub(crate) mod demo;
#[cfg(any(test, feature = "fault-tests"))]
pub(crate) mod soak;
