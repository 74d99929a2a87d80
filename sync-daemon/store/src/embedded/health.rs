//! [`Health`]: whether the store has failed, and which documents are in quarantine.
//!
//! This is the copy in memory, which the lanes and the status read. The reports in the tables are the subject
//! of [`quarantine`](super::recovery::quarantine).

use std::sync::{Mutex, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use crdt::VersionVector;
use crdt::internal::sorted::{Entry, SortedMap};
use crdt::sync::{DocId, Kind};

use super::Error;
use super::recovery::quarantine::{Report, UNKNOWN};
use super::state::lock;

/// Names a full disk in the reason for a failure. The npm package looks for these words in the answers of `/readyz` and of
/// uploads, where release 0.6.0 gives it nothing else, so they must not be reworded.
const DISK_FULL: &str = "the disk is full";
use crate::lanes::LANES;

#[derive(Debug, Default)]
pub struct Health {
    /// The first error from which the store cannot recover.
    failure: OnceLock<String>,
    /// The error of a write that found no room, until all edits since then are on disk.
    full: Mutex<Option<String>>,
    /// Damage that has not been repaired yet, by document name.
    reports: RwLock<SortedMap<String, Report>>,
    /// The lanes that have been in sync with a daemon since the start.
    caught_up: Mutex<[bool; LANES]>,
}

impl Health {
    /// Records a failure. Use [`StoreState::fail`](super::StoreState::fail), which also wakes the lanes.
    pub(super) fn mark_failed(&self, reason: String) {
        self.failure.get_or_init(|| reason);
    }

    /// Records that the disk is full, or that the store has recovered from that. Returns whether this is news.
    pub(super) fn set_full(&self, error: Option<String>) -> bool {
        let is_full = error.is_some();
        std::mem::replace(&mut *lock(&self.full), error).is_some() != is_full
    }

    /// Whether edits are not saved now, because the store [is broken](Self::is_broken) or its disk
    /// [is full](Self::is_full).
    pub(crate) fn has_failed(&self) -> bool {
        self.is_broken() || self.is_full()
    }

    /// Whether the store has failed for good.
    pub(super) fn is_broken(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Whether the store waits for room on its disk.
    pub(super) fn is_full(&self) -> bool {
        !self.is_broken() && lock(&self.full).is_some()
    }

    /// The reason why the store has failed, if it has. After a full disk has room again, there is none.
    pub fn failure(&self) -> Option<String> {
        let full = || lock(&self.full).as_ref().map(|error| format!("{DISK_FULL}: {error}"));
        self.failure.get().cloned().or_else(full)
    }

    /// Returns an error if the store has failed.
    pub(super) fn check(&self) -> Result<(), Error> {
        self.failure().map_or(Ok(()), |reason| Err(reason.into()))
    }

    /// Returns an error if the store has failed for good. Work can continue on a full disk, where the journal keeps
    /// the changes in order.
    pub(super) fn check_not_broken(&self) -> Result<(), Error> {
        self.failure.get().map_or(Ok(()), |reason| Err(reason.as_str().into()))
    }

    /// Logs damage to a document, or to [`UNKNOWN`] documents, and lists it until it is repaired.
    pub(super) fn report(&self, name: String, report: Report) {
        let why = &report.why;
        if name == UNKNOWN {
            tracing::error!(
                why,
                "the store is damaged, and may lack edits until it has caught up with a peer"
            );
        } else {
            tracing::error!(name, why, "a damaged document is in quarantine until a peer restores it");
        }
        match self.reports_mut().entry(name) {
            Entry::Occupied(known) => {
                known.into_mut().had.merge(&report.had);
            }
            Entry::Vacant(new) => drop(new.insert(report)),
        }
    }

    pub fn has_damage(&self) -> bool {
        !self.reports().is_empty()
    }

    /// One line for each document that has lost edits and not got them back, with the reason.
    pub fn quarantined(&self) -> Vec<String> {
        let line = |(name, report): (&String, &Report)| {
            format!("{}: {}", if name == UNKNOWN { "(unknown documents)" } else { name }, report.why)
        };
        self.reports().iter().map(line).collect()
    }

    /// Whether a document is in quarantine, and at `version` has none of the edits from before the damage.
    pub fn is_lost(&self, doc: &DocId, version: &VersionVector) -> bool {
        let has_none = |had: &VersionVector| had.iter().all(|(author, _)| version.get(author) == 0);
        let is_lost = |report: &Report| version.is_empty() || !report.had.is_empty() && has_none(&report.had);
        self.reports().get(doc.as_str()).is_some_and(is_lost)
    }

    /// Ends the quarantine of a document if its durable version has everything that was lost. The checkpoint
    /// that stores this version removes the report from the tables.
    pub fn release_if_restored(&self, doc: &DocId, kind: Kind, durable: &VersionVector) {
        let mut reports = self.reports_mut();
        if reports.get(doc.as_str()).is_some_and(|report| report.is_restored_by(kind, durable)) {
            reports.remove(doc.as_str());
            drop(reports);
            tracing::info!(name = doc.as_str(), "a damaged document was restored and has left quarantine");
        }
    }

    /// Records that a lane has everything that another daemon has. Returns `true` if this was the last lane,
    /// and so ends a report about [`UNKNOWN`] documents.
    pub(super) fn mark_caught_up(&self, lane: usize) -> bool {
        let mut caught_up = lock(&self.caught_up);
        caught_up[lane] = true;
        !caught_up.contains(&false) && self.reports_mut().remove(UNKNOWN).is_some()
    }

    fn reports(&self) -> RwLockReadGuard<'_, SortedMap<String, Report>> {
        self.reports.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn reports_mut(&self) -> RwLockWriteGuard<'_, SortedMap<String, Report>> {
        self.reports.write().unwrap_or_else(PoisonError::into_inner)
    }
}
