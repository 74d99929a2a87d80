//! [`DiskUsage`]: how much of its disk a store takes, and how much is left.

use std::fs::Metadata;
use std::path::Path;

use super::files::{LOG_FILES, TABLES};

/// The space that a store takes and has left, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// What the database and the log take on disk, as `du` counts it.
    pub store_bytes: u64,
    /// What this user may still write to the file system. Known only on Unix.
    pub free_bytes: Option<u64>,
}

impl DiskUsage {
    /// Asks the file system about a data directory.
    pub(super) fn of(dir: &Path) -> Self {
        let files = [TABLES].into_iter().chain(LOG_FILES).filter_map(|name| dir.join(name).metadata().ok());
        DiskUsage { store_bytes: files.map(|file| allocated(&file)).sum(), free_bytes: free(dir) }
    }
}

/// The database is a sparse file, so its length can be twice of what it takes.
#[cfg(unix)]
fn allocated(file: &Metadata) -> u64 {
    std::os::unix::fs::MetadataExt::blocks(file).saturating_mul(512).min(file.len())
}

#[cfg(not(unix))]
fn allocated(file: &Metadata) -> u64 {
    file.len()
}

#[cfg(unix)]
fn free(dir: &Path) -> Option<u64> {
    rustix::fs::statvfs(dir).ok().map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

#[cfg(not(unix))]
fn free(_: &Path) -> Option<u64> {
    None
}
