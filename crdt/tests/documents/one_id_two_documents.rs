//! One replica id has written two documents, so the same event ids mean different edits.

use crdt::doc::{UndoManager, UndoOptions};
use crdt::{Doc, Replicated, VersionVector};

use crate::support::id;

fn note(body: &str) -> Doc {
    let mut doc = Doc::new(id(1));
    doc.transact(0, |tx| tx.text("body").insert(0, body));
    doc
}

#[test]
fn the_other_document_is_refused_whether_it_is_shorter_or_longer() {
    for other in ["tea", "eggs", &"bread ".repeat(100)].map(note) {
        let mut doc = note("milk");
        let whole = other.delta_since(&VersionVector::new());
        for result in [doc.apply(&whole), doc.merge(&other)] {
            assert!(result.unwrap_err().to_string().contains("has written both documents"));
        }
        assert_eq!(doc.get("/body"), Some("milk".into()));
    }
}

#[test]
fn after_a_restart_only_a_later_state_of_the_same_document_is_accepted() {
    let mut original = note("milk");
    let mut restarted = original.fork(id(2));
    assert!(restarted.apply(&note("bread and tea").delta_since(&VersionVector::new())).is_err());

    original.transact(0, |tx| tx.text("body").replace(0..1, "s"));
    restarted.apply(&original.delta_since(&VersionVector::new())).unwrap();
    assert_eq!(restarted.get("/body"), Some("silk".into()));
}

#[test]
fn an_undo_manager_has_no_steps_for_the_other_document() {
    let mut doc = Doc::new(id(1));
    let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    doc.transact(0, |tx| tx.text("body").insert(0, "milk"));
    assert_eq!(undo.undo_steps(&mut doc), 1);

    let mut tracked = Doc::new(id(1));
    let mut own_undo = UndoManager::new(&mut tracked, UndoOptions::default());
    tracked.transact(0, |tx| tx.text("body").insert(0, "eggs"));
    for other in [&mut note("bread"), &mut tracked] {
        let before = other.value();
        assert!(!undo.undo(other, 0));
        assert_eq!(other.value(), before);
    }
    assert_eq!(own_undo.undo_steps(&mut tracked), 1);

    let mut loaded = Doc::load(&doc.save(), id(2)).unwrap();
    assert!(undo.undo(&mut loaded, 0));
    assert_eq!(loaded.get("/body"), None);
}
