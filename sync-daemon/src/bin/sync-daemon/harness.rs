//! The test harnesses `demo`, `soak` and `chaos`, which run real daemons as child processes and inject
//! faults.

#[cfg(feature = "fault-tests")]
pub(crate) mod chaos;
#[cfg_attr(not(feature = "fault-tests"), allow(dead_code))]
pub(crate) mod cluster;
pub(crate) mod demo;
#[cfg(feature = "fault-tests")]
pub(crate) mod soak;
