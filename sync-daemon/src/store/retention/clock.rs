//! [`Clock`]: the time by which a store measures the age of events.
//!
//! It follows the monotonic clock while the peer runs, so setting the wall clock does not affect it. Only the
//! time between two runs is taken from the wall clock.

use std::time::{Duration, Instant};

/// The rows of `meta` with the time of this clock and of the wall clock at the same moment, in milliseconds.
pub(in crate::store) const TIME: &str = "time";
pub(in crate::store) const WALL_TIME: &str = "wall time";
/// A wall clock that is behind the stored one is believed only after the peer has run for this long.
const DISTRUST_FOR: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug)]
pub(super) struct Clock {
    started: Instant,
    /// The time of this clock at the start.
    time: u64,
    /// The later of the wall clock at the start and the stored one.
    wall_time: u64,
}

impl Clock {
    /// Continues from the `stored` values of [`TIME`] and [`WALL_TIME`].
    pub(super) fn resume(stored: Option<(u64, u64)>, wall_now: u64) -> Self {
        let (time, wall_time) = stored.unwrap_or((wall_now, wall_now));
        let time = time.saturating_add(wall_now.saturating_sub(wall_time));
        Clock { started: Instant::now(), time, wall_time: wall_time.max(wall_now) }
    }

    pub(super) fn now(&self) -> u64 {
        self.time.saturating_add(self.started.elapsed().as_millis() as u64)
    }

    /// The values to store. If a wall clock that was set back were stored, its correction would count as downtime.
    pub(super) fn to_store(&self, wall_now: u64) -> (u64, u64) {
        let is_trusted = self.started.elapsed() > DISTRUST_FOR;
        (self.now(), if is_trusted { wall_now } else { wall_now.max(self.wall_time) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400_000;

    #[test]
    fn downtime_counts_and_jumps_do_not() {
        let first = Clock::resume(None, 1_000 * DAY);
        // The wall clock jumps ahead while the peer runs, and the peer is then down for two days.
        let second = Clock::resume(Some(first.to_store(5_000 * DAY)), 5_002 * DAY);
        assert_eq!(second.now() / DAY, 1_002);
        // One run has a wall clock that was reset, and the next has the right one again.
        let third = Clock::resume(Some(second.to_store(5_002 * DAY)), 0);
        assert_eq!(third.now() / DAY, 1_002);
        assert_eq!(Clock::resume(Some(third.to_store(0)), 5_003 * DAY).now() / DAY, 1_003);
    }
}
