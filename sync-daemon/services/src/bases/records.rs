//! How bases are kept in the store's side records; `docs/internals/store.md` has the format.
//!
//! A record never changes, and its key says when it was written. So a sweep reads only keys, and cannot remove
//! anything that a writer has just been promised.

use std::io::{Read, Write};
use std::sync::Arc;
use std::time::Duration;

use crdt::Delta;
use crdt::sync::{DocId, Kind};
use flate2::Compression;
use flate2::read::ZlibDecoder;
use flate2::write::ZlibEncoder;
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform::{self, wall_clock_ms};
use sync_daemon_store::storage::{SideScan, SideWrite, Space};
use sync_daemon_store::uptime::Uptime;

use super::base::FRESH;
use super::{Base, LIFETIME};

const FORMAT: u8 = 1;
/// A snapshot gets new deltas while it is fresh, and the last of them must still last its whole time.
const KEPT_FOR: Duration = LIFETIME.saturating_add(FRESH);
/// How many keys a sweep reads at once.
const PAGE: usize = 1024;

/// A document's name has no control characters, so the zero ends it.
fn prefix(name: &DocId, tag: &str) -> Vec<u8> {
    [name.as_str().as_bytes(), &[0], tag.as_bytes(), &[0]].concat()
}

fn has_expired(key: &[u8], uptime: &Uptime) -> bool {
    let Some((rest, uptime_ms)) = key.split_last_chunk() else { return true };
    let Some((_, wall_ms)) = rest.split_last_chunk() else { return true };
    uptime.has_passed(KEPT_FOR, u64::from_be_bytes(*uptime_ms), u64::from_be_bytes(*wall_ms))
}

/// Stores a base whose snapshot is stored, and returns the size of its record.
pub(super) async fn put(store: &StoreHandle, name: &DocId, base: &Arc<Base>) -> Result<usize, PeerError> {
    let times = [wall_clock_ms(), store.uptime().now_ms()].map(u64::to_be_bytes);
    let key = [&prefix(name, base.tag()), times.as_flattened()].concat();
    let copy = Arc::clone(base);
    let value = platform::offload(move || encode(&copy)).await.flatten().ok_or(PeerError::Panicked)?;
    let bytes = key.len() + value.len();
    store.side_write(vec![SideWrite::Put(Space::Bases, key.clone(), value)]).await?;
    base.mark_stored(key);
    Ok(bytes)
}

fn encode(base: &Base) -> Option<Vec<u8>> {
    let snapshot_key = base.snapshot().map_or(Some(&[][..]), |snapshot| snapshot.stored_key())?;
    let key_len = u32::try_from(snapshot_key.len()).ok()?.to_be_bytes();
    let head = [&[FORMAT, base.kind().0], &key_len[..], snapshot_key].concat();
    let mut encoder = ZlibEncoder::new(head, Compression::fast());
    encoder.write_all(&base.delta().to_bytes()).ok()?;
    encoder.finish().ok()
}

/// A record that has been read, with that of its snapshot.
pub(super) struct Record {
    key: Vec<u8>,
    value: Vec<u8>,
    snapshot: Option<Box<Record>>,
}

impl Record {
    async fn read(store: &StoreHandle, key: &[u8]) -> Result<Option<Record>, PeerError> {
        let value = store.side_get(Space::Bases, key).await?;
        Ok(value.map(|value| Record { key: key.to_vec(), value, snapshot: None }))
    }

    /// The kind of document, the key of the snapshot, which is empty in a snapshot, and the compressed delta.
    fn parts(&self) -> Option<(Kind, &[u8], &[u8])> {
        let [FORMAT, kind, rest @ ..] = &self.value[..] else { return None };
        let (key_len, rest) = rest.split_first_chunk()?;
        let (snapshot_key, delta) = rest.split_at_checked(u32::from_be_bytes(*key_len) as usize)?;
        Some((Kind(*kind), snapshot_key, delta))
    }

    /// `None` if it is damaged.
    pub(super) fn decode(self) -> Option<Arc<Base>> {
        let (kind, _, compressed) = self.parts()?;
        let mut bytes = Vec::new();
        ZlibDecoder::new(compressed).read_to_end(&mut bytes).ok()?;
        let delta = Delta::from_bytes(&bytes).ok()?;
        let snapshot = match self.snapshot {
            Some(snapshot) => Some(snapshot.decode()?),
            None => None,
        };
        Some(Arc::new(Base::stored(self.key, kind, snapshot, delta)))
    }
}

/// The newest record for a tag that is still complete. Several members may have stored one.
pub(super) async fn get(store: &StoreHandle, name: &DocId, tag: &str) -> Result<Option<Record>, PeerError> {
    for key in store.side_keys(Space::Bases, &prefix(name, tag), PAGE).await?.iter().rev() {
        let Some(mut record) = Record::read(store, key).await? else { continue };
        let Some((_, snapshot_key, _)) = record.parts() else { continue };
        if !snapshot_key.is_empty() {
            let Some(snapshot) = Record::read(store, snapshot_key).await? else { continue };
            record.snapshot = Some(Box::new(snapshot));
        }
        return Ok(Some(record));
    }
    Ok(None)
}

/// Removes the expired records.
pub(super) async fn sweep(store: &StoreHandle) -> Result<(), PeerError> {
    let mut after = None;
    loop {
        let scan =
            SideScan { space: Space::Bases, prefix: Vec::new(), after, limit: PAGE, with_values: false };
        let page = store.storage()?.side_scan(scan).await?;
        after = page.get(PAGE - 1).map(|(key, _)| key.clone());
        let expired = page.into_iter().filter(|(key, _)| has_expired(key, store.uptime()));
        let removals: Vec<_> = expired.map(|(key, _)| SideWrite::Delete(Space::Bases, key)).collect();
        if !removals.is_empty() {
            store.side_write(removals).await?;
        }
        if after.is_none() {
            return Ok(());
        }
    }
}

#[cfg(test)]
#[cfg(not(feature = "simulation"))]
#[allow(clippy::unwrap_used)] // Clippy overlooks `cfg(test)` next to another condition.
mod tests {
    use crdt::doc::AnyDoc;
    use crdt::{Doc, ReplicaId};
    use sync_daemon_engine::testing::{daemon_in, start};

    use super::super::Bases;
    use super::*;

    #[tokio::test]
    async fn a_stored_base_is_swept_only_when_both_clocks_say_so() {
        let dir = tempfile::tempdir().unwrap();
        let peer = start(daemon_in(dir.path())).await;
        let (store, name) = (peer.store(), "a".parse().unwrap());
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        doc.transact(0, |tx| tx.put("n", 1));
        let bases = Bases::new(store.clone());
        let base = bases.copy(&name, &AnyDoc::Doc(doc), None).unwrap();
        bases.keep(&name, &base, None).await.unwrap();

        // Another record was written two hours ago by the wall clock.
        let times = [wall_clock_ms() - 7_200_000, store.uptime().now_ms()].map(u64::to_be_bytes);
        let old = [&prefix(&name, "old"), times.as_flattened()].concat();
        store.side_write(vec![SideWrite::Put(Space::Bases, old.clone(), vec![FORMAT])]).await.unwrap();
        sweep(store).await.unwrap();
        assert!(store.side_get(Space::Bases, &old).await.unwrap().is_some());
        assert!(get(store, &name, "old").await.unwrap().is_none(), "a damaged record is no base");

        store.uptime().advance_to(store.uptime().now_ms() + 7_200_000);
        sweep(store).await.unwrap();
        assert!(store.side_get(Space::Bases, &old).await.unwrap().is_none());
        let found = Bases::new(store.clone()).find(&name, base.tag()).await.unwrap().unwrap();
        assert_eq!(found.load().unwrap().value().to_string(), r#"{"n":1}"#);
    }
}
