//! [`Probe`]: finds out within seconds whether the other end of a connection is still there.

use std::time::Duration;

use tokio::time::Instant;

/// A peer that has answered a ping sent within this time is responsive.
const RECENT: Duration = Duration::from_secs(2);
/// A peer that has been silent for this long after a ping is dead.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);
/// The least time between two pings.
const PING_EVERY: Duration = Duration::from_millis(400);

/// What is known about the other end of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Liveness {
    Responsive,
    /// It has been pinged, and may still answer.
    Unknown,
    Dead,
}

#[derive(Debug, Default)]
pub(super) struct Probe {
    /// When the unanswered ping was sent, and how many bytes had been read then.
    pending: Option<(Instant, u64)>,
    /// When the last answered ping was sent.
    answered: Option<Instant>,
}

impl Probe {
    /// Returns what is known, and whether to send a ping. Any growth of the bytes `read` counts as an answer.
    pub(super) fn check(&mut self, now: Instant, read: u64, round_trip: Duration) -> (Liveness, bool) {
        if let Some((sent, _)) = self.pending.take_if(|(_, before)| *before != read) {
            self.answered = Some(sent);
        }
        let must_ping = self.pending.is_none() && self.answered.is_none_or(|at| now - at >= PING_EVERY);
        if must_ping {
            self.pending = Some((now, read));
        }
        let liveness = if self.pending.is_some_and(|(sent, _)| now - sent >= ANSWER_WITHIN + 2 * round_trip) {
            Liveness::Dead
        } else if self.answered.is_some_and(|at| now - at < RECENT + 4 * round_trip) {
            Liveness::Responsive
        } else {
            Liveness::Unknown
        };
        (liveness, must_ping)
    }
}
