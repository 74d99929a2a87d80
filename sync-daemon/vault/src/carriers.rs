//! [`Carriers`]: the client that syncs the encrypted side of a vault, and the names there.

use std::sync::Arc;

use crdt::Doc;
use crdt::doc::{Scalar, Tx, Value};
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Interest};
use crdt_vault::{CarrierId, DELETIONS, ENTRIES, MEMBERS, VaultId};
use sync_daemon_client::{Client, Event, LocalData, PeerError, Phase};
use tokio::sync::broadcast::error::RecvError;

use crate::config::VaultConfig;
use crate::error::Error;
use crate::saved::Saved;

/// The keys and values of a carrier. A value that is not bytes counts as empty, and so as damaged.
pub(crate) type Entries = SortedMap<String, Vec<u8>>;

#[derive(Clone, Debug)]
pub(crate) struct Carriers {
    client: Client,
    local: Arc<LocalData>,
    prefix: String,
    members: DocId,
    /// The carrier in which release 0.3.0 has stored the signed deletions. It is only read.
    deletions: DocId,
}

impl Carriers {
    pub(crate) async fn start(
        config: &VaultConfig,
        local: Arc<LocalData>,
        vault: VaultId,
    ) -> Result<Self, Error> {
        let prefix = format!("{}{vault}/", config.prefix);
        // The name of a carrier is as long as this one.
        format!("{prefix}{vault}").parse::<DocId>()?;
        let [members, deletions] = [MEMBERS, DELETIONS].map(|name| format!("{prefix}{name}").parse());
        let mut settings = config.of_client();
        settings.interest = Interest { prefixes: vec![prefix.clone()], names: Vec::new() };
        settings.data_dir = Some(Saved::new(&config.data_dir).carriers());
        let client = Client::start_within(Arc::clone(&local), settings).await?;
        // The plain document has the unsent work, so the copy of a deleted carrier is of no use.
        for copy in client.dropped_copies("").await? {
            client.discard_dropped_copy(&copy.name.parse()?, &copy.id).await?;
        }
        Ok(Carriers { client, local, prefix, members: members?, deletions: deletions? })
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    pub(crate) fn local(&self) -> &LocalData {
        &self.local
    }

    pub(crate) fn members(&self) -> &DocId {
        &self.members
    }

    pub(crate) fn name_of(&self, carrier: CarrierId) -> Result<DocId, Error> {
        Ok(format!("{}{carrier}", self.prefix).parse()?)
    }

    pub(crate) fn id_of(&self, carrier: &DocId) -> Option<CarrierId> {
        carrier.name().as_str().strip_prefix(&self.prefix)?.parse().ok()
    }

    /// Waits for something that needs a daemon, and fails instead if a daemon turns this device away and no other answers.
    pub(crate) async fn while_welcome<T>(
        &self,
        waiting: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let mut events = self.client.events();
        let has_no_daemon = || self.client.peers().iter().all(|peer| !peer.connected && peer.error.is_some());
        let refusal = async {
            loop {
                match events.recv().await {
                    Ok(Event::TurnedAway { reason, .. }) if has_no_daemon() => {
                        return Error::TurnedAway(reason);
                    }
                    Err(RecvError::Closed) => return PeerError::Stopped.into(),
                    _ => {}
                }
            }
        };
        tokio::select! {
            result = waiting => result,
            error = refusal => Err(error),
        }
    }

    pub(crate) async fn is_deleted(&self, carrier: &DocId) -> Result<bool, PeerError> {
        let current = self.client.resolve(carrier).await?;
        Ok(self.client.is_deleted(&current).await)
    }

    /// Deletes a local carrier that a daemon's tombstone has spared. Its entries can be sealed again from the document.
    pub(crate) async fn yield_to_tombstone(&self, carrier: &DocId) -> Result<(), PeerError> {
        let current = self.client.resolve(carrier).await?;
        if self.client.has_deletion_conflict(&current).await {
            self.client.delete(&current).await?;
        }
        Ok(())
    }

    /// Whether this device has all that a daemon has.
    pub(crate) async fn has_caught_up(&self) -> bool {
        self.client.progress().await.is_ok_and(|progress| progress.phase == Phase::Synced)
    }

    pub(crate) async fn read(&self, carrier: &DocId) -> Result<Entries, PeerError> {
        let found = self.client.read(carrier, |doc| entries_of(doc, ENTRIES));
        Ok(found.await?.unwrap_or_default())
    }

    /// The records, and the signed deletions. They are read together, because a removal comes with the deletions that it adopts.
    pub(crate) async fn read_membership(&self) -> Result<(Entries, Entries), PeerError> {
        let found =
            self.client.read(&self.members, |doc| (entries_of(doc, ENTRIES), entries_of(doc, DELETIONS)));
        let (records, mut deletions) = found.await?.unwrap_or_default();
        deletions.extend(self.read(&self.deletions).await?);
        Ok((records, deletions))
    }

    /// Adds records and signed deletions in one transaction.
    pub(crate) async fn write_membership(
        &self,
        records: Entries,
        deletions: Entries,
    ) -> Result<(), PeerError> {
        let written = self.client.edit(&self.members, move |doc, now| {
            let changes = [(ENTRIES, records), (DELETIONS, deletions)]
                .map(|(map, added)| MapChange::new(doc, map, added, &[]));
            doc.transact(now, |tx| {
                for change in changes {
                    change.write(tx);
                }
            });
        });
        written.await.map(drop)
    }

    /// Changes a carrier in one transaction.
    pub(crate) async fn write(
        &self,
        carrier: &DocId,
        added: Entries,
        removed: Vec<String>,
    ) -> Result<(), PeerError> {
        let written = self.client.edit(carrier, move |doc, now| {
            // Entries may have arrived since the caller has read the carrier.
            let change = MapChange::new(doc, ENTRIES, added, &removed);
            doc.transact(now, |tx| change.write(tx));
        });
        written.await.map(drop)
    }
}

/// A change to one map of a carrier.
struct MapChange {
    map: &'static str,
    /// Removing the whole map leaves one tombstone for all of its entries.
    is_rewritten: bool,
    entries: Entries,
}

impl MapChange {
    fn new(carrier: &Doc, map: &'static str, added: Entries, removed: &[String]) -> Self {
        let mut entries = entries_of(carrier, map);
        // A daemon may have hidden the map behind a value of another type.
        let may_be_hidden = entries.is_empty() && !added.is_empty();
        let is_rewritten = may_be_hidden || !removed.is_empty();
        entries.retain(|key, _| is_rewritten && !removed.contains(key));
        entries.extend(added);
        MapChange { map, is_rewritten, entries }
    }

    fn write(self, tx: &mut Tx<'_>) {
        if self.is_rewritten {
            tx.remove(self.map);
        }
        for (key, bytes) in self.entries {
            tx.map(self.map).put(&key, bytes);
        }
    }
}

fn bytes_of(value: Value) -> Vec<u8> {
    if let Value::Scalar(Scalar::Bytes(bytes)) = value { bytes } else { Vec::new() }
}

fn entries_of(carrier: &Doc, map: &str) -> Entries {
    let Some(Value::Map(values)) = carrier.get(&format!("/{map}")) else { return Entries::new() };
    values.into_iter().map(|(key, value)| (key, bytes_of(value))).collect()
}

/// Fills a buffer from the generator of the operating system.
#[expect(clippy::expect_used, reason = "no key may be made without it, and it fails only on a broken system")]
pub(crate) fn random(bytes: &mut [u8]) {
    getrandom::fill(bytes).expect("the operating system has no random numbers");
}
