//! [`Pair`]: the state machine for one document and its carrier.

use crdt_core::{Delta, VersionVector};

use super::deleting::Deleting;
use super::facts::{Carrier, Document, Facts};
use super::importing::Importing;
use super::sealing::Sealing;
use super::step::{Rest, Step};
use crate::crypto::Random;
use crate::error::VaultError;
use crate::id::CarrierId;
use crate::keyring::Keyring;
use crate::log::{Log, Write};

/// Decides what keeps one document and its carrier in sync. It holds nothing that has to be saved.
#[derive(Debug)]
pub struct Pair {
    log: Log,
    deleting: Deleting,
    importing: Importing,
    sealing: Sealing,
}

impl Pair {
    /// A pair whose log is empty.
    pub fn new(carrier: CarrierId) -> Self {
        Pair {
            log: Log::new(carrier),
            deleting: Deleting::default(),
            importing: Importing::default(),
            sealing: Sealing::default(),
        }
    }

    /// The entries of the carrier.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The shell keeps the log equal to the carrier, and lets it [read](Log::read) new entries before each step.
    pub fn log_mut(&mut self) -> &mut Log {
        &mut self.log
    }

    /// Until this time, an edit needs no step unless that is urgent.
    pub fn batch_end_ms(&self) -> u64 {
        self.sealing.batch_end_ms()
    }

    /// Says that the app has edited the document in this tab, so that no other tab will seal the edit first.
    pub fn note_edit(&mut self) {
        self.sealing.note_edit();
    }

    /// Makes the next steps remove deleted text, its marks and overwritten values from the carrier, before a new member can
    /// read it.
    pub fn scrub(&mut self) {
        self.sealing.remove_dead_marks();
        self.sealing.scrub();
    }

    /// What the shell has to do next.
    pub fn step(&mut self, keyring: &Keyring, facts: &Facts, random: Random<'_>) -> Step {
        if facts.document == Document::Unnamed {
            if facts.carrier == Carrier::Deleted {
                return Step::idle();
            }
            let findings = self.importing.findings(&self.log, &facts.version);
            return Step::Rest(Rest { findings, ..Rest::default() });
        }
        if let Some(step) = self.deleting.step(keyring, &self.log, facts, random) {
            self.importing = Importing::default();
            return step;
        }
        if let Some(step) = self.importing.step(keyring, &self.log, &facts.version) {
            return step;
        }
        let mut step = self.sealing.step(keyring, &self.log, facts);
        if let Step::Rest(rest) = &mut step {
            let imported = std::mem::take(&mut self.importing);
            rest.findings.extend(imported.findings(&self.log, &facts.version));
        }
        step
    }

    /// Turns the delta that a step has asked for into a change of the carrier. `since` is empty for a snapshot.
    /// Returns nothing if a snapshot would not free enough room, or if the delta repeats events of `since`. In the
    /// latter case, the next step asks for a snapshot.
    ///
    /// # Errors
    /// As for [`Keyring::check_writer`].
    pub fn seal(
        &mut self,
        keyring: &Keyring,
        name: &str,
        (since, version): (&VersionVector, &VersionVector),
        delta: Delta,
        random: Random<'_>,
    ) -> Result<Option<Write>, VaultError> {
        if !self.sealing.accepts(delta.encoded_len()) {
            return Ok(None);
        }
        // A document may give its snapshot for a long delta, and other devices refuse an edit with foreign events.
        if delta.spans.iter().any(|span| span.after < since.get(span.replica)) {
            self.sealing.scrub();
            return Ok(None);
        }
        let is_snapshot = since.is_empty();
        let write = self.log.seal_entry(keyring, name, (since, version), delta, is_snapshot, random)?;
        if is_snapshot {
            self.sealing.note_snapshot();
        }
        Ok(Some(write))
    }
}
