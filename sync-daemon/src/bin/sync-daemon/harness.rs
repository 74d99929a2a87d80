//! The commands that run clusters of real daemons under faults: `demo`, `soak` and `chaos`.

pub(crate) mod chaos;
pub(crate) mod cluster;
pub(crate) mod demo;
pub(crate) mod soak;
