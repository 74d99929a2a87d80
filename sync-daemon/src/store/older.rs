//! Tests that stores of older versions can be opened and are upgraded.

use automerge::transaction::Transactable;
use crdt::sync::Document;
use redb::ReadableDatabase;

use super::tests::{committed, id, read, record};
use super::*;

/// Creates a store in format 1: names and numbers, without an index.
fn in_format_1(dir: &Path, docs: &[(&str, Vec<Arc<Delta>>)]) {
    let db = Database::create(dir.join("store.redb")).unwrap();
    let tx = db.begin_write().unwrap();
    tx.open_table(table::META).unwrap().insert("format", 1).unwrap();
    for (number, (name, deltas)) in (0..).zip(docs) {
        tx.open_table(table::DOCS_1).unwrap().insert(name, (number, 0)).unwrap();
        for (n, delta) in (3..).zip(deltas) {
            tx.open_table(table::DELTAS).unwrap().insert((number, n), &delta.to_bytes()[..]).unwrap();
        }
    }
    tx.commit().unwrap();
}

#[tokio::test]
async fn a_store_of_the_first_format_opens() {
    let dir = tempfile::tempdir().unwrap();
    let (mut a, mut b) = (crdt::Doc::new(id(1)), crdt::Doc::new(id(1)));
    let deltas = |doc: &mut crdt::Doc| (0..5).map(|n| record(doc, n).delta).collect::<Vec<_>>();
    let many: Vec<String> = (0..5_000).map(|n| format!("n{n}")).collect();
    let mut docs = vec![("a", deltas(&mut a)), ("b", deltas(&mut b))];
    docs.extend(many.iter().map(|name| (name.as_str(), vec![])));
    in_format_1(dir.path(), &docs);
    for _ in 0..2 {
        let opened = Store::open(dir.path()).unwrap();
        let docs = opened.docs();
        assert_eq!(docs.len(), 5_002);
        let found = docs.iter().find(|listed| listed.doc.as_str() == "b").unwrap();
        assert_eq!((found.kind, &found.version), (Kind::DOC, b.version()));
        let (doc, _) = read(&opened.store, "b").await.unwrap();
        assert_eq!(doc.as_doc().unwrap().value(), b.value());
        opened.store.keep(Record { doc: "b".parse().unwrap(), ..record(&mut b, 7) }).await;
        opened.close().await;
    }
    let db = Database::open(dir.path().join("store.redb")).unwrap();
    assert!(!table::names(&db).contains(&"docs".to_owned()));
    assert_eq!(table::row(&db, "b").unwrap().unwrap().deltas, 7);
}

/// Converts a store to an older format, in which `meta` had fewer rows and the log fewer halves.
fn in_format(dir: &Path, format: u64, rows: &[&str], halves: &[&str]) {
    halves.iter().for_each(|half| std::fs::remove_file(dir.join(half)).unwrap());
    let db = Database::open(dir.join("store.redb")).unwrap();
    let tx = db.begin_write().unwrap();
    if format < 5 {
        tx.delete_table(table::PIECES).unwrap();
        tx.delete_table(table::WHOLE).unwrap();
        tx.delete_table(notes::ELSEWHERE).unwrap();
    }
    if format < 6 {
        tx.delete_table(table::PLACES).unwrap();
    }
    if format == 7 {
        tx.open_table(table::TOTALS_7).unwrap().insert((0, 0), (1, 1)).unwrap();
    } else {
        tx.open_table(table::META).unwrap().remove(table::NUMBER).unwrap();
    }
    tx.delete_table(notes::EDITS).unwrap();
    tx.delete_table(sums::FOLDERS).unwrap();
    tx.delete_table(sums::SUMS).unwrap();
    tx.delete_table(sums::SKETCHES).unwrap();
    tx.open_table(table::META).unwrap().insert("format", format).unwrap();
    for row in rows {
        tx.open_table(table::META).unwrap().remove(row).unwrap();
    }
    tx.commit().unwrap();
}

fn format(db: &Database) -> u64 {
    let meta = db.begin_read().unwrap().open_table(table::META).unwrap();
    meta.get("format").unwrap().unwrap().value()
}

/// Format 2 only lacked the log.
#[tokio::test]
async fn a_store_of_the_second_format_opens() {
    let dir = tempfile::tempdir().unwrap();
    let mut doc = crdt::Doc::new(id(1));
    let opened = Store::open(dir.path()).unwrap();
    opened.store.keep(record(&mut doc, 1)).await;
    opened.close().await;
    in_format(dir.path(), 2, &["log", "next"], &files::LOG_FILES);
    for n in 2..4 {
        let opened = Store::open(dir.path()).unwrap();
        opened.store.keep(record(&mut doc, n)).await;
        opened.close().await;
    }
    let db = Database::open(dir.path().join("store.redb")).unwrap();
    assert_eq!(format(&db), table::FORMAT);
    assert_eq!(table::row(&db, "d").unwrap().unwrap().deltas, 3);
}

/// The log had one half; its content must survive a crash.
#[tokio::test]
async fn a_store_of_the_third_format_opens() {
    let dir = tempfile::tempdir().unwrap();
    let mut doc = crdt::Doc::new(id(1));
    let opened = Store::open(dir.path()).unwrap();
    opened.store.keep(record(&mut doc, 1)).await;
    let name: DocId = "d".parse().unwrap();
    while opened.store.shared.logged(&name).is_none() {
        committed(&opened.store).await;
    }
    // As if the program had been killed.
    let copy = tempfile::tempdir().unwrap();
    for file in ["store.redb", "store.log", "store.log2"] {
        std::fs::copy(dir.path().join(file), copy.path().join(file)).unwrap();
    }
    opened.close().await;
    in_format(copy.path(), 3, &["next"], &["store.log2"]);
    for n in 2..4 {
        let opened = Store::open(copy.path()).unwrap();
        assert_eq!(opened.docs().first().unwrap().version, *doc.version());
        opened.store.keep(record(&mut doc, n)).await;
        opened.close().await;
    }
    let db = Database::open(copy.path().join("store.redb")).unwrap();
    assert_eq!((format(&db), table::row(&db, "d").unwrap().unwrap().deltas), (table::FORMAT, 3));
}

/// Earlier versions stored joined deltas among the others, and did not record what others have.
#[tokio::test]
async fn a_store_of_the_fourth_format_opens() {
    let dir = tempfile::tempdir().unwrap();
    let mut doc = crdt::Doc::new(id(1));
    (0..3).for_each(|n| drop(record(&mut doc, n)));
    let opened = Store::open(dir.path()).unwrap();
    let whole = Arc::new(doc.delta_since(&VersionVector::new()));
    opened.store.keep(Record { delta: whole, ..record(&mut doc.fork(id(9)), 0) }).await;
    opened.close().await;
    in_format(dir.path(), 4, &[], &[]);
    let db = Database::open(dir.path().join("store.redb")).unwrap();
    let tx = db.begin_write().unwrap();
    {
        let mut deltas = tx.open_table(table::DELTAS).unwrap();
        let joined = deltas.remove((0, 0)).unwrap().unwrap().value().to_vec();
        deltas.insert((0, 2), &joined[..]).unwrap();
        let mut row = table::row(&db, "d").unwrap().unwrap();
        row.next = 3;
        tx.open_table(table::INDEX).unwrap().insert("d", row.value(&row.version_bytes())).unwrap();
    }
    tx.commit().unwrap();
    drop(db);
    for n in 3..5 {
        let opened = Store::open(dir.path()).unwrap();
        assert_eq!(read(&opened.store, "d").await.unwrap().0.version(), doc.version());
        opened.store.keep(record(&mut doc, n)).await;
        let mut notes = Notes::default();
        notes.is_elsewhere(doc.version());
        opened.store.keep_notes("d".parse().unwrap(), &notes).await;
        opened.close().await;
    }
    let again = Store::open(dir.path()).unwrap();
    assert_eq!((&again.docs()[0].version, again.docs()[0].notes.elsewhere()), (doc.version(), doc.version()));
    again.close().await;
    assert_eq!(format(&Database::open(dir.path().join("store.redb")).unwrap()), table::FORMAT);
}

/// There were no totals, and then only those of all documents together.
#[tokio::test]
async fn stores_of_the_sixth_and_seventh_format_open() {
    for older in [6, 7] {
        let dir = tempfile::tempdir().unwrap();
        let mut docs: Vec<crdt::Doc> = (1..9).map(|n| crdt::Doc::new(id(n))).collect();
        let mut write = async |n| {
            let opened = Store::open(dir.path()).unwrap();
            for doc in &mut docs {
                let name = format!("notes/{n}/{}", doc.author()).parse().unwrap();
                opened.store.keep(Record { doc: name, ..record(doc, n) }).await;
            }
            opened.close().await;
        };
        write(1).await;
        in_format(dir.path(), older, &[], &[]);
        write(2).await;
        let db = Database::open(dir.path().join("store.redb")).unwrap();
        assert_eq!((format(&db), table::strays(&db).unwrap()), (table::FORMAT, 0));
        assert!(!table::names(&db).contains(&"totals".to_owned()));
        let count = |folder| -> usize {
            let totals = |lane| sums::totals(&db.begin_read().unwrap(), folder, lane).unwrap().unwrap();
            (0..LANES as u8).flat_map(totals).map(|(_, total)| total.count).sum()
        };
        assert_eq!(["", "notes/", "notes/1/", "notes/2/"].map(count), [16, 16, 8, 8]);
    }
}

/// What earlier versions took from others and stored is judged by the rules of their time: a document that is refused would begin anew.
#[tokio::test]
async fn what_earlier_versions_took_is_still_read() {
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
    for deleted in [b'X', b'Y'] {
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
        opened.store.keep(Record { doc: name.parse().unwrap(), kind: doc.kind(), delta }).await;
    }
    opened.close().await;
    let again = Store::open(dir.path()).unwrap();
    for (name, doc) in names.iter().zip(&docs) {
        let (read, _) = read(&again.store, name).await.unwrap();
        assert_eq!((read.version(), read.value()), (doc.version(), doc.value()));
    }
    again.close().await;
}
