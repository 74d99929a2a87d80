//! [`Backoff`]: a pause that doubles with each failure.

use crdt::sync::Millis;

const FIRST_PAUSE: Millis = 1_000;

/// The time before which nothing should be tried again.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff {
    /// The last pause before jitter, or 0 if nothing has failed.
    pause: Millis,
    until: Millis,
}

impl Backoff {
    pub(super) fn until(&self) -> Millis {
        self.until
    }

    /// Starts a pause of up to twice the last one. Requests that fail during a pause were sent before it, and do
    /// not lengthen it.
    pub(super) fn grow(&mut self, now: Millis, longest: Millis, random: &mut fastrand::Rng) {
        if now >= self.until {
            self.pause = (self.pause * 2).clamp(FIRST_PAUSE, longest);
            self.repeat(now, random);
        }
    }

    /// Starts a pause like the last one. Jitter shortens it by up to a half.
    pub(super) fn repeat(&mut self, now: Millis, random: &mut fastrand::Rng) {
        self.pause = self.pause.max(FIRST_PAUSE);
        self.until = now + random.u64(self.pause / 2..=self.pause);
    }
}
