//! The methods of [`Vault`] that take this device out of the vault, and remove the user's data from it.

use std::time::Duration;

use crdt_vault::{Standing, VaultError};
use tokio::time::timeout;

use super::Vault;
use crate::error::Error;

/// How long each step of a log-out waits for a daemon.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

impl Vault {
    /// Takes this device off the list of members, stops the vault, and removes its key and documents from the data directory.
    /// To keep them for the user's return, call [`shutdown`](Self::shutdown) instead.
    ///
    /// # Errors
    /// [`Error::LastKey`] unless a daemon has all changes and the member has another device; those of
    /// [`wait_synced`](Self::wait_synced). Ask the user then, and call [`force_log_out`](Self::force_log_out) if they agree.
    pub async fn log_out(&self) -> Result<(), Error> {
        // The member's other devices may have left since this one was last online.
        timeout(ANSWER_WITHIN, self.wait_synced()).await.map_err(|_| Error::LastKey)??;
        let (own, members) = (self.device(), self.members());
        let member = members.iter().find(|member| member.devices.iter().any(|device| device.id == own));
        let mut devices = member.into_iter().flat_map(|member| &member.devices);
        if !devices.any(|device| device.id != own && device.standing == Standing::Active) {
            return Err(Error::LastKey);
        }
        self.remove(own).await?;
        // If the other devices do not hear of this, each of them takes its own key for a spare one.
        match timeout(ANSWER_WITHIN, self.wait_synced()).await.map_err(|_| Error::LastKey)? {
            Ok(()) | Err(Error::Vault(VaultError::NoAccess(_))) => self.remove_data().await,
            Err(error) => Err(error),
        }
    }

    /// Like [`log_out`](Self::log_out), but drops the changes that no daemon has taken, and the key even if it is the last one.
    ///
    /// # Errors
    /// [`Error::LogOut`].
    pub async fn force_log_out(&self) -> Result<(), Error> {
        // This fails if the device is no member or its store has failed. Neither is a reason to keep the user logged in.
        let _ = self.remove(self.device()).await;
        self.remove_data().await
    }

    async fn remove_data(&self) -> Result<(), Error> {
        // The bridge writes files too, so it ends between two steps.
        let _bridge = self.0.bridge.lock().await;
        self.0.worker.abort();
        self.0.plain.shutdown().await;
        Ok(self.0.carriers.client().force_log_out().await?)
    }
}
