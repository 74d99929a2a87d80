//! Test support: a simulated disk, and checks of the store under power cuts and corrupt files.

pub(crate) mod corrupt;
pub(crate) mod crash;
#[cfg(feature = "simulation")]
pub(crate) mod disks;
pub(super) mod follower;
#[allow(dead_code)] // Simulations of daemons do not use all of it.
pub(crate) mod sim_disk;
