//! A loaded document builds nothing for the cards that were moved and then deleted, and must behave as if it had.

use crdt::doc::Shape;
use crdt::{Doc, Replicated};
use serde_json::json;

use crate::support::{doc, id};

const CARD: &str = "/board/columns/1/cards/0";

type Step = fn(&mut Doc);

const LATE_EDITS: [Step; 6] = [
    |_| {},
    |doc| write(doc, "notes", "tent and rope"),
    |doc| write(doc, "owner", "Bob"),
    |doc| move_value(doc, CARD, "/board/columns/0/cards/0"),
    |doc| move_value(doc, "/board/columns/0/cards/0", &format!("{CARD}/child")),
    |doc| move_value(doc, &format!("{CARD}/notes"), "/notes"),
];

const OWN_STEPS: [Step; 6] = [
    |_| {},
    |doc| delete(doc, "/board/columns/0"),
    |doc| delete(doc, "/board"),
    |doc| doc.transact(2, |tx| tx.remove("board")),
    |doc| _ = doc.erase_deleted(&doc.version().clone()),
    |doc| {
        doc.collect_garbage(&doc.version().clone());
        doc.expire_tombstones();
    },
];

fn write(doc: &mut Doc, field: &str, value: &str) {
    doc.transact(1, |tx| tx.reconcile(&format!("{CARD}/{field}"), &value)).unwrap();
}

fn move_value(doc: &mut Doc, from: &str, to: &str) {
    doc.transact(1, |tx| tx.move_value(from, to)).unwrap();
}

fn delete(doc: &mut Doc, pointer: &str) {
    doc.transact(2, |tx| tx.delete_value(pointer)).unwrap();
}

/// A replica that has deleted a moved card, and one that still has it.
fn boards() -> (Doc, Doc) {
    let cards = json!([{"id": 1, "notes": "tent"}, {"id": 2, "notes": "map"}]);
    let board = json!({"board": {"columns": [{"cards": cards}, {"cards": []}]}});
    let mut ada = doc(1);
    ada.transact(0, |tx| tx.reconcile_with("", &board, &Shape::new().text("/**/notes"))).unwrap();
    // Only a large document is saved in blocks.
    ada.transact(0, |tx| tx.text("padding").insert(0, &"x".repeat(20_000)));
    assert!(ada.gains_from_blocks());
    move_value(&mut ada, "/board/columns/0/cards/0", CARD);
    let bob = ada.fork(id(2));
    delete(&mut ada, CARD);
    (ada, bob)
}

fn assert_same_after_reload(mut kept: Doc, step: impl Fn(&mut Doc)) {
    let mut loaded = Doc::load(&kept.save(), kept.author()).unwrap();
    for doc in [&mut kept, &mut loaded] {
        doc.record_patches();
        step(doc);
    }
    assert_eq!(loaded.value(), kept.value());
    assert_eq!(loaded.take_patches(), kept.take_patches());
    assert_eq!(loaded.conflicts(), kept.conflicts());
    assert_eq!(loaded.version(), kept.version());
}

#[test]
fn a_late_edit_arrives_after_a_reload() {
    for edit in LATE_EDITS {
        let (ada, mut bob) = boards();
        edit(&mut bob);
        assert_same_after_reload(ada, |doc| _ = doc.merge(&bob).unwrap());
    }
}

#[test]
fn a_late_edit_arrives_before_a_reload() {
    for edit in LATE_EDITS {
        for step in OWN_STEPS {
            let (mut ada, mut bob) = boards();
            edit(&mut bob);
            ada.merge(&bob).unwrap();
            assert_same_after_reload(ada, step);
        }
    }
}

#[test]
fn a_rebase_finds_the_deletion_after_a_reload() {
    let (ada, bob) = boards();
    let loaded = Doc::load(&ada.save(), id(1)).unwrap();
    let expected = ada.rebase(bob.fork(id(3)));
    assert!(!expected.edits().is_empty());
    assert_eq!(loaded.rebase(bob.fork(id(3))).edits(), expected.edits());
}
