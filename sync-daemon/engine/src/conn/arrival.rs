//! [`Arrival`]: whether a message that has begun is still coming.
//!
//! A message may take any time, but it holds memory meanwhile. A peer must not keep that for ever with pings, or with a
//! byte now and then.

use std::time::Duration;

use tokio::time::Instant;

/// Bytes that may be read ahead without counting as an unfinished message.
const READ_AHEAD: u64 = 16 << 10;
/// An unfinished message must grow by [`LEAST_GROWTH`] bytes in this time, which takes less than 1 kbit/s.
pub(super) const GROW_WITHIN: Duration = Duration::from_secs(45);
const LEAST_GROWTH: u64 = 4 << 10;

/// When the unfinished message had last grown enough, and its size then.
#[derive(Debug, Default)]
pub(super) struct Arrival(Option<(Instant, u64)>);

impl Arrival {
    /// Takes the number of bytes that the message has by now.
    pub(super) fn has_stalled(&mut self, now: Instant, bytes: u64) -> bool {
        if bytes <= READ_AHEAD {
            self.0 = None;
        } else if self.0.is_none_or(|(_, before)| bytes >= before + LEAST_GROWTH) {
            self.0 = Some((now, bytes));
        }
        self.0.is_some_and(|(since, _)| now - since > GROW_WITHIN)
    }
}
