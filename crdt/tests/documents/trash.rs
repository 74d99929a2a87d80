//! With a declared shape, deleted records go to the trash, and nothing is guessed.

mod loaded;
mod sessions;

use crdt::doc::{Expand, MoveError, Shape, UndoManager, UndoOptions};
use crdt::{Doc, ReplicaId, Replicated};
use serde_json::{Value as Json, json};

fn shape() -> Shape {
    Shape::new().declared().text("/**/notes").counter("/**/votes")
}

fn card(id: u32) -> Json {
    json!({"id": id, "notes": "Plan.", "votes": 1})
}

fn board() -> Json {
    json!({"columns": [{"id": "todo", "cards": [card(1), card(2)]}, {"id": "done", "cards": []}]})
}

fn devices(content: &Json) -> [Doc; 2] {
    let mut first = Doc::new(ReplicaId::from_u128(9));
    first.transact(1, |tx| tx.reconcile_with("", content, &shape())).unwrap();
    [1, 2].map(|id| first.fork(ReplicaId::from_u128(id)))
}

fn set(doc: &mut Doc, second: u64, path: &str, value: Json) {
    doc.transact(second * 1_000, |tx| tx.reconcile_with(path, &value, &shape())).unwrap();
}

fn delete(doc: &mut Doc, second: u64, path: &str) {
    doc.transact(second * 1_000, |tx| tx.delete_value_with(path, &shape())).unwrap();
}

fn sync(a: &mut Doc, b: &mut Doc) -> Json {
    a.merge(b).unwrap();
    b.merge(a).unwrap();
    assert_eq!(a.value(), b.value());
    assert_eq!(a.trash(), b.trash());
    json!(a.value())
}

const TODO: &str = "/columns/0/cards";
const DONE: &str = "/columns/1/cards";
const CARD: &str = "/columns/0/cards/0";
const NOTES: &str = "/columns/0/cards/0/notes";

#[test]
fn an_undone_deletion_keeps_what_another_has_typed() {
    let by_key = json!({"cards": {"a": {"notes": "Plan."}}});
    for (content, deleted, notes) in
        [(board(), CARD, NOTES), (board(), "/columns/0", NOTES), (by_key, "/cards/a", "/cards/a/notes")]
    {
        let [mut a, mut b] = devices(&content);
        let mut undo = UndoManager::new(&mut a, UndoOptions::default());
        delete(&mut a, 2, deleted);
        assert_eq!(a.conflicts(), []);
        undo.undo(&mut a, 3_000);
        set(&mut b, 4, notes, json!("Plan. Do."));
        let expected = json!(b.value());
        assert_eq!(sync(&mut a, &mut b), expected);
        assert_eq!(a.trash(), []);
    }
}

#[test]
fn an_undone_deletion_leaves_an_earlier_drag_in_effect() {
    let [mut a, mut b] = devices(&board());
    let mut undo = UndoManager::new(&mut a, UndoOptions::default());
    b.transact(2_000, |tx| tx.move_value(CARD, "/columns/1/cards/-")).unwrap();
    delete(&mut a, 3, CARD);
    undo.undo(&mut a, 4_000);
    assert_eq!(sync(&mut a, &mut b).pointer(DONE), Some(&json!([card(1)])));
}

#[test]
fn a_card_that_is_dragged_out_of_a_deleted_column_outlasts_the_trash() {
    let [mut a, mut b] = devices(&board());
    b.transact(2_000, |tx| tx.move_value(CARD, "/columns/1/cards/-")).unwrap();
    delete(&mut a, 3, "/columns/0");
    sync(&mut a, &mut b);
    assert_eq!(a.transact(4_000, |tx| tx.empty_trash(4_000)), 1);
    assert_eq!(sync(&mut a, &mut b), json!({"columns": [{"id": "done", "cards": [card(1)]}]}));
}

#[test]
fn the_trash_is_listed_and_restored_after_a_restart() {
    let [mut a, mut b] = devices(&board());
    delete(&mut a, 2, CARD);
    set(&mut b, 3, NOTES, json!("Plan. Do."));
    sync(&mut a, &mut b);
    assert_eq!(a.conflicts().len(), 1);
    delete(&mut a, 4, "/columns/0");
    a.collect_garbage(&a.version().clone());

    let mut a = Doc::load(&a.save(), ReplicaId::from_u128(3)).unwrap();
    let [column, card] = a.trash().try_into().unwrap();
    assert_eq!(column.from.as_deref(), Some("/columns"));
    assert_eq!(card.deleted_at_ms, 2_000);
    assert_eq!(a.transact(5_000, |tx| tx.restore_from_trash(&card.id)), Err(MoveError::NoOrigin));
    a.transact(6_000, |tx| tx.restore_from_trash(&column.id)).unwrap();
    a.transact(7_000, |tx| tx.restore_from_trash(&card.id)).unwrap();
    assert_eq!(a.get(NOTES), Some("Plan. Do.".into()));
}

#[test]
fn emptying_the_trash_goes_by_age_and_cannot_be_undone() {
    let [mut a, _] = devices(&board());
    let mut undo = UndoManager::new(&mut a, UndoOptions::default());
    delete(&mut a, 2, CARD);
    delete(&mut a, 4, CARD);
    assert_eq!(a.transact(6_000, |tx| tx.empty_trash(3_000)), 1);
    while undo.undo(&mut a, 7_000) {}
    assert_eq!(json!(a.get(TODO)), json!([card(2)]));
}

#[test]
fn a_drag_by_two_assignments_keeps_the_record_in_either_order() {
    let assignments = [(TODO, json!([card(2)])), (DONE, json!([card(1)]))];
    for order in [[0, 1], [1, 0]] {
        let [mut a, mut b] = devices(&board());
        a.transact(1_000, |tx| tx.edit_text(NOTES, |text| text.mark(0..4, "bold", true, Expand::After)));
        let id = a.container_id(CARD).unwrap();
        let mut undo = UndoManager::new(&mut a, UndoOptions::default());
        for (second, (path, cards)) in (2..).zip(order.map(|nth| assignments[nth].clone())) {
            set(&mut a, second, path, cards);
        }
        set(&mut b, 5, NOTES, json!("Plan. Do."));
        assert_eq!(sync(&mut a, &mut b)["columns"][1]["cards"][0]["notes"], "Plan. Do.");
        assert_eq!(a.trash(), []);

        while undo.undo(&mut a, 6_000) {}
        assert_eq!(a.locate(&id).as_deref(), Some(CARD));
        assert_eq!(json!(a.get(DONE)), json!([]));
    }
}

#[test]
fn a_paste_keeps_what_has_arrived_since_the_cut() {
    let [mut a, mut b] = devices(&board());
    delete(&mut a, 2, CARD);
    set(&mut b, 3, CARD, json!({"id": 1, "notes": "Plan. Do.", "votes": 2}));
    sync(&mut a, &mut b);
    set(&mut a, 4, "/columns/1/cards/-", json!({"id": 1, "notes": "Plan.", "votes": 1, "done": true}));
    assert_eq!(json!(a.get(DONE)), json!([{"id": 1, "notes": "Plan. Do.", "votes": 2, "done": true}]));
}

#[test]
fn a_pasted_column_keeps_what_has_happened_to_its_cards_since_the_cut() {
    let edits: [fn(&mut Doc); 2] =
        [|doc| set(doc, 4, "/columns/1/cards/0/votes", json!(2)), |doc| delete(doc, 4, "/columns/1/cards/0")];
    for edit in edits {
        let [mut a, mut b] = devices(&board());
        a.transact(2_000, |tx| tx.move_value(CARD, "/columns/1/cards/-")).unwrap();
        let column = sync(&mut a, &mut b)["columns"][1].take();
        delete(&mut a, 3, "/columns/1");
        edit(&mut b);
        a.merge(&b).unwrap();
        set(&mut a, 5, "/columns/-", column);
        assert_eq!(a.value(), b.value());
    }
}

#[test]
fn a_paste_finds_a_card_whose_cut_has_lost_against_a_drag() {
    let [mut a, mut b] = devices(&board());
    delete(&mut a, 2, CARD);
    b.transact(3_000, |tx| tx.move_value(CARD, "/columns/1/cards/-")).unwrap();
    sync(&mut a, &mut b);
    set(&mut a, 4, "/columns/1/cards/-", card(1));
    assert_eq!(json!(a.get(DONE)), json!([card(1)]));
}

#[test]
fn cards_that_are_added_before_their_removal_keep_what_arrives_in_between() {
    let [mut a, mut b] = devices(&board());
    set(&mut a, 2, "/columns/1/cards/-", card(1));
    set(&mut a, 3, "/columns/1/cards/-", card(2));
    set(&mut b, 4, NOTES, json!("Plan. Do."));
    a.merge(&b).unwrap();
    delete(&mut a, 5, CARD);
    delete(&mut a, 6, CARD);
    assert_eq!(a.get(DONE), b.get(TODO));
    assert_eq!(a.trash(), []);
}

#[test]
fn restoring_an_excerpt_takes_its_records_from_the_trash() {
    let [mut a, _] = devices(&board());
    let monday = a.excerpt("").unwrap();
    delete(&mut a, 2, CARD);
    a.transact(3_000, |tx| tx.restore("", &monday)).unwrap();
    assert_eq!(json!(a.value()), board());
    assert_eq!(a.trash(), []);
}

/// What two devices get if both make the same change.
fn twice(shape: &Shape, old: &Json, new: &Json) -> Json {
    let mut a = Doc::new(ReplicaId::from_u128(1));
    a.transact(1, |tx| tx.reconcile_with("/it", old, shape)).unwrap();
    let mut b = a.fork(ReplicaId::from_u128(2));
    for doc in [&mut a, &mut b] {
        doc.transact(2, |tx| tx.update_with("/it", shape, |it: &mut Json| it.clone_from(new))).unwrap();
    }
    sync(&mut a, &mut b)["it"].take()
}

#[test]
fn templates_and_resets_are_asked_for_by_name() {
    let day = json!({"monday": ["run"]});
    assert_eq!(twice(&shape(), &json!({}), &day), json!({"monday": ["run", "run"]}));
    assert_eq!(twice(&shape().template("/*"), &json!({}), &day), day);

    let [one, none] = [1, 0].map(|votes| json!({"votes": votes}));
    assert_eq!(twice(&shape(), &one, &none), json!({"votes": -1}));
    assert_eq!(twice(&shape().resettable("/votes"), &one, &none), none);
}

#[test]
fn equal_amounts_both_count_without_the_choice() {
    assert_eq!(twice(&Shape::new(), &json!({}), &json!({"monday": [30]})), json!({"monday": [30, 30]}));
}

#[test]
fn a_record_that_two_turn_into_another_variant_is_there_once() {
    let task = json!([{"type": "task", "id": 1, "done": false}]);
    assert_eq!(twice(&shape().tag("/*", "type"), &json!([{"type": "line", "id": 1}]), &task), task);
}

fn item(id: u32, children: &[Json]) -> Json {
    json!({"id": id, "children": children})
}

#[test]
fn records_come_back_in_another_arrangement() {
    let rearranged = json!([item(2, &[]), item(1, &[item(3, &[])])]);
    for earlier in [json!([]), json!([item(2, &[])])] {
        let [mut doc, _] = devices(&json!({"items": [item(1, &[item(2, &[item(3, &[])])])]}));
        set(&mut doc, 2, "/items", json!([]));
        set(&mut doc, 3, "/items", earlier);
        set(&mut doc, 4, "/items", rearranged.clone());
        assert_eq!(json!(doc.value())["items"], rearranged);
    }
}

#[test]
fn a_pasted_record_keeps_its_new_children_beside_late_ones() {
    let [mut a, mut b] = devices(&json!({"items": [item(1, &[item(2, &[])])]}));
    set(&mut a, 2, "/items", json!([]));
    set(&mut b, 2, "/items/0/children", json!([item(2, &[]), item(3, &[])]));
    sync(&mut a, &mut b);
    set(&mut a, 3, "/items", json!([item(1, &[item(4, &[]), item(2, &[item(5, &[])])])]));
    let children = [item(4, &[]), item(2, &[item(5, &[])]), item(3, &[])];
    assert_eq!(sync(&mut a, &mut b)["items"], json!([item(1, &children)]));
}
