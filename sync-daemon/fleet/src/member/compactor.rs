//! Replaces the many rows of a document by one snapshot. Any daemon may do that, and two at once are harmless.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::VersionVector;
use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Kind};
use sync_daemon_store::platform;
use sync_daemon_store::storage::Pending;
use sync_daemon_store::storage::policy::Policy;
use sync_daemon_store::storage::trimming::{Rewrite, Tally, Trimming};
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::{Member, Parts};
use crate::database::{QueryError, Rows};

/// How many documents may wait. The others come up again with their next commit.
const MAX_WAITING: usize = 4096;
/// After a compaction, the compactor rests for this many times as long as that took.
const REST: u32 = 3;
/// A smaller document is not compacted for its deleted content alone.
const MIN_GARBAGE: usize = 256 << 10;

/// What makes a compaction worthwhile even if the document has few rows.
#[derive(Clone, Copy, Default, Debug)]
struct Reasons {
    /// A lane has found much deleted content in it.
    has_garbage: bool,
    /// It has loaded slowly, because its first row is not compact.
    lacks_blocks: bool,
}

#[derive(Debug)]
pub(super) struct Compactor {
    waiting: Mutex<SortedMap<DocId, Reasons>>,
    added: Notify,
    policy: Policy,
    tally: Tally,
}

impl Compactor {
    pub(super) fn new(policy: Policy) -> Self {
        Compactor { waiting: Mutex::default(), added: Notify::new(), policy, tally: Tally::default() }
    }

    pub(super) fn add(&self, docs: Vec<DocId>) {
        docs.into_iter().for_each(|doc| self.request(doc, Reasons::default()));
    }

    /// Asks for a compaction that gives a large document the form from which it loads lazily.
    pub(super) fn add_without_blocks(&self, doc: DocId) {
        self.request(doc, Reasons { lacks_blocks: true, ..Reasons::default() });
    }

    fn request(&self, doc: DocId, reasons: Reasons) {
        let mut waiting = self.waiting();
        if waiting.len() < MAX_WAITING {
            let known = waiting.entry(doc).or_default();
            known.has_garbage |= reasons.has_garbage;
            known.lacks_blocks |= reasons.lacks_blocks;
            self.added.notify_one();
        }
    }

    fn waiting(&self) -> MutexGuard<'_, SortedMap<DocId, Reasons>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) async fn run(parts: Arc<Parts>) {
    loop {
        parts.compactor.added.notified().await;
        // A random order keeps daemons from working on the same documents.
        let mut docs = Vec::from_iter(parts.compactor.waiting().keys().cloned());
        fastrand::shuffle(&mut docs);
        for doc in docs {
            // This comes first, so that the commits which arrive during the compaction can ask for another.
            let reasons = parts.compactor.waiting().remove(&doc).unwrap_or_default();
            let started = Instant::now();
            let outcome = compact(&parts, &doc, reasons).await;
            if let Rewrite::Failed(error) = outcome.unwrap_or_else(|error| Rewrite::Failed(error.to_string()))
            {
                warn_throttled!(%doc, error, "cannot compact a document; its deltas stay separate");
            }
            tokio::time::sleep(started.elapsed().min(std::time::Duration::from_secs(5)) * REST).await;
        }
    }
}

async fn compact(parts: &Parts, doc: &DocId, reasons: Reasons) -> Result<Rewrite, QueryError> {
    // Every member that has the document in memory finds the same garbage, and the first one leaves little to read.
    // With a retention period, even a little garbage has a deadline.
    let has_period = parts.compactor.policy.period(doc.as_str(), Kind::DOC).is_some();
    let min_garbage = if has_period { 1 } else { MIN_GARBAGE };
    let is_worthwhile = |rows: &Rows| {
        rows.is_worth_compacting()
            || reasons.has_garbage && rows.bytes() >= min_garbage
            || reasons.lacks_blocks && !rows.is_in_blocks()
    };
    let Some(rows) = parts.database.rows(doc).await?.filter(is_worthwhile) else {
        return Ok(Rewrite::Skipped);
    };
    let (policy, id) = (parts.compactor.policy.clone(), doc.clone());
    let outcome = rewrite(parts, rows, move |content| (policy.collect_garbage(&id, content), false)).await?;
    if matches!(outcome, Rewrite::Skipped) {
        // The daemon that was faster may have read the rows before the last commits.
        parts.compactor.request(doc.clone(), reasons);
    }
    Ok(outcome)
}

/// Replaces rows by a snapshot of their document, from which `erase` has dropped content. It returns how much,
/// and whether dead marks are left.
async fn rewrite(
    parts: &Parts,
    rows: Rows,
    erase: impl FnOnce(&mut AnyDoc) -> (u64, bool) + Send + 'static,
) -> Result<Rewrite, QueryError> {
    let (doc, before) = (rows.doc().clone(), rows.bytes());
    let made = platform::offload(move || {
        let mut erased = (0, false);
        rows.snapshot(|content| erased = erase(content)).map(|snapshot| (snapshot, erased))
    });
    Ok(match made.await {
        None => Rewrite::Failed("the compaction has panicked".to_owned()),
        Some(Err(reason)) => {
            parts.database.findings().add(&doc);
            Rewrite::Failed(reason)
        }
        Some(Ok((snapshot, (erased, has_dead_marks)))) if parts.database.install(&snapshot).await? => {
            Rewrite::Done { erased, before, after: snapshot.bytes(), has_dead_marks }
        }
        Some(Ok(_)) => Rewrite::Skipped,
    })
}

impl Trimming for Member {
    fn policy(&self) -> &Policy {
        &self.parts().compactor.policy
    }

    fn tally(&self) -> &Tally {
        &self.parts().compactor.tally
    }

    fn request_compaction(&self, doc: DocId) {
        self.parts().compactor.request(doc, Reasons { has_garbage: true, ..Reasons::default() });
    }

    fn trim<'a>(&'a self, doc: &'a DocId, before: &'a VersionVector) -> Pending<'a, Rewrite> {
        Box::pin(async move {
            let rows = self.parts().database.rows(doc).await?;
            // A tombstone has no rows.
            let Some(rows) = rows.filter(|rows| rows.bytes() > 0) else { return Ok(Rewrite::Skipped) };
            let before = before.clone();
            let trim = move |content: &mut AnyDoc| {
                let erased = content.trim(&before);
                (erased, content.as_doc().is_some_and(|doc| doc.has_dead_marks(&before)))
            };
            Ok(rewrite(self.parts(), rows, trim).await?)
        })
    }
}
