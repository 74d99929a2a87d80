//! `insert_copy`, within a document and from another.

use crdt::doc::{Expand, Scalar, Shape, UndoManager, UndoOptions};
use crdt::{Doc, ReplicaId, Replicated};
use serde_json::{Value as Json, json};

fn doc_with(content: &Json) -> Doc {
    let shape = Shape::new().declared().text("/**/notes").counter("/**/votes");
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    doc.transact(0, |tx| tx.reconcile_with("", content, &shape)).unwrap();
    doc
}

fn next_id(id: &Scalar) -> Scalar {
    let Scalar::Int(id) = id else { panic!("{id} is no id") };
    Scalar::Int(id + 10)
}

fn copy(doc: &mut Doc, from: &str, to: &str) {
    let excerpt = doc.excerpt(from).unwrap();
    doc.transact(1, |tx| tx.insert_copy(to, &excerpt, &mut next_id)).unwrap();
}

#[test]
fn a_copy_in_another_document_has_marks_blocks_and_counters() {
    let heading =
        json!({"type": "heading", "attrs": {"level": 1}, "content": [{"type": "text", "text": "Trip"}]});
    let body = json!({"type": "doc", "content": [{"type": "blockquote", "content": [heading]}]});
    let mut source = doc_with(&json!({"card": {"id": 1, "notes": "milk", "votes": 2}}));
    source.transact(1, |tx| tx.map("card").text("notes").mark(0..2, "bold", true, Expand::After));
    source.transact(1, |tx| tx.map("card").text("body").set_blocks(&body)).unwrap();
    let card = source.excerpt("/card").unwrap();

    let mut doc = Doc::new(ReplicaId::from_u128(2));
    doc.transact(2, |tx| tx.insert_copy("/board/cards/-", &card, &mut next_id)).unwrap();
    assert_eq!(doc.to_delta("/board/cards/0/notes"), source.to_delta("/card/notes"));
    assert_eq!(doc.blocks("/board/cards/0/body"), Some(body));
    let mut other = doc.fork(ReplicaId::from_u128(3));
    for voter in [&mut doc, &mut other] {
        voter.transact(3, |tx| tx.reconcile("/board/cards/0/votes", &3)).unwrap();
    }
    doc.merge(&other).unwrap();
    assert_eq!(doc.get("/board/cards/0/votes"), Some(4.into()));
}

#[test]
fn records_and_their_keys_get_new_ids_but_references_do_not() {
    let card = json!({"id": 1, "owner": {"id": 7}, "steps": [{"id": 2}], "files": {"3": {"id": 3}}});
    let mut doc = doc_with(&json!({"1": card}));
    copy(&mut doc, "/1", "/1");
    let copied = json!({"id": 11, "owner": {"id": 7}, "steps": [{"id": 12}], "files": {"13": {"id": 13}}});
    assert_eq!(json!(doc), json!({"1": card, "11": copied}));
}

#[test]
fn concurrent_typing_stays_with_the_original() {
    let mut a = doc_with(&json!({"cards": [{"id": 1, "notes": "milk"}]}));
    let mut b = a.fork(ReplicaId::from_u128(2));
    copy(&mut a, "/cards/0", "/cards/0");
    b.transact(1, |tx| tx.reconcile("/cards/0/notes", "oat milk")).unwrap();
    a.merge(&b).unwrap();
    assert_eq!(json!(a)["cards"], json!([{"id": 11, "notes": "milk"}, {"id": 1, "notes": "oat milk"}]));
}

#[test]
fn a_copy_that_is_undone_and_redone_keeps_concurrent_typing() {
    for to in ["/cards/1", "/11"] {
        let mut a = doc_with(&json!({"cards": [{"id": 1, "notes": "milk"}]}));
        let mut undo = UndoManager::new(&mut a, UndoOptions::default());
        copy(&mut a, "/cards/0", to);
        let mut b = a.fork(ReplicaId::from_u128(2));
        let notes = format!("{to}/notes");
        b.transact(2, |tx| tx.reconcile(&notes, "oat milk")).unwrap();
        assert!(undo.undo(&mut a, 3));
        assert_eq!(a.get(to), None);
        assert!(undo.redo(&mut a, 4));
        a.merge(&b).unwrap();
        assert_eq!(a.get(&notes), Some("oat milk".into()));
    }
}

#[test]
fn a_refused_copy_writes_nothing() {
    let mut doc = doc_with(&json!({"list": [], "cards": {"1": {"id": 1}, "2": {"id": 2}}}));
    let cards = doc.excerpt("/cards").unwrap();
    let before = doc.version().clone();
    for path in ["", "/list/1", "/cards/1/id/x", &"/x".repeat(Doc::MAX_DEPTH)] {
        assert!(doc.transact(1, |tx| tx.insert_copy(path, &cards, &mut next_id)).is_err(), "{path}");
    }
    assert!(doc.transact(1, |tx| tx.insert_copy("/copy", &cards, &mut |_| Scalar::Int(5))).is_err());
    assert_eq!(doc.version(), &before);
}
