//! [`Membership`]: keeps the keyring, its file and the carrier of the records in sync.

use std::sync::Arc;

use crdt_vault::{CarrierId, Fault, Keyring, VaultError};
use sync_daemon_store::platform::wall_clock_ms;
use tokio::sync::watch;

use crate::carriers::{Carriers, Entries, random};
use crate::error::Error;
use crate::saved::Saved;

pub(crate) struct Membership {
    /// A keyring is published only once it is on disk, so nothing is sealed under a key that a crash could lose.
    keyring: watch::Sender<Arc<Keyring>>,
    carriers: Carriers,
    saved: Saved,
    /// The carriers for which deletions have arrived since the last call of `take_deleted`.
    deleted: Vec<CarrierId>,
}

impl Membership {
    pub(crate) fn new(keyring: Keyring, carriers: Carriers, saved: Saved) -> Self {
        Membership { keyring: watch::Sender::new(Arc::new(keyring)), carriers, saved, deleted: Vec::new() }
    }

    pub(crate) fn keyring(&self) -> Arc<Keyring> {
        Arc::clone(&self.keyring.borrow())
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Arc<Keyring>> {
        self.keyring.subscribe()
    }

    pub(crate) fn take_deleted(&mut self) -> Vec<CarrierId> {
        std::mem::take(&mut self.deleted)
    }

    pub(crate) async fn publish_deletion(&mut self, key: String, bytes: Vec<u8>) -> Result<(), Error> {
        self.carriers.write_membership(Entries::new(), [(key.clone(), bytes.clone())].into()).await?;
        self.keyring.send_modify(|keyring| {
            Arc::make_mut(keyring).add_deletion(&key, &bytes);
        });
        Ok(())
    }

    /// Takes the records of the carrier, makes a change, and gives the carrier what it lacks. Also returns the keys of
    /// the records that were not accepted.
    pub(crate) async fn update<R>(
        &mut self,
        change: impl FnOnce(&mut Keyring) -> Result<R, VaultError>,
    ) -> Result<(R, Vec<(String, Fault)>), Error> {
        let (held, deletions) = self.carriers.read_membership().await?;
        let before = self.keyring();
        let mut keyring = Keyring::clone(&before);
        keyring.add_records(held.values().map(Vec::as_slice));
        let mut deleted = Vec::new();
        for (key, bytes) in &deletions {
            deleted.extend(keyring.add_deletion(key, bytes));
        }
        keyring.settle_devices(wall_clock_ms(), &mut random);
        let result = change(&mut keyring)?;

        let faults =
            Vec::from_iter(held.iter().filter_map(|(key, it)| Some((key.clone(), keyring.fault_of(it)?))));
        let lacking = keyring.records().filter(|(key, bytes)| held.get(key).is_none_or(|it| it != bytes));
        let lacking = Entries::from_iter(lacking.map(|(key, bytes)| (key, bytes.to_vec())));
        let owed = keyring.owed_deletions().filter(|(key, _)| !deletions.contains_key(key));
        let owed = Entries::from_iter(owed.map(|(key, bytes)| (key, bytes.to_vec())));
        if keyring.records().count() != before.records().count() {
            self.saved.save_keyring(&keyring).await?;
        }
        self.keyring.send_replace(Arc::new(keyring));
        self.deleted.extend(deleted);
        if !lacking.is_empty() {
            self.carriers.write_membership(lacking, owed).await?;
        }
        Ok((result, faults))
    }
}
