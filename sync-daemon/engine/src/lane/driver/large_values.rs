//! [`LargeValues`]: finds the `Doc`s that have lost a large value, so that the store compacts them. Growth does not show
//! that, because a small delta can delete a large value.
//!
//! A document's *bulk* is what it is known to have taken. After a change, a cheap estimate of its size is compared with
//! that, and only if it has shrunk is the document encoded.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedSet;
use crdt::sync::internal::LARGE_VALUE;
use crdt::sync::{DocId, Kind, Millis, Offloaded};
use crdt::{Replicated, VersionVector};
use sync_daemon_store::reserved::is_reserved;
use tokio::time::Instant;

use super::Node;
use super::offload::{After, Job};
use crate::quota::Quotas;

/// The least time between two rounds of checks.
const PAUSE: Millis = 1_000;
/// After a round, the next one also waits this many times as long as it took.
const REST: u32 = 20;
/// A document whose values are smaller than this on average, or that has more of them, is not measured. Only its growth has
/// it compacted.
const MIN_AVERAGE_BYTES: usize = 32;
const MAX_VALUES: usize = 100_000;

#[derive(Default)]
pub(super) struct LargeValues {
    /// The large documents that have changed since they were checked.
    changed: SortedSet<DocId>,
    next_round: Millis,
    findings: Arc<Mutex<Findings>>,
}

/// What the checks report from their threads.
#[derive(Default)]
struct Findings {
    shrunk: Vec<(DocId, VersionVector)>,
    took: Duration,
}

fn lock(findings: &Mutex<Findings>) -> MutexGuard<'_, Findings> {
    findings.lock().unwrap_or_else(PoisonError::into_inner)
}

impl LargeValues {
    pub(super) fn mark_changed(&mut self, node: &Node, doc: &DocId) {
        if node.is_bulky(doc) && node.kind(doc) == Some(Kind::DOC) && !is_reserved(doc.as_str()) {
            self.changed.insert(doc.clone());
        }
    }

    pub(super) fn deadline(&self) -> Option<Millis> {
        (!self.changed.is_empty()).then_some(self.next_round)
    }

    /// The documents to check now, each with the job that does it.
    pub(super) fn take_due(&mut self, now: Millis, quotas: &Quotas) -> Vec<(DocId, Job)> {
        if self.deadline().is_none_or(|at| now < at) {
            return Vec::new();
        }
        self.next_round = now + PAUSE;
        let job = |doc| {
            let (findings, quotas) = (Arc::clone(&self.findings), quotas.clone());
            let job: Job = Box::new(move |offloaded| {
                let began = Instant::now();
                let shrunk = check(offloaded, &quotas).map(|version| (offloaded.id().clone(), version));
                let mut findings = lock(&findings);
                findings.shrunk.extend(shrunk);
                findings.took += began.elapsed();
                After::Nothing
            });
            (doc, job)
        };
        std::mem::take(&mut self.changed).into_iter().map(job).collect()
    }

    /// The documents that are worth compacting once these versions are durable.
    pub(super) fn take_shrunk(&mut self) -> Vec<(DocId, VersionVector)> {
        let Findings { shrunk, took } = std::mem::take(&mut *lock(&self.findings));
        self.next_round += (took * REST).as_millis() as Millis;
        shrunk
    }
}

/// Returns the version of a document that has shrunk, and frees its room in the quotas.
fn check(offloaded: &mut Offloaded<AnyDoc>, quotas: &Quotas) -> Option<VersionVector> {
    let bulk = offloaded.bulk();
    let estimate = offloaded.edit(|doc| doc.live_bytes((bulk / MIN_AVERAGE_BYTES).min(MAX_VALUES)))?;
    // Compaction costs as much as the whole document.
    let has_shrunk_to = |size: usize| bulk.saturating_sub(size) >= LARGE_VALUE.max(size / 16);
    if !has_shrunk_to(estimate) {
        offloaded.set_bulk(bulk.max(estimate));
        return None;
    }
    offloaded.set_bulk(estimate);
    // The document's history may still have the value.
    let (size, version) =
        offloaded.rewrite(|doc| (doc.delta_since(&VersionVector::new()).body.len(), doc.version().clone()));
    has_shrunk_to(size).then(|| {
        quotas.record_erased(offloaded.id(), bulk as u64, size as u64);
        version
    })
}
