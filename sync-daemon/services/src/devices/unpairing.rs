//! Unpairing and sharing less, which must also stop a device from syncing through third ones.
//!
//! The *ban* that does so is a revocation of the device's whole id. `revoke --device` names the short id, so a new ticket
//! can lift the one and leave the other.

use std::time::Duration;

use crdt::sync::Interest;
use futures_util::future::BoxFuture;
use sync_daemon_engine::status::DeviceStatus;

use super::device::Device;
use super::key::DeviceId;
use super::{Devices, PairError};
use crate::auth::revocations::Target;

/// The time for a link that is just being made anew.
const RELINK_WITHIN: Duration = Duration::from_secs(1);

impl Devices {
    /// Forgets a device, and ends its link. It is named by its name, its id or the start of its id. Unless `here_only` is
    /// set, this fails if the device might go on syncing through other daemons.
    pub fn unpair<'a>(
        &'a self,
        name: &'a str,
        here_only: bool,
    ) -> BoxFuture<'a, Result<DeviceStatus, PairError>> {
        Box::pin(async move {
            let device = self.0.registry.find(name)?;
            // Otherwise the device could repeat its `join`.
            self.0.invitations.withdraw_from(device.id());
            if !here_only {
                self.close_other_paths(&device).await?;
            }
            let (devices, id) = (self.clone(), device.id());
            let task = tokio::spawn(async move {
                devices.0.registry.remove(id).await.map(|()| devices.publish_mirrored())
            });
            task.await.unwrap_or(Err(PairError::Stopped))?;
            tracing::info!(device = %id, "unpaired a device");
            Ok(device.status())
        })
    }

    async fn close_other_paths(&self, device: &Device) -> Result<(), PairError> {
        let target = Target::user(&device.id().to_string());
        let before = self.remains(&target, true).await?;
        if before.unreached.is_empty() && before.unconfirmed.is_empty() {
            return Ok(());
        }
        // A device that leaves must not cut the one that has invited it off from the others.
        let bans = device.record().was_invited();
        if bans {
            let revocations = self.0.host.authenticator.revocations();
            let full =
                |_| PairError::Invalid("too many revocations are in force to ban the device; undo some");
            revocations.revoke(target.clone(), None).map_err(full)?;
            revocations.save().await.map_err(PairError::Save)?;
            tracing::info!(device = %device.id(), "banned a device that may sync through others");
        }
        if !before.unconfirmed.is_empty() {
            tokio::time::sleep(RELINK_WITHIN).await;
        }
        let after = self.remains(&target, true).await?;
        let remains = [after.unreached, after.unconfirmed].concat().join("; ");
        if remains.is_empty() {
            return Ok(());
        }
        let status = device.status();
        let next = if bans {
            "It is banned wherever revocations from here arrive, and stays listed. Unpair it on those daemons, or \
             repeat this once they answer"
                .to_owned()
        } else {
            format!(
                "Nothing has changed. Unpair those daemons too, or first ban it on all with `revoke --device {}`",
                status.short_id()
            )
        };
        Err(PairError::Remains(format!(
            "{} may still sync through other daemons: {remains}. {next}. To end only this pairing, pass --here-only",
            status.name
        )))
    }

    /// Fails if a device may still get documents through others that it could read here `before` a change.
    pub(super) async fn check_narrowing(&self, device: &Device, before: Interest) -> Result<(), PairError> {
        let kept = device.record().ours.readable();
        if kept.includes_all(&before) {
            return Ok(());
        }
        let remains = self.remains_of(&Target::user(&device.id().to_string()), true, before, kept).await?;
        let remains = [remains.unreached, remains.unconfirmed].concat().join("; ");
        if remains.is_empty() {
            return Ok(());
        }
        Err(PairError::Remains(format!(
            "the change is made here, but {} may still get the withdrawn documents through other daemons: {remains}. \
             Withdraw them there too. To skip this check, pass --here-only",
            device.status().name
        )))
    }

    /// Whether unpairing has banned the device with this whole id.
    pub fn is_banned(&self, id: &str) -> bool {
        let target = Target::user(id);
        self.0.host.authenticator.revocations().in_force().iter().any(|entry| entry.target == target)
    }

    /// Lifts the ban of a device that a user pairs again, if there is one.
    pub(super) fn lift_ban(&self, id: DeviceId) {
        if self.0.host.authenticator.revocations().undo(&Target::user(&id.to_string())).is_ok() {
            tracing::info!(device = %id, "lifted the ban of a device that is paired again");
        }
    }
}
