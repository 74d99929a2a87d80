//! [`Keepalive`]: when a quiet connection is pinged, and when it counts as dead.

use std::time::Duration;

use tokio::time::Instant;

use crate::wire::watch::Duty;
use crate::wire::{LOOK_EVERY, Wire};

pub(super) const PING_EVERY: Duration = Duration::from_secs(15);
/// How much longer than that a connection may be silent.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
pub(super) const DEAD_AFTER: Duration = PING_EVERY.saturating_add(ANSWER_WITHIN);

/// The silence after which a member of a mesh pings a link that it watches. That is later than usual, because a member
/// is at the end of two such links. Like the next value, this is a little less than a multiple of the time between looks.
const WATCHED_EVERY: Duration = Duration::from_secs(28);
/// The same for a spare link that is suspected, or that the peer watches. It is longer, so that the peer goes first.
const CHECK_AFTER: Duration = Duration::from_secs(33);
/// The same for any other spare link. Many routers forget a connection after four minutes.
const SPARE_EVERY: Duration = Duration::from_secs(225);
/// The least time that a link of a mesh has for its answer, beside some round trips.
const LEAST_PATIENCE: Duration = Duration::from_secs(4);
const PATIENCE_IN_ROUND_TRIPS: u32 = 8;

pub(super) struct Keepalive {
    heard: Activity,
    spoken: Activity,
    pinged: Instant,
    is_dormant: bool,
}

/// A count of bytes, and when it was last seen to grow.
struct Activity {
    bytes: u64,
    at: Instant,
}

impl Activity {
    fn update(&mut self, bytes: u64) {
        if bytes != self.bytes {
            *self = Activity { bytes, at: Instant::now() };
        }
    }
}

impl Keepalive {
    pub(super) fn new(wire: &Wire) -> Self {
        let at = Instant::now();
        Keepalive {
            heard: Activity { bytes: wire.bytes_in(), at },
            spoken: Activity { bytes: 0, at },
            pinged: at,
            is_dormant: false,
        }
    }

    /// Looks for signs of life. An incomplete message is one too.
    pub(super) fn listen(&mut self, wire: &Wire) {
        self.heard.update(wire.bytes_in());
        // This runs for each message, so it leaves the wire alone unless something has changed.
        let is_dormant = self.heard.at.elapsed() > DEAD_AFTER && wire.duty() != Duty::Usual;
        if std::mem::replace(&mut self.is_dormant, is_dormant) != is_dormant {
            wire.set_dormant(is_dormant);
        }
    }

    /// Forgets the silence so far, because this side has not been reading.
    pub(super) fn excuse(&mut self) {
        self.heard.at = Instant::now();
    }

    pub(super) fn is_dead(&self, wire: &Wire) -> bool {
        let silence = self.heard.at.elapsed();
        if wire.duty() == Duty::Usual {
            return silence > wire.keepalive().unwrap_or(PING_EVERY) + ANSWER_WITHIN;
        }
        let Some(unanswered) = wire.unanswered_for() else { return false };
        // A link that was dormant when it was pinged gets as much time as a usual one, unless there is reason to doubt it.
        let was_dormant = silence.saturating_sub(unanswered) > DEAD_AFTER;
        let patience = if was_dormant && !wire.is_suspected() {
            ANSWER_WITHIN
        } else {
            ANSWER_WITHIN.min(LEAST_PATIENCE + PATIENCE_IN_ROUND_TRIPS * wire.round_trip())
        };
        silence > DEAD_AFTER && unanswered > patience
    }

    pub(super) fn ping_if_due(&mut self, wire: &Wire) {
        let silence = self.heard.at.elapsed();
        match wire.duty() {
            Duty::Usual => self.ping_as_usual(wire),
            _ if wire.unanswered_for().is_some() => {}
            Duty::Watched if silence >= WATCHED_EVERY => wire.ping(),
            Duty::Spare if silence >= CHECK_AFTER && (wire.expects_life() || wire.is_suspected()) => {
                wire.check_life()
            }
            Duty::Spare if silence >= SPARE_EVERY => wire.check_life(),
            Duty::Watched | Duty::Spare => {}
        }
    }

    fn ping_as_usual(&mut self, wire: &Wire) {
        let interval = wire.keepalive().unwrap_or(PING_EVERY);
        self.spoken.update(wire.bytes_out());
        // Between daemons, one ping and its answer will do for both sides. So the side that has dialed goes first.
        let head_start = if wire.is_dialed() { Duration::ZERO } else { 2 * LOOK_EVERY };
        let is_quiet = self.heard.at.min(self.spoken.at).elapsed() >= interval + head_start;
        if self.pinged.elapsed() >= interval && (is_quiet || !wire.has_channel()) {
            self.pinged = Instant::now();
            wire.ping();
        }
    }
}
