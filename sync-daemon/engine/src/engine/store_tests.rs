//! Tests of the embedded store that need running lanes.
#![allow(clippy::unwrap_used)]

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind};
use sync_daemon_store::embedded::inspection;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::{SideWrite, Space};

use crate::lane::driver::Driver;
use crate::testing::{daemon_in, start};

/// A writer that types faster than the disk can sync must not cost a record per key. The result must be the same, and documents
/// must not mix.
#[tokio::test]
async fn a_burst_is_one_record_for_each_document() {
    let dir = tempfile::tempdir().unwrap();
    let peer = start(daemon_in(dir.path())).await;
    let names = ["a", "b"];
    for name in names {
        let id: DocId = name.parse().unwrap();
        let of = id.clone();
        let burst = move |driver: &mut Driver, now| {
            for n in 0..200 {
                let edit = |doc: &mut AnyDoc| {
                    let doc = doc.as_doc_mut().unwrap();
                    doc.transact(0, |tx| tx.text("t").insert(n, name));
                };
                driver.node.edit(now, &id, Kind::DOC, edit).unwrap();
            }
        };
        peer.with(&of, burst).await.unwrap();
    }
    peer.shutdown().await;
    assert_eq!(inspection::count_deltas(dir.path()).unwrap(), 2);
    let again = start(daemon_in(dir.path())).await;
    for name in names {
        let text = again.read(&name.parse().unwrap(), |doc| doc.text("t").unwrap().to_string()).await;
        assert_eq!(text.unwrap(), Some(name.repeat(200)));
    }
}

/// A document that is busy stays in memory and is not read again, except by compaction.
#[tokio::test]
async fn damage_that_compaction_finds_is_repaired_from_memory() {
    let (dir, name) = (tempfile::tempdir().unwrap(), "d".parse::<DocId>().unwrap());
    let peer = start(daemon_in(dir.path())).await;
    let put = async |key: &'static str, value: String| {
        let written = peer.transact(&name, move |tx| tx.put(key, &*value)).await.unwrap();
        peer.wait_durable(&name, &written.version).await.unwrap();
    };
    put("first", "kept".into()).await;
    let store = peer.with(&name, |driver, _| driver.store().cloned().unwrap()).await.unwrap();
    let large = || String::from_iter(std::iter::repeat_with(fastrand::alphanumeric).take(600_000));
    let number = || inspection::row_number(&store, "d").unwrap();
    // Another document fills the log, so that this one is not compacted before it is damaged.
    while number().is_none() {
        let (filler, value) = ("filler".parse().unwrap(), large());
        let written = peer.transact(&filler, move |tx| tx.put("large", &*value)).await.unwrap();
        peer.wait_durable(&filler, &written.version).await.unwrap();
    }
    let damaged = number().unwrap();
    inspection::damage_first_delta(&store, damaged).unwrap();
    for n in 0..600 {
        put("small", n.to_string()).await;
    }
    while number() == Some(damaged) {
        put("large", large()).await;
    }
    assert_eq!(store.state.health().quarantined(), Vec::<String>::new());
    drop(store);
    peer.shutdown().await;
    let again = start(daemon_in(dir.path())).await;
    assert!(again.read(&name, ToString::to_string).await.unwrap().unwrap().contains("kept"));
    assert!(!again.store().embedded().unwrap().health().has_damage());
}

#[tokio::test]
async fn a_peer_keeps_side_records_across_a_restart_and_a_rebuild() {
    let dir = tempfile::tempdir().unwrap();
    let put = |key: &[u8], value: &[u8]| SideWrite::Put(Space::Versions, key.to_vec(), value.to_vec());
    let large: Vec<u8> = (0..3_000_000_u32).map(|n| (n % 251) as u8).collect();
    let peer = start(daemon_in(dir.path())).await;
    peer.store().side_write(vec![put(b"large", &large), put(b"small", b"1")]).await.unwrap();
    // Nothing but the shutdown commits this one.
    peer.store().storage().unwrap().side_queue(vec![put(b"queued", b"2")]);
    assert_eq!(peer.store().side_get(Space::Versions, b"queued").await.unwrap().unwrap(), b"2");
    peer.shutdown().await;
    assert!(matches!(peer.store().side_get(Space::Versions, b"small").await, Err(PeerError::Stopped)));

    std::fs::write(dir.path().join(inspection::REBUILD), "").unwrap();
    let peer = start(daemon_in(dir.path())).await;
    peer.store().side_write(vec![put(b"new", &[3; 5_000])]).await.unwrap();
    peer.store().embedded().unwrap().reclaim().await.unwrap();
    let found = peer.store().side_scan(Space::Versions, b"", None, 9).await.unwrap();
    let values: Vec<Vec<u8>> = found.into_iter().map(|(_, value)| value).collect();
    assert!(values == [large, vec![3; 5_000], b"2".to_vec(), b"1".to_vec()]);
    assert_eq!(peer.store().side_scan(Space::Cursors, b"", None, 9).await.unwrap(), []);
    assert_eq!(peer.list_docs(&Default::default()).await.unwrap().docs, []);
    peer.shutdown().await;
}
