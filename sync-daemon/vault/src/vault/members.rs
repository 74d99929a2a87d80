//! The methods of [`Vault`] for members and their devices.

use crdt::ReplicaId;
use crdt_vault::{Access, Id, Invitation, Member, Role, VaultError};
use sync_daemon_store::platform::wall_clock_ms;

use super::Vault;
use crate::carriers::random;
use crate::error::Error;

impl Vault {
    /// The id of this device.
    pub fn device(&self) -> Id {
        self.keyring().device()
    }

    /// All members with their devices, also former and invited ones.
    pub fn members(&self) -> Vec<Member> {
        self.keyring().members(wall_clock_ms())
    }

    /// The member who edits under a replica id, with only the device that does.
    pub fn author_of(&self, replica: ReplicaId) -> Option<Member> {
        self.keyring().author_of(replica, wall_clock_ms())
    }

    /// Invites a reader or a writer, also offline. A device of the owner has to be online to admit them.
    ///
    /// # Errors
    /// [`VaultError::NotOwner`], [`VaultError::Full`] and others.
    pub async fn invite(&self, role: Role, name: &str) -> Result<Invitation, Error> {
        let end = self.end_of_invitation();
        let mut bridge = self.0.bridge.lock().await;
        let invitation =
            bridge.change_members(|keyring| keyring.invite(role, name, end, &mut random)).await?;
        // The invited device downloads the carriers while it waits, and later gets the keys to all that it has.
        bridge.scrub().await?;
        drop(bridge);
        self.flush().await?;
        Ok(invitation)
    }

    /// Invites another device of this device's member. Any device of that member or of the owner admits it.
    ///
    /// # Errors
    /// [`VaultError::Full`] and others.
    pub async fn invite_device(&self, name: &str) -> Result<Invitation, Error> {
        let end = self.end_of_invitation();
        self.0
            .bridge
            .lock()
            .await
            .change_members(|keyring| keyring.invite_device(name, end, &mut random))
            .await
    }

    /// Removes a member with all devices, one device, or an invitation, and rotates the key. It works offline.
    ///
    /// # Errors
    /// [`VaultError::NotOwner`] for another member, unless this device is the owner's; [`VaultError::Unknown`].
    pub async fn remove(&self, id: Id) -> Result<(), Error> {
        // A device that removes itself could not seal its last edits afterwards.
        self.flush().await?;
        self.0.bridge.lock().await.change_members(|keyring| keyring.remove(id, &mut random)).await
    }

    /// Waits until this device has been admitted and has caught up, and returns its role.
    ///
    /// # Errors
    /// [`VaultError::NoAccess`] if the invitation has expired, or was used or cancelled; a daemon's refusal.
    pub async fn wait_admitted(&self) -> Result<Role, Error> {
        match (self.wait_synced().await, self.access()) {
            (Ok(()) | Err(Error::Unsynced(_)), Access::Member(role)) => Ok(role),
            (Err(error), _) => Err(error),
            (Ok(()), access) => Err(VaultError::NoAccess(access).into()),
        }
    }

    fn end_of_invitation(&self) -> u64 {
        wall_clock_ms().saturating_add(self.0.invitation_lifetime.as_millis().try_into().unwrap_or(u64::MAX))
    }
}
