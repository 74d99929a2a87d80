//! Admits new members, but only once the daemon no longer has anything that was deleted from the documents.

use std::time::Duration;

use crdt_vault::Keyring;
use sync_daemon_store::platform::wall_clock_ms;
use tokio::time::Instant;

use super::Bridge;
use crate::carriers::random;
use crate::error::Error;

/// How often the daemon's progress is looked at while somebody waits to be admitted.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(200);

impl Bridge {
    pub(super) fn has_applicant(&self) -> bool {
        self.membership.keyring().has_applicant(wall_clock_ms())
    }

    /// Removes deleted text, its marks and overwritten values from all carriers, with the next step.
    pub(crate) async fn scrub(&mut self) -> Result<(), Error> {
        for id in self.carried_ids().await? {
            self.unscrubbed.insert(id);
            self.schedule(id, Instant::now());
        }
        Ok(())
    }

    /// Takes the next step towards an admission. A daemon's refusal holds it up, and is among the problems.
    pub(super) async fn advance_admission(&mut self) -> Result<(), Error> {
        if !self.has_applicant() {
            self.is_admitting = false;
            return Ok(());
        }
        let is_synced = self.carriers.has_caught_up().await && self.carriers.client().is_delivered().await?;
        if !is_synced || !self.unscrubbed.is_empty() {
            return Ok(());
        }
        if !self.is_admitting {
            self.scrub().await?;
            self.is_admitting = true;
            return Ok(());
        }
        self.is_admitting = false;
        let admit = |keyring: &mut Keyring| {
            keyring.settle(wall_clock_ms(), &mut random);
            Ok(())
        };
        self.change_members(admit).await
    }
}
