//! The methods of [`Vault`] for presence. That of a carrier is a JSON object whose texts are sealed values in Base64.

use crdt::ReplicaId;
use crdt::internal::sorted::SortedMap;
use crdt::sync::DocId;
use crdt_vault::Presences;
use data_encoding::BASE64;
use serde_json::{Value, json};
use sync_daemon_store::platform::wall_clock_ms;

use super::Vault;
use crate::carriers::random;
use crate::error::Error;

const MAX_BYTES: usize = 8 << 10;

impl Vault {
    /// Sets this device's presence in a document, or removes it. JavaScript shows a value that is a JSON object.
    ///
    /// # Errors
    /// [`Error::Vault`] unless this device is a member; [`Error::LargePresence`].
    pub async fn set_presence(&self, doc: &DocId, value: Option<&[u8]>) -> Result<(), Error> {
        let ((id, carrier), replica) = (self.carrier_of(doc)?, self.0.plain.documents().id());
        let mut all = self.0.presences.lock().await;
        let presences = all.entry(id).or_insert_with(|| Presences::new(id));
        let sealed = match value {
            Some(value) if value.len() > MAX_BYTES => return Err(Error::LargePresence),
            Some(value) => {
                Some(presences.seal(&self.keyring(), replica, wall_clock_ms(), value, &mut random)?)
            }
            None => None,
        };
        let json = sealed.map(|sealed| json!({ "0": BASE64.encode(&sealed) }).to_string().into_bytes());
        Ok(self.0.carriers.client().set_presence(&carrier, json).await?)
    }

    /// The presence of all members in a document, including this device's.
    ///
    /// # Errors
    /// [`Error::Vault`] until this device has been admitted.
    pub async fn presence(&self, doc: &DocId) -> Result<Vec<(ReplicaId, Vec<u8>)>, Error> {
        let ((id, carrier), keyring) = (self.carrier_of(doc)?, self.keyring());
        let values = self.0.carriers.client().presence(&carrier).await?;
        let mut due = Vec::from_iter(values.iter().filter_map(|(_, json)| serde_json::from_slice(json).ok()));
        let (mut all, mut found) = (self.0.presences.lock().await, SortedMap::new());
        let presences = all.entry(id).or_insert_with(|| Presences::new(id));
        // A browser nests the values of its tabs.
        while let Some(value) = due.pop() {
            match value {
                Value::Object(fields) => due.extend(fields.into_values()),
                Value::String(text) => {
                    found.extend(
                        BASE64.decode(text.as_bytes()).ok().and_then(|it| presences.open(&keyring, &it)),
                    );
                }
                _ => {}
            }
        }
        Ok(found.into_iter().collect())
    }
}
