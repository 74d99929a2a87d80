//! [`Clock`]: the time by which a store measures the age of events.
//!
//! It follows the monotonic clock while the peer runs, so setting the wall clock does not affect it. The time
//! between two runs counts only if it is short: see [`time_between_runs`].

use std::time::Instant;

use crate::uptime::time_between_runs;

/// The rows of `meta` with the time of this clock and of the wall clock at the same moment, in milliseconds.
pub(in crate::embedded) const TIME: &str = "time";
pub(in crate::embedded) const WALL_TIME: &str = "wall time";

#[derive(Debug)]
pub(super) struct Clock {
    started: Instant,
    /// The time of this clock at the start.
    time: u64,
}

impl Clock {
    /// Continues from the `stored` values of [`TIME`] and [`WALL_TIME`].
    pub(super) fn resume(stored: Option<(u64, u64)>, wall_now: u64) -> Self {
        let (time, wall_time) = stored.unwrap_or((wall_now, wall_now));
        Clock { started: Instant::now(), time: time.saturating_add(time_between_runs(wall_time, wall_now)) }
    }

    pub(super) fn now(&self) -> u64 {
        self.time.saturating_add(self.started.elapsed().as_millis() as u64)
    }

    /// The values to store.
    pub(super) fn to_store(&self, wall_now: u64) -> (u64, u64) {
        (self.now(), wall_now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;

    #[test]
    fn a_restart_counts_and_jumps_do_not() {
        let first = Clock::resume(None, 1_000 * MINUTE);
        // The wall clock jumps ahead while the peer runs, and the peer is then down for two minutes.
        let mut clock = Clock::resume(Some(first.to_store(5_000 * MINUTE)), 5_002 * MINUTE);
        assert_eq!(clock.now() / MINUTE, 1_002);
        for (stop, start) in [(5_002, 0), (0, 5_003), (5_003, 9_000)] {
            clock = Clock::resume(Some(clock.to_store(stop * MINUTE)), start * MINUTE);
            assert_eq!(clock.now() / MINUTE, 1_002);
        }
    }
}
