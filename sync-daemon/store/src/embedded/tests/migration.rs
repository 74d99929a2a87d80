//! Tests that stores of older versions can be opened and are upgraded.

use crdt::doc::AnyDoc;
use crdt::{Delta, Replicated};
use redb::{ReadableDatabase, ReadableTable};

use super::maintenance::Stepped;
use super::{id, read, record};
use crate::embedded::tables::{DELTAS, INDEX, META, PIECES, Row, WHOLE};
use crate::embedded::testing::follower::Follower;
use crate::embedded::testing::sim_disk::Disk;
use crate::embedded::*;

/// The generations of the halves of the log.
const GENERATIONS: [u64; 2] = [0x1111_2222_3333_4444, 0x5555_6666_7777_8888];

/// A record of the log as format 8 wrote it.
fn log_record(generation: u64, record: &Record) -> Vec<u8> {
    let name = record.doc.as_str().as_bytes();
    let content = [&[name.len() as u8], name, &[record.kind.0], &record.delta.to_bytes()].concat();
    let head = [&generation.to_le_bytes()[..], &(content.len() as u32).to_le_bytes()].concat();
    let sum = crc32fast::hash(&[&head[..], &content].concat());
    [&head[..], &sum.to_le_bytes(), &content].concat()
}

/// Writes a store as a program of format 8 left it when it was killed. It has the document `in/d`, with a joined delta, two
/// more in the tables, and one in each half of the log. Returns that document.
fn write_store(dir: &(impl Directory + ?Sized)) -> crdt::Doc {
    write_store_of_kind(dir, Kind::DOC)
}

/// Like [`write_store`], but the index gives the document this kind.
pub(super) fn write_store_of_kind(dir: &(impl Directory + ?Sized), kind: Kind) -> crdt::Doc {
    write_store_with(dir, kind, true)
}

/// A store gets its id only once its log has the full size, so one without an id has a small log.
fn write_store_with(dir: &(impl Directory + ?Sized), kind: Kind, has_id: bool) -> crdt::Doc {
    let mut doc = crdt::Doc::new(id(1));
    let edit = |doc: &mut crdt::Doc, n| Record { doc: "in/d".parse().unwrap(), ..record(doc, n) };
    (0..3).for_each(|n| drop(edit(&mut doc, n)));
    let joined = doc.delta_since(&VersionVector::new());
    let db = files::database(dir.file(files::TABLES).unwrap(), 1 << 20, &Arc::default()).unwrap();
    let tx = db.begin_write().unwrap();
    {
        let (mut meta, mut deltas) =
            (tx.open_table(META.unchecked()).unwrap(), tx.open_table(DELTAS.unchecked()).unwrap());
        let (mut row, bytes) = (Row::new(5, kind), joined.to_bytes());
        tx.open_table(WHOLE.unchecked()).unwrap().insert(5, (1, 1, 2)).unwrap();
        tx.open_table(PIECES.unchecked()).unwrap().insert((5, 1, 0), &bytes[..]).unwrap();
        row.next = 2;
        row.add(bytes.len(), &joined.spans);
        for n in 3..5 {
            let delta = edit(&mut doc, n).delta;
            deltas.insert((5, row.next), &delta.to_bytes()[..]).unwrap();
            row.add(delta.to_bytes().len(), &delta.spans);
        }
        tx.open_table(INDEX.unchecked()).unwrap().insert("in/d", row.value(&row.version_bytes())).unwrap();
        let elsewhere = tables::without_content(&row.version).to_bytes();
        tx.open_table(outbox::ELSEWHERE.unchecked()).unwrap().insert("in/d", &elsewhere[..]).unwrap();
        let rows = [("format", 8), ("log", GENERATIONS[0]), ("next", GENERATIONS[1]), ("number", 6)];
        for (key, value) in rows.into_iter().chain(has_id.then_some(("id", 77))) {
            meta.insert(key, value).unwrap();
        }
    }
    tx.commit().unwrap();
    for (half, generation) in GENERATIONS.into_iter().enumerate() {
        let file = dir.file(files::LOG_FILES[half]).unwrap();
        file.set_len(if has_id { LOG_BYTES } else { 4096 }).unwrap();
        file.write(0, &log_record(generation, &edit(&mut doc, 9))).unwrap();
        file.sync_data().unwrap();
    }
    dir.sync().unwrap();
    doc
}

#[tokio::test]
async fn a_store_of_format_8_is_upgraded() {
    for has_id in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let mut doc = write_store_with(dir.path(), Kind::DOC, has_id);
        for round in 0..2 {
            let opened = Store::open(dir.path()).unwrap();
            assert_eq!(opened.store.state.health().quarantined(), Vec::<String>::new());
            assert_eq!(opened.id == 77, has_id);
            let listed = opened.docs().remove(0);
            assert_eq!(listed.version, *doc.version());
            assert_eq!(listed.outbox.remote_version().total(), 5);
            let (stored, _) = read(&opened.store, "in/d").await.unwrap();
            assert_eq!(stored.as_doc().unwrap().value(), doc.value());
            opened.store.append(Record { doc: listed.doc, ..record(&mut doc, round) }).await;
            let new = format!("in/new{round}").parse().unwrap();
            opened.store.append(Record { doc: new, ..record(&mut crdt::Doc::new(id(2)), 0) }).await;
            opened.close().await;
        }
        assert_eq!(
            std::fs::read_dir(dir.path()).unwrap().count(),
            3 + usize::from(cfg!(windows)),
            "no other file stays"
        );
        let db = Database::open(dir.path().join(files::TABLES)).unwrap();
        assert_eq!((tables::format(&db).unwrap(), tables::strays(&db).unwrap()), (tables::FORMAT, 0));
        let totals =
            |lane| tables::fingerprints::totals(&db.begin_read().unwrap(), "in/", lane).unwrap().unwrap();
        assert_eq!((0..LANES as u8).flat_map(totals).map(|(_, total)| total.count).sum::<usize>(), 3);
    }
}

#[test]
fn an_upgrade_survives_a_power_cut_at_any_operation() {
    let (old, mut rng) = (Disk::default(), fastrand::Rng::with_seed(1));
    let doc = write_store_with(&old, Kind::DOC, false); // its small log is quick to read
    // Most operations write one page of the new file, and are alike.
    for operations in (0..).filter(|n| n % 5 == 0 || *n > 100) {
        let disk = old.copy().fuse(Some(operations));
        let finished = testing::crash::read_again(&disk, "").is_ok();
        let (docs, quarantined) = testing::crash::read_again(&disk.cut_power(&mut rng), "").unwrap();
        assert_eq!(
            (docs[0].1.version(), quarantined),
            (doc.version(), vec![]),
            "after {operations} operations"
        );
        if finished {
            assert!(operations > 20);
            return;
        }
    }
}

/// A store of a format with checksums whose program was killed, with documents in the tables and in the log.
fn store_of_format(format: u64) -> Disk {
    let mut store = Stepped::open(&Disk::default());
    store.add(5);
    let tx = store.checkpointer.db.begin_write().unwrap();
    META.write(&tx).unwrap().insert(tables::FORMAT_KEY, format).unwrap();
    tx.open_table(META.unchecked()).unwrap().insert(tables::FORMAT_KEY, format).unwrap();
    tx.commit().unwrap();
    store.disk.copy()
}

fn assert_is_upgraded(disk: &Disk) {
    let store = Stepped::open(disk);
    assert!(!store.state().health().has_damage() && !disk.has("store.redb.damaged-1"));
    assert_eq!(Follower::default().read(&store.checkpointer, 9).unwrap().changes.len(), 5);
    let db = &store.checkpointer.db;
    assert_eq!(tables::strays(db).unwrap(), 0);
    // Earlier programs look in one of these two places, and refuse a number that they do not know.
    let unchecked = db.begin_read().unwrap().open_table(META.unchecked()).unwrap();
    assert_eq!(
        (tables::format(db).unwrap(), unchecked.get(tables::FORMAT_KEY).unwrap().unwrap().value()),
        (12, 12)
    );
}

#[test]
fn a_store_of_format_10_keeps_its_feed_and_gets_the_new_number_despite_a_power_cut_at_any_operation() {
    let disk = store_of_format(10);
    disk.record_cuts(testing::crash::number("SEED", 1));
    assert_is_upgraded(&disk);
    let cuts = disk.take_cuts();
    assert!(cuts.len() > 20);
    cuts.iter().step_by(3).for_each(assert_is_upgraded);
}

#[test]
fn a_store_of_format_10_can_be_rebuilt() {
    let disk = store_of_format(10);
    disk.file(files::REBUILD).unwrap();
    assert_is_upgraded(&disk);
}

fn directory_with(disk: &Disk) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for name in [files::TABLES].into_iter().chain(files::LOG_FILES) {
        std::fs::write(dir.path().join(name), wal::contents(&*disk.file(name).unwrap()).unwrap()).unwrap();
    }
    dir
}

#[test]
fn a_store_of_format_10_can_be_verified() {
    let dir = directory_with(&store_of_format(10));
    let findings = verify::verify_store(dir.path(), |_| Ok(()), |_| ()).unwrap();
    assert_eq!((findings.documents, findings.problems), (5, vec![]));
}

#[test]
fn a_store_of_a_format_that_no_release_wrote_is_refused_unchanged() {
    let unchecked = [1, 7].map(|format| {
        let dir = tempfile::tempdir().unwrap();
        write_store(dir.path());
        let db = Database::open(dir.path().join(files::TABLES)).unwrap();
        let tx = db.begin_write().unwrap();
        tx.open_table(META.unchecked()).unwrap().insert(tables::FORMAT_KEY, format).unwrap();
        tx.commit().unwrap();
        (format, dir)
    });
    for (format, dir) in unchecked.into_iter().chain([(9, directory_with(&store_of_format(9)))]) {
        let before = std::fs::read(dir.path().join(files::TABLES)).unwrap();
        let error = Store::open(dir.path()).unwrap_err().to_string();
        assert!(error.contains(&format!("its format {format};")) && error.contains("0.6.0"), "{error}");
        let checked = verify::verify_store(dir.path(), |_| Ok(()), |_| ());
        assert!(matches!(checked, Err(verify::VerifyError::Unreleased(found)) if found == format));
        assert!(std::fs::read(dir.path().join(files::TABLES)).unwrap() == before);
    }
}

/// The upgrade would give a damaged value a valid checksum.
#[test]
fn a_damaged_store_of_an_earlier_format_is_refused_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    write_store(dir.path());
    super::damage::replace_in(dir.path(), files::TABLES, b"in/d", b"in/e");
    let before = std::fs::read(dir.path().join(files::TABLES)).unwrap();
    let error = Store::open(dir.path()).unwrap_err().to_string();
    assert!(error.contains("it is damaged") && error.contains("backup"), "{error}");
    assert!(std::fs::read(dir.path().join(files::TABLES)).unwrap() == before);
}

#[tokio::test]
async fn damage_in_a_log_of_an_earlier_format_is_reported_and_later_records_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    write_store(dir.path());
    let new = |name: &str| Record { doc: name.parse().unwrap(), ..record(&mut crdt::Doc::new(id(2)), 0) };
    let records = ["first", "second", "third"].map(|name| log_record(GENERATIONS[1], &new(name)));
    dir.path().file(files::LOG_FILES[1]).unwrap().write(0, &records.concat()).unwrap();
    super::damage::replace_in(dir.path(), files::LOG_FILES[1], b"second", b"secoNd");
    let opened = Store::open(dir.path()).unwrap();
    let names: Vec<String> = opened.docs().iter().map(|listed| listed.doc.to_string()).collect();
    assert_eq!(names, ["first", "in/d", "third"]);
    assert!(opened.store.state.health().quarantined()[0].contains("store.log2 is damaged"));
    opened.close().await;
}

#[test]
fn a_store_of_a_newer_format_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let db = Database::create(dir.path().join(files::TABLES)).unwrap();
    tables::prepare(&db).unwrap();
    let tx = tables::begin(&db).unwrap();
    META.write(&tx).unwrap().insert(tables::FORMAT_KEY, tables::FORMAT + 1).unwrap();
    tx.commit().unwrap();
    drop(db);
    assert!(Store::open(dir.path()).unwrap_err().to_string().contains("is newer than"));
}

/// What earlier versions took from others and stored is judged by the rules of their time: a document that is refused would begin anew.
#[cfg(feature = "gateways")]
#[tokio::test]
async fn deltas_accepted_by_earlier_releases_still_load() {
    use automerge::transaction::Transactable;
    use crdt::sync::Document;

    let replace = |delta: &mut Delta, old: &[u8], new: &[u8]| {
        let at = delta.body.windows(old.len()).position(|part| part == old).unwrap();
        delta.body.splice(at..at + old.len(), new.iter().copied());
    };
    let nothing = VersionVector::new();
    let mut docs = [Kind::YJS, Kind::AUTOMERGE, Kind::DOC].map(|kind| AnyDoc::create(kind, id(1)).unwrap());
    // A text of Yjs with an embedded object between its two characters, which is no JSON.
    let update =
        [&[1, 3, 11, 0, 4, 1, 1, b't', 1, b'a', 0x85, 11, 0, 2][..], b"{}", &[0x84, 11, 1, 1, b'b', 0]];
    docs[0].as_yjs_mut().unwrap().take(&update.concat()).unwrap();
    let mut yjs = docs[0].delta_since(&nothing);
    replace(&mut yjs, b"{}", b"{x");
    // A change of automerge with a wrong checksum.
    docs[1].as_automerge_mut().unwrap().edit(|doc| doc.put(automerge::ROOT, "x", 1)).unwrap();
    let mut automerge = docs[1].delta_since(&nothing);
    let magic = [0x85, 0x6f, 0x4a, 0x83];
    let at = automerge.body.windows(4).position(|part| part == magic).unwrap();
    automerge.body[at + 4] ^= 1;
    // Texts of which 64 MiB were deleted, each.
    let doc = docs[2].as_doc_mut().unwrap();
    doc.transact(0, |tx| tx.text("c").insert(0, &"c".repeat(300)));
    for (name, deleted) in [("a", "X"), ("b", "Y")] {
        doc.transact(0, |tx| tx.text(name).insert(0, deleted));
        doc.transact(0, |tx| tx.text(name).delete(0..1));
    }
    let mut whole = docs[2].delta_since(&nothing);
    for deleted in *b"XY" {
        let mut w = crdt::codec::Writer::new();
        w.u64(64 << 20);
        w.bytes(&[0; 66_000]);
        replace(&mut whole, &[1, 1, deleted], &w.into_body());
    }

    let dir = tempfile::tempdir().unwrap();
    let opened = Store::open(dir.path()).unwrap();
    let names = ["yjs", "automerge", "doc"];
    for ((name, doc), delta) in names.iter().zip(&docs).zip([yjs, automerge, whole]) {
        let delta = Arc::new(delta);
        opened
            .store
            .append(Record { doc: name.parse().unwrap(), kind: doc.kind(), delta, stamp: None })
            .await;
    }
    opened.close().await;
    let again = Store::open(dir.path()).unwrap();
    for (name, doc) in names.iter().zip(&docs) {
        let (read, _) = read(&again.store, name).await.unwrap();
        assert_eq!((read.version(), read.value()), (doc.version(), doc.value()));
    }
    again.close().await;
}
