//! Keeps the ledger in sync with the store. The ledger adds up the deltas that are written, so a document is
//! measured again after its compaction, and all of them from time to time.

use std::time::Duration;

use crdt::sync::{DocId, Document, Interest, Kind};
use crdt::{Replicated, VersionVector};
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_store::embedded::Store;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use sync_daemon_store::storage::Selection;
use sync_daemon_store::throttle::warn_throttled;
use tokio::time::Instant;

use super::Accountant;
use crate::versions::VersionError;

/// How often reservations expire and new owners are saved.
pub(super) const TICK: Duration = Duration::from_secs(1);
/// The time between two recounts, unless a write is refused for its size.
pub(super) const INTERVAL: Duration = Duration::from_mins(10);
/// After a recount, the next one waits at least this many times as long as it took.
const REST: u32 = 50;
/// How many documents are read from the index at once.
const PAGE: usize = 10_000;

pub(super) async fn maintain(accountant: Accountant) {
    let (mut counted, mut rest) = (Instant::now(), Duration::ZERO);
    loop {
        tokio::time::sleep(TICK).await;
        if accountant.store().is_stopped() {
            return;
        }
        let _turn = accountant.0.is_running.lock().await;
        accountant.quotas().ledger().expire(Instant::now());
        save_owners(&accountant).await;
        if let Err(error @ PeerError::Store(_)) = measure_compacted(&accountant).await {
            warn_throttled!(%error, "cannot measure the compacted documents that quotas limit");
        }
        if counted.elapsed() >= rest
            && (accountant.quotas().take_recount_request() || counted.elapsed() >= INTERVAL)
            && accountant.store().exists()
        {
            let began = Instant::now();
            if let Err(error @ PeerError::Store(_)) = recount(&accountant).await {
                warn_throttled!(%error, "cannot recount the documents that quotas limit");
            }
            (counted, rest) = (Instant::now(), began.elapsed() * REST);
        }
    }
}

/// Sets the size of every document that is counted.
pub(super) async fn recount(accountant: &Accountant) -> Result<(), PeerError> {
    let prefixes = accountant.quotas().ledger().rules().counted().to_vec();
    if prefixes.is_empty() {
        return Ok(());
    }
    let quotas = accountant.quotas().clone();
    let record = move |doc: &DocId, kind: Kind, bytes: u64| {
        quotas.ledger().recount(doc, (kind != Kind::DELETED).then_some(bytes));
    };
    let Some(store) = embedded_store(accountant).await? else {
        return accountant
            .0
            .documents
            .lanes()
            .with_each(move |driver| measure_in_memory(driver, &prefixes, &record))
            .await
            .map(drop);
    };
    let scope = Interest { prefixes, names: Vec::new() };
    measure_stored(accountant, &store, &scope, record).await?;
    for prefix in &scope.prefixes {
        match accountant.0.versions.recount(prefix).await {
            Err(VersionError::Peer(error)) => return Err(error),
            counted => counted.map_err(|error| PeerError::Store(error.to_string()))?,
        }
    }
    Ok(())
}

/// Frees the room that compactions have saved.
async fn measure_compacted(accountant: &Accountant) -> Result<(), PeerError> {
    let names = accountant.quotas().ledger().take_compacted();
    if !names.is_empty()
        && let Some(store) = embedded_store(accountant).await?
    {
        let lower = |doc: &DocId, _, bytes| accountant.quotas().ledger().lower_size(doc, bytes);
        measure_stored(accountant, &store, &Interest { prefixes: Vec::new(), names }, lower).await?;
    }
    Ok(())
}

async fn embedded_store(accountant: &Accountant) -> Result<Option<Store>, PeerError> {
    Ok(accountant
        .0
        .documents
        .lanes()
        .with_each(|driver| driver.store().cloned())
        .await?
        .into_iter()
        .flatten()
        .next())
}

/// Reads the sizes of documents from the store's index.
async fn measure_stored(
    accountant: &Accountant,
    store: &Store,
    scope: &Interest,
    record: impl Fn(&DocId, Kind, u64),
) -> Result<(), PeerError> {
    let mut after = Some(String::new());
    while let Some(start) = after.filter(|_| !accountant.store().is_stopped()) {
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

pub(super) async fn load_owners(accountant: &Accountant) {
    let quotas = accountant.quotas().clone();
    let has_owners = quotas.ledger().rules().has_owners();
    let Some(file) = accountant.0.owners.as_ref().filter(|_| has_owners).cloned() else { return };
    let load = move || file.load(|doc, owner| quotas.ledger().restore_owner(doc, owner));
    if let Some(Err(error)) = platform::offload(load).await {
        tracing::warn!(%error, "cannot load or rewrite the list of the documents' owners for quotas");
    }
}

pub(super) async fn save_owners(accountant: &Accountant) {
    let owners = accountant.quotas().ledger().take_new_owners();
    let Some(file) = accountant.0.owners.as_ref().filter(|_| !owners.is_empty()).cloned() else {
        return;
    };
    if let Some(Err(error)) = platform::offload(move || file.append(&owners)).await {
        warn_throttled!(%error, "cannot save the documents' owners for quotas");
    }
}
