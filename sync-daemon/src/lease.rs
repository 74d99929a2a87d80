//! Leases: named locks with a time limit, which the store decides.
//!
//! Each grant of a name has a fencing number that is higher than all earlier ones. A write that carries the number is
//! refused once the lease has ended, so a holder that was paused cannot overwrite the work of its successor.
//!
//! [`Peer::hold_lease`](crate::Peer::hold_lease) acquires a lease and keeps it renewed, which is all that leader election
//! needs. [`Peer::acquire_lease`](crate::Peer::acquire_lease) leaves the renewals to the caller. A peer that does not
//! [decide](crate::Peer::decides) sends each call to its daemon or its [`Decider`], with its own credentials.

pub(crate) mod decider;
mod error;
pub(crate) mod floor;
mod guard;
mod methods;
pub(crate) mod operation;
mod record;
pub(crate) mod remote;

use std::time::Duration;

pub use decider::Decider;
pub use error::LeaseError;
pub use guard::LeaseGuard;
pub(crate) use record::{LeaseKey, is_held};

/// How long a lease lasts unless the request says otherwise.
pub const DEFAULT_TTL: Duration = Duration::from_secs(30);
/// The longest time that one request can ask for.
pub const MAX_TTL: Duration = Duration::from_secs(24 * 3600);
/// The maximum length of a holder, in bytes.
pub const MAX_HOLDER_BYTES: usize = 256;

/// A lease that somebody holds.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lease {
    /// What the lease is for.
    pub name: String,
    /// Who holds it. Each contender must use a different text.
    pub holder: String,
    /// The fencing number. It stays the same while the lease is renewed.
    pub fence: u64,
    /// How long the lease lasts at least, counted from the start of the request that returned it.
    pub remaining: Duration,
}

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
pub(crate) fn random_holder() -> String {
    crate::platform::new_identity().to_string()
}
