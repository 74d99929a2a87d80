//! The size of a board of 100 cards that 50 writers have edited for a long time. `docs/production/retention.md` has the
//! figures.

use crdt::doc::Shape;
use crdt::{Doc, ReplicaId, Replicated};
use serde_json::{Value, json};

use crate::support::Dice;

const COLUMNS: [&str; 4] = ["backlog", "todo", "doing", "done"];
const NOTE_LENGTH: usize = 80;

fn letters(dice: &mut Dice, count: usize) -> String {
    (0..count).map(|_| char::from(b'a' + dice.below(26) as u8)).collect()
}

fn with_content(author: ReplicaId, content: &Value) -> Doc {
    let shape = Shape::new().movable("/*/*").text("/*/*/notes");
    let mut doc = Doc::new(author);
    doc.transact(0, |tx| tx.reconcile_with("", content, &shape)).unwrap();
    doc
}

/// Moves a card, sets one of its fields, or replaces five letters of its notes.
fn edit(doc: &mut Doc, dice: &mut Dice, now: u64) {
    doc.transact(now, |tx| {
        let column = loop {
            let column = COLUMNS[dice.below(4)];
            if !tx.list(column).is_empty() {
                break column;
            }
        };
        let index = dice.below(tx.list(column).len());
        let choice = dice.below(3);
        if choice == 0 {
            tx.move_value(&format!("/{column}/{index}"), &format!("/{}/0", COLUMNS[dice.below(4)])).unwrap();
            return;
        }
        let mut cards = tx.list(column);
        let mut card = cards.map(index).unwrap();
        if choice == 1 {
            card.put("points", dice.below(10) as i64);
        } else {
            let start = dice.below(NOTE_LENGTH - 5);
            card.text("notes").delete(start..start + 5);
            card.text("notes").insert(start, &letters(dice, 5));
        }
    });
}

/// The bytes of a fresh board, and of the edited one: untouched, trimmed and collected.
fn sizes_after(edits: u64) -> [usize; 4] {
    let mut dice = Dice(1);
    let writers = [(); 50].map(|()| ReplicaId::from_bytes([(); 16].map(|()| dice.below(256) as u8)));
    let card = |id| json!({"id": id, "title": letters(&mut dice, 20), "points": 0, "notes": letters(&mut dice, NOTE_LENGTH)});
    let cards: Value = (0..100).map(card).collect();
    let mut doc = with_content(writers[0], &json!({"backlog": cards, "todo": [], "doing": [], "done": []}));
    for number in 0..edits {
        if number % 20 == 0 {
            doc.set_author(writers[dice.below(50)]);
        }
        edit(&mut doc, &mut dice, number * 1_000);
    }

    let content: Value = doc.hydrate("").unwrap();
    let untouched = doc.save().len();
    doc.erase_deleted(&doc.version().clone());
    let trimmed = doc.save().len();
    for _ in 0..3 {
        doc.collect_garbage(&doc.version().clone());
        doc.expire_tombstones();
    }
    assert_eq!(doc.hydrate::<Value>("").unwrap(), content);
    [with_content(writers[0], &content).save().len(), untouched, trimmed, doc.save().len()]
}

#[test]
fn a_collected_board_stops_growing() {
    let [.., earlier] = sizes_after(10_000);
    let [fresh, untouched, trimmed, collected] = sizes_after(100_000);
    println!("bytes: {fresh} fresh, {untouched} untouched, {trimmed} trimmed, {collected} collected");
    assert!(collected < earlier * 3 / 2, "{earlier} bytes, then {collected}");
}
