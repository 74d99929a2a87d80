//! Merging a draft is one undo step, and merging a fork is none.

use crdt::doc::{UndoManager, UndoOptions};
use serde_json::json;

use crate::support::{id, pair, text_at};

#[test]
fn a_merged_draft_is_one_step() {
    let (mut doc, _) = pair(|tx| {
        tx.text("notes").insert(0, "Bring a tent.");
        tx.list("cards").push_map().text("notes").insert(0, "old");
    });
    let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    doc.transact(1_000, |tx| tx.put("done", true));
    let before = doc.value();
    let mut dialog = doc.draft(id(3));
    dialog.transact(1_000, |tx| tx.text("notes").clear());
    dialog.transact(5_000, |tx| {
        tx.put("done", false);
        tx.counter("votes").add(2);
        tx.list("cards").delete(0);
        tx.put_value("/cards/-", &json!({"notes": "new"})).unwrap();
    });
    doc.merge(&dialog).unwrap();
    assert_eq!(undo.undo_steps(&mut doc), 2);
    undo.undo(&mut doc, 6_000);
    assert_eq!(doc.value(), before);
    undo.redo(&mut doc, 7_000);
    assert_eq!(doc.value(), dialog.value());
}

#[test]
fn each_merge_of_a_draft_takes_only_its_new_edits() {
    let (mut doc, _) = pair(|tx| tx.counter("votes").add(1));
    let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    let mut dialog = doc.draft(id(3));
    for votes in [10, 100] {
        dialog.transact(1_000, |tx| tx.counter("votes").add(votes));
        doc.merge(&dialog).unwrap();
        doc.merge(&dialog).unwrap();
    }
    for votes in [11, 1] {
        undo.undo(&mut doc, 2_000);
        assert_eq!(doc.get("/votes"), Some(votes.into()));
    }
}

#[test]
fn the_edits_of_others_are_no_part_of_the_step() {
    let (mut doc, mut other) = pair(|tx| tx.text("notes").insert(0, "tent"));
    let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    let mut their_undo = UndoManager::new(&mut other, UndoOptions::default());
    let mut dialog = doc.draft(id(3));
    dialog.transact(1_000, |tx| tx.text("notes").insert(0, "a "));
    other.merge(&dialog).unwrap();
    assert_eq!(their_undo.undo_steps(&mut other), 0);
    other.transact(2_000, |tx| tx.text("notes").insert(6, "s"));
    dialog.merge(&other).unwrap();
    doc.merge(&dialog).unwrap();
    while undo.undo(&mut doc, 3_000) {}
    assert_eq!(text_at(&doc, "/notes"), "tents");
}
