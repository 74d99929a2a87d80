//! The trash of a typed document.

use crdt::doc::schema::{List, Map, Text};
use crdt::{Doc, ReplicaId};

type Board = Map<List<Map<Text>>>;

#[test]
fn an_element_comes_back_from_the_trash_with_concurrent_typing() {
    let mut a = Doc::new(ReplicaId::from_u128(1));
    a.transact(0, |tx| tx.edit_as::<Board>().entry("todo").push().entry("notes").insert(0, "milk"));
    let mut b = a.fork(ReplicaId::from_u128(2));
    let card = a.transact(1, |tx| tx.edit_as::<Board>().entry("todo").move_to_trash(0)).unwrap();
    assert_eq!(a.get("/todo/0"), None);
    b.transact(1, |tx| tx.edit_as::<Board>().entry("todo").at(0).unwrap().entry("notes").insert(0, "oat "));
    a.merge(&b).unwrap();
    a.transact(2, |tx| tx.edit_as::<Board>().entry("done").move_here(0, &card)).unwrap();
    assert_eq!(a.get("/done/0/notes"), Some("oat milk".into()));
}

#[test]
fn an_entry_goes_to_the_trash_once() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    doc.transact(0, |tx| tx.edit_as::<Board>().entry("todo").push().entry("notes").insert(0, "milk"));
    doc.transact(1, |tx| tx.edit_as::<Board>().move_to_trash("todo")).unwrap();
    assert!(doc.transact(2, |tx| tx.edit_as::<Board>().move_to_trash("todo")).is_err());
    assert_eq!(doc.trash().len(), 1);
}
