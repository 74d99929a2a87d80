//! The files that release 0.5.0 saved open whole; see `../released/compact-files`.

use crdt::codec::from_bytes;
use crdt::{Delta, Doc, ReplicaId, Replicated, VersionVector};
use serde_json::{Value, json};

const DECLARED: &[u8] = include_bytes!("../released/compact-files/declared.bin");
const LATE: &[u8] = include_bytes!("../released/compact-files/late.bin");
const FIRST_VERSION: &[u8] = include_bytes!("../released/compact-files/first-version.bin");
const SAVED: &[u8] = include_bytes!("../released/compact-files/saved.bin");
const QUICK: &[u8] = include_bytes!("../released/compact-files/quick.bin");
const SHALLOW: &[u8] = include_bytes!("../released/compact-files/shallow.bin");
const COMPATIBLE: &[u8] = include_bytes!("../released/compact-files/compatible.bin");

fn id(n: u128) -> ReplicaId {
    ReplicaId::from_u128(n)
}

/// The document, loaded lazily and with all checks.
fn load(file: &[u8]) -> [Doc; 2] {
    [Doc::load(file, id(9)).unwrap(), Doc::load_untrusted(file, id(9)).unwrap()]
}

fn to_json(value: impl ToString) -> Value {
    serde_json::from_str(&value.to_string()).unwrap()
}

fn lines(first: u32) -> String {
    String::from_iter((first..1_000).map(|n| format!("{n:03} grüße 👋 a line\n")))
}

fn board() -> Value {
    json!({"todo": [{"id": 3, "notes": "tea"}], "done": [{"id": 1, "notes": "milk"}]})
}

fn first_content() -> Value {
    let mut content = board();
    content["title"] = json!("first");
    content["body"] = json!(lines(0));
    content["rows"] = (0..300).map(|n| json!({"n": n, "label": "row"})).collect();
    content
}

fn later_content(title: &str, signature: &str) -> Value {
    let row = |n: u32| json!({"n": n, "label": if n == 7 { "show" } else { "row" }});
    let mut content = board();
    content["title"] = json!(title);
    content["body"] = json!(lines(10) + signature);
    content["rows"] = (1..300).filter(|n| *n != 5).chain([0]).map(row).collect();
    content["votes"] = json!(5);
    content
}

#[test]
fn compact_files_have_their_values_and_marks() {
    for (file, title, signature) in
        [(SAVED, "second", "Bob"), (QUICK, "third", "Bob and Dave."), (SHALLOW, "third", "Bob and Dave.")]
    {
        assert_eq!(file[4], 12);
        let rest = &(lines(10) + signature)[3..];
        let spans = json!([{"insert": "010", "attributes": {"bold": true}}, {"insert": rest}]);
        for doc in load(file) {
            assert_eq!(to_json(doc.value()), later_content(title, signature));
            assert_eq!(to_json(doc.to_delta("body").unwrap()), spans);
        }
    }
}

#[test]
fn compact_files_have_their_history() {
    let first: VersionVector = from_bytes(FIRST_VERSION).unwrap();
    let second = Doc::load(SAVED, id(9)).unwrap().version().clone();
    for doc in load(SAVED).iter().chain(&load(QUICK)) {
        assert_eq!(to_json(doc.at(&first).unwrap().value()), first_content());
        assert_eq!(to_json(doc.at(&second).unwrap().value()), later_content("second", "Bob"));
    }
    let compatible = Doc::load(COMPATIBLE, id(9)).unwrap().save_without_blocks();
    for doc in load(QUICK) {
        assert!(
            doc.save_without_blocks() == compatible,
            "the file differs from its twin in an earlier format"
        );
    }
}

#[test]
fn a_compact_file_takes_edits_and_saves_them() {
    let mut doc = Doc::load(QUICK, id(6)).unwrap();
    let end = lines(10).chars().count();
    doc.transact(7_000, |tx| tx.text("body").insert(end, "Fay, "));
    for file in [doc.save_quickly(), doc.save()] {
        for copy in load(&file) {
            assert_eq!(to_json(copy.value()), later_content("third", "Fay, Bob and Dave."));
        }
    }
}

#[test]
fn a_record_returns_from_the_trash_with_all_edits() {
    assert_eq!(to_json(Doc::load(DECLARED, id(9)).unwrap().value()), board());
    for (file, takes_late_edit) in [(DECLARED, true), (SAVED, true), (QUICK, true), (SHALLOW, false)] {
        for mut doc in load(file) {
            assert!(doc.is_declared());
            let [entry] = <[_; 1]>::try_from(doc.trash()).unwrap();
            let mut card = json!({"id": 2, "notes": "rye bread"});
            assert_eq!(to_json(&entry.value), card);
            assert_eq!(entry.from.as_deref(), Some("/todo"));
            assert_eq!((entry.deleted_at_ms, entry.deleted_by), (2_000, id(1)));

            if takes_late_edit {
                doc.apply(&Delta::from_bytes(LATE).unwrap()).unwrap();
                card["urgent"] = json!(true);
            }
            doc.transact(7_000, |tx| tx.restore_from_trash(&entry.id)).unwrap();
            assert_eq!(to_json(doc.get("/todo").unwrap()), json!([card, {"id": 3, "notes": "tea"}]));
            assert!(doc.trash().is_empty());
        }
    }
}

/// Initial records have derived ids and homes, which a later version must derive alike.
#[test]
fn the_initial_records_of_a_declared_shape_appear_once() {
    let shape = crdt::doc::Shape::new().declared().text("/*/*/notes");
    let cards = json!([{"id": 1, "notes": "milk"}, {"id": 2, "notes": "bread"}, {"id": 3, "notes": "tea"}]);
    let mut new_device = Doc::new(id(6));
    new_device.initialize_with(&json!({"todo": cards, "done": []}), &shape).unwrap();
    let released = Doc::load(DECLARED, id(9)).unwrap();
    assert!(released.version().covers(new_device.version()));
    new_device.merge(&released).unwrap();
    assert_eq!(to_json(new_device.value()), board());
}
