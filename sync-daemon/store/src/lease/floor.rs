//! Keeps fencing numbers from repeating after a restore.
//!
//! The old store may have granted leases after the backup, under any name. So a restored store has no leases, and its
//! numbers start above a floor: the time of the restore in microseconds. No name is granted a million times a second,
//! so earlier numbers are lower, also those of a store that was itself restored. The floor stays below 2^53, which
//! JavaScript can represent, until the year 2255.

use super::{FLOOR, ended, fence_of};
use crate::error::PeerError;
use crate::platform;
use crate::storage::{SideScan, SideWrite, Space, Storage};

/// How many leases are read at once.
const PAGE: usize = 4096;

/// The highest fencing number that a store has given to a user, or its floor; 0 if it has neither.
pub async fn highest_fence(storage: &dyn Storage) -> Result<u64, PeerError> {
    let (mut highest, mut after) = (0, None);
    loop {
        let scan =
            SideScan { space: Space::Leases, prefix: Vec::new(), after, limit: PAGE, with_values: true };
        let mut page = storage.side_scan(scan).await?;
        highest = page.iter().filter_map(|(_, record)| fence_of(record)).fold(highest, u64::max);
        if page.len() < PAGE {
            return Ok(highest);
        }
        after = page.pop().map(|(name, _)| name);
    }
}

/// The floor of a store that is restored now. The highest number in the backup guards against a slow clock.
pub fn after_restore(highest: u64) -> u64 {
    platform::wall_clock_ms().saturating_mul(1000).max(highest)
}

/// Sets the floor of a store that has no leases.
pub fn put(floor: u64) -> SideWrite {
    SideWrite::Put(Space::Leases, FLOOR.to_vec(), ended(floor))
}
