//! The records in the trash cost little until something names them, and `update` pays only once for what it leaves alone.

use crdt::doc::Shape;
use crdt::{Doc, ReplicaId};
use serde_json::{Value as Json, json};

use crate::cost::measure;

fn shape() -> Shape {
    Shape::new().declared().text("/**/notes")
}

/// The ids of its steps repeat in every card.
fn card(n: usize) -> Json {
    json!({"id": n, "title": "Tea", "notes": "Green.", "steps": [{"id": "boil"}, {"id": "pour"}]})
}

/// A board with 100 cards, and some more in the trash.
fn board(trashed: usize) -> Doc {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    for cards in [100 + trashed, 100] {
        let board = json!({"cards": Vec::from_iter((0..cards).map(card))});
        doc.transact(0, |tx| tx.reconcile_with("", &board, &shape())).unwrap();
    }
    doc
}

fn load(file: &[u8]) -> Doc {
    Doc::load(file, ReplicaId::from_u128(2)).unwrap()
}

fn add(doc: &mut Doc, n: usize) {
    doc.transact(1, |tx| tx.insert_value_with("/cards/-", &card(n), &shape())).unwrap();
}

fn delete(doc: &mut Doc) {
    doc.transact(1, |tx| tx.delete_value_with("/cards/0", &shape())).unwrap();
}

#[test]
fn most_of_the_work_for_a_loaded_trash_waits_until_it_is_read() {
    let file = board(1_000).save_quickly();
    let (mut doc, opening) = measure(|| {
        let mut doc = load(&file);
        delete(&mut doc);
        doc
    });
    let ((), rousing) = measure(|| doc.load_trash());
    assert!(rousing.allocations > opening.allocations, "{rousing:?} after {opening:?}");
}

#[test]
fn adding_and_deleting_cost_the_same_with_any_trash() {
    for is_loaded in [false, true] {
        let [few, many] = [100, 2_000].map(|trashed| {
            let mut doc = if is_loaded { load(&board(trashed).save_quickly()) } else { board(trashed) };
            // The first new record reads the ids in the trash.
            add(&mut doc, 10_000);
            let ((), cost) = measure(|| {
                for n in 10_001..10_020 {
                    add(&mut doc, n);
                    delete(&mut doc);
                }
            });
            cost.allocations
        });
        assert!(2 * many < 3 * few, "{few} and {many} allocations");
    }
}

#[test]
fn an_update_of_one_title_costs_little_more_than_one_that_changes_nothing() {
    let mut doc = board(0);
    let [unchanged, changed] = ["Tea", "Milk"].map(|title| {
        let retitle = |board: &mut Json| board["cards"][7]["title"] = title.into();
        measure(|| doc.transact(1, |tx| tx.update_with("", &shape(), retitle)).unwrap()).1.allocations
    });
    assert!(4 * changed < 5 * unchanged, "{unchanged} and {changed} allocations");
}
