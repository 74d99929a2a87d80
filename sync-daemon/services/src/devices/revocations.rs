//! Which revocations cross a pairing.

use super::Devices;
use super::record::Record;
use super::sharing::patterns;
use crate::auth::revocations::Entry;
use crate::auth::revocations::linked::Pairings;

impl Pairings for Devices {
    fn takes_revocations(&self, device: &str) -> bool {
        self.0.registry.with_id(device).is_some_and(|device| device.record().takes_revocations())
    }

    fn accepted_revocations(&self, device: &str, entries: Vec<Entry>) -> Vec<Entry> {
        let Some(device) = self.0.registry.with_id(device) else { return Vec::new() };
        accepted(&device.record(), entries)
    }
}

/// What counts here of a device's entries. Those of a limited device protect only the documents that it shares.
fn accepted(record: &Record, mut entries: Vec<Entry>) -> Vec<Entry> {
    if !record.may_revoke() {
        return Vec::new();
    }
    if !record.may_write_all() {
        let shared = record.ours.readable();
        for entry in &mut entries {
            entry.docs = patterns(&entry.scope().meet(&shared));
            // An entry keeps its first source, or those of two sources would overwrite each other here.
            entry.via.get_or_insert_with(|| record.id.to_string());
        }
        // An undo still matters after the last shared document was withdrawn.
        entries.retain(|entry| !entry.docs.is_empty() || !entry.revoked);
    }
    entries
}
