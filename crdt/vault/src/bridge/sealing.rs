//! [`Sealing`]: decides when to seal the edits of a document, and when a snapshot.

use crdt_core::VersionVector;

use super::facts::{Carrier, Facts};
use super::step::{Finding, Step};
use crate::keyring::Keyring;
use crate::log::Log;
use crate::{BATCH_MS, PATIENCE_MS, QUIET_MS};

/// How long the tab that has made an edit has to seal it, before the others do.
const OTHER_TAB_MS: u64 = 2_000;

#[derive(Debug, Default)]
pub(super) struct Sealing {
    /// Edits are collected until then.
    batch_end_ms: u64,
    /// Events that the log lacks and that are left to others for a while, and since when.
    held: Option<(VersionVector, u64)>,
    is_edited_here: bool,
    /// Whether an edit was sealed or refused since the last look at the size of a snapshot.
    may_shrink: bool,
    was_refused: bool,
    /// How many snapshots the log had at the last look.
    snapshots: usize,
    must_scrub: bool,
    must_remove_dead_marks: bool,
    /// The snapshot that has been asked for is of use only with fewer bytes than this.
    limit: Option<usize>,
}

impl Sealing {
    pub(super) fn batch_end_ms(&self) -> u64 {
        self.batch_end_ms
    }

    pub(super) fn note_edit(&mut self) {
        self.is_edited_here = true;
    }

    pub(super) fn scrub(&mut self) {
        self.must_scrub = true;
    }

    pub(super) fn remove_dead_marks(&mut self) {
        self.must_remove_dead_marks = true;
    }

    pub(super) fn accepts(&self, bytes: usize) -> bool {
        self.limit.is_none_or(|limit| bytes < limit)
    }

    pub(super) fn step(&mut self, keyring: &Keyring, log: &Log, facts: &Facts) -> Step {
        self.limit = None;
        let since = log.due(keyring, facts.offered.as_ref().unwrap_or(&facts.version));
        let lacks_own = since.is_some() && log.lacks_own(keyring, &facts.version);
        if let Err(refusal) = keyring.check_writer() {
            let is_stuck = lacks_own || (since.is_some() && facts.has_unsent);
            return if is_stuck { Step::report(Finding::Unsent(refusal)) } else { Step::idle() };
        }
        if facts.is_keyring_unsaved {
            return Step::wait(None);
        }
        // A snapshot has all marks, also those of erased text. Only an edit removes them, so that comes first.
        if std::mem::take(&mut self.must_remove_dead_marks) && !facts.version.is_empty() {
            return Step::RemoveDeadMarks;
        }
        if self.must_scrub && (since.is_some() || !log.is_scrubbed(&facts.version)) {
            return Step::SealSnapshot;
        }
        self.must_scrub = false;
        let Some(since) = since else {
            self.held = None;
            return self.shrink(keyring, log, facts);
        };

        let start_ms = self.start_ms(log, facts, lacks_own);
        if facts.now_ms < start_ms {
            return Step::wait(Some(start_ms));
        }
        self.batch_end_ms = facts.now_ms + BATCH_MS;
        self.is_edited_here = false;
        self.may_shrink = !since.is_empty();
        if since.is_empty() { Step::SealSnapshot } else { Step::SealEdits(since) }
    }

    /// Records that a snapshot has replaced the earlier entries.
    pub(super) fn note_snapshot(&mut self) {
        self.must_scrub = false;
    }

    /// When to seal what the log lacks.
    fn start_ms(&mut self, log: &Log, facts: &Facts, lacks_own: bool) -> u64 {
        let batch_end_ms = if facts.is_urgent { 0 } else { self.batch_end_ms };
        if self.is_edited_here || (facts.is_urgent && lacks_own) {
            return batch_end_ms;
        }
        // While another tab keeps typing, the log always lacks something, but never the same for long.
        self.held.take_if(|(held, _)| log.covered(&facts.version).covers(held));
        let (_, held_ms) = self.held.get_or_insert_with(|| (facts.version.clone(), facts.now_ms));

        let delay_ms = if !lacks_own && log.is_incomplete(&facts.version) {
            // What seems to be missing may be in a snapshot whose key is about to arrive.
            PATIENCE_MS
        } else if facts.has_other_tabs {
            OTHER_TAB_MS
        } else {
            0
        };
        batch_end_ms.max(*held_ms + delay_ms)
    }

    /// After a pause in the edits, asks for a snapshot in case that frees enough room.
    fn shrink(&mut self, keyring: &Keyring, log: &Log, facts: &Facts) -> Step {
        // Typists who stop together each seal a snapshot. Only one of them joins those, or it would happen again.
        let signers = log.snapshot_signers();
        if signers.len() > 1 && signers.len() != self.snapshots && signers.first() == Some(&keyring.device())
        {
            self.may_shrink = true;
        }
        self.snapshots = signers.len();

        let is_refused = facts.carrier == Carrier::Refused;
        if is_refused && !self.was_refused {
            self.may_shrink = true;
        }
        self.was_refused = is_refused;
        if !self.may_shrink {
            return Step::idle();
        }
        let Some(limit) = log.shrink_limit(&facts.version, is_refused) else { return Step::idle() };
        let start_ms = self.batch_end_ms + QUIET_MS - BATCH_MS;
        if facts.now_ms < start_ms && !facts.is_urgent {
            return Step::tidy_at(start_ms);
        }
        self.may_shrink = false;
        self.limit = Some(limit);
        Step::SealSnapshot
    }
}
