//! [`Carriers`]: the client that syncs the encrypted side of a vault, and the names there.

use crdt::doc::{Scalar, Value};
use crdt::sorted::SortedMap;
use crdt::sync::{DocId, Interest};
use crdt::{Doc, Replicated, VersionVector};
use crdt_vault::{CarrierId, DELETIONS, ENTRIES, MEMBERS, VaultId};
use sync_daemon_client::{Client, ClientConfig, Event, PeerError};
use tokio::sync::broadcast::error::RecvError;

use crate::config::VaultConfig;
use crate::error::Error;

/// The keys and values of a carrier. A value that is not bytes counts as empty, and so as damaged.
pub(crate) type Entries = SortedMap<String, Vec<u8>>;

#[derive(Clone, Debug)]
pub(crate) struct Carriers {
    client: Client,
    prefix: String,
    members: DocId,
    deletions: DocId,
}

impl Carriers {
    pub(crate) async fn start(config: &VaultConfig, vault: VaultId) -> Result<Self, Error> {
        let prefix = format!("{}{vault}/", config.prefix);
        // The name of a carrier is as long as this one.
        format!("{prefix}{vault}").parse::<DocId>()?;
        let [members, deletions] = [MEMBERS, DELETIONS].map(|name| format!("{prefix}{name}").parse());
        let mut settings =
            ClientConfig::new("vault", "", Interest { prefixes: vec![prefix.clone()], names: Vec::new() });
        settings.daemons.clone_from(&config.daemons);
        settings.failover = config.failover;
        settings.credentials = config.credentials.clone();
        settings.data_dir = Some(config.data_dir.join("carriers"));
        Ok(Carriers {
            client: Client::start(settings).await?,
            prefix,
            members: members?,
            deletions: deletions?,
        })
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    pub(crate) fn members(&self) -> &DocId {
        &self.members
    }

    pub(crate) fn deletions(&self) -> &DocId {
        &self.deletions
    }

    pub(crate) fn name_of(&self, carrier: CarrierId) -> Result<DocId, Error> {
        Ok(format!("{}{carrier}", self.prefix).parse()?)
    }

    pub(crate) fn id_of(&self, name: &str) -> Option<CarrierId> {
        name.strip_prefix(&self.prefix)?.parse().ok()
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

    pub(crate) async fn read(&self, carrier: &DocId) -> Result<(VersionVector, Entries), PeerError> {
        let found = self.client.read(carrier, |doc| (doc.version().clone(), entries_of(doc)));
        Ok(found.await?.unwrap_or_default())
    }

    pub(crate) async fn read_one(&self, carrier: &DocId, key: &str) -> Result<Option<Vec<u8>>, PeerError> {
        let pointer = format!("/{ENTRIES}/{key}");
        Ok(self.client.read(carrier, move |doc| doc.get(&pointer).map(bytes_of)).await?.flatten())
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
            let mut kept = entries_of(doc);
            // A daemon may have hidden the map behind a value of another type.
            let is_rewritten = !removed.is_empty() || kept.is_empty();
            kept.retain(|key, _| is_rewritten && !removed.contains(key));
            doc.transact(now, |tx| {
                if is_rewritten {
                    tx.remove(ENTRIES);
                }
                kept.into_iter().chain(added).for_each(|(key, bytes)| tx.map(ENTRIES).put(&key, bytes));
            });
        });
        written.await.map(drop)
    }
}

fn bytes_of(value: Value) -> Vec<u8> {
    if let Value::Scalar(Scalar::Bytes(bytes)) = value { bytes } else { Vec::new() }
}

fn entries_of(carrier: &Doc) -> Entries {
    let Some(Value::Map(values)) = carrier.get(&format!("/{ENTRIES}")) else { return Entries::new() };
    values.into_iter().map(|(key, value)| (key, bytes_of(value))).collect()
}

/// Fills a buffer from the generator of the operating system.
#[expect(clippy::expect_used, reason = "no key may be made without it, and it fails only on a broken system")]
pub(crate) fn random(bytes: &mut [u8]) {
    getrandom::fill(bytes).expect("the operating system has no random numbers");
}
