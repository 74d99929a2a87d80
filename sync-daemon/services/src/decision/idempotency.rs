//! Idempotency keys: a request that arrives again gets the result of its first run.
//!
//! The result is a side record, which the store saves with the edit, and only if no other daemon has changed the record
//! since it was read. A daemon that cannot store records keeps the latest ones in memory.
//! A write with a base needs no key, because the same change of the same version can only be a retry.
//! A refused request has written nothing, and is not recorded.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::{Entry, SortedMap};
use crdt::sync::DocId;
use ring::digest;
use serde::{Deserialize, Serialize};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform::wall_clock_ms;
use sync_daemon_store::storage::{SideRecord, SideWrite, Space, Swap};
use sync_daemon_store::uptime::Uptime;
use tokio::sync::watch;

use super::intent::Intent;
use super::receipt::Receipt;
use super::refusal::Refusal;

/// How long a key is remembered, in milliseconds.
const LIFETIME_MS: u64 = 24 * 60 * 60 * 1_000;
/// How many bytes of records are kept in memory if they cannot be stored.
const MAX_UNSTORED_BYTES: usize = 16 << 20;
/// When expired records are first removed from the store, how often after that, and how many are read at a time.
const FIRST_SWEEP: Duration = Duration::from_mins(5);
const SWEEP_INTERVAL: Duration = Duration::from_hours(1);
const SWEEP_PAGE: usize = 1024;

/// The first half of a SHA-256 hash.
pub type Digest = [u8; 16];

/// Hashes a list of byte strings.
pub fn digest<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> Digest {
    let mut hash = digest::Context::new(&digest::SHA256);
    for part in parts {
        hash.update(&(part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.finish().as_ref().first_chunk().copied().unwrap_or_default()
}

/// What is remembered under a key.
#[derive(Serialize, Deserialize)]
struct Record {
    /// Milliseconds since 1970.
    expires_at: u64,
    /// The store's uptime when the record was made.
    #[serde(default)]
    uptime_ms: u64,
    /// The digest of the request, in hexadecimal.
    request: String,
    #[serde(flatten)]
    receipt: Receipt,
}

impl Record {
    /// `None` if the record has expired or cannot be read.
    fn decode(bytes: &[u8], uptime: &Uptime) -> Option<Self> {
        serde_json::from_slice(bytes).ok().filter(|record: &Record| {
            let made_at = record.expires_at.saturating_sub(LIFETIME_MS);
            !uptime.has_passed(Duration::from_millis(LIFETIME_MS), record.uptime_ms, made_at)
        })
    }

    fn encode(request: &str, receipt: &Receipt, uptime: &Uptime) -> Vec<u8> {
        let (expires_at, uptime_ms) = (wall_clock_ms().saturating_add(LIFETIME_MS), uptime.now_ms());
        let record = Record { expires_at, uptime_ms, request: request.to_owned(), receipt: receipt.clone() };
        serde_json::to_vec(&record).unwrap_or_default()
    }
}

/// The keys of the requests in progress, and the records that are not in the store.
#[derive(Debug, Default)]
pub struct IdempotencyKeys(Mutex<Keys>);

#[derive(Debug, Default)]
struct Keys {
    /// Each channel closes when its request ends.
    running: SortedMap<Digest, watch::Sender<()>>,
    unstored: SortedMap<Digest, Vec<u8>>,
    /// The keys of `unstored`, oldest first.
    order: VecDeque<Digest>,
    unstored_bytes: usize,
}

/// Makes other requests with this key wait until it is dropped.
pub(super) struct Claim(Arc<IdempotencyKeys>, Digest);

impl Drop for Claim {
    fn drop(&mut self) {
        self.0.keys().running.remove(&self.1);
    }
}

impl IdempotencyKeys {
    fn keys(&self) -> MutexGuard<'_, Keys> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn claim(self: &Arc<Self>, key: Digest) -> Claim {
        loop {
            let mut running = match self.keys().running.entry(key) {
                Entry::Occupied(running) => running.get().subscribe(),
                Entry::Vacant(free) => {
                    free.insert(watch::Sender::new(()));
                    return Claim(Arc::clone(self), key);
                }
            };
            let _ = running.changed().await;
        }
    }

    fn keep_in_memory(&self, key: Digest, record: Vec<u8>) {
        let mut keys = self.keys();
        keys.unstored_bytes += record.len();
        match keys.unstored.insert(key, record) {
            Some(replaced) => keys.unstored_bytes -= replaced.len(),
            None => keys.order.push_back(key),
        }
        while keys.unstored_bytes > MAX_UNSTORED_BYTES
            && let Some(oldest) = keys.order.pop_front()
        {
            keys.unstored_bytes -= keys.unstored.remove(&oldest).map_or(0, |record| record.len());
        }
    }
}

/// A request with an idempotency key.
pub struct KeyedRequest {
    keys: Arc<IdempotencyKeys>,
    uptime: Arc<Uptime>,
    doc: DocId,
    /// The digest of the subject, the document and the key.
    key: Digest,
    /// The digest of what the request asks for, apart from its body. A retry may ask for other disks.
    head: Digest,
    /// Whether the client has sent no key, so that the request itself is one.
    is_implied: bool,
}

impl KeyedRequest {
    /// `head` is the digest of what the request asks for, apart from its body. Without a `key`, the request is its own.
    pub fn new(keys: &Arc<IdempotencyKeys>, intent: &Intent, key: Option<&[u8]>, head: Digest) -> Self {
        let subject = intent.granted().subject().map_or("", |subject| subject);
        KeyedRequest {
            keys: Arc::clone(keys),
            uptime: Arc::clone(intent.documents().store().uptime()),
            doc: intent.doc().clone(),
            key: digest([subject.as_bytes(), intent.doc().as_str().as_bytes(), key.unwrap_or_default()]),
            is_implied: key.is_none(),
            head,
        }
    }

    /// The receipt of an earlier run, for a request whose edit cannot be built any more. `identity` is what the edit
    /// would be [identified by](super::edit::Edit::identified_by).
    pub async fn replay(self, intent: &Intent, identity: &[u8]) -> Result<Option<Receipt>, Refusal> {
        let mut key = self.with_body(digest([identity]));
        let look_up = async {
            let _claim = key.claim().await;
            key.look_up(intent.documents()).await
        };
        intent.in_time(look_up).await?
    }

    /// Completes the request with the digest of its body.
    pub(super) fn with_body(self, body: Digest) -> KeyUse {
        let request = data_encoding::HEXLOWER.encode(&digest([&self.head[..], &body[..]]));
        let key = if self.is_implied { digest([&self.key[..], request.as_bytes()]) } else { self.key };
        let recorder = Recorder { key, request, old: None, uptime: self.uptime };
        KeyUse { keys: self.keys, doc: self.doc, recorder }
    }
}

/// The use of a key by one request.
pub(super) struct KeyUse {
    keys: Arc<IdempotencyKeys>,
    doc: DocId,
    recorder: Recorder,
}

impl KeyUse {
    /// Waits until this daemon has no other request with the key in progress.
    pub(super) async fn claim(&self) -> Claim {
        self.keys.claim(self.recorder.key).await
    }

    /// The receipt of an earlier request with this key.
    pub(super) async fn look_up(&mut self, documents: &Documents) -> Result<Option<Receipt>, Refusal> {
        match self.find(documents).await? {
            Some(record) if record.request != self.recorder.request => Err(Refusal::KeyReused),
            record => Ok(record.map(|record| record.receipt)),
        }
    }

    /// The record of this key. One whose edit was lost in a crash does not count.
    async fn find(&mut self, documents: &Documents) -> Result<Option<Record>, PeerError> {
        let key = self.recorder.key;
        let mut bytes = self.keys.keys().unstored.get(&key).cloned();
        if bytes.is_none() && documents.store().exists() {
            bytes = documents.store().side_get(Space::Idempotency, &key).await?;
            self.recorder.old.clone_from(&bytes);
        }
        let Some(record) = bytes.and_then(|bytes| Record::decode(&bytes, documents.store().uptime())) else {
            return Ok(None);
        };
        if documents.store().shared().is_some() {
            // The database commits a record and its edit together, but this daemon may not have heard of the edit.
            return documents.refresh(&self.doc).await.map(|()| Some(record));
        }
        Ok(documents.version(&self.doc).await?.covers(record.receipt.events()).then_some(record))
    }

    /// What saves the receipt with the edit, unless the record has changed since the last look-up.
    pub(super) fn recorder(&self) -> Recorder {
        self.recorder.clone()
    }

    /// Keeps a receipt that the store has not saved with an edit. Returns `false` if another daemon has used the key
    /// since the last look-up.
    pub(super) async fn remember(&self, documents: &Documents, receipt: &Receipt) -> bool {
        let swap = || self.recorder.swap(receipt);
        match documents.store().storage() {
            Ok(storage) if receipt.is_changed() && storage.failure().is_none() => return true,
            // Run again later, the request might undo the edits of others.
            Ok(storage) if !receipt.is_changed() => {
                if let Ok(is_swapped) = storage.side_swap(swap()).await {
                    return is_swapped;
                }
            }
            _ => {}
        }
        self.keys.keep_in_memory(self.recorder.key, swap().new);
        true
    }
}

/// Makes the record of one request from inside its edit.
#[derive(Clone)]
pub(super) struct Recorder {
    key: Digest,
    /// The digest of the whole request, as a record has it.
    request: String,
    /// What the store had under the key when it was looked up.
    old: Option<Vec<u8>>,
    uptime: Arc<Uptime>,
}

impl Recorder {
    pub(super) fn swap(&self, receipt: &Receipt) -> Swap {
        let new = Record::encode(&self.request, receipt, &self.uptime);
        Swap { space: Space::Idempotency, key: self.key.into(), old: self.old.clone(), new }
    }
}

/// Removes expired records from the store from time to time. It never returns.
pub async fn expire_keys(store: &StoreHandle, keys: &Arc<IdempotencyKeys>) {
    tokio::time::sleep(FIRST_SWEEP).await;
    loop {
        if let Err(error @ PeerError::Store(_)) = sweep(store, keys).await {
            tracing::warn!(%error, "cannot remove expired idempotency keys");
        }
        tokio::time::sleep(SWEEP_INTERVAL).await;
    }
}

async fn sweep(store: &StoreHandle, keys: &Arc<IdempotencyKeys>) -> Result<(), PeerError> {
    let mut after = None;
    loop {
        let mut page = store.side_scan(Space::Idempotency, &[], after.as_deref(), SWEEP_PAGE).await?;
        after = page.get(SWEEP_PAGE - 1).map(|(key, _)| key.clone());
        page.retain(|(_, record)| Record::decode(record, store.uptime()).is_none());
        if !page.is_empty() {
            remove_unchanged(store, keys, page).await?;
        }
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Removes records, except those whose keys a request has used again since they were read.
async fn remove_unchanged(
    store: &StoreHandle,
    keys: &Arc<IdempotencyKeys>,
    records: Vec<SideRecord>,
) -> Result<(), PeerError> {
    if let Some(shared) = store.shared() {
        return shared.side_remove_unchanged(Space::Idempotency, records).await;
    }
    for (key, record) in records {
        let Ok(digest) = Digest::try_from(&key[..]) else { continue };
        let _claim = keys.claim(digest).await;
        if store.side_get(Space::Idempotency, &key).await? == Some(record) {
            store.storage()?.side_queue(vec![SideWrite::Delete(Space::Idempotency, key)]);
        }
    }
    store.side_write(Vec::new()).await
}

#[cfg(test)]
#[cfg(not(feature = "simulation"))]
#[allow(clippy::unwrap_used)] // Clippy overlooks `cfg(test)` next to another condition.
mod tests {
    use crdt::doc::AnyDoc;
    use crdt::{Doc, ReplicaId, VersionVector};

    use super::*;
    use sync_daemon_engine::testing::{daemon_in, start};

    #[tokio::test]
    async fn records_are_removed_after_a_day() {
        let (dir, keys) = (tempfile::tempdir().unwrap(), Arc::default());
        let documents = start(daemon_in(dir.path())).await;
        let count = SWEEP_PAGE + 10;
        // By the wall clock, the records have expired already.
        let record = Record {
            expires_at: LIFETIME_MS,
            uptime_ms: 0,
            request: String::new(),
            receipt: Receipt::nothing(),
        };
        let record = serde_json::to_vec(&record).unwrap();
        let put = |n: usize| {
            SideWrite::Put(Space::Idempotency, digest([&n.to_be_bytes()[..]]).into(), record.clone())
        };
        documents.store().side_write((0..count).map(put).collect()).await.unwrap();
        for (later, left) in [(LIFETIME_MS / 2, count), (LIFETIME_MS, 0)] {
            documents.store().uptime().advance_to(later);
            sweep(documents.store(), &keys).await.unwrap();
            assert_eq!(
                documents.store().side_scan(Space::Idempotency, &[], None, 2 * count).await.unwrap().len(),
                left
            );
        }
    }

    #[tokio::test]
    async fn a_record_counts_only_if_its_document_has_the_edit() {
        let dir = tempfile::tempdir().unwrap();
        let documents = start(daemon_in(dir.path())).await;
        let doc: DocId = "notes/a".parse().unwrap();
        let request = KeyedRequest {
            is_implied: false,
            keys: Arc::default(),
            uptime: Arc::default(),
            doc: doc.clone(),
            key: [1; 16],
            head: [2; 16],
        };
        let mut request = request.with_body([3; 16]);
        let mut edited = Doc::new(ReplicaId::from_u128(7));
        edited.transact(0, |tx| tx.put("x", 1));
        let delta = crdt::Replicated::delta_since(&edited, &VersionVector::new());
        let receipt = Receipt::of(&mut AnyDoc::Doc(edited), &VersionVector::new(), None);
        documents.store().side_write(vec![request.recorder().swap(&receipt).into_write()]).await.unwrap();
        assert!(request.find(&documents).await.unwrap().is_none());
        documents.apply(&doc, crdt::sync::Kind::DOC, delta).await.unwrap();
        assert!(request.find(&documents).await.unwrap().is_some());
    }

    #[test]
    fn the_oldest_records_leave_the_memory() {
        let keys = IdempotencyKeys::default();
        for n in [0, 1, 1, 2, 3, 4] {
            keys.keep_in_memory([n; 16], vec![0; MAX_UNSTORED_BYTES / 4]);
        }
        assert_eq!(Vec::from_iter(keys.keys().unstored.keys().map(|key| key[0])), [1, 2, 3, 4]);
    }
}
