//! [`Hlc`], a 64-bit hybrid logical clock. It follows wall-clock time and also serves as the Lamport clock.

mod stamping;

use core::fmt;

/// A hybrid logical clock timestamp, which never contradicts causality. It has 48 bits for milliseconds since
/// the Unix epoch and a 16-bit counter (Kulkarni and others, 2014).
///
/// If the clock has observed event `e` before it stamps `f`, then `stamp(e) < stamp(f)`, whatever the wall clocks say.
/// Different replicas may produce equal timestamps, so break ties by [`ReplicaId`](crate::ReplicaId).
///
/// Common mistakes:
/// - *Timestamp order does not imply causality.* `stamp(e) < stamp(f)` does not mean that `e` was seen before
///   `f`. Use a [`VersionVector`](crate::VersionVector) for that.
/// - *[Observe](Self::observe) incoming timestamps before the next [tick](Self::tick).* Otherwise, a reply
///   may get an earlier timestamp than the message that it answers.
/// - *A clock that observes a timestamp from next year stays there for a year.* The types of this crate
///   therefore do not follow a timestamp that [is ahead of](Self::is_ahead_of) the writer's clock by more than
///   a minute: they know from event ids what an edit replaces. Only an edit that has to sort after such a
///   timestamp, like the next entry of a log, gets a later one. Never reject or alter a received timestamp, or
///   replicas will diverge. [`Replicated::apply_until`](crate::Replicated::apply_until) can hold it back.
/// - *The clock is part of the state.* A process must restore it after a restart, in case the wall clock was
///   set back.
///
/// ```
/// use crdt::Hlc;
/// let mut mine = Hlc::ZERO;
/// let first = mine.tick(1_000);
/// let seen = Hlc::new(9_000, 3); // from a replica whose clock runs ahead
/// mine.observe(seen);
/// assert!(mine.tick(1_001) > seen && seen > first);
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Hlc(u64);

impl Hlc {
    /// The earliest timestamp.
    pub const ZERO: Hlc = Hlc(0);

    /// Creates a timestamp from milliseconds since the Unix epoch and a counter. Only the low 48 bits of
    /// `millis` are kept.
    pub const fn new(millis: u64, counter: u16) -> Self {
        Hlc((millis & 0xffff_ffff_ffff) << 16 | counter as u64)
    }

    /// Creates a timestamp from its 64-bit representation.
    pub const fn from_bits(bits: u64) -> Self {
        Hlc(bits)
    }

    /// Returns the 64-bit representation, which sorts in the same order as the timestamps.
    pub const fn to_bits(self) -> u64 {
        self.0
    }

    /// Returns the milliseconds since the Unix epoch.
    pub const fn millis(self) -> u64 {
        self.0 >> 16
    }

    /// Advances the clock and returns a timestamp that is later than all seen so far, and not before
    /// `now_ms`. After 65,536 ticks in one millisecond, the counter carries over into the next millisecond.
    #[inline]
    pub fn tick(&mut self, now_ms: u64) -> Hlc {
        self.0 = self.0.saturating_add(1).max(Hlc::new(now_ms, 0).0);
        *self
    }

    /// Records a received timestamp, so that the next [`tick`](Self::tick) comes after it.
    #[inline]
    pub fn observe(&mut self, seen: Hlc) {
        self.0 = self.0.max(seen.0);
    }

    /// Returns `true` if the timestamp is more than `drift_ms` after `now_ms`. If so, hold its event back and
    /// apply it later.
    ///
    /// ```
    /// use crdt::Hlc;
    /// let now = 1_000_000;
    /// let minute = 60_000;
    /// assert!(!Hlc::new(now + 30_000, 0).is_ahead_of(now, minute)); // a normal difference between clocks
    /// assert!(Hlc::new(now + 3_600_000, 0).is_ahead_of(now, minute)); // an hour ahead: not yet
    /// ```
    pub const fn is_ahead_of(self, now_ms: u64, drift_ms: u64) -> bool {
        self.millis() > now_ms.saturating_add(drift_ms)
    }
}

impl fmt::Debug for Hlc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.millis(), self.0 & 0xffff)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_counter_spills_into_the_next_millisecond() {
        let mut clock = Hlc::new(5, u16::MAX);
        assert_eq!(clock.tick(5), Hlc::new(6, 0));
        assert_eq!(clock.tick(5), Hlc::new(6, 1));
    }

    #[test]
    fn a_clock_that_steps_back_does_not_take_stamps_back() {
        let mut clock = Hlc::ZERO;
        let first = clock.tick(1_000);
        assert!(clock.tick(10) > first);
    }

    #[test]
    fn the_last_stamp_does_not_wrap() {
        let mut clock = Hlc::from_bits(u64::MAX);
        assert_eq!(clock.tick(0), Hlc::from_bits(u64::MAX));
    }
}
