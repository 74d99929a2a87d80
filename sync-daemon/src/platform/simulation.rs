//! Simulated machines, with a separate world in each thread; feature `simulation`. Not for use by apps.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::store::testing::sim_disk::Disk;

thread_local! {
    static DISKS: RefCell<BTreeMap<PathBuf, Disk>> = const { RefCell::new(BTreeMap::new()) };
    static CLOCKS_DIFFER: Cell<u64> = const { Cell::new(0) };
}

/// Starts a new world, without disks and with randomness from a seed.
pub fn begin(seed: u64) {
    fastrand::seed(seed);
    DISKS.with_borrow_mut(BTreeMap::clear);
    CLOCKS_DIFFER.set(0);
}

/// Makes clocks run ahead by a random time up to `most`, different at each reading.
pub fn let_clocks_differ(most: Duration) {
    CLOCKS_DIFFER.set(most.as_millis() as u64);
}

pub(crate) fn clock() -> u64 {
    let now = turmoil::since_epoch().unwrap_or_default().as_millis() as u64;
    now + fastrand::u64(0..=CLOCKS_DIFFER.get())
}

/// The disk of the peer with this data directory, at first empty.
pub(crate) fn disk(dir: &Path) -> Disk {
    DISKS.with_borrow_mut(|disks| disks.entry(dir.to_owned()).or_default().clone())
}

/// Kills the program that uses the disk: it can write no more, and the next one finds everything that it wrote.
pub fn kill(dir: &Path) {
    replace(dir, |disk| {
        disk.power_off();
        disk.copy()
    });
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
    crate::store::testing::crash::power_cuts(seed, times)
}

/// Creates a store from arbitrary bytes and opens it: the body of a fuzz target.
///
/// # Panics
/// If something that was read is missing when the store is opened again.
pub fn forged_store(bytes: &[u8]) {
    crate::store::testing::corrupt::opens_or_is_refused(bytes);
}

/// Cuts the power: the program that uses the disk can write no more. The next one finds everything that was synced, and any part
/// of what was written since, with torn sectors.
pub fn cut_power(dir: &Path) {
    let mut rng = fastrand::Rng::with_seed(fastrand::u64(..));
    replace(dir, |disk| disk.cut_power(&mut rng));
}

fn replace(dir: &Path, next: impl FnOnce(&Disk) -> Disk) {
    DISKS.with_borrow_mut(|disks| {
        if let Some(disk) = disks.get_mut(dir) {
            *disk = next(disk);
        }
    });
}
