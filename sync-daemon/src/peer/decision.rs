//! [`Decision`]: the steps around a write that the store decides.
//!
//! A caller [begins](Decision::begin) an attempt, checks its conditions in the document's lane, and edits the document
//! under the [guard](Decision::guard). If the store refuses the edit, the caller begins again, so a condition is only
//! ever reported as failed by a check. A result that writes nothing has to be [confirmed](Decision::confirm) instead.

use std::time::Duration;

use crdt::VersionVector;
use crdt::sync::DocId;
use tokio::time::{Instant, sleep, timeout};

use super::Peer;
use crate::backoff::Backoff;
use crate::error::PeerError;
use crate::lane::driver::Driver;
use crate::lease::LeaseKey;
use crate::storage::Guard;
use crate::store::Space;

/// The least time that the store gets for a decision, even if a request asks not to wait.
pub(super) const MIN_PATIENCE: Duration = Duration::from_secs(1);
/// How long an ordinary request waits for the commits of other daemons before it goes ahead without them.
const REFRESH_WITHIN: Duration = Duration::from_secs(2);
/// The bound of the random pause between two attempts doubles from the first value to the second.
const FIRST_PAUSE_MS: u64 = 2;
const MAX_PAUSE_MS: u64 = 32;

/// The state of a document on which a result rests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Basis {
    version: VersionVector,
    /// Whether the store has had exactly this state.
    is_stored: bool,
}

impl Basis {
    /// The present state of a document that is not lent.
    pub(crate) fn of(driver: &Driver, doc: &DocId) -> Self {
        let version = driver.node.version(doc).cloned().unwrap_or_default();
        Basis { is_stored: driver.is_saved(doc, &version) && !driver.lacks_commits(doc), version }
    }

    pub(crate) fn version(&self) -> &VersionVector {
        &self.version
    }

    pub(crate) fn is_stored(&self) -> bool {
        self.is_stored
    }
}

/// The attempts at one write.
pub(crate) struct Decision {
    peer: Peer,
    doc: DocId,
    /// `None` for an ordinary write, which does not need the store.
    guard: Option<Guard>,
    patience: Duration,
    started: Instant,
    attempts: u32,
    backoff: Backoff<u64>,
    /// Whether the last attempt began with all that other daemons had committed.
    is_current: bool,
}

impl Decision {
    /// A write with the condition that the document is still as it was checked, that a lease is held under a fencing
    /// number, both, or neither.
    pub(crate) fn new(
        peer: &Peer,
        doc: &DocId,
        if_unchanged: bool,
        fence: Option<(String, u64)>,
        patience: Duration,
    ) -> Self {
        let is_conditional = if_unchanged || fence.is_some();
        Decision {
            peer: peer.clone(),
            doc: doc.clone(),
            guard: is_conditional.then(|| Guard { if_unchanged, fence, ..Guard::default() }),
            patience: patience.max(MIN_PATIENCE),
            started: Instant::now(),
            attempts: 0,
            backoff: Backoff::new(FIRST_PAUSE_MS, MAX_PAUSE_MS),
            is_current: false,
        }
    }

    pub(crate) fn peer(&self) -> &Peer {
        &self.peer
    }

    pub(crate) fn guard(&self) -> Option<&Guard> {
        self.guard.as_ref()
    }

    /// Starts an attempt: catches up with other daemons, and checks the fence. After an error, nothing was written.
    pub(crate) async fn begin(&mut self) -> Result<(), PeerError> {
        if self.attempts > 0 {
            // The rest of the time is for the last attempt.
            if self.started.elapsed() > self.patience / 4 * 3 {
                return Err(PeerError::Conflict);
            }
            sleep(Duration::from_millis(fastrand::u64(..self.backoff.advance()))).await;
        }
        self.attempts += 1;
        if self.guard.is_none() {
            self.is_current = self.peer.try_refresh(&self.doc).await.is_ok();
            return Ok(());
        }
        let prepare = async {
            self.peer.refresh(&self.doc).await?;
            self.check_fence().await
        };
        self.peer.ask_store(self.patience.saturating_sub(self.started.elapsed()), prepare).await?;
        self.is_current = true;
        Ok(())
    }

    /// Fails if the document may exist although this daemon has not found it.
    pub(crate) fn confirm_absence(&self) -> Result<(), PeerError> {
        if self.is_current { Ok(()) } else { Err(self.peer.no_answer()) }
    }

    /// Returns whether a result that has written nothing stands. If not, it needs another attempt, because edits in
    /// progress may reach a shared store in another order than they reached this daemon.
    pub(crate) async fn confirm(&self, basis: &Basis) -> Result<bool, PeerError> {
        self.confirm_lasting(&basis.version).await?;
        let is_exact = self.guard.as_ref().is_some_and(|guard| guard.if_unchanged);
        Ok(!is_exact || basis.is_stored || self.peer.shared_store().is_none())
    }

    /// Like [`confirm`](Self::confirm), for a result that holds for all later versions too, such as "it exists".
    pub(crate) async fn confirm_lasting(&self, version: &VersionVector) -> Result<(), PeerError> {
        if self.guard.is_none() {
            return Ok(());
        }
        if !self.peer.wait_saved(&self.doc, version, self.patience).await? {
            return Err(self.peer.no_answer());
        }
        self.check_fence().await
    }

    async fn check_fence(&self) -> Result<(), PeerError> {
        let Some((name, fence)) = self.guard.as_ref().and_then(|guard| guard.fence.as_ref()) else {
            return Ok(());
        };
        let lease = LeaseKey::new(&*self.peer.storage()?, Space::Leases, name).current().await?;
        if lease.is_some_and(|lease| lease.fence == *fence) { Ok(()) } else { Err(PeerError::Fenced) }
    }
}

impl Peer {
    /// Like [`refresh`](Self::refresh), but gives up soon, and at once during an outage.
    pub(crate) async fn try_refresh(&self, doc: &DocId) -> Result<(), PeerError> {
        self.store_outage().map_or(Ok(()), |reason| Err(PeerError::Unavailable(reason)))?;
        self.ask_store(REFRESH_WITHIN, self.refresh(doc)).await
    }

    /// Waits for work that writes nothing, but at most `limit` if the store is one that can be away.
    pub(super) async fn ask_store<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = Result<T, PeerError>>,
    ) -> Result<T, PeerError> {
        if self.shared_store().is_none() {
            return work.await;
        }
        timeout(limit, work).await.unwrap_or_else(|_| Err(self.no_answer()))
    }

    /// Waits for the end of a [`Decision`] with this patience. Returns `None` if the store has not decided in time, so
    /// that the write may still be made. Only a shared store can be away.
    pub(crate) async fn await_decision<F: Future>(&self, patience: Duration, end: F) -> Option<F::Output> {
        /// A decision that gives up by itself can tell that nothing was written, so it gets the chance to.
        const GRACE: Duration = Duration::from_millis(100);
        if self.shared_store().is_none() {
            return Some(end.await);
        }
        timeout(patience.max(MIN_PATIENCE) + GRACE, end).await.ok()
    }

    /// The error for a store that is too slow or away.
    pub(super) fn no_answer(&self) -> PeerError {
        PeerError::Unavailable(self.store_outage().unwrap_or_else(|| "it did not answer in time".to_owned()))
    }
}
