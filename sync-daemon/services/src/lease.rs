//! Leases: named locks with a time limit. The store decides them, here or on another daemon.

pub mod decider;
mod error;
mod guard;
mod leases;
pub mod operation;
pub mod remote;

use std::time::Duration;

pub use decider::Decider;
pub use error::LeaseError;
pub use guard::LeaseGuard;
pub use leases::Leases;
pub use sync_daemon_store::lease::Lease;

/// How long a lease lasts unless the request says otherwise.
pub const DEFAULT_TTL: Duration = Duration::from_secs(30);
/// The longest time that one request can ask for.
pub const MAX_TTL: Duration = Duration::from_hours(24);
/// The maximum length of a holder, in bytes.
pub const MAX_HOLDER_BYTES: usize = 256;

/// How to acquire a lease.
///
/// ```
/// use std::time::Duration;
/// let options = sync_daemon::lease::LeaseOptions::default().ttl(Duration::from_secs(10)).wait(Duration::MAX);
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct LeaseOptions {
    holder: Option<String>,
    ttl: Duration,
    wait: Duration,
}

impl LeaseOptions {
    /// Names the holder, which is random by default. Contenders that use the same name all get the lease.
    pub fn holder(self, holder: impl Into<String>) -> Self {
        LeaseOptions { holder: Some(holder.into()), ..self }
    }

    /// Sets how long the lease lasts without a renewal. The default is [`DEFAULT_TTL`].
    pub fn ttl(self, ttl: Duration) -> Self {
        LeaseOptions { ttl, ..self }
    }

    /// Sets how long to keep trying while the lease is held or the decider is unavailable. The default is to try once,
    /// and [`Duration::MAX`] never gives up.
    pub fn wait(self, wait: Duration) -> Self {
        LeaseOptions { wait, ..self }
    }
}

impl Default for LeaseOptions {
    fn default() -> Self {
        LeaseOptions { holder: None, ttl: DEFAULT_TTL, wait: Duration::ZERO }
    }
}

/// A holder that nobody else uses.
pub fn random_holder() -> String {
    sync_daemon_store::platform::new_identity().to_string()
}
