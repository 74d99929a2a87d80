//! Leases: named locks with a time limit, which the store decides.
//!
//! Each grant of a name has a fencing number that is higher than all earlier ones. A write that carries the number is
//! refused once the lease has ended, so a holder that was paused cannot overwrite the work of its successor.

mod record;

use std::time::Duration;

pub(crate) use record::{LeaseKey, is_held};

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
