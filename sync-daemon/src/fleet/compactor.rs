//! Replaces the many rows of a document by one snapshot. Any daemon may do that, and two at once are harmless.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::sync::DocId;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::member::Parts;
use crate::platform;
use crate::throttle::warn_throttled;

/// How many documents may wait. The others come up again with their next commit.
const MAX_WAITING: usize = 4096;
/// After a compaction, the compactor rests for this many times as long as that took.
const REST: u32 = 3;

#[derive(Debug, Default)]
pub(super) struct Compactor {
    waiting: Mutex<BTreeSet<DocId>>,
    added: Notify,
}

impl Compactor {
    pub(super) fn add(&self, docs: Vec<DocId>) {
        let mut waiting = self.waiting();
        let room = MAX_WAITING.saturating_sub(waiting.len());
        if !docs.is_empty() {
            waiting.extend(docs.into_iter().take(room));
            self.added.notify_one();
        }
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeSet<DocId>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) async fn run(parts: Arc<Parts>) {
    loop {
        parts.compactor.added.notified().await;
        // A random order keeps daemons from working on the same documents.
        let mut docs = Vec::from_iter(parts.compactor.waiting().iter().cloned());
        fastrand::shuffle(&mut docs);
        for doc in docs {
            let started = Instant::now();
            if let Err(error) = compact(&parts, &doc).await {
                warn_throttled!(%doc, error, "cannot compact a document; its deltas stay separate");
            }
            parts.compactor.waiting().remove(&doc);
            tokio::time::sleep(started.elapsed().min(std::time::Duration::from_secs(5)) * REST).await;
        }
    }
}

async fn compact(parts: &Parts, doc: &DocId) -> Result<(), String> {
    let rows = parts.database.rows(doc).await.map_err(|error| error.to_string())?;
    let Some(rows) = rows.filter(|rows| rows.is_worth_compacting()) else { return Ok(()) };
    let snapshot =
        platform::offload(move || rows.snapshot()).await.ok_or("the compaction has panicked")??;
    parts.database.install(&snapshot).await.map(drop).map_err(|error| error.to_string())
}
