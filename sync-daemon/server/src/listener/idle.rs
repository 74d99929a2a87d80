//! [`Idle`]: how long an HTTP connection stays open between requests.
//!
//! A pool that sends a request just as the daemon closes the connection cannot know whether that request has run. Load balancers
//! ignore the `Keep-Alive` header, so the daemon has to wait for longer than they do.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use sync_daemon_engine::net::pulse::{Pulse, unless};
use sync_daemon_store::error::StartError;

/// Above the 60 seconds for which common load balancers keep an idle connection.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(75);
/// The timeouts that can be set. The `Keep-Alive` header counts whole seconds.
const TIMEOUTS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(24);
/// The timeout while connections are scarce, so that idle ones do not keep clients out.
const SCARCE_TIMEOUT: Duration = Duration::from_secs(5);

/// Checks the setting, and returns the timeout that it stands for.
pub(super) fn timeout(setting: Option<Duration>) -> Result<Duration, StartError> {
    let timeout = setting.unwrap_or(DEFAULT_TIMEOUT);
    if !TIMEOUTS.contains(&timeout) {
        let reason = "the idle timeout must be between one second and one day".to_owned();
        return Err(StartError::Http { reason });
    }
    Ok(timeout)
}

/// The idle timeout of one connection.
#[derive(Clone)]
pub(super) struct Idle {
    longest: Duration,
    is_scarce: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl Idle {
    /// `is_scarce` tells whether other clients may soon need this connection's place.
    pub(super) fn new(longest: Duration, is_scarce: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Idle { longest, is_scarce: Arc::new(is_scarce) }
    }

    /// The timeout unless connections are scarce.
    pub(super) fn longest(&self) -> Duration {
        self.longest
    }

    /// The timeout that applies now.
    pub(super) fn current(&self) -> Duration {
        if (self.is_scarce)() { self.longest.min(SCARCE_TIMEOUT) } else { self.longest }
    }

    /// Completes when the wait for a request, which begins now, is to be given up.
    pub(super) fn expired(&self, pulse: &Pulse) -> impl Future<Output = ()> + Send + Sync + use<> {
        let timed_out = pulse.stalled_handshake(self.longest);
        let (pulse, is_scarce) = (pulse.clone(), Arc::clone(&self.is_scarce));
        let displaced = async move {
            pulse.stalled_handshake(SCARCE_TIMEOUT).await;
            while !is_scarce() {
                pulse.stalled_handshake(SCARCE_TIMEOUT).await;
            }
        };
        async move {
            unless(displaced, timed_out).await;
        }
    }
}
