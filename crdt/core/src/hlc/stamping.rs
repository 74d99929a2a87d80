//! Chooses the timestamp of an edit, so that one wrong clock does not affect the edits of other replicas.
//!
//! A writer cannot tell whether a timestamp far ahead of its clock is wrong, or its own clock is slow. Both rules
//! here are safe in either case. They apply only when writing: merging and reading never depend on a clock.

use super::Hlc;

/// How far the clocks of two replicas may differ before one stops following the other, in milliseconds.
const MAX_SKEW_MS: u64 = 60_000;
/// The latest time that [`Hlc::with_room`] returns. It leaves 35 years of timestamps.
const LAST_WITH_ROOM: Hlc = Hlc::new((1 << 48) - (1 << 40), 0);
/// The shortest period of [`Hlc::after`], in milliseconds: 18 hours.
const MIN_PERIOD: u64 = 1 << 26;

impl Hlc {
    /// The most ticks that [`after`](Self::after) adds to a timestamp, which amount to 33 seconds. As a number of
    /// milliseconds, this is also its longest period: 25 days.
    #[doc(hidden)]
    pub const MAX_STEP: u64 = 1 << 31;

    /// This time, for an edit that others will have to sort after. The greatest timestamp has no successor.
    #[doc(hidden)]
    #[inline]
    pub fn with_room(self) -> Hlc {
        self.min(LAST_WITH_ROOM)
    }

    /// Whether `seen` is further ahead of this time than ordinary skew explains.
    #[doc(hidden)]
    #[inline]
    pub fn is_far_behind(self, seen: Hlc) -> bool {
        seen.is_ahead_of(self.millis(), MAX_SKEW_MS)
    }

    /// The timestamp for an edit at this time that need not sort after `seen`, for example because it removes
    /// that event. It is later than `seen`, unless that is far ahead.
    #[doc(hidden)]
    #[inline]
    pub fn following(self, seen: Hlc) -> Hlc {
        if self.is_far_behind(seen) { self } else { self.max(seen.next()) }
    }

    /// The timestamp for an edit at this time that has to sort after `seen`.
    ///
    /// If `seen` is far ahead, the result is the next timestamp whose low bits are those of the current time in
    /// milliseconds. Concurrent successors of `seen` therefore sort by their real times, however many edits
    /// each writer has made since. The exception is two edits between which those bits wrap around, which
    /// happens once in a period. The period grows with the lead of `seen`, so that a clock that is only a few
    /// minutes slow adds at most a second.
    #[doc(hidden)]
    pub fn after(self, seen: Hlc) -> Hlc {
        if !self.is_far_behind(seen) {
            return self.max(seen.next());
        }
        let lead = seen.millis() - self.millis();
        let period = (lead * 64).next_power_of_two().clamp(MIN_PERIOD, Hlc::MAX_STEP);
        let step = self.millis().wrapping_sub(seen.0) % period;
        // Almost a whole period means that `seen` is such a successor, from a clock that is slightly ahead.
        let stamp = seen.0.checked_add(step).filter(|_| (1..period - MAX_SKEW_MS).contains(&step));
        stamp.map_or(seen.next(), Hlc)
    }

    #[inline]
    fn next(self) -> Hlc {
        Hlc(self.0.saturating_add(1))
    }
}
