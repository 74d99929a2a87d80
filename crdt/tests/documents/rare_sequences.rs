//! Short forms of sequences that the [generated laws](crate::intent) reach only once in thousands of seeds.

use crdt::Doc;
use crdt::doc::{Rule, Shape, UndoManager, UndoOptions};
use serde_json::{Value, json};

use crate::support::{pair, pull, sync};

fn declared() -> Shape {
    Shape::new().declared()
}

fn start(content: &Value, shape: &Shape) -> (Doc, Doc) {
    pair(|tx| tx.reconcile_with("", content, shape).unwrap())
}

fn undo_manager(doc: &mut Doc) -> UndoManager {
    UndoManager::new(doc, UndoOptions::default())
}

fn trash(doc: &Doc) -> Vec<Value> {
    doc.trash().into_iter().map(|entry| json!(entry.value)).collect()
}

fn losers(doc: &Doc, rule: Rule) -> Vec<Value> {
    let conflicts = doc.conflicts().into_iter().filter(|conflict| conflict.rule == rule);
    conflicts.flat_map(|conflict| conflict.losers).map(|loser| json!(loser.value)).collect()
}

#[test]
fn the_only_record_of_a_list_that_hides_a_string_can_be_replaced() {
    let (mut a, mut b) = start(&json!({"cards": []}), &declared());
    a.transact(1_000, |tx| tx.insert_value_with("/cards/0", &json!({"id": 1}), &declared()).unwrap());
    b.transact(2_000, |tx| tx.put("cards", "none"));
    pull(&mut a, &b);

    a.transact(3_000, |tx| tx.put_value_with("/cards/0", &json!({"id": 2}), &declared()).unwrap());
    assert_eq!(json!(a.value()), json!({"cards": [{"id": 2}]}));
    assert_eq!(trash(&a), [json!({"id": 1})]);
}

#[test]
fn a_record_that_a_dragged_copy_lacks_goes_to_the_trash() {
    let step = json!({"id": "step", "title": "Buy paint"});
    let (mut doc, _) = start(&json!({"todo": [{"id": "card", "steps": [step]}], "done": []}), &declared());
    doc.transact(1_000, |tx| {
        tx.insert_value_with("/done/0", &json!({"id": "card", "steps": []}), &declared()).unwrap();
        tx.delete_value_with("/todo/0", &declared()).unwrap();
    });
    assert_eq!(json!(doc.value()), json!({"todo": [], "done": [{"id": "card", "steps": []}]}));
    assert!(trash(&doc).contains(&step), "{:?}", trash(&doc));
}

#[test]
fn a_drag_that_changes_the_variant_reports_the_typing_that_it_hides() {
    let shape = declared().tag("/*/*", "kind").text("/*/*/body");
    let note = json!({"id": "a", "title": "Boiler", "done": false, "kind": "note", "body": ""});
    let check = json!({"id": "a", "title": "Boiler", "done": false, "kind": "check", "grade": 3});
    let (mut a, mut b) = start(&json!({"todo": [note], "done": []}), &shape);
    a.transact(1_000, |tx| {
        tx.insert_value_with("/done/0", &check, &shape.at("/done/0")).unwrap();
        tx.delete_value_with("/todo/0", &shape.at("/todo/0")).unwrap();
    });
    b.transact(2_000, |tx| tx.list("todo").map(0).unwrap().text("body").insert(0, "Gas"));
    sync(&mut a, &mut b);
    assert_eq!(losers(&a, Rule::OtherVariant), ["Gas"], "{a}");
}

#[test]
fn a_key_that_stores_a_moved_record_and_a_discarded_one_takes_a_third() {
    let (mut doc, _) = start(&json!({"todo": {"p": {"id": "p"}}, "done": {}}), &declared());
    let mut undo = undo_manager(&mut doc);
    let both = json!({"todo": {"p": {"id": "p"}}, "done": {"p": {"id": "p"}}});
    doc.transact(1_000, |tx| tx.move_value("/todo/p", "/done/p").unwrap());
    doc.transact(2_000, |tx| {
        tx.update_with("", &declared(), |all: &mut Value| all.clone_from(&both)).unwrap()
    });
    undo.undo(&mut doc, 3_000);

    doc.transact(4_000, |tx| tx.reconcile_with("/todo", &both["todo"], &declared()).unwrap());
    assert_eq!(json!(doc.value()), both);
}

#[test]
fn undoing_the_creation_of_a_set_removes_it_after_it_has_lost_a_member() {
    let shape = declared().set("/notes/*/tags");
    let (mut doc, _) = start(&json!({"notes": {}}), &shape);
    let mut undo = undo_manager(&mut doc);
    let at_note = shape.at("/notes/first");
    doc.transact(1_000, |tx| tx.put_value_with("/notes/first", &json!({"tags": ["a"]}), &at_note).unwrap());
    doc.transact(2_000, |tx| tx.reconcile_with("/notes/first", &json!({"tags": ["b"]}), &at_note).unwrap());
    undo.undo(&mut doc, 3_000);
    undo.undo(&mut doc, 4_000);
    assert_eq!(json!(doc.value()), json!({"notes": {}}));
}

#[test]
fn an_undo_creates_no_part_of_a_record_that_a_restored_map_lacks() {
    let (mut a, mut b) = start(&json!({"cards": {}}), &declared());
    let (mut undo_of_a, mut undo_of_b) = (undo_manager(&mut a), undo_manager(&mut b));
    let card = json!({"id": "q", "steps": ["Buy paint"]});
    a.transact(1_000, |tx| tx.put_value_with("/cards/q", &card, &declared()).unwrap());
    b.transact(2_000, |tx| tx.put_value_with("/cards", &json!({"r": {"id": "r"}}), &declared()).unwrap());
    undo_of_b.undo(&mut b, 3_000);
    a.transact(4_000, |tx| tx.put_value_with("/cards/q/steps", &json!([]), &declared()).unwrap());
    pull(&mut a, &b);

    undo_of_a.undo(&mut a, 5_000);
    assert_eq!(json!(a.value()), json!({"cards": {}}));
}

#[test]
fn undoing_the_creation_of_an_object_with_an_id_leaves_no_part_of_it() {
    let (mut a, mut b) = start(&json!({"roles": {}}), &declared());
    let mut undo = undo_manager(&mut a);
    let owner = json!({"id": "ada", "tasks": []});
    a.transact(1_000, |tx| tx.put_value_with("/roles/owner", &owner, &declared()).unwrap());
    pull(&mut b, &a);
    b.transact(2_000, |tx| tx.put_value_with("/roles/owner/tasks/-", "Buy paint", &declared()).unwrap());
    undo.undo(&mut a, 3_000);

    sync(&mut a, &mut b);
    assert_eq!(json!(a.value()), json!({"roles": {}}));
    assert_eq!(losers(&a, Rule::RemovalWins), ["Buy paint"]);
}

#[test]
fn undoing_the_creation_of_a_counter_removes_it_after_a_reset() {
    let (mut doc, _) = start(&json!({"ideas": {}}), &Shape::new());
    let mut undo = undo_manager(&mut doc);
    doc.transact(1_000, |tx| tx.map("ideas").map("first").counter("votes").add(2));
    doc.transact(2_000, |tx| tx.map("ideas").map("first").counter("votes").reset());
    undo.undo(&mut doc, 3_000);
    undo.undo(&mut doc, 4_000);
    assert_eq!(json!(doc.value()), json!({"ideas": {}}));
}
