//! Reading a map used to pass every key that was ever deleted from it.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use super::api::{Doc, ReplicaId, UndoManager, UndoOptions};
use super::new_doc;
use crate::Shape;
use crate::state::nodes::table::NODES_READ;

/// Replaces the only record of a map by one under another key.
fn advance(doc: &mut Doc, shape: &Shape, n: u32) {
    let replace = |open: &mut BTreeMap<u32, Json>| {
        assert_eq!(open.len(), usize::from(n > 0));
        *open = [(n, json!({"id": n, "notes": "Bring a tent."}))].into();
    };
    doc.transact(0, |tx| tx.update_with("/open", shape, replace)).unwrap();
}

fn with_deleted_keys(shape: &Shape, keys: u32) -> Doc {
    let mut doc = new_doc(1);
    for n in 0..keys {
        advance(&mut doc, shape, n);
    }
    doc
}

/// The nodes that twenty updates read, after a first one.
fn cost_of_updates(doc: &mut Doc, shape: &Shape, first: u32) -> usize {
    advance(doc, shape, first);
    NODES_READ.set(0);
    for n in 1..=20 {
        advance(doc, shape, first + n);
    }
    NODES_READ.get()
}

#[test]
fn an_update_does_not_pass_the_deleted_keys() {
    for shape in [Shape::new(), Shape::new().text("/*/notes")] {
        let [few, many] = [100, 1_000].map(|keys| {
            let mut doc = with_deleted_keys(&shape, keys);
            let mut loaded = Doc::load(&doc.save(), ReplicaId::from_u128(2)).unwrap();
            let mut watched = doc.fork(ReplicaId::from_u128(3));
            let _undo = UndoManager::new(&mut watched, UndoOptions::default());
            let _subscription = watched.subscribe(|_| {});
            [&mut doc, &mut loaded, &mut watched].map(|doc| cost_of_updates(doc, &shape, keys))
        });
        for (few, many) in few.into_iter().zip(many) {
            assert!(many <= 2 * few, "{few} nodes after 100 keys, but {many} after 1,000");
        }
    }
}

#[test]
fn a_text_among_deleted_keys_shows_again_at_the_next_keystroke() {
    let mut doc = with_deleted_keys(&Shape::new(), 100);
    doc.transact(0, |tx| {
        let mut open = tx.map("open");
        open.text("draft").insert(0, "a");
        open.text("draft").delete(0..1);
        assert!(!open.value().to_string().contains("draft"));
        open.text("draft").insert(0, "b");
        assert!(open.value().to_string().contains("draft"));
    });
}

#[test]
fn deleted_keys_show_again_after_a_merge() {
    let mut here = with_deleted_keys(&Shape::new(), 100);
    let mut there = here.fork(ReplicaId::from_u128(2));
    there.transact(1, |tx| {
        let mut open = tx.map("open");
        open.put("1", 1);
        open.text("2").insert(0, "a");
        open.list("3").push(1);
        open.map("4").put("id", 4);
    });
    here.merge(&there).unwrap();
    let open: BTreeMap<u32, Json> = here.hydrate("/open").unwrap();
    assert_eq!(Vec::from_iter(open.into_keys()), [1, 2, 3, 4, 99]);
}
