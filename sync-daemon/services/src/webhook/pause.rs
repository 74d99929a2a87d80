//! [`Pause`]: the time before which a failed delivery is not tried again.

use crdt::sync::Millis;
use sync_daemon_store::backoff::Backoff;

const FIRST_PAUSE: Millis = 1_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Pause {
    /// The length of the last pause, before jitter.
    length: Backoff<Millis>,
    /// When the last pause ends, or `None` if nothing has failed.
    until: Option<Millis>,
}

impl Pause {
    pub(super) fn up_to(longest: Millis) -> Self {
        Pause { length: Backoff::new(FIRST_PAUSE, longest), until: None }
    }

    pub(super) fn until(&self) -> Millis {
        self.until.unwrap_or(0)
    }

    /// Starts a pause of up to twice the last one. Requests that fail during a pause were sent before it, and do
    /// not lengthen it.
    pub(super) fn grow(&mut self, now: Millis, random: &mut fastrand::Rng) {
        if now < self.until() {
            return;
        }
        if self.until.is_some() {
            self.length.advance();
        }
        self.repeat(now, random);
    }

    /// Starts a pause like the last one. Jitter shortens it by up to a half.
    pub(super) fn repeat(&mut self, now: Millis, random: &mut fastrand::Rng) {
        let length = self.length.pause();
        self.until = Some(now + random.u64(length / 2..=length));
    }
}
