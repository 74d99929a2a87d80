//! Tests of the store's guarantees, on real files and on failing disks.

#[cfg(test)]
pub(super) mod migration;

#[cfg(test)]
pub(super) mod damage;

mod feed;
mod kinds;
mod maintenance;
mod side;

use std::sync::atomic::{AtomicU64, Ordering};

use crdt::doc::AnyDoc;
use crdt::sync::{Attribution, Basis, Document};
use crdt::{Delta, ReplicaId, Replicated};
use futures_util::FutureExt;
use redb::ReadableDatabase;
use redb::backends::InMemoryBackend;

use super::*;

/// A disk on which all writes, or only syncs, fail once it is told to.
#[derive(Debug, Default)]
struct Failing {
    inner: Arc<InMemoryBackend>,
    writes_left: Arc<AtomicU64>,
    only_syncs: bool,
    /// Writes since the last sync, with offsets: lost if the next one fails.
    unsynced: Mutex<Vec<(u64, usize)>>,
    /// If not empty, pages that begin with this are unreadable.
    bad: Arc<Mutex<String>>,
}

impl Failing {
    fn gate(&self) -> std::io::Result<()> {
        let left = self.writes_left.load(Ordering::SeqCst);
        if left == 0 {
            return Err(std::io::Error::other("the disk is full"));
        }
        self.writes_left.fetch_sub(u64::from(left != u64::MAX), Ordering::SeqCst);
        Ok(())
    }
}

impl StorageBackend for Failing {
    fn len(&self) -> Result<u64, redb::BackendError> {
        self.inner.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), redb::BackendError> {
        self.inner.read(offset, out)?;
        let bad = self.bad.lock().unwrap();
        let has = |bytes: &[u8]| out.windows(bytes.len()).any(|part| part == bytes);
        if bad.is_empty() || !has(bad.as_bytes()) {
            Ok(())
        } else {
            Err(std::io::Error::other("a bad sector").into())
        }
    }

    fn set_len(&self, len: u64) -> Result<(), redb::BackendError> {
        if self.only_syncs { Ok(()) } else { self.gate() }?;
        self.inner.set_len(len)
    }

    fn sync_data(&self) -> Result<(), redb::BackendError> {
        let unsynced = std::mem::take(&mut *self.unsynced.lock().unwrap());
        self.gate().map_err(redb::BackendError::Io).inspect_err(|_| {
            unsynced.iter().for_each(|(at, len)| self.inner.write(*at, &vec![0; *len]).unwrap());
        })
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), redb::BackendError> {
        if self.only_syncs { Ok(()) } else { self.gate() }?;
        self.unsynced.lock().unwrap().push((offset, data.len()));
        self.inner.write(offset, data)
    }
}

/// A document with this much incompressible text.
pub(super) fn noise(name: &str, bytes: usize) -> (Record, String) {
    let mut doc = crdt::Doc::new(id(1));
    let text: String = std::iter::repeat_with(fastrand::alphanumeric).take(bytes).collect();
    doc.transact(0, |tx| tx.text("t").insert(0, &text));
    let delta = Arc::new(doc.delta_since(&VersionVector::new()));
    (Record { doc: name.parse().unwrap(), kind: Kind::DOC, delta, stamp: None }, text)
}

fn new_halves() -> Halves {
    [(); 2].map(|()| Box::new(InMemoryBackend::new()) as Box<dyn StorageBackend>)
}

pub(super) fn id(n: u128) -> ReplicaId {
    ReplicaId::from_u128(n)
}

pub(super) async fn read(store: &Store, doc: &str) -> Read {
    store.read(doc.parse().unwrap()).await.unwrap()
}

pub(super) async fn committed(store: &Store) {
    store.state.changed(usize::from(lane(&"d".parse().unwrap()))).await;
}

pub(super) fn record(doc: &mut crdt::Doc, n: i64) -> Record {
    let before = doc.version().clone();
    doc.transact(0, |tx| tx.put("n", n));
    let delta = Arc::new(doc.delta_since(&before));
    Record { doc: "d".parse().unwrap(), kind: Kind::DOC, delta, stamp: None }
}

/// While the disk was behind with one document, all lanes waited for it.
#[tokio::test]
async fn a_lane_does_not_wait_for_what_another_one_stores() {
    let dir = tempfile::tempdir().unwrap();
    let opened = Store::open(dir.path()).unwrap();
    let mut small = record(&mut crdt::Doc::new(id(1)), 1);
    let delta = Delta { body: vec![0; QUEUE_BYTES], ..(*small.delta).clone() };
    opened.store.append(Record { delta: delta.into(), ..small.clone() }).await;
    small.doc = "a".parse().unwrap();
    assert_ne!(lane(&small.doc), lane(&"d".parse().unwrap()));
    assert!(opened.store.append(small).now_or_never().is_some());
    opened.close().await;
}

/// The number of disks that have an edit is counted by the store's number.
#[tokio::test]
async fn a_store_keeps_its_id_when_reopened() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut ids = vec![];
    for dir in [&dirs[0], &dirs[0], &dirs[1]] {
        let opened = Store::open(dir.path()).unwrap();
        ids.push(opened.id);
        opened.close().await;
    }
    assert!(ids[0] == ids[1] && ids[1] != ids[2], "{ids:?}");
}

#[tokio::test]
async fn durable_edits_survive_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let mut doc = crdt::Doc::new(id(1));
    let opened = Store::open(dir.path()).unwrap();
    // Enough to be compacted on the way.
    for n in 0..2_000 {
        opened.store.append(record(&mut doc, n)).await;
    }
    let error = Store::open(dir.path()).unwrap_err();
    assert!(matches!(error, StartError::InUse { .. }), "{error}");
    opened.close().await;
    let again = Store::open(dir.path()).unwrap();
    assert_eq!(again.docs().first().unwrap().version, *doc.version());
    let (read, _) = read(&again.store, "d").await.unwrap();
    assert_eq!(read.version(), doc.version());
    assert_eq!(read.as_doc().unwrap().value(), doc.value());
    again.close().await;
}

/// Once a document had more writers than a link can name, its index row became unreadable and the store could not be opened.
#[tokio::test]
async fn a_document_may_have_any_number_of_writers() {
    let dir = tempfile::tempdir().unwrap();
    let event = |n: u128| crdt::Span { replica: id(n), after: 0, to: 1 };
    for round in 0..4_u128 {
        let opened = Store::open(dir.path()).unwrap();
        let spans = (round * 40_000..(round + 1) * 40_000).map(event).collect();
        let delta = Arc::new(Delta { spans, ..Delta::default() });
        opened
            .store
            .append(Record { doc: "d".parse().unwrap(), kind: Kind::DELETED, delta, stamp: None })
            .await;
        opened.close().await;
    }
    let again = Store::open(dir.path()).unwrap();
    assert_eq!(again.docs().first().unwrap().version.len(), 160_000);
    again.close().await;
}

/// After a crash, opening a store read all of it, and failed if one page was damaged.
#[tokio::test]
async fn a_store_opens_after_a_kill_though_a_page_is_damaged() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let texts = [("a", "damaged "), ("b", "whole ")].map(|(name, text)| (name, text.repeat(10_000)));
    let opened = Store::open(dirs[0].path()).unwrap();
    for (name, text) in &texts {
        let mut doc = crdt::Doc::new(id(1));
        doc.transact(0, |tx| tx.text("t").insert(0, text));
        let delta = Arc::new(doc.delta_since(&VersionVector::new()));
        opened.store.append(Record { doc: name.parse().unwrap(), kind: Kind::DOC, delta, stamp: None }).await;
    }
    opened.close().await;
    // As a crash leaves it.
    let running = Store::open(dirs[0].path()).unwrap();
    for name in [files::TABLES].into_iter().chain(files::LOG_FILES) {
        std::fs::copy(dirs[0].path().join(name), dirs[1].path().join(name)).unwrap();
    }
    running.close().await;
    let path = dirs[1].path().join(files::TABLES);
    let mut file = std::fs::read(&path).unwrap();
    let damaged = b"damaged damaged ";
    let found: Vec<usize> = (0..file.len() - 16).filter(|at| &file[*at..at + 16] == damaged).collect();
    found.iter().for_each(|at| file[*at] = 0xff);
    assert!(!found.is_empty());
    std::fs::write(&path, file).unwrap();
    let again = Store::open(dirs[1].path()).unwrap();
    assert!(read(&again.store, "a").await.is_none());
    let (whole, _) = read(&again.store, "b").await.unwrap();
    assert_eq!(whole.as_doc().unwrap().text("t").unwrap().to_string(), texts[1].1);
    again.close().await;
}

/// Compaction runs beside the writes: new deltas stay, and its progress is reported.
#[tokio::test]
async fn deltas_are_joined_while_more_come() {
    let dir = tempfile::tempdir().unwrap();
    let mut doc = crdt::Doc::new(id(1));
    let opened = Store::open(dir.path()).unwrap();
    let mut written = 0;
    while opened.store.state.compaction().done < 2 {
        for _ in 0..100 {
            opened.store.append(record(&mut doc, written)).await;
            written += 1;
        }
        committed(&opened.store).await;
    }
    let compaction = opened.store.state.compaction();
    assert!(compaction.bytes_before > 4 * compaction.bytes_after, "{compaction:?}");
    opened.close().await;
    let db = Database::open(dir.path().join("store.redb")).unwrap();
    let row = tables::row(&db, "d").unwrap().unwrap();
    let deltas = tables::DELTAS.read(&db.begin_read().unwrap()).unwrap().len().unwrap();
    assert_eq!(row.deltas, 1 + deltas, "joined deltas count as one");
    // Each time, more than 512 became one; how many have arrived since depends on the load of the machine.
    assert!(row.deltas + 2 * 512 <= written as u64, "{row:?}");
    assert_eq!(row.next, written as u64);
    let parts = tables::load(&db, &row).unwrap();
    assert_eq!(parts.doc.as_doc().unwrap().value(), doc.value());
}

#[tokio::test]
async fn a_large_document_is_put_in_blocks_once_it_has_been_read() {
    let (dir, mut doc) = (tempfile::tempdir().unwrap(), crdt::Doc::new(id(1)));
    doc.transact(0, |tx| (0..3_000).for_each(|n| tx.map("keys").put(&format!("key {n}"), fastrand::i64(..))));
    let mut attributed = AnyDoc::Doc(doc.fork(id(2)));
    let (everything, author) = (VersionVector::new(), Attribution::new("ada".into(), Basis::Owner));
    attributed.authors_mut().unwrap().attribute(doc.version().since(&everything).next().unwrap(), &author);
    let delta = Arc::new(attributed.delta_since(&everything));
    let opened = Store::open(dir.path()).unwrap();
    opened.store.append(Record { doc: "d".parse().unwrap(), kind: Kind::DOC, delta, stamp: None }).await;
    opened.close().await;

    let opened = Store::open(dir.path()).unwrap();
    read(&opened.store, "d").await.unwrap();
    while opened.store.state.compaction().done == 0 {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    let last = record(&mut doc, 1);
    attributed.apply(&last.delta).unwrap();
    opened.store.append(last).await;
    opened.close().await;

    let opened = Store::open(dir.path()).unwrap();
    let parts =
        tables::load(&opened.store.db.get(), &tables::row(&opened.store.db.get(), "d").unwrap().unwrap());
    assert!(parts.is_ok_and(|parts| parts.deltas == 2 && !parts.lacks_blocks()));
    // Peers and backups get the form that every release reads.
    let (read, _) = read(&opened.store, "d").await.unwrap();
    assert!(read.delta_since(&everything) == attributed.delta_since(&everything));
    opened.close().await;
}

#[tokio::test]
async fn a_load_that_replays_a_long_tail_makes_the_next_one_quick() {
    let (dir, mut doc) = (tempfile::tempdir().unwrap(), crdt::Doc::new(id(1)));
    doc.transact(0, |tx| tx.text("notes").insert(0, &"Tea. ".repeat(400)));
    let delta = Arc::new(doc.delta_since(&VersionVector::new()));
    let opened = Store::open(dir.path()).unwrap();
    opened.store.append(Record { doc: "d".parse().unwrap(), kind: Kind::DOC, delta, stamp: None }).await;
    for n in 0..100 {
        opened.store.append(record(&mut doc, n)).await;
    }
    opened.close().await;

    let deltas = |store: &Store| tables::row(&store.db.get(), "d").unwrap().unwrap().deltas;
    let opened = Store::open(dir.path()).unwrap();
    assert_eq!(deltas(&opened.store), 101);
    read(&opened.store, "d").await.unwrap();
    while opened.store.state.compaction().done == 0 {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    opened.close().await;

    let opened = Store::open(dir.path()).unwrap();
    assert_eq!(deltas(&opened.store), 1);
    assert_eq!(read(&opened.store, "d").await.unwrap().0.value(), doc.value());
    opened.close().await;
}

/// A record larger than the log is stored all the same, and the file then has its intended length.
#[tokio::test]
async fn a_record_larger_than_the_log_is_stored() {
    let dir = tempfile::tempdir().unwrap();
    let mut doc = crdt::Doc::new(id(1));
    let mut large = |n: usize| {
        let before = doc.version().clone();
        // Incompressible.
        let text: String = std::iter::repeat_with(fastrand::alphanumeric).take(n).collect();
        doc.transact(0, |tx| tx.text("t").insert(0, &text));
        let delta = Arc::new(doc.delta_since(&before));
        (Record { doc: "d".parse().unwrap(), kind: Kind::DOC, delta, stamp: None }, doc.version().clone())
    };
    let opened = Store::open(dir.path()).unwrap();
    let mut last = VersionVector::new();
    for bytes in [10, 3 << 20, 10, 3 << 20, 3 << 20, 10] {
        let (record, version) = large(bytes);
        opened.store.append(record).await;
        committed(&opened.store).await;
        last = version;
    }
    opened.close().await;
    for half in files::LOG_FILES {
        assert_eq!(std::fs::metadata(dir.path().join(half)).unwrap().len(), LOG_BYTES);
    }
    let again = Store::open(dir.path()).unwrap();
    assert_eq!(*read(&again.store, "d").await.unwrap().0.version(), last);
    again.close().await;
}

/// What is only in the log is read as if it were in the tables, even while the log is being moved into them, and after a crash.
#[tokio::test]
async fn reads_include_records_that_are_only_in_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut doc = crdt::Doc::new(id(1));
    for round in 1..4 {
        let opened = Store::open(dir.path()).unwrap();
        for n in 0..50 {
            opened.store.append(record(&mut doc, n)).await;
        }
        let name: DocId = "d".parse().unwrap();
        while opened.store.state.memtable().get(&name).is_none_or(|logged| logged.deltas.len() < 50) {
            committed(&opened.store).await;
        }
        let (read, _) = read(&opened.store, "d").await.unwrap();
        assert_eq!((read.version(), round * 50), (doc.version(), doc.version().total()));
        // As if the program had been killed: nothing is moved into the tables.
        let copy = tempfile::tempdir().unwrap();
        for file in ["store.redb", "store.log", "store.log2"] {
            std::fs::copy(dir.path().join(file), copy.path().join(file)).unwrap();
        }
        let again = Store::open(copy.path()).unwrap();
        assert_eq!(again.docs().first().unwrap().version, *doc.version());
        again.close().await;
        opened.close().await;
    }
}

/// A power cut while the store was being created left a half-made file: the next start creates it anew.
#[tokio::test]
async fn a_partly_created_store_is_recreated() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("store.new"), b"half").unwrap();
    Store::open(dir.path()).unwrap().close().await;
    assert!(!dir.path().join("store.new").exists());
    std::fs::write(dir.path().join("store.redb"), b"not a store").unwrap();
    let error = Store::open(dir.path()).unwrap_err();
    assert!(matches!(error, StartError::Store { .. }), "{error}");
}

/// After the first failed write, nothing more is acknowledged, and everything acknowledged before is there.
#[tokio::test]
async fn the_first_error_of_the_disk_is_final() {
    for writes in 0..60 {
        let left = Arc::new(AtomicU64::new(u64::MAX));
        let disk = || Failing { writes_left: Arc::clone(&left), ..Failing::default() };
        let opened = Store::on_backend(disk(), [Box::new(disk()), Box::new(disk())]).unwrap();
        let mut doc = crdt::Doc::new(id(1));
        opened.store.append(record(&mut doc, 0)).await;
        committed(&opened.store).await;
        assert_eq!(opened.store.state.take_all_durable().len(), 1);
        left.store(writes, Ordering::SeqCst);
        let mut acknowledged = 0;
        while opened.store.state.health().failure().is_none() {
            opened.store.append(record(&mut doc, 1)).await;
            committed(&opened.store).await;
            acknowledged += opened.store.state.take_all_durable().len();
        }
        opened.store.append(record(&mut doc, 2)).await;
        let state = Arc::clone(&opened.store.state);
        opened.close().await;
        assert!(state.take_all_durable().is_empty(), "nothing is acknowledged after a failure");
        assert!(state.health().failure().unwrap().contains("disk is full"));
        assert!(acknowledged as u64 <= writes);
    }
}

/// Once the disk was too full for the tables, only documents in memory could be read until the next start. Some disks report this
/// only on a sync.
#[tokio::test]
async fn stored_documents_are_readable_on_a_full_disk() {
    for (writes, only_syncs) in [(0, false), (7, false), (1, true)] {
        let left = Arc::new(AtomicU64::new(u64::MAX));
        let tables = Failing { writes_left: Arc::clone(&left), only_syncs, ..Failing::default() };
        let opened = Store::on_backend(tables, new_halves()).unwrap();
        let mut docs = Vec::new();
        while opened.store.state.health().failure().is_none() {
            let name = docs.len().to_string();
            let (record, text) = noise(&name, 25_000);
            opened.store.append(record).await;
            docs.push((name, text));
            if docs.len() == 100 {
                left.store(writes, Ordering::SeqCst); // more pages than the cache holds
            }
        }
        for (name, text) in &docs[..100] {
            let (read, _) = read(&opened.store, name).await.unwrap();
            assert_eq!(read.as_doc().unwrap().text("t").unwrap().to_string(), *text);
        }
        opened.close().await;
    }
}

/// The first unreadable page made the store fail, at every later start too.
#[tokio::test]
async fn a_page_that_the_disk_does_not_give_costs_its_document_and_no_other() {
    let (inner, bad) = ([(); 3].map(|()| Arc::default()), Arc::<Mutex<String>>::default());
    let open = || {
        let [tables, first, second] = inner.each_ref().map(|inner| Failing {
            inner: Arc::clone(inner),
            writes_left: Arc::new(AtomicU64::new(u64::MAX)),
            ..Failing::default()
        });
        Store::on_backend(Failing { bad: Arc::clone(&bad), ..tables }, [Box::new(first), Box::new(second)])
            .unwrap()
    };
    let opened = open();
    let (record, text) = noise("d", 25_000);
    opened.store.append(record).await;
    opened.store.append(noise("other", 25_000).0).await;
    opened.close().await;
    bad.lock().unwrap().push_str(&text[..16]);
    for _ in 0..3 {
        let opened = open();
        assert!(read(&opened.store, "d").await.is_none());
        assert!(read(&opened.store, "other").await.is_some());
        opened.store.append(noise("more", 25_000).0).await;
        let state = Arc::clone(&opened.store.state);
        opened.close().await;
        assert_eq!(state.health().failure(), None);
        assert_eq!(state.health().quarantined(), ["d: a bad sector"]);
    }
    // The fault passes, and no peer was needed.
    bad.lock().unwrap().clear();
    let opened = open();
    assert_eq!(opened.store.state.health().quarantined(), Vec::<String>::new());
    let (back, _) = read(&opened.store, "d").await.unwrap();
    assert_eq!(back.as_doc().unwrap().text("t").unwrap().to_string(), text);
    opened.close().await;
}

/// An unreadable record takes its own document out of service, and no other.
#[tokio::test]
async fn a_damaged_record_quarantines_its_document_alone() {
    let dir = tempfile::tempdir().unwrap();
    let opened = Store::open(dir.path()).unwrap();
    let (mut a, mut b) = (crdt::Doc::new(id(1)), crdt::Doc::new(id(1)));
    opened.store.append(record(&mut a, 1)).await;
    opened.store.append(Record { doc: "other".parse().unwrap(), ..record(&mut b, 1) }).await;
    opened.close().await;
    let db = Database::create(dir.path().join("store.redb")).unwrap();
    let tx = tables::begin(&db).unwrap();
    tx.open_table(tables::DELTAS.raw()).unwrap().insert((0, 0), &b"rubbish"[..]).unwrap();
    tx.commit().unwrap();
    drop(db);
    let again = Store::open(dir.path()).unwrap();
    assert_eq!(again.docs().len(), 2);
    assert!(read(&again.store, "d").await.is_none());
    assert!(read(&again.store, "other").await.is_some());
    again.close().await;
    // From now on, this is known from the start.
    let again = Store::open(dir.path()).unwrap();
    assert_eq!(again.docs().len(), 1);
    assert_eq!(again.docs().first().unwrap().doc.as_str(), "other");
    let quarantined = again.store.state.health().quarantined();
    assert!(quarantined.first().unwrap().starts_with("d:"), "{quarantined:?}");
    // Other edits are stored, but the quarantine lasts until the lost ones are back.
    let mut anew = crdt::Doc::new(id(2));
    again.store.append(record(&mut anew, 2)).await;
    again.close().await;
    let again = Store::open(dir.path()).unwrap();
    assert_eq!(again.store.state.health().quarantined(), quarantined);
    assert_eq!(read(&again.store, "d").await.unwrap().0.version(), anew.version());
    let delta = Arc::new(a.delta_since(&VersionVector::new()));
    again.store.append(Record { doc: "d".parse().unwrap(), kind: Kind::DOC, delta, stamp: None }).await;
    again.close().await;
    let again = Store::open(dir.path()).unwrap();
    assert_eq!(again.store.state.health().quarantined(), Vec::<String>::new());
    assert_eq!(read(&again.store, "d").await.unwrap().0.version().total(), 2);
    again.close().await;
}

/// An index row with a wrong checksum costs its document, and a damaged outbox costs nothing.
#[tokio::test]
async fn a_damaged_row_quarantines_its_document_alone() {
    let dir = tempfile::tempdir().unwrap();
    let open_tables = || Database::create(dir.path().join(files::TABLES)).unwrap();
    let (mut a, mut b) = (crdt::Doc::new(id(1)), crdt::Doc::new(id(1)));
    let opened = Store::open(dir.path()).unwrap();
    opened.store.append(record(&mut a, 1)).await;
    opened.store.append(Record { doc: "other".parse().unwrap(), ..record(&mut b, 1) }).await;
    opened.close().await;
    let db = open_tables();
    let tx = db.begin_write().unwrap();
    tx.open_table(tables::INDEX.raw()).unwrap().insert("d", &b"rubbish"[..]).unwrap();
    tx.open_table(outbox::ELSEWHERE.raw()).unwrap().insert("other", &b"rubbish"[..]).unwrap();
    tx.commit().unwrap();
    drop(db);
    let again = Store::open(dir.path()).unwrap();
    let state = Arc::clone(&again.store.state);
    again.close().await;
    assert_eq!(
        (state.health().failure(), state.health().quarantined()),
        (None, vec!["d: its index row is damaged".into()])
    );
    assert_eq!(tables::strays(&open_tables()).unwrap(), 0);
    let again = Store::open(dir.path()).unwrap();
    assert_eq!(again.docs().first().unwrap().doc.as_str(), "other");
    let mut anew = crdt::Doc::new(id(2));
    again.store.append(record(&mut anew, 1)).await;
    again.close().await;
    let again = Store::open(dir.path()).unwrap();
    assert_eq!(again.store.state.health().quarantined(), Vec::<String>::new());
    assert_eq!(read(&again.store, "d").await.unwrap().0.version(), anew.version());
    assert!(read(&again.store, "other").await.is_some());
    again.close().await;
}

/// An invalid page made redb panic. The next start, which tries to read the document again, then refused the whole store; so did
/// every start after the document had been deleted.
#[tokio::test]
async fn a_damaged_page_costs_its_document_and_no_other() {
    for deletes in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let text: String = std::iter::repeat_with(fastrand::alphanumeric).take(25_000).collect();
        let mut doc = crdt::Doc::new(id(1));
        doc.transact(0, |tx| tx.text("t").insert(0, &text));
        let delta = Arc::new(doc.delta_since(&VersionVector::new()));
        let opened = Store::open(dir.path()).unwrap();
        opened.store.append(Record { doc: "d".parse().unwrap(), kind: Kind::DOC, delta, stamp: None }).await;
        let other = record(&mut crdt::Doc::new(id(1)), 1);
        opened.store.append(Record { doc: "other".parse().unwrap(), ..other }).await;
        opened.close().await;
        let path = dir.path().join(files::TABLES);
        let mut file = std::fs::read(&path).unwrap();
        let at = file.windows(16).position(|bytes| bytes == &text.as_bytes()[..16]).unwrap();
        file[at / 4096 * 4096] = 0; // the byte with the page type
        std::fs::write(&path, file).unwrap();
        for _ in 0..3 {
            let opened = Store::open(dir.path()).unwrap();
            if deletes {
                let spans = vec![crdt::Span { replica: id(2), after: 0, to: 1 }];
                let delta = Arc::new(Delta { spans, ..Delta::default() });
                opened
                    .store
                    .append(Record { doc: "d".parse().unwrap(), kind: Kind::DELETED, delta, stamp: None })
                    .await;
            } else {
                assert!(read(&opened.store, "d").await.is_none());
            }
            assert!(read(&opened.store, "other").await.is_some());
            let state = Arc::clone(&opened.store.state);
            opened.close().await;
            assert_eq!(state.health().failure(), None);
        }
    }
}

/// Two programs that created the same store removed each other's half-made files, and neither could open it.
#[test]
fn exactly_one_of_two_concurrent_creators_opens_the_store() {
    for _ in 0..20 {
        let dir = tempfile::tempdir().unwrap();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let open = || {
            let _guard = runtime.enter();
            Store::open(dir.path())
        };
        let both = std::thread::scope(|scope| {
            [scope.spawn(open), scope.spawn(open)].map(|opened| opened.join().unwrap())
        });
        let refused = |opened: &&Result<Opened, _>| matches!(opened, Err(StartError::InUse { .. }));
        assert_eq!((both.iter().filter(refused).count(), both.iter().flatten().count()), (1, 1));
    }
}

#[tokio::test]
async fn a_document_in_the_blocks_of_format_11_is_due_for_conversion() {
    let dir = tempfile::tempdir().unwrap();
    let mut doc = crdt::Doc::new(id(1));
    for n in 0..5_000 {
        doc.transact(0, |tx| tx.put(&format!("key {n}"), fastrand::i64(..)));
    }
    let delta = Arc::new(doc.stored_delta());
    let opened = Store::open(dir.path()).unwrap();
    opened.store.append(Record { doc: "d".parse().unwrap(), kind: Kind::DOC, delta, stamp: None }).await;
    opened.close().await;

    let opened = Store::open(dir.path()).unwrap();
    let row = tables::row(&opened.store.db.get(), "d").unwrap().unwrap();
    let parts = tables::load(&opened.store.db.get(), &row).unwrap();
    assert!(parts.lacks_blocks());
    assert_eq!(parts.doc.value(), doc.value());
    opened.close().await;
}
