//! The bandwidth and the buffer of simulated links.

use super::net::Micros;

/// The capacity of each direction of a link. The default carries 100 Mbit/s, and takes a message only when the one
/// before it has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line {
    kbit_per_s: u64,
    buffer_bytes: u64,
    /// The most messages in flight, so that a receiver that does not read stops the sender.
    window: usize,
}

impl Default for Line {
    fn default() -> Self {
        Line { kbit_per_s: 100_000, buffer_bytes: 0, window: 8 }
    }
}

impl Line {
    /// Sets the bandwidth, which is at least 1 kbit/s.
    #[must_use]
    pub fn with_bandwidth(self, kbit_per_s: u64) -> Self {
        Line { kbit_per_s: kbit_per_s.max(1), ..self }
    }

    /// Lets the link take messages until this many bytes wait to leave, as a socket does. The sender cannot tell these
    /// bytes from those that have arrived.
    #[must_use]
    pub fn with_buffer(self, bytes: u64) -> Self {
        // The window is wide enough that small messages can fill the buffer, too.
        Line { buffer_bytes: bytes, window: 4_096, ..self }
    }

    /// How long these bytes occupy the line.
    pub(super) fn time_for(self, bytes: u64) -> Micros {
        bytes.saturating_mul(8_000) / self.kbit_per_s
    }

    /// How long a full buffer takes to drain.
    pub(super) fn buffer_time(self) -> Micros {
        self.time_for(self.buffer_bytes)
    }

    pub(super) fn window(self) -> usize {
        self.window
    }
}
