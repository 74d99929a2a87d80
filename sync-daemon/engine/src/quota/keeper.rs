//! [`Quotas`]: shares a peer's ledger among its lanes and connections, and logs and counts refusals.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use crdt::sync::{DocId, Kind};
use sync_daemon_store::storage::shared::SharedStore;
use sync_daemon_store::throttle::warn_throttled;
use tokio::time::{Instant, timeout};

use super::ledger::{Exceeded, Ledger, Limit};
use super::rules::Rules;
use super::{Mirrored, Quota};
use crate::metrics::Metrics;

/// How long a request waits for the owner of its document, and a stopping daemon for its last count.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The quotas of a peer. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Quotas(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// Whether there are any quotas. Without them, lanes do not take the lock.
    is_active: AtomicBool,
    ledger: Mutex<Ledger>,
    /// Whether a refusal has asked for a recount, which may find room that the ledger does not know of.
    wants_recount: AtomicBool,
    mirrored: RwLock<Mirrored>,
    metrics: Metrics,
}

impl Quotas {
    pub(crate) fn new(quotas: &[Quota], metrics: Metrics) -> Self {
        let new = Quotas(Arc::new(Inner { metrics, ..Inner::default() }));
        new.replace(quotas);
        new
    }

    /// Puts these quotas in force instead of all earlier ones.
    pub fn replace(&self, quotas: &[Quota]) {
        self.ledger().set_rules(Rules::new(quotas));
        self.0.is_active.store(!quotas.is_empty(), Ordering::Relaxed);
    }

    /// Replaces the set of documents that clients may not change because they are mirrored.
    pub fn set_mirrored(&self, mirrored: Mirrored) {
        *self.0.mirrored.write().unwrap_or_else(PoisonError::into_inner) = mirrored;
    }

    /// Fails for a document that may not be changed or deleted here, whatever room there is.
    pub fn check_writable(&self, doc: &DocId) -> Result<(), Exceeded> {
        self.check_writable_by(None, doc)
    }

    /// The same for a link, which may be one to the source of the document.
    pub(super) fn check_writable_by(&self, subject: Option<&str>, doc: &DocId) -> Result<(), Exceeded> {
        let is_allowed = self.0.mirrored.read().unwrap_or_else(PoisonError::into_inner).allows(subject, doc);
        if is_allowed { Ok(()) } else { Err(Exceeded::mirrored(doc)) }
    }

    /// Locks the ledger. All lanes and connections share it, so hold it briefly.
    pub fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.0.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The ledger, unless there are no quotas.
    pub fn active(&self) -> Option<MutexGuard<'_, Ledger>> {
        self.0.is_active.load(Ordering::Relaxed).then(|| self.ledger())
    }

    /// Whether a recount was asked for since the last call.
    pub fn take_recount_request(&self) -> bool {
        self.0.wants_recount.swap(false, Ordering::Relaxed)
    }

    /// Asks the database who owns a document, if the ledger needs to know.
    pub(crate) async fn look_up(&self, store: &dyn SharedStore, doc: &DocId) {
        let is_needed = self.active().is_some_and(|ledger| ledger.needs_lookup(doc));
        if is_needed
            && store.outage().is_none()
            && let Ok(Ok(mut found)) = timeout(ANSWER_WITHIN, store.owners(vec![doc.clone()])).await
        {
            self.ledger().record_lookup(doc, found.pop());
        }
    }

    /// Has the accounts of a document counted again, because this member has trimmed it in the database.
    pub async fn recount_trimmed(&self, store: &dyn SharedStore, doc: &DocId) {
        if !self.counts(doc) {
            return;
        }
        // The document need not be in use here, so the ledger may not know its owner.
        let found = store.owners(vec![doc.clone()]).await.unwrap_or_default().pop();
        self.ledger().free_in_totals(doc, found.and_then(|(_, owner)| owner).as_ref(), 0);
    }

    /// Records that a lane has found a document in a shared store.
    pub(crate) fn record_existing(&self, doc: &DocId) {
        if let Some(mut ledger) = self.active() {
            ledger.record_existing(doc);
        }
    }

    /// Records that a lane no longer follows these documents of a shared store.
    pub(crate) fn forget(&self, docs: &[DocId]) {
        if !docs.is_empty()
            && let Some(mut ledger) = self.active()
        {
            docs.iter().for_each(|doc| ledger.forget(doc));
        }
    }

    /// Records that a lane has passed a delta to the store.
    pub(crate) fn record_stored(&self, doc: &DocId, kind: Kind, bytes: usize) {
        match self.active() {
            Some(mut ledger) if kind == Kind::DELETED => ledger.record_deleted(doc),
            Some(mut ledger) => ledger.record_stored(doc, bytes as u64),
            None => {}
        }
    }

    /// Whether a quota limits the size of a document.
    pub(crate) fn counts(&self, doc: &DocId) -> bool {
        self.active().is_some_and(|ledger| ledger.rules().counts(doc.as_str()))
    }

    /// Records the sizes of a document before and after a lane has erased content that the store drops too. The room is
    /// free at once, because a fast writer would fill its quota before the store has caught up.
    pub(crate) fn record_erased(&self, doc: &DocId, before: u64, after: u64) {
        if let Some(mut ledger) = self.active() {
            ledger.record_erased(doc, before, after);
        }
    }

    /// Has a document measured again, because the embedded store has compacted it.
    pub(crate) fn record_compacted(&self, doc: DocId) {
        if let Some(mut ledger) = self.active() {
            ledger.record_compacted(doc);
        }
    }

    /// Records the total size of a document's named versions.
    pub fn record_versions(&self, doc: &DocId, bytes: u64) {
        if let Some(mut ledger) = self.active() {
            ledger.record_versions(doc, bytes);
        }
    }

    /// Counts one edit that arrives in an HTTP request. Unlike a connection, a request that exceeds the rate
    /// of edits is refused.
    pub fn admit_edit(&self, subject: Option<&Arc<str>>, doc: &DocId) -> Result<(), Exceeded> {
        let Some(mut ledger) = self.active() else { return Ok(()) };
        let (now, accounts) = (Instant::now(), ledger.rules().accounts(Some(doc.as_str()), subject));
        if let Some(overdrawn) = ledger.count_edits(now, &accounts, 0) {
            drop(ledger);
            self.report(&overdrawn.exceeded, subject);
            return Err(overdrawn.exceeded);
        }
        ledger.count_edits(now, &accounts, 1);
        Ok(())
    }

    /// Counts and logs that a quota was enforced.
    pub(super) fn report(&self, exceeded: &Exceeded, subject: Option<&Arc<str>>) {
        self.0.metrics.limit_hit(match exceeded.limit {
            Limit::Documents => "quota_documents",
            Limit::Bytes => "quota_bytes",
            Limit::Connections => "quota_connections",
            Limit::Edits => "quota_edits",
            Limit::Mirrored => return self.0.metrics.refused("read_only"),
        });
        let subject = subject.map(|subject| &**subject);
        // A flood of edits must not hide the refusals, so each has its own throttle.
        if exceeded.limit == Limit::Edits {
            warn_throttled!(subject, reason = %exceeded, "slowing down a client");
        } else {
            warn_throttled!(subject, reason = %exceeded, "refused a client");
        }
        if exceeded.limit == Limit::Bytes {
            self.0.wants_recount.store(true, Ordering::Relaxed);
        }
    }
}
