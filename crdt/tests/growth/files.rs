//! Loading decodes only what is used, and saving encodes only what has changed.

use crdt::{Doc, Replicated};

use crate::cost::{cost, measure};
use crate::support::{doc, id, pull};

const CARDS: usize = 1_000;

/// Each card has another writer.
fn board() -> Doc {
    let mut board = doc(0);
    for n in 0..CARDS {
        board.set_author(id(n));
        board.transact(n as u64, |tx| {
            let mut card = tx.list("cards").into_push_map();
            (0..8).for_each(|field| card.put(&format!("field {field}"), format!("value {n}")));
            card.text("text").insert(0, "some words");
        });
    }
    board
}

fn type_in(board: &mut Doc, card: usize) {
    board.transact(0, |tx| tx.list("cards").map(card).unwrap().text("text").insert(4, "!"));
}

// The blocks of test builds are tiny, so their directories alone cost a noticeable part of the whole.

#[test]
fn using_one_card_decodes_little() {
    let (board, writer) = (board(), id(CARDS));
    let (indexed, unindexed) = (board.save(), board.save_without_blocks());
    let [lazy, eager] = [indexed, unindexed].map(|saved| {
        let mut reader = board.clone();
        let (edited, cost) = measure(|| {
            let mut loaded = Doc::load(&saved, writer).unwrap();
            assert_eq!(loaded.get("/cards/500/field 3"), Some("value 500".into()));
            type_in(&mut loaded, 500);
            assert_eq!(loaded.delta_since(board.version()).events(), 1);
            loaded
        });
        pull(&mut reader, &edited);
        assert_eq!(reader.get("/cards/500/text"), Some("some! words".into()));
        cost.allocations
    });
    assert!(lazy * 4 < eager, "{lazy} allocations with an index, {eager} without");
}

#[test]
fn saving_again_encodes_little() {
    let mut board = board();
    let (saved, first) = measure(|| board.save());
    let mut loaded = Doc::load(&saved, board.author()).unwrap();
    for doc in [&mut board, &mut loaded] {
        type_in(doc, 500);
        doc.transact(0, |tx| tx.list("cards").map(70).unwrap().put("done", true));
        let again = cost(|| drop(doc.save()));
        assert!(again.allocations * 4 < first.allocations, "{again:?} after {first:?}");
    }
    assert_eq!(board.save(), loaded.save());
}

#[test]
fn a_kept_history_is_neither_decoded_nor_encoded_for_an_edit() {
    let mut board = board();
    board.keep_history();
    (0..CARDS).for_each(|card| type_in(&mut board, card));
    let [lazy, eager] = [board.save(), board.save_without_blocks()].map(|saved| {
        cost(|| {
            let mut loaded = Doc::load(&saved, id(CARDS)).unwrap();
            type_in(&mut loaded, 500);
            assert_eq!(loaded.delta_since(board.version()).events(), 1);
            assert!(Doc::load(&loaded.save(), id(CARDS)).unwrap().keeps_history());
        })
    });
    assert!(lazy.allocations * 4 < eager.allocations, "{lazy:?} with an index, {eager:?} without");
}

#[test]
fn an_edit_after_loading_decodes_nothing_for_past_writers() {
    let [few, many] = [200, 2_000].map(|writers| {
        let mut doc = doc(0);
        doc.transact(0, |tx| tx.text("note").insert(0, &"words ".repeat(200)));
        for n in 1..writers {
            doc.set_author(id(n));
            doc.transact(0, |tx| tx.put(&format!("key {}", n % 2), n as i64));
            doc.transact(0, |tx| tx.set("open").insert(1));
        }
        let mut loaded = Doc::load(&doc.save(), id(writers + 1)).unwrap();
        doc.set_author(id(writers));
        doc.transact(1, |tx| tx.map("new").put("x", 1));
        doc.transact(1, |tx| tx.map("new").put("x", 2));
        let (remote, before) = (doc.delta_since(loaded.version()), loaded.version().clone());
        let cost = cost(|| {
            loaded.apply(&remote).unwrap();
            loaded.transact(2, |tx| tx.text("note").insert(3, "!"));
            assert_eq!(loaded.delta_since(&before).events(), remote.events() + 1);
        });
        pull(&mut doc, &loaded);
        assert!(doc.save() == loaded.save());
        cost.bytes
    });
    assert!(many < 2 * few, "{few} bytes with few writers, {many} with many");
}

#[test]
fn saving_a_loaded_text_copies_its_history() {
    let mut doc = doc(1);
    (0..2_000).for_each(|n| doc.transact(0, |tx| tx.text("note").insert(n * 7 % (n + 1), "ab")));
    let (saved, loaded) = (doc.save(), Doc::load(&doc.save(), id(2)).unwrap());
    let (again, cost) = measure(|| loaded.save());
    assert!(again == saved && cost.allocations < 100, "{cost:?}");
}

#[test]
fn expiring_nothing_opens_no_block() {
    let mut doc = doc(1);
    for n in 0..2_000 {
        doc.transact(n, |tx| tx.map("all").map(&n.to_string()).put("done", true));
    }
    let mut loaded = Doc::load(&doc.save(), id(2)).unwrap();
    let cost = cost(|| loaded.expire_tombstones());
    assert!(cost.allocations < 100, "{} allocations", cost.allocations);
}
