//! Keeps the ledger in step with the store. The ledger adds up the deltas that are written, so a document is
//! measured again after its compaction, and all of them from time to time.

use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crdt::sync::{DocId, Document, Interest, Kind};
use crdt::{Replicated, VersionVector};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::owners::OwnersFile;
use super::{Quota, member};
use crate::error::PeerError;
use crate::lane::driver::Driver;
use crate::peer::{Peer, WeakPeer};
use crate::platform;
use crate::store::{Selection, Store};
use crate::throttle::warn_throttled;
use crate::versions::VersionError;

/// How often reservations expire and new owners are saved.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// The time between two recounts, unless a write is refused for its size.
pub(super) const INTERVAL: Duration = Duration::from_secs(600);
/// After a recount, the next one waits at least this many times as long as it took.
const REST: u32 = 50;
/// How many documents are read from the index at once.
const PAGE: usize = 10_000;

/// The state of the background work for a peer's quotas.
#[derive(Debug, Default)]
pub(super) struct Recounts {
    is_requested: AtomicBool,
    owners: OnceLock<OwnersFile>,
    /// Held while the ledger is counted or the owners are saved. It says whether the background task runs.
    is_running: Mutex<bool>,
}

impl Recounts {
    pub(super) fn request(&self) {
        self.is_requested.store(true, Ordering::Relaxed);
    }
}

impl Peer {
    /// Replaces the [quotas](crate::PeerOptions::quotas), and counts the documents that they limit. Nothing is
    /// removed from an account that is above its new quota, and open connections stay.
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`PeerError::Store`] if the sizes of the documents cannot be read;
    /// [`PeerError::Unavailable`] if the database is away.
    pub async fn set_quotas(&self, quotas: Vec<Quota>) -> Result<(), PeerError> {
        self.apply_quotas(&quotas, true).await
    }

    async fn apply_quotas(&self, quotas: &[Quota], is_change: bool) -> Result<(), PeerError> {
        let mut is_running = self.quotas().recounts().is_running.lock().await;
        save_owners(self).await;
        self.quotas().replace(quotas);
        let is_first = !quotas.is_empty() && !std::mem::replace(&mut *is_running, true);
        if let Some(store) = self.shared_store() {
            if is_first {
                member::spawn(self);
            }
            return member::catch_up(self, &**store, is_change).await;
        }
        if is_first {
            tokio::spawn(self.supervisor().watch("the quota task".to_owned(), maintain(self.downgrade())));
        }
        recount(self).await?;
        load_owners(self).await;
        Ok(())
    }

    /// Counts the usage before the first client connects.
    pub(crate) async fn start_quotas(&self, data_dir: Option<&Path>) {
        if let Some(dir) = data_dir {
            self.quotas().recounts().owners.get_or_init(|| OwnersFile::in_directory(dir));
        }
        if self.shared_store().is_some() {
            self.quotas().ledger().join_fleet();
        }
        if let Err(error) = self.apply_quotas(&self.options().quotas, false).await {
            tracing::warn!(%error, "cannot count the stored documents; quotas count only new writes");
        }
    }

    /// Saves what the quotas need after a restart.
    pub(crate) async fn stop_quotas(&self) {
        let _turn = self.quotas().recounts().is_running.lock().await;
        save_owners(self).await;
    }
}

async fn maintain(peer: WeakPeer) {
    let (mut counted, mut rest) = (Instant::now(), Duration::ZERO);
    loop {
        tokio::time::sleep(TICK).await;
        let Some(peer) = peer.upgrade().filter(|peer| !peer.is_stopped()) else { return };
        let recounts = peer.quotas().recounts();
        let _turn = recounts.is_running.lock().await;
        peer.quotas().ledger().expire(Instant::now());
        save_owners(&peer).await;
        if let Err(error @ PeerError::Store(_)) = measure_compacted(&peer).await {
            warn_throttled!(%error, "cannot measure the compacted documents that quotas limit");
        }
        if counted.elapsed() >= rest
            && (recounts.is_requested.swap(false, Ordering::Relaxed) || counted.elapsed() >= INTERVAL)
            && peer.has_store()
        {
            let began = Instant::now();
            if let Err(error @ PeerError::Store(_)) = recount(&peer).await {
                warn_throttled!(%error, "cannot recount the documents that quotas limit");
            }
            (counted, rest) = (Instant::now(), began.elapsed() * REST);
        }
    }
}

/// Sets the size of every document that is counted.
async fn recount(peer: &Peer) -> Result<(), PeerError> {
    let prefixes = peer.quotas().ledger().rules().counted().to_vec();
    if prefixes.is_empty() {
        return Ok(());
    }
    let quotas = peer.quotas().clone();
    let record = move |doc: &DocId, kind: Kind, bytes: u64| {
        quotas.ledger().recount(doc, (kind != Kind::DELETED).then_some(bytes));
    };
    let Some(store) = embedded_store(peer).await? else {
        return peer.with_each(move |driver| measure_in_memory(driver, &prefixes, &record)).await.map(drop);
    };
    let scope = Interest { prefixes, names: Vec::new() };
    measure_stored(peer, &store, &scope, record).await?;
    for prefix in &scope.prefixes {
        match peer.recount_versions(prefix).await {
            Err(VersionError::Peer(error)) => return Err(error),
            counted => counted.map_err(|error| PeerError::Store(error.to_string()))?,
        }
    }
    Ok(())
}

/// Frees the room that compactions have saved.
async fn measure_compacted(peer: &Peer) -> Result<(), PeerError> {
    let names = peer.quotas().ledger().take_compacted();
    if !names.is_empty()
        && let Some(store) = embedded_store(peer).await?
    {
        let lower = |doc: &DocId, _, bytes| peer.quotas().ledger().lower_size(doc, bytes);
        measure_stored(peer, &store, &Interest { prefixes: Vec::new(), names }, lower).await?;
    }
    Ok(())
}

async fn embedded_store(peer: &Peer) -> Result<Option<Store>, PeerError> {
    Ok(peer.with_each(|driver| driver.store().cloned()).await?.into_iter().flatten().next())
}

/// Reads the sizes of documents from the store's index.
async fn measure_stored(
    peer: &Peer,
    store: &Store,
    scope: &Interest,
    record: impl Fn(&DocId, Kind, u64),
) -> Result<(), PeerError> {
    let mut after = Some(String::new());
    while let Some(start) = after.filter(|_| !peer.is_stopped()) {
        let (store, selection) = (store.clone(), Selection::new(scope.clone(), &start, ""));
        let page =
            platform::offload(move || store.select(&selection, PAGE)).await.ok_or(PeerError::Stopped)?;
        let docs;
        (docs, after) = page.map_err(|error| PeerError::Store(error.to_string()))?;
        docs.iter().for_each(|stored| record(&stored.doc, stored.kind, stored.bytes));
    }
    Ok(())
}

/// Measures the documents of a lane that has no store.
fn measure_in_memory(driver: &Driver, prefixes: &[String], record: &impl Fn(&DocId, Kind, u64)) {
    for (name, doc) in driver.node.docs() {
        if !doc.version().is_empty() && prefixes.iter().any(|prefix| name.as_str().starts_with(prefix)) {
            record(name, doc.kind(), doc.delta_since(&VersionVector::new()).body.len() as u64);
        }
    }
}

async fn load_owners(peer: &Peer) {
    let quotas = peer.quotas().clone();
    let has_owners = quotas.ledger().rules().has_owners();
    let Some(file) = quotas.recounts().owners.get().filter(|_| has_owners).cloned() else { return };
    let load = move || file.load(|doc, owner| quotas.ledger().restore_owner(doc, owner));
    if let Some(Err(error)) = platform::offload(load).await {
        tracing::warn!(%error, "cannot load or rewrite the list of the documents' owners for quotas");
    }
}

async fn save_owners(peer: &Peer) {
    let owners = peer.quotas().ledger().take_new_owners();
    let Some(file) = peer.quotas().recounts().owners.get().filter(|_| !owners.is_empty()).cloned() else {
        return;
    };
    if let Some(Err(error)) = platform::offload(move || file.append(&owners)).await {
        warn_throttled!(%error, "cannot save the documents' owners for quotas");
    }
}
