//! Decides about a device that has proved its key: it must be paired, or have a ticket.

use std::sync::Arc;

use super::Devices;
use super::device::{Device, unless_revoked};
use super::hello::{Hello, printable};
use super::key::DeviceId;
use super::record::{Record, Side};

/// Returns the paired device with this id, or the reason to give to it.
pub(super) async fn admit(
    devices: Devices,
    id: DeviceId,
    theirs: Hello,
    reached_at: Option<String>,
) -> Result<Arc<Device>, String> {
    let greeting = devices.0.host.streams.greeting();
    if greeting.check_cluster(theirs.cluster.as_deref()).is_err() {
        // The device may be a stranger, so it is not told this cluster's name.
        let other = printable(&theirs.cluster.unwrap_or_default());
        return Err(format!("the devices belong to different clusters; one of them is {other:?}"));
    }
    // A ticket that was used before the ban does not lift it.
    if theirs.secret.as_ref().is_some_and(|secret| devices.0.invitations.is_open(secret)) {
        devices.lift_ban(id);
    }
    unless_revoked(&Record::new(id), &devices.0.host.authenticator)?;
    let known = devices.0.registry.get(id);
    if let Some(device) = &known {
        device.check_not_copy(theirs.run).await?;
    }
    let device = match &theirs.secret {
        None => known.ok_or("the devices are not paired; pair again, or unpair here too")?,
        Some(secret) => {
            let (grant, user) = devices.0.invitations.redeem(secret, id)?;
            let added = devices.add(id, |record| {
                record.name = printable(&theirs.name);
                record.pair(&grant, Side::Here, user.as_deref());
            });
            added.await.map_err(|error| error.to_string())?
        }
    };
    devices.update(&device, &theirs, reached_at).await;
    Ok(device)
}
