//! Side records, on real files and on a simulated disk.

use std::collections::BTreeMap;

use redb::ReadableDatabase;

use super::damage::replace_in;
use super::maintenance::Stepped;
use crate::embedded::side::SideSnapshot;
use crate::embedded::testing::sim_disk::Disk;
use crate::embedded::*;
use crate::storage::{SideWrite, Space};

fn put(key: &[u8], value: &[u8]) -> SideWrite {
    SideWrite::Put(Space::Versions, key.to_vec(), value.to_vec())
}

fn snapshot(store: &Stepped, prefix: &[u8]) -> SideSnapshot {
    SideSnapshot::take(&store.checkpointer.shared, store.state(), Space::Versions.key(prefix)).unwrap()
}

/// Commits a batch, and returns whether that was acknowledged.
fn write(store: &mut Stepped, writes: &[SideWrite]) -> bool {
    store.writer.state.side_queue(writes);
    let (reply, mut saved) = oneshot::channel();
    store.run(Task::Flush(reply));
    saved.try_recv().is_ok()
}

#[test]
fn side_records_behave_like_a_sorted_map() {
    let mut rng = fastrand::Rng::with_seed(testing::crash::number("SEED", 1));
    let (mut store, mut model) = (Stepped::open(&Disk::default()), BTreeMap::new());
    let any_key =
        |rng: &mut fastrand::Rng| Vec::from_iter((0..rng.u8(0..4)).map(|_| [0, 1, 255][rng.usize(..3)]));
    for round in 0..60 {
        let mut writes = Vec::new();
        for _ in 0..rng.u8(1..5) {
            let (key, len) = (any_key(&mut rng), [0, 5, 5, 5, 5, 2_048, 2_049, 70_000][rng.usize(..8)]);
            if rng.u8(0..3) == 0 {
                model.remove(&key);
                writes.push(SideWrite::Delete(Space::Versions, key));
            } else {
                writes.push(put(&key, &vec![round; len]));
                writes.push(SideWrite::Put(Space::Idempotency, key.clone(), vec![7]));
                model.insert(key, vec![round; len]);
            }
        }
        assert!(write(&mut store, &writes));
        if round % 25 == 24 {
            store = Stepped::open(&store.disk.if_power_were_cut(&mut rng));
        }
        let (key, after, limit) = (any_key(&mut rng), rng.bool().then(|| any_key(&mut rng)), rng.usize(1..9));
        assert_eq!(snapshot(&store, &key).get(&key).unwrap().as_ref(), model.get(&key));
        let prefix = &key[..key.len().min(1)];
        let wanted = model
            .clone()
            .into_iter()
            .filter(|(key, _)| key.starts_with(prefix) && Some(key) > after.as_ref());
        assert!(
            snapshot(&store, prefix).scan(after.as_deref(), limit).unwrap()
                == Vec::from_iter(wanted.take(limit))
        );
    }
    let before = snapshot(&store, b"");
    let mut reclaimed = store.request();
    assert!(write(&mut store, &[put(b"later", &[1; 9_000])]));
    store.checkpoint();
    store.finish_work();
    reclaimed.try_recv().unwrap().unwrap();
    assert!(before.scan(None, 999).unwrap() == Vec::from_iter(model.clone()));
    model.insert(b"later".to_vec(), vec![1; 9_000]);
    assert!(snapshot(&store, b"").scan(None, 999).unwrap() == Vec::from_iter(model));
    assert_eq!(tables::strays(&store.checkpointer.db).unwrap(), 0);
}

#[test]
fn a_removed_value_counts_as_free_space() {
    let mut store = Stepped::open(&Disk::default());
    for writes in [put(b"k", &[1; 100_000]), SideWrite::Delete(Space::Versions, b"k".to_vec())] {
        write(&mut store, &[writes]);
        store.checkpoint();
    }
    let meta = tables::META.read(&store.checkpointer.db.begin_read().unwrap()).unwrap();
    assert_eq!(meta.get(tables::FREE).unwrap().unwrap().value(), 100_002);
}

#[test]
fn a_write_on_a_full_disk_is_not_acknowledged_but_saved_later() {
    let mut store = Stepped::open(&Disk::default());
    store.disk.set_room(Some(0));
    assert!(!write(&mut store, &[put(b"a", b"1")]) && !write(&mut store, &[put(b"b", b"2")]));
    store.disk.set_room(None);
    store.run(Task::Tick);
    let store = Stepped::open(&store.disk.if_power_were_cut(&mut fastrand::Rng::with_seed(1)));
    assert_eq!(snapshot(&store, b"").keys(None, 9).unwrap(), [b"a", b"b"]);
}

#[tokio::test]
async fn a_damaged_value_is_never_returned_and_costs_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let opened = Store::open(dir.path()).unwrap();
    let writes = vec![put(b"damaged", &b"a saved version;".repeat(500)), put(b"kept", &[1; 70_000])];
    opened.store.state.side_write(writes).await.unwrap();
    opened.close().await;
    replace_in(dir.path(), files::TABLES, b"a saved version;", b"a saved Version;");
    let problems = verify::verify_store(dir.path(), |_| Ok(()), |_| ()).unwrap().problems;
    assert!(problems.iter().any(|problem| problem.what.contains("`blobs`")), "{problems:?}");

    let unverified =
        Store::open_with(dir.path(), Options { verified_bytes: 0, ..Options::default() }).unwrap();
    let error =
        unverified.store.state.side_read(Space::Versions, b"", |all| all.get(b"damaged")).await.unwrap_err();
    assert!(error.to_string().contains("store.rebuild"), "{error}");
    unverified.close().await;

    let rebuilt = Store::open(dir.path()).unwrap();
    let kept = rebuilt.store.state.side_read(Space::Versions, b"", |all| all.scan(None, 9)).await.unwrap();
    assert!(kept == [(b"kept".to_vec(), vec![1; 70_000])] && dir.path().has("store.redb.damaged-1"));
    rebuilt.close().await;
}
