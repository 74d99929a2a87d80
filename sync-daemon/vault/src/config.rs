//! [`VaultConfig`]: where a vault is stored and synced.

use std::path::PathBuf;

use sync_daemon_client::{ClientConfig, Credentials};

/// The settings of a [`Vault`](crate::Vault).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct VaultConfig {
    /// The addresses of the daemons to sync with, such as `wss://sync.example`.
    pub daemons: Vec<String>,
    /// Keeps a link to only one of the daemons, and moves to the next when that fails.
    pub failover: bool,
    /// Whose local data this is, as in [`ClientConfig::user`].
    pub user: Option<String>,
    /// The access token, and further certificates to trust.
    pub credentials: Credentials,
    /// The directory of one vault for each user. It holds the key of the device, and the documents unencrypted.
    pub data_dir: PathBuf,
    /// What precedes the id of the vault in the names that daemons see. All members need the same. The default is `vaults/`.
    pub prefix: String,
    /// How long invitations are valid. The default is a week.
    pub invitation_lifetime: std::time::Duration,
}

impl VaultConfig {
    /// A vault in a directory that syncs with one daemon.
    pub fn new(daemon: &str, data_dir: impl Into<PathBuf>) -> Self {
        VaultConfig {
            daemons: vec![daemon.to_owned()],
            failover: false,
            user: None,
            credentials: Credentials::default(),
            data_dir: data_dir.into(),
            prefix: "vaults/".to_owned(),
            invitation_lifetime: std::time::Duration::from_millis(crdt_vault::INVITATION_LIFETIME_MS),
        }
    }

    /// The settings of a client that has the same user, daemons and directory.
    pub(crate) fn of_client(&self) -> ClientConfig {
        let mut config = ClientConfig::new("vault", "", Default::default());
        config.daemons.clone_from(&self.daemons);
        config.failover = self.failover;
        config.user.clone_from(&self.user);
        config.credentials = self.credentials.clone();
        config.data_dir = Some(self.data_dir.clone());
        config
    }
}
