//! Compares the first call of `Doc::conflicts` on a declared board with the calls after one more edit.
//!
//! Callgrind counts the instructions of each row if it is told to collect in `conflicts::measured` and to dump after it.

use std::hint::black_box;
use std::time::{Duration, Instant};

use crdt::doc::{Shape, Tx};
use crdt::{Doc, ReplicaId};
use serde_json::json;

const CARDS: usize = 2_000;
/// In each round, two users edit one title, and one deletes a card in which the other types.
const ROUNDS: usize = 100;

type Edit = fn(&mut Tx<'_>);

fn main() {
    let edits: [(&str, Edit); 4] = [
        ("no edit", |_| {}),
        ("a keystroke", |tx| type_in(tx, 500)),
        ("a new title", |tx| rename(tx, 500, "Renamed")),
        ("a new card", |tx| tx.list("cards").insert_map(0).put("id", "new")),
    ];
    let mut doc = Doc::load(&board().save(), ReplicaId::from_u128(3)).unwrap();
    let (count, first) = measured(&doc);
    println!("The first call lists {count} conflicts in {first:.1?}.");
    for (name, edit) in edits {
        doc.transact(1_000_000, edit);
        let (_, again) = measured(&doc);
        println!("After {name}: {:.4} of the first call", again.div_duration_f64(first));
    }
}

#[inline(never)]
fn measured(doc: &Doc) -> (usize, Duration) {
    let start = Instant::now();
    let count = black_box(doc.conflicts()).len();
    (count, start.elapsed())
}

fn board() -> Doc {
    let shape = Shape::new().declared().text("/cards/*/notes");
    let card = |n| json!({"id": format!("card-{n}"), "title": "Untitled", "notes": "Some notes."});
    let cards: Vec<_> = (0..CARDS).map(card).collect();
    let mut ours = Doc::new(ReplicaId::from_u128(1));
    ours.transact(0, |tx| tx.reconcile_with("/cards", &cards, &shape)).unwrap();
    let mut theirs = ours.fork(ReplicaId::from_u128(2));
    for round in 0..ROUNDS {
        let now = 1_000 * (round as u64 + 1);
        ours.transact(now, |tx| {
            rename(tx, round, "Ours");
            tx.delete_value_with("/cards/1000", &shape).unwrap();
        });
        theirs.transact(now, |tx| {
            rename(tx, round, "Theirs");
            type_in(tx, 1_000);
        });
        ours.merge(&theirs).unwrap();
        theirs.merge(&ours).unwrap();
    }
    ours
}

fn rename(tx: &mut Tx<'_>, card: usize, title: &str) {
    tx.list("cards").map(card).unwrap().put("title", title);
}

fn type_in(tx: &mut Tx<'_>, card: usize) {
    tx.list("cards").map(card).unwrap().text("notes").insert(0, "x");
}
