//! Moves together with several concurrent edits, rebases, initial content and excerpts.

use super::*;

fn write(doc: &mut Doc, now: u64, value: &Json) {
    doc.transact(now, |tx| tx.reconcile_with("", value, &Shape::new().movable("/**"))).unwrap();
}

#[test]
fn a_reordered_card_goes_back_to_its_previous_list_if_its_new_one_is_deleted() {
    let (mut a, mut b) = documents(&json!({"todo": [card(1)], "doing": [], "done": [card(2)]}));
    move_value(&mut a, 1_000, "/todo/0", "/doing/-");
    move_value(&mut a, 2_000, "/doing/0", "/done/-");
    a.transact(3_000, |tx| tx.list("done").move_to(1, 0));
    delete(&mut b, 3_000, "/done");
    assert_eq!(merged(&mut a, &mut b), json!({"todo": [], "doing": [card(1)]}));
}

#[test]
fn a_later_reordering_does_not_cancel_a_move() {
    let (mut a, mut b) = documents(&json!({"todo": [card(1)], "doing": [card(2)], "done": []}));
    move_value(&mut a, 1_000, "/todo/0", "/doing/-");
    sync(&mut a, &mut b);
    move_value(&mut a, 2_000, "/doing/1", "/done/-");
    b.transact(3_000, |tx| tx.list("doing").move_to(1, 0));
    assert_eq!(merged(&mut a, &mut b)["done"], json!([card(1)]));
}

#[test]
fn a_new_card_survives_the_deletion_of_the_list_that_it_has_left() {
    let (mut a, mut b) = boards();
    set(&mut a, 2_000, "/doing", vec![card(3)]);
    move_value(&mut a, 2_000, "/doing/0", "/done/-");
    delete(&mut b, 3_000, "/doing");
    assert_eq!(merged(&mut a, &mut b)["done"], json!([card(3)]));
}

#[test]
fn two_records_that_were_created_under_one_key_can_move_apart() {
    let (mut a, mut b) = documents(&json!({}));
    for (doc, id, name) in [(&mut a, 1, "/a"), (&mut b, 2, "/b")] {
        write(doc, 2_000, &json!({"untitled": card(id)}));
        move_value(doc, 3_000, "/untitled", name);
    }
    assert_eq!(merged(&mut a, &mut b), json!({"a": card(1), "b": card(2)}));
}

#[test]
fn two_exchanges_that_share_a_key_keep_all_records() {
    let (mut a, mut b) = documents(&json!({"x": card(1), "y": card(2), "z": card(3)}));
    write(&mut a, 2_000, &json!({"x": card(2), "y": card(1), "z": card(3)}));
    write(&mut b, 3_000, &json!({"x": card(1), "y": card(3), "z": card(2)}));
    assert_eq!(merged(&mut a, &mut b), json!({"x": card(1), "y": card(3), "z": card(2)}));
    move_value(&mut a, 4_000, "/z", "/w");
    assert_eq!(merged(&mut a, &mut b), json!({"x": card(1), "y": card(3), "w": card(2)}));
}

#[test]
fn a_rebase_gives_what_a_merge_gives() {
    type Edit = fn(&mut Doc);
    let cases: [(Edit, Edit); 5] = [
        (|a| move_value(a, 2_000, "/l/0", "/to/-"), |b| delete(b, 3_000, "/to")),
        (|a| move_value(a, 2_000, "/l/0", "/to/-"), |b| delete(b, 3_000, "/l/0")),
        (|a| move_value(a, 2_000, "/x", "/y"), |b| delete(b, 3_000, "/x")),
        (|a| move_value(a, 2_000, "/x", "/y"), |b| move_value(b, 3_000, "/l/0", "/y")),
        (
            |a| set(a, 2_000, "/x/done", true),
            |b| {
                set(b, 3_000, "/untitled", card(3));
                move_value(b, 3_000, "/untitled", "/y");
            },
        ),
    ];
    for (case, (theirs, ours)) in cases.into_iter().enumerate() {
        let (mut a, mut b) = documents(&json!({"l": [card(1)], "x": card(2), "to": []}));
        theirs(&mut a);
        ours(&mut b);
        let mut both = a.fork(id(4));
        pull(&mut both, &b);
        collect(&mut a);
        let (rebased, _) = b.rebase(a.fork(id(3))).apply(4_000, |_| true);
        assert_eq!(rebased.value(), both.value(), "case {case}");
    }
}

#[test]
fn uniting_the_initial_columns_of_two_releases_keeps_moved_cards() {
    let first = json!({"l": [{"id": "A", "cards": []}, {"id": "B", "cards": []}]});
    let second = json!({"l": [{"id": "A", "cards": [], "limit": 0}, {"id": "B", "cards": [], "limit": 0}]});
    for (ours, theirs) in [(&first, &second), (&second, &first)] {
        let (mut a, mut b) = (doc(1), doc(2));
        a.initialize(ours).unwrap();
        b.initialize(theirs).unwrap();
        set(&mut a, 1_000, "/l/0/cards", vec![card(1)]);
        move_value(&mut a, 2_000, "/l/0/cards/0", "/l/1/cards/-");
        set(&mut b, 1_000, "/l/0/cards", vec![card(2)]);
        set(&mut b, 1_000, "/l/1/cards", vec![card(3)]);
        for _ in 0..2 {
            sync(&mut a, &mut b);
            a.initialize(ours).unwrap();
            b.initialize(theirs).unwrap();
        }
        let board = merged(&mut a, &mut b);
        let sizes =
            board["l"].as_array().unwrap().iter().map(|column| column["cards"].as_array().unwrap().len());
        assert_eq!(Vec::from_iter(sizes), [1, 2], "{board}");
    }
}

#[test]
fn restoring_an_excerpt_moves_a_card_back() {
    let (mut a, mut b) = boards();
    let excerpt = a.excerpt("").unwrap();
    update(&mut a, 2_000, finish);
    sync(&mut a, &mut b);
    a.transact(3_000, |tx| tx.restore("", &excerpt)).unwrap();
    set(&mut b, 3_000, "/done/0/done", true);
    assert_eq!(merged(&mut a, &mut b)["todo"], json!([Card { done: true, ..card(1) }, card(2)]));
}

#[test]
fn a_redo_renames_the_record_of_another_back_and_forth() {
    let (_, mut b) = documents(&json!({"x": card(1)}));
    let mut undo = manager(&mut b);
    move_value(&mut b, 2_000, "/x", "/y");
    set(&mut b, 2_000, "/y/notes", "a tent");
    move_value(&mut b, 2_000, "/y", "/x");
    let edited = b.value();
    undo.undo(&mut b, 3_000);
    undo.redo(&mut b, 4_000);
    assert_eq!(b.value(), edited);
}

#[test]
fn a_card_moves_into_an_optional_list_that_is_null() {
    let (mut a, mut b) = documents(&json!({"todo": [card(1)], "done": null}));
    move_value(&mut a, 2_000, "/todo/0", "/done/-");
    assert_eq!(merged(&mut a, &mut b), json!({"todo": [], "done": [card(1)]}));
}

#[test]
fn a_card_moves_while_it_exchanges_an_optional_field() {
    let (mut a, mut b) = documents(&json!({"todo": [{"id": 1, "name": "tent", "due": 5}], "done": []}));
    write(&mut a, 2_000, &json!({"todo": [], "done": [{"id": 1, "name": "tent", "closed": 6}]}));
    set(&mut b, 2_000, "/todo/0/name", "large tent");
    assert_eq!(merged(&mut a, &mut b)["done"], json!([{"id": 1, "name": "large tent", "closed": 6}]));
}

#[test]
fn a_deleted_or_new_column_is_not_taken_for_the_card_with_its_id() {
    let board = |column: u32, name: &str| json!({"columns": [{"id": column, "name": "Trip", "cards": [{"id": 1, "name": name}]}]});
    for (old, new) in [(1, 2), (2, 1)] {
        let (mut a, mut b) = documents(&board(old, "tent"));
        write(&mut a, 2_000, &board(new, "tent"));
        set(&mut b, 3_000, "/columns/0/cards/0/name", "large tent");
        assert_eq!(merged(&mut a, &mut b), board(new, "large tent"));
    }
}

#[test]
fn equal_entries_are_told_apart_by_their_keys() {
    for key in ["y", "renamed"] {
        let (mut a, mut b) = documents(&json!({"a": {"x": {"n": 1}, "y": {"n": 1}}, "b": {}, "c": {}}));
        let moved = json!({"a": {}, "b": {key: {"n": 1}}, "c": {"x": {"n": 1}}});
        a.transact(2_000, |tx| tx.reconcile_with("", &moved, &Shape::new().movable("/*/*"))).unwrap();
        set(&mut b, 2_000, "/a/x/n", 5);
        assert_eq!(merged(&mut a, &mut b), json!({"a": {}, "b": {key: {"n": 1}}, "c": {"x": {"n": 5}}}));
    }
}

#[test]
fn a_restore_moves_a_card_back_into_a_deleted_column() {
    let mut board = json!({"columns": [{"id": "a", "cards": [card(1), card(2)]}, {"id": "b", "cards": []}]});
    let (mut a, mut b) = documents(&board);
    let excerpt = a.excerpt("").unwrap();
    move_value(&mut a, 2_000, "/columns/0/cards/0", "/columns/1/cards/0");
    delete(&mut a, 2_000, "/columns/0");
    sync(&mut a, &mut b);

    a.transact(3_000, |tx| tx.restore("", &excerpt)).unwrap();
    let restored = a.version().clone();
    a.transact(4_000, |tx| tx.restore("", &excerpt)).unwrap();
    assert_eq!(*a.version(), restored);

    set(&mut b, 3_000, "/columns/0/cards/0/done", true);
    board["columns"][0]["cards"][0]["done"] = true.into();
    assert_eq!(merged(&mut a, &mut b), board);
}
