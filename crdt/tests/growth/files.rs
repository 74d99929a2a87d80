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
    let (indexed, unindexed) = (board.save(), board.save_compatible());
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
