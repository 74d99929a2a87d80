//! The real clock, for progress and time limits. The schedules themselves use only virtual time.

use std::time::Instant;

#[allow(clippy::disallowed_methods)] // Nothing else in this crate reads the clock.
pub(super) fn now() -> Instant {
    Instant::now()
}
