//! [`Keepalive`]: when a quiet connection is pinged, and when it counts as dead.

use std::time::Duration;

use tokio::time::Instant;

use crate::wire::{LOOK_EVERY, Wire};

pub(super) const PING_EVERY: Duration = Duration::from_secs(15);
/// How much longer than that a connection may be silent.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
pub(super) const DEAD_AFTER: Duration = PING_EVERY.saturating_add(ANSWER_WITHIN);

pub(super) struct Keepalive {
    heard: Activity,
    spoken: Activity,
    pinged: Instant,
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
        }
    }

    /// Looks for signs of life. An incomplete message is one too.
    pub(super) fn listen(&mut self, wire: &Wire) {
        self.heard.update(wire.bytes_in());
    }

    /// Forgets the silence so far, because this side has not been reading.
    pub(super) fn excuse(&mut self) {
        self.heard.at = Instant::now();
    }

    pub(super) fn is_dead(&self, wire: &Wire) -> bool {
        self.heard.at.elapsed() > wire.keepalive().unwrap_or(PING_EVERY) + ANSWER_WITHIN
    }

    pub(super) fn ping_if_due(&mut self, wire: &Wire) {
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
