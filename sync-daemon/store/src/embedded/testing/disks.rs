//! The disks of the simulated machines of this thread, by their data directories.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::sim_disk::Disk;

thread_local! {
    static DISKS: RefCell<BTreeMap<PathBuf, Disk>> = const { RefCell::new(BTreeMap::new()) };
}

pub(crate) fn remove_all() {
    DISKS.with_borrow_mut(BTreeMap::clear);
}

/// The disk of the peer with this data directory, at first empty.
pub(crate) fn disk(dir: &Path) -> Disk {
    DISKS.with_borrow_mut(|disks| disks.entry(dir.to_owned()).or_default().clone())
}

pub(crate) fn insert(dir: &Path, disk: Disk) {
    DISKS.with_borrow_mut(|disks| disks.insert(dir.to_owned(), disk));
}

pub(crate) fn replace(dir: &Path, next: impl FnOnce(&Disk) -> Disk) {
    DISKS.with_borrow_mut(|disks| {
        if let Some(disk) = disks.get_mut(dir) {
            *disk = next(disk);
        }
    });
}
