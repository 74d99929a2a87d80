//! The signed deletions of documents, and how they outlive their signers.
//!
//! A removed device must not be able to delete what members hold, and nobody can tell when it has signed something. So
//! its deletions cease to count, and the device that removes it signs again those that it has seen.

use super::Keyring;
use crate::crypto::{Random, hash};
use crate::deletion::{Deletions, Writers};
use crate::entry::Kind;
use crate::error::{Access, VaultError};
use crate::id::{CARRIER_DIGITS, CarrierId, Id, hex};
use crate::record::Body;

impl Keyring {
    /// Takes a signed deletion with its key. If it is new, this returns the carrier that it is about.
    pub fn add_deletion(&mut self, key: &str, bytes: &[u8]) -> Option<CarrierId> {
        let carrier = key.get(..CARRIER_DIGITS)?.parse().ok()?;
        let known = self.deletions.entry(carrier).or_default();
        if known.iter().any(|known| known == bytes) {
            return None;
        }
        known.push(bytes.to_vec());
        Some(carrier)
    }

    /// Whether any deletion, valid or not, is about this carrier.
    pub fn has_deletions(&self, carrier: CarrierId) -> bool {
        self.deletions.contains_key(&carrier)
    }

    /// What this device owes the map [`DELETIONS`](crate::DELETIONS): the deletions that it has signed in the place of
    /// removed devices, and the entry which says that it reads that map.
    ///
    /// Whenever the caller writes records, it writes those of these that the map lacks in the same transaction.
    pub fn owed_deletions(&self) -> impl Iterator<Item = (String, &[u8])> {
        let may_join = matches!(self.access(0), Access::Member(_) | Access::Waiting);
        let upgrade = may_join.then(|| (upgrade_key(self.device), &[][..]));
        self.adopted.iter().map(|(key, bytes)| (key.clone(), &bytes[..])).chain(upgrade)
    }

    /// Signs a deletion that names no writers, and so counts only together with the tombstone of the carrier.
    ///
    /// # Errors
    /// As for [`check_writer`](Self::check_writer).
    pub fn seal_deletion(&self, carrier: CarrierId, random: Random<'_>) -> Result<Vec<u8>, VaultError> {
        self.check_writer()?;
        self.seal(Kind::Deletion, carrier, &[], random)
    }

    /// Whether these bytes are a deletion that counts.
    pub fn proves_deletion(&self, carrier: CarrierId, proof: &[u8]) -> bool {
        let opened = self.open_deletion(carrier, proof);
        opened.is_some_and(|(signer, _)| self.history.members().may_delete(signer))
    }

    /// Returns the key and the bytes of a new deletion.
    pub(crate) fn sign_deletion(
        &self,
        carrier: CarrierId,
        writers: &Writers,
        random: Random<'_>,
    ) -> Result<(String, Vec<u8>), VaultError> {
        self.check_writer()?;
        let bytes = self.seal(Kind::Deletion, carrier, &writers.encode(), random)?;
        Ok((format!("{carrier}{}", hex(&hash(&bytes)[..8])), bytes))
    }

    pub(crate) fn deletions_of(&self, carrier: CarrierId) -> Deletions {
        let mut deletions = Deletions::default();
        for (signer, writers) in self.open_deletions(carrier) {
            deletions.add(writers, self.history.members().may_delete(signer));
        }
        deletions
    }

    /// Appends a removal, and signs again the deletions that it makes lapse.
    pub(super) fn append_removal(&mut self, id: Id, random: Random<'_>) {
        let before = self.history.members().clone();
        self.append(Body::Remove(id));
        self.rotate_if_due(random);

        let mut adopted = Vec::new();
        for &carrier in self.deletions.keys() {
            for (signer, writers) in self.open_deletions(carrier) {
                if before.may_delete(signer) && !self.history.members().may_delete(signer) {
                    // Signing cannot fail, because only a writer may remove a writer.
                    adopted.extend(self.sign_deletion(carrier, &writers, random));
                }
            }
        }
        for (key, bytes) in &adopted {
            self.add_deletion(key, bytes);
        }
        self.adopted.extend(adopted);
    }

    /// A device that has removed itself has nobody to sign for it, so its deletions count until another device removes it too.
    pub(super) fn confirm_departures(&mut self, random: Random<'_>) {
        if self.check_writer().is_err() {
            return;
        }
        for device in self.history.members().departing().to_vec() {
            if self.history.roster().governs(self.device, device) {
                self.append_removal(device, random);
            }
        }
    }

    fn open_deletions(&self, carrier: CarrierId) -> impl Iterator<Item = (Id, Writers)> {
        let sealed = self.deletions.get(&carrier).into_iter().flatten();
        sealed.filter_map(move |bytes| self.open_deletion(carrier, bytes))
    }

    fn open_deletion(&self, carrier: CarrierId, bytes: &[u8]) -> Option<(Id, Writers)> {
        let opened = self.open(carrier, bytes).ok().filter(|opened| opened.kind == Kind::Deletion)?;
        Some((opened.signer, Writers::decode(&opened.payload).ok()?))
    }
}

/// The key of the empty entry with which a device says that it reads the deletions in the members' carrier. Without that
/// entry, devices of releases 0.4.0 to 0.6.0 copy each deletion into a carrier of its own, which counts against a quota.
///
/// It is shorter than the key of any deletion.
fn upgrade_key(device: Id) -> String {
    hex(&device.0[..8])
}
