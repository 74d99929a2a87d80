//! Records with one id under different parents stay apart.

use crdt::doc::{Rule, Shape, UndoManager, UndoOptions};
use crdt::{Doc, ReplicaId};
use serde_json::{Value as Json, json};

fn shape() -> Shape {
    Shape::new().declared()
}

fn answer(result: &str) -> Json {
    json!({"id": "alarm", "result": result})
}

fn room(id: &str, result: &str) -> Json {
    json!({"id": id, "answers": [answer(result)]})
}

/// Each call is a transaction and an undo step of its own.
fn add(doc: &mut Doc, second: u64, list: &str, value: &Json) {
    doc.transact(second * 1_000, |tx| tx.insert_value_with(&format!("{list}/-"), value, &shape())).unwrap();
}

fn delete(doc: &mut Doc, second: u64, path: &str) {
    doc.transact(second * 1_000, |tx| tx.delete_value_with(path, &shape())).unwrap();
}

fn trash(doc: &Doc) -> Json {
    doc.trash().iter().map(|entry| json!(entry.value)).collect()
}

#[test]
fn a_deleted_room_takes_its_own_answer_to_the_trash() {
    for result in ["open", "fail"] {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        add(&mut doc, 1, "/rooms", &room("attic", "open"));
        add(&mut doc, 2, "/rooms", &room("kitchen", result));
        delete(&mut doc, 3, "/rooms/0");
        assert_eq!(json!(doc.get("/rooms")), json!([room("kitchen", result)]));
        assert_eq!(trash(&doc), json!([room("attic", "open")]));
    }
}

#[test]
fn a_new_room_gets_nothing_from_a_deleted_one() {
    let mut office = Doc::new(ReplicaId::from_u128(1));
    add(&mut office, 1, "/rooms", &room("attic", "open"));
    let mut field = office.fork(ReplicaId::from_u128(2));
    field.transact(9_000, |tx| tx.put_value("/rooms/0/answers/0/result", "pass")).unwrap();
    delete(&mut office, 2, "/rooms/0");
    add(&mut office, 3, "/rooms", &room("cellar", "open"));
    office.merge(&field).unwrap();
    assert_eq!(json!(office.get("/rooms")), json!([room("cellar", "open")]));
    assert_eq!(trash(&office), json!([room("attic", "pass")]));
}

#[test]
fn an_answer_that_differs_is_no_copy_of_a_deleted_one() {
    for second in [answer("fail"), json!({"id": "alarm"})] {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        add(&mut doc, 1, "/attic", &answer("pass"));
        add(&mut doc, 2, "/kitchen", &second);
        delete(&mut doc, 3, "/attic/0");
        assert_eq!(json!(doc.get("/kitchen")), json!([second]));
        assert_eq!(trash(&doc), json!([answer("pass")]));
    }
}

#[test]
fn a_drag_in_one_transaction_may_change_its_record() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    add(&mut doc, 1, "/todo", &answer("open"));
    let record = doc.container_id("/todo/0").unwrap();
    doc.transact(2_000, |tx| {
        tx.insert_value_with("/done/-", &answer("pass"), &shape())?;
        tx.delete_value_with("/todo/0", &shape())
    })
    .unwrap();
    assert_eq!(doc.locate(&record).as_deref(), Some("/done/0"));
    assert_eq!(json!(doc.get("/done")), json!([answer("pass")]));
}

#[test]
fn a_card_can_be_cut_and_pasted_after_an_undone_drag_has_left_its_copy_in_the_trash() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    add(&mut doc, 1, "/todo", &answer("open"));
    let record = doc.container_id("/todo/0").unwrap();
    let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    add(&mut doc, 2, "/done", &answer("open"));
    undo.undo(&mut doc, 3_000);
    delete(&mut doc, 4, "/todo/0");
    add(&mut doc, 5, "/done", &answer("open"));
    assert_eq!(doc.locate(&record).as_deref(), Some("/done/0"));
}

#[test]
fn a_removed_element_that_returns_without_content_is_no_null() {
    let mut bob = Doc::new(ReplicaId::from_u128(1));
    bob.transact(1, |tx| tx.put_value("", &json!({"list": [{"id": 1}, 7], "card": {"id": 2}}))).unwrap();
    let mut ada = bob.fork(ReplicaId::from_u128(2));
    ada.transact(2, |tx| tx.list("list").remove(0));
    bob.transact(3, |tx| {
        tx.move_value("/card", "/list/0/child")?;
        tx.move_value("/list/0/child", "/card")?;
        tx.list("list").move_to(0, 1);
        Ok::<_, crdt::doc::MoveError>(())
    })
    .unwrap();
    bob.merge(&ada).unwrap();
    assert_eq!(json!(bob.get("/list")), json!([7, {}]));
}

#[test]
fn a_room_that_is_filled_step_by_step_takes_no_answer_of_a_deleted_room() {
    for written in [answer("fail"), answer("pass"), json!({"id": "alarm"})] {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        add(&mut doc, 1, "/rooms", &room("attic", "fail"));
        delete(&mut doc, 2, "/rooms/0");
        add(&mut doc, 3, "/rooms", &json!({"id": "cellar", "answers": []}));
        add(&mut doc, 4, "/rooms/0/answers", &written);
        assert_eq!(json!(doc.get("/rooms/0/answers")), json!([written]));
        assert_eq!(trash(&doc), json!([room("attic", "fail")]));
    }
}

#[test]
fn a_changed_record_comes_back_in_another_list_only_if_its_id_is_unique() {
    let random = "0b1f7c52-6f0e-4c1d-9a53-2d8e4b7a9c10";
    let movable = shape().movable("/*/*");
    let cases = [
        ("alarm", shape(), "/attic/-", true),
        ("alarm", shape(), "/cellar/-", false),
        (random, shape(), "/cellar/-", true),
        ("alarm", movable, "/cellar/-", true),
    ];
    for (id, shape, path, comes_back) in cases {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        add(&mut doc, 1, "/attic", &json!({"id": id, "result": "fail"}));
        delete(&mut doc, 2, "/attic/0");
        let written = json!({"id": id, "result": "pass"});
        doc.transact(3_000, |tx| tx.insert_value_with(path, &written, &shape)).unwrap();
        assert_eq!(json!(doc.get(&path.replace('-', "0"))), written);
        assert_eq!(doc.trash().is_empty(), comes_back, "{id} at {path}");
    }
}

#[test]
fn two_new_rooms_with_the_same_questions_are_no_conflict() {
    let [mut office, mut field] = [1, 2].map(|id| Doc::new(ReplicaId::from_u128(id)));
    add(&mut office, 1, "/rooms", &room("attic", "open"));
    add(&mut field, 1, "/rooms", &room("cellar", "open"));
    office.merge(&field).unwrap();
    assert_eq!(office.conflicts(), []);

    // Within one room, the id of a question still names one answer.
    field.merge(&office).unwrap();
    for doc in [&mut office, &mut field] {
        add(doc, 2, "/rooms/0/answers", &json!({"id": "stove", "result": "pass"}));
    }
    office.merge(&field).unwrap();
    assert_eq!(Vec::from_iter(office.conflicts().iter().map(|conflict| conflict.rule)), [Rule::SameId]);
}

#[test]
fn a_capture_timeout_of_zero_joins_no_steps() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    let mut options = UndoOptions::default();
    options.capture_timeout_ms = 0;
    let mut undo = UndoManager::new(&mut doc, options);
    add(&mut doc, 1, "/rooms", &room("attic", "open"));
    add(&mut doc, 1, "/rooms", &room("cellar", "open"));
    undo.undo(&mut doc, 2_000);
    assert_eq!(json!(doc.get("/rooms")), json!([room("attic", "open")]));
}
