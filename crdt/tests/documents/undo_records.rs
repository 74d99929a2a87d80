//! Undoing the deletion of a record restores it once, with the edits that were made in it.

use crdt::Doc;
use crdt::doc::{Shape, UndoManager, UndoOptions};
use serde_json::{Value as Json, json};

use crate::support::{Watcher, id, pair, sync};

const CARDS: [&str; 2] = ["/list/0", "/map/a"];

/// The first replica is the author of the cards.
fn boards() -> (Doc, Doc) {
    let card = json!({"notes": "a tent", "votes": 3, "done": false});
    let shape = Shape::new().text("/**/notes").counter("/**/votes");
    pair(|tx| tx.reconcile_with("", &json!({"list": [card], "map": {"a": card}}), &shape).unwrap())
}

fn write(doc: &mut Doc, card: &str, notes: &str, votes: i64) {
    let change = |card: &mut Json| {
        card["notes"] = notes.into();
        card["votes"] = votes.into();
    };
    doc.transact(5_000, |tx| tx.update(card, change)).unwrap();
}

fn delete(doc: &mut Doc, path: &str) -> UndoManager {
    let undo = UndoManager::new(doc, UndoOptions::default());
    doc.transact(1_000, |tx| tx.delete_value(path)).unwrap();
    undo
}

fn merged(a: &mut Doc, b: &mut Doc, path: &str) -> Json {
    sync(a, b);
    assert_eq!(a.value(), b.value());
    assert_eq!(Doc::load(&a.save(), id(9)).unwrap().value(), a.value());
    a.hydrate(path).unwrap()
}

#[test]
fn edits_that_were_concurrent_with_the_deletion_are_kept() {
    for card in CARDS {
        let (mut a, mut b) = boards();
        let mut watcher = Watcher::new(&mut b);
        let mut undo = delete(&mut b, card);
        write(&mut a, card, "a large tent", 4);
        sync(&mut a, &mut b);
        for _ in 0..3 {
            undo.undo(&mut b, 6_000);
            assert_eq!(
                merged(&mut a, &mut b, card),
                json!({"notes": "a large tent", "votes": 4, "done": false})
            );
            watcher.check(&b);
            undo.redo(&mut b, 7_000);
            assert_eq!(b.get(card), None);
        }
    }
}

#[test]
fn a_plain_value_that_arrives_after_the_undo_is_kept() {
    for card in CARDS {
        let (mut a, mut b) = boards();
        a.transact(500, |tx| tx.put_value(&format!("{card}/done"), &true)).unwrap();
        delete(&mut b, card).undo(&mut b, 2_000);
        assert_eq!(merged(&mut a, &mut b, card), json!({"notes": "a tent", "votes": 3, "done": true}));
    }
}

#[test]
fn two_users_who_undo_keep_what_both_write_afterwards() {
    for card in CARDS {
        for (includes_author, syncs_deletions) in [(false, false), (false, true), (true, true)] {
            let (author, mut b) = boards();
            let mut a = if includes_author { author } else { author.fork(id(3)) };
            let mut ours = delete(&mut a, card);
            let mut theirs = delete(&mut b, card);
            if syncs_deletions {
                sync(&mut a, &mut b);
            }
            ours.undo(&mut a, 2_000);
            theirs.undo(&mut b, 3_000);
            write(&mut a, card, "a large tent", 4);
            write(&mut b, card, "a tent too", 5);
            let expected = json!({"notes": "a large tent too", "votes": 6, "done": false});
            assert_eq!(merged(&mut a, &mut b, card), expected);
        }
    }
}

#[test]
fn of_two_different_restored_texts_the_longer_one_wins() {
    for card in CARDS {
        let (author, mut b) = boards();
        let mut a = author.fork(id(3));
        write(&mut a, card, "a large tent", 4);
        delete(&mut a, card).undo(&mut a, 6_000);
        delete(&mut b, card).undo(&mut b, 7_000);
        assert_eq!(merged(&mut a, &mut b, card), json!({"notes": "a large tent", "votes": 4, "done": false}));
    }
}

/// A list with one text, and its author in either place.
fn lines() -> [(Doc, Doc); 2] {
    let (author, other) = pair(|tx| tx.list("lines").push_text().insert(0, "a tent"));
    [(author.clone(), other.clone()), (other, author)]
}

#[test]
fn a_text_element_that_two_users_restore_is_there_once() {
    for syncs_between in [false, true] {
        for (mut a, mut b) in lines() {
            let mut theirs = delete(&mut b, "/lines/0");
            delete(&mut a, "/lines/0").undo(&mut a, 2_000);
            if syncs_between {
                sync(&mut a, &mut b);
            }
            theirs.undo(&mut b, 3_000);
            assert_eq!(merged(&mut a, &mut b, "/lines"), json!(["a tent"]));
        }
    }
}

#[test]
fn a_restored_text_element_keeps_concurrent_typing() {
    for (mut a, mut b) in lines() {
        let mut undo = delete(&mut a, "/lines/0");
        b.transact(1_000, |tx| tx.list("lines").text(0).unwrap().insert(2, "large "));
        sync(&mut a, &mut b);
        undo.undo(&mut a, 2_000);
        assert_eq!(merged(&mut a, &mut b, "/lines"), json!(["a large tent"]));
    }
}
