//! Simulated machines, with a separate world in each thread; feature `simulation`. Not for use by apps.

use std::path::Path;
use std::time::Duration;

use crate::embedded::testing::disks::{self, replace};
pub use crate::platform::simulated_clock::let_clocks_differ;

/// Starts a new world, without disks and with randomness from a seed.
pub fn begin(seed: u64) {
    fastrand::seed(seed);
    disks::remove_all();
    let_clocks_differ(Duration::ZERO);
}

/// Kills the program that uses the disk: it can write no more, and the next one finds everything that it wrote.
pub fn kill(dir: &Path) {
    replace(dir, |disk| {
        disk.power_off();
        disk.copy()
    });
}

/// Copies all that is on one disk over another, as a snapshot of a volume does, and its restore.
pub fn copy_disk(from: &Path, to: &Path) {
    disks::insert(to, disks::disk(from).copy());
}

/// Makes the disk fail after this many more operations, until the power is cut.
pub fn fail_soon(dir: &Path, operations: u64) {
    replace(dir, |disk| disk.clone().fuse(Some(operations)));
}

/// Cuts the power of a store this many times and reopens it after each. Returns how many cuts hit it while it was open, and how
/// many events were durable.
///
/// # Panics
/// If something durable is lost; the message has the seed.
pub fn power_cuts(seed: u64, times: u64) -> (u64, u64) {
    crate::embedded::testing::crash::power_cuts(seed, times)
}

/// Creates a store from arbitrary bytes and opens it: the body of a fuzz target.
///
/// # Panics
/// If something that was read is missing when the store is opened again.
pub fn forged_store(bytes: &[u8]) {
    crate::embedded::testing::corrupt::opens_or_is_refused(bytes);
}

/// Cuts the power: the program that uses the disk can write no more. The next one finds everything that was synced, and any part
/// of what was written since, with torn sectors.
pub fn cut_power(dir: &Path) {
    let mut rng = fastrand::Rng::with_seed(fastrand::u64(..));
    replace(dir, |disk| disk.cut_power(&mut rng));
}
