//! The test harnesses `demo`, `soak` and `chaos`, which run real daemons as child processes and inject
//! faults.

pub(crate) mod chaos;
pub(crate) mod cluster;
pub(crate) mod demo;
pub(crate) mod soak;
