//! [`Backoff`]: a pause that doubles with each failure.

use std::ops::{Add, Range};
use std::time::Duration;

/// The pauses between attempts, which double up to a limit. `T` is a duration, or a number of milliseconds or ticks.
#[derive(Clone, Copy, Debug)]
pub struct Backoff<T = Duration> {
    first: T,
    longest: T,
    pause: T,
}

impl<T: Copy + Ord + Add<Output = T>> Backoff<T> {
    /// Pauses that start at `first` and double up to `longest`.
    pub fn new(first: T, longest: T) -> Self {
        Backoff { first, longest, pause: first }
    }

    /// The pause that is due.
    pub fn pause(&self) -> T {
        self.pause
    }

    /// Returns the pause that is due, and doubles the one after it.
    pub fn advance(&mut self) -> T {
        let pause = self.pause;
        self.pause = self.longest.min(pause + pause);
        pause
    }

    /// Starts again at the first pause.
    pub fn reset(&mut self) {
        self.pause = self.first;
    }
}

/// Multiplies a pause by a random factor, so that those who failed together do not retry together.
pub fn jitter(pause: Duration, factors: Range<f64>) -> Duration {
    pause.mul_f64(factors.start + fastrand::f64() * (factors.end - factors.start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_limit_until_they_are_reset() {
        let mut backoff = Backoff::new(3, 20);
        assert_eq!([(); 5].map(|()| backoff.advance()), [3, 6, 12, 20, 20]);
        backoff.reset();
        assert_eq!(backoff.pause(), 3);
    }
}
