//! [`Piggyback`]: the ping and the pong that wait to join the next packet of a link.
//!
//! A packet and its acknowledgement cost ten times as much as a ping in it. The probes that confirm edits are in no hurry,
//! and neither are their answers. An answer covers all earlier pings too, so only the latest frame of each kind is kept.

use std::time::Duration;

use tokio::time::Instant;

/// How long a ping waits. An edit that is not pushed is announced within this time, so the ping usually joins that.
pub(super) const PING_WITHIN: Duration = Duration::from_millis(650);
pub(super) const PONG_WITHIN: Duration = Duration::from_millis(500);

/// Whole WebSocket frames. Each is empty if none waits.
#[derive(Debug, Default)]
pub(super) struct Piggyback {
    ping: Vec<u8>,
    pong: Vec<u8>,
    deadline: Option<Instant>,
}

impl Piggyback {
    pub(super) fn set_ping(&mut self, frame: Vec<u8>, deadline: Instant) {
        self.ping = frame;
        self.leave_by(deadline);
    }

    pub(super) fn set_pong(&mut self, frame: Vec<u8>, deadline: Instant) {
        self.pong = frame;
        self.leave_by(deadline);
    }

    fn leave_by(&mut self, deadline: Instant) {
        self.deadline = Some(self.deadline.map_or(deadline, |earlier| earlier.min(deadline)));
    }

    /// When the frames must leave in a packet of their own; `None` if none waits.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Returns `frames` followed by those that wait. A ping must not overtake the message that it confirms.
    pub(super) fn take_after(&mut self, frames: &[u8]) -> Option<Vec<u8>> {
        self.deadline?;
        let Piggyback { ping, pong, .. } = std::mem::take(self);
        Some([frames, &ping, &pong].concat())
    }
}
