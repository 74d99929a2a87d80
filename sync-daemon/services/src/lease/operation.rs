//! [`Operation`]: one request about a lease, and how the deciding daemon carries it out.

use std::time::Duration;

use crdt::sync::DocId;
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_store::backoff::{Backoff, jitter};
use sync_daemon_store::lease::LeaseKey;
use sync_daemon_store::storage::Space;
use tokio::time::Instant;

use super::{Lease, LeaseError, MAX_HOLDER_BYTES, MAX_TTL};

/// The first and the longest pause between two attempts to acquire a held lease.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(250);

/// One request about a lease, whose name is passed separately.
#[derive(Clone, Copy, Debug)]
pub enum Operation<'a> {
    /// Reads the lease without changing it.
    Get,
    /// Takes the lease, unless someone else holds it.
    Acquire {
        /// Who asks for it.
        holder: &'a str,
        /// How long it lasts unless it is renewed.
        ttl: Duration,
        /// How long to wait for it to become free.
        wait: Duration,
    },
    /// Extends a lease that is held.
    Renew {
        /// The fencing token from acquiring it.
        fence: u64,
        /// How long it lasts from now.
        ttl: Duration,
    },
    /// Frees the lease before it expires.
    Release {
        /// The fencing token from acquiring it.
        fence: u64,
    },
}

/// The lease after an operation, or `None` if it is free.
pub(crate) type Outcome = Result<Option<Lease>, LeaseError>;

impl Operation<'_> {
    pub(super) fn check(self, name: &str) -> Result<(), LeaseError> {
        let is_holder =
            |text: &str| (1..=MAX_HOLDER_BYTES).contains(&text.len()) && !text.contains(char::is_control);
        let reason = match (self, name.parse::<DocId>()) {
            (_, Err(error)) => format!("a lease is named like a document: {error}"),
            (Operation::Acquire { holder, .. }, _) if !is_holder(holder) => {
                format!("`holder` must have 1 to {MAX_HOLDER_BYTES} bytes, and no control characters")
            }
            (Operation::Acquire { ttl, .. } | Operation::Renew { ttl, .. }, _)
                if ttl.as_millis() == 0 || ttl > MAX_TTL =>
            {
                format!("`ttl` must be between 0.001 and {} seconds", MAX_TTL.as_secs())
            }
            _ => return Ok(()),
        };
        Err(LeaseError::Invalid(reason))
    }

    /// Runs the operation on the store of a peer that decides.
    pub(super) async fn decide(
        self,
        store: &StoreHandle,
        name: &str,
        gives_up: impl Fn() -> bool,
    ) -> Outcome {
        self.check(name)?;
        let Operation::Acquire { wait, .. } = self else { return self.attempt(store, name).await };
        // Polling also notices a release at another member of a fleet.
        let started = Instant::now();
        let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
        loop {
            match self.attempt(store, name).await {
                Err(LeaseError::Held(held)) if started.elapsed() < wait && !gives_up() => {
                    let left = wait.saturating_sub(started.elapsed()).min(held.remaining);
                    tokio::time::sleep(jitter(backoff.advance(), 0.5..1.0).min(left)).await;
                    if gives_up() {
                        return Err(LeaseError::Held(held));
                    }
                }
                outcome => return outcome,
            }
        }
    }

    async fn attempt(self, store: &StoreHandle, name: &str) -> Outcome {
        let storage = store.storage()?;
        let key = LeaseKey::new(&*storage, Space::Leases, name);
        match self {
            Operation::Get => Ok(key.current().await?),
            Operation::Acquire { holder, ttl, .. } => {
                let lease = key.acquire(holder, ttl).await?;
                if lease.holder == holder { Ok(Some(lease)) } else { Err(LeaseError::Held(lease)) }
            }
            Operation::Renew { fence, ttl } => key.renew(fence, ttl).await?.map(Some).ok_or(LeaseError::Lost),
            Operation::Release { fence } => key.release(fence).await?.then_some(None).ok_or(LeaseError::Lost),
        }
    }
}
