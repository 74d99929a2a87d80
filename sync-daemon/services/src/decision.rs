//! [`Decision`]: the steps around a write that the store decides.
//!
//! [`Decision::decide`] repeats them until a result stands. It [begins](Decision::begin) an attempt, in which the write
//! checks its conditions in the document's lane, and edits the document under the [guard](Decision::guard). If the
//! store refuses the edit, it begins again, so a condition is only ever reported as failed by a check. A result that
//! writes nothing has to be [confirmed](Decision::confirm) instead.
//!
//! | module | job |
//! |---|---|
//! | `attempts` | the loop, and what it needs from a write |
//! | [`task`], [`delete`], [`conditional`] | the three writes: a client's edit, a deletion, and an app's transaction |
//! | [`intent`], [`etag`] | who writes to which document, and under which conditions |
//! | [`edit`], [`base`] | describe a change and the version that it is made on, and apply it |
//! | `job` | checks preconditions and quotas in the document's lane, and makes the edit there |
//! | [`receipt`], [`refusal`] | what a write has done, or why it has not |
//! | [`idempotency`] | remembers the receipts of requests that may arrive again |
//! | [`linearizable`] | reads that the store decides |

mod attempts;
pub mod base;
pub mod conditional;
pub mod delete;
pub mod edit;
pub mod etag;
pub mod idempotency;
pub mod intent;
mod job;
pub mod linearizable;
pub mod receipt;
pub mod refusal;
pub mod task;

use std::time::Duration;

use crdt::VersionVector;
use crdt::sync::DocId;
use futures_util::future::BoxFuture;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_engine::store_handle::MIN_PATIENCE;
use sync_daemon_store::backoff::Backoff;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::lease::LeaseKey;
use sync_daemon_store::storage::{Guard, Space};
use tokio::time::{Instant, sleep};

/// The bound of the random pause between two attempts doubles from the first value to the second.
const FIRST_PAUSE_MS: u64 = 2;
const MAX_PAUSE_MS: u64 = 32;

/// The state of a document on which a result rests.
#[derive(Clone, Debug, Default)]
pub struct Basis {
    version: VersionVector,
    /// Whether the store has had exactly this state.
    is_stored: bool,
}

impl Basis {
    /// The present state of a document that is not offloaded.
    pub fn of(driver: &Driver, doc: &DocId) -> Self {
        let version = driver.node.version(doc).cloned().unwrap_or_default();
        Basis { is_stored: driver.is_saved(doc, &version) && !driver.lacks_commits(doc), version }
    }

    /// The events that the document had when the basis was taken.
    pub fn version(&self) -> &VersionVector {
        &self.version
    }

    pub(crate) fn is_stored(&self) -> bool {
        self.is_stored
    }
}

/// The attempts at one write.
pub struct Decision {
    documents: Documents,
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
    pub fn new(
        documents: &Documents,
        doc: &DocId,
        if_unchanged: bool,
        fence: Option<(String, u64)>,
        patience: Duration,
    ) -> Self {
        let is_conditional = if_unchanged || fence.is_some();
        Decision {
            documents: documents.clone(),
            doc: doc.clone(),
            guard: is_conditional.then(|| Guard { if_unchanged, fence, ..Guard::default() }),
            patience: patience.max(MIN_PATIENCE),
            started: Instant::now(),
            attempts: 0,
            backoff: Backoff::new(FIRST_PAUSE_MS, MAX_PAUSE_MS),
            is_current: false,
        }
    }

    /// The handle through which the write is made.
    pub fn documents(&self) -> &Documents {
        &self.documents
    }

    /// The condition under which the store commits the write, if there is one.
    pub fn guard(&self) -> Option<&Guard> {
        self.guard.as_ref()
    }

    /// Starts an attempt: catches up with other daemons, and checks the fence. After an error, nothing was written.
    pub fn begin(&mut self) -> BoxFuture<'_, Result<(), PeerError>> {
        Box::pin(async move {
            if self.attempts > 0 {
                // The rest of the time is for the last attempt.
                if self.started.elapsed() > self.patience / 4 * 3 {
                    return Err(PeerError::Conflict);
                }
                sleep(Duration::from_millis(fastrand::u64(..self.backoff.advance()))).await;
            }
            self.attempts += 1;
            if self.guard.is_none() {
                self.is_current = self.documents.try_refresh(&self.doc).await.is_ok();
                return Ok(());
            }
            let prepare = async {
                self.documents.refresh(&self.doc).await?;
                self.check_fence().await
            };
            self.documents.store().ask(self.patience.saturating_sub(self.started.elapsed()), prepare).await?;
            self.is_current = true;
            Ok(())
        })
    }

    /// Fails if the document may exist although this daemon has not found it.
    pub fn confirm_absence(&self) -> Result<(), PeerError> {
        if self.is_current { Ok(()) } else { Err(self.documents.store().no_answer()) }
    }

    /// Returns whether a result that has written nothing stands. If not, it needs another attempt, because edits in
    /// progress may reach a shared store in another order than they reached this daemon.
    pub async fn confirm(&self, basis: &Basis) -> Result<bool, PeerError> {
        self.confirm_lasting(&basis.version).await?;
        let is_exact = self.guard.as_ref().is_some_and(|guard| guard.if_unchanged);
        Ok(!is_exact || basis.is_stored || self.documents.store().shared().is_none())
    }

    /// Like [`confirm`](Self::confirm), for a result that holds for all later versions too, such as "it exists".
    pub fn confirm_lasting<'a>(&'a self, version: &'a VersionVector) -> BoxFuture<'a, Result<(), PeerError>> {
        Box::pin(async move {
            if self.guard.is_none() {
                return Ok(());
            }
            if !self.documents.wait_saved(&self.doc, version, self.patience).await? {
                return Err(self.documents.store().no_answer());
            }
            self.check_fence().await
        })
    }

    async fn check_fence(&self) -> Result<(), PeerError> {
        let Some((name, fence)) = self.guard.as_ref().and_then(|guard| guard.fence.as_ref()) else {
            return Ok(());
        };
        let lease = LeaseKey::new(&*self.documents.store().storage()?, Space::Leases, name).current().await?;
        if lease.is_some_and(|lease| lease.fence == *fence) { Ok(()) } else { Err(PeerError::Fenced) }
    }
}
