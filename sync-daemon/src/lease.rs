//! Leases: named locks with a time limit, which the store decides.
//!
//! Each grant of a name has a fencing number that is higher than all earlier ones. A write that carries the number is
//! refused once the lease has ended, so a holder that was paused cannot overwrite the work of its successor.
//!
//! [`Peer::hold_lease`](crate::Peer::hold_lease) acquires a lease and keeps it renewed, which is all that leader election
//! needs. [`Peer::acquire_lease`](crate::Peer::acquire_lease) leaves the renewals to the caller. A peer that does not
//! [decide](crate::Peer::decides) sends each call to its daemon or its [`Decider`], with its own credentials.

pub use sync_daemon_services::lease::{
    DEFAULT_TTL, Decider, Lease, LeaseError, LeaseGuard, LeaseOptions, MAX_HOLDER_BYTES, MAX_TTL,
};
