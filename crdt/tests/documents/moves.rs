//! Maps, lists and texts that move to other lists and keys.

mod crossings;
mod random;

use std::collections::BTreeMap;
use std::sync::mpsc::channel;

use crdt::doc::{MoveError, Rule, Shape, UndoManager, UndoOptions};
use crdt::text::Side;
use crdt::{Doc, Replicated};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::support::{doc, id, pair, pull, sync};

#[derive(Serialize, Deserialize, Clone, PartialEq, Debug)]
struct Card {
    id: u32,
    notes: String,
    done: bool,
}

type Board = BTreeMap<String, Vec<Card>>;

fn card(id: u32) -> Card {
    Card { id, notes: "tent".into(), done: false }
}

fn shape() -> Shape {
    Shape::new().movable("/*/*").text("/*/*/notes")
}

fn boards() -> (Doc, Doc) {
    let board = json!({"todo": [card(1), card(2)], "doing": [], "done": []});
    pair(|tx| tx.reconcile_with("", &board, &shape()).unwrap())
}

fn documents(value: &Json) -> (Doc, Doc) {
    pair(|tx| tx.reconcile_with("", value, &Shape::new().text("/**/notes")).unwrap())
}

fn update(doc: &mut Doc, now: u64, change: impl FnOnce(&mut Board)) {
    doc.transact(now, |tx| tx.update_with("", &shape(), change)).unwrap();
}

fn finish(board: &mut Board) {
    let card = board.get_mut("todo").unwrap().remove(0);
    board.get_mut("done").unwrap().push(card);
}

fn move_value(doc: &mut Doc, now: u64, from: &str, to: &str) {
    doc.transact(now, |tx| tx.move_value(from, to)).unwrap();
}

fn set(doc: &mut Doc, now: u64, path: &str, value: impl Serialize) {
    doc.transact(now, |tx| tx.reconcile(path, &value)).unwrap();
}

fn delete(doc: &mut Doc, now: u64, path: &str) {
    doc.transact(now, |tx| tx.delete_value(path)).unwrap();
}

fn merged(a: &mut Doc, b: &mut Doc) -> Json {
    sync(a, b);
    assert_eq!(a.value(), b.value());
    a.hydrate("").unwrap()
}

fn rules(doc: &Doc) -> Vec<Rule> {
    doc.conflicts().iter().map(|conflict| conflict.rule).collect()
}

fn manager(doc: &mut Doc) -> UndoManager {
    UndoManager::new(doc, UndoOptions::default())
}

fn collect(doc: &mut Doc) {
    for _ in 0..3 {
        doc.collect_garbage(&doc.version().clone());
        doc.expire_tombstones();
    }
}

#[test]
fn a_moved_card_takes_typing_and_cursors_with_it() {
    let (mut a, mut b) = boards();
    let cursor = b.cursor("/todo/0/notes", 2, Side::Before).unwrap();
    update(&mut a, 2_000, finish);
    set(&mut b, 3_000, "/todo/0/notes", "a tent");
    assert_eq!(merged(&mut a, &mut b)["done"], json!([{"id": 1, "notes": "a tent", "done": false}]));
    assert_eq!(b.position(&cursor), Some(("/done/0/notes".into(), 4)));
    assert_eq!(b.find_record("id", 1).as_deref(), Some("/done/0"));
    assert_eq!(rules(&a), []);
}

#[test]
fn of_two_moves_the_later_wins_and_the_other_is_listed() {
    let (mut a, mut b) = boards();
    move_value(&mut a, 3_000, "/todo/0", "/done/-");
    move_value(&mut b, 2_000, "/todo/0", "/doing/-");
    assert_eq!(merged(&mut a, &mut b), json!({"todo": [card(2)], "doing": [], "done": [card(1)]}));
    let conflict = &a.conflicts()[0];
    assert_eq!(conflict.path, "/done/0");
    assert_eq!(conflict.losers[0].value, "/doing".into());
}

#[test]
fn a_reordering_that_loses_against_a_move_is_listed() {
    let (mut a, mut b) = boards();
    update(&mut a, 3_000, finish);
    b.transact(2_000, |tx| tx.list("todo").move_to(0, 1));
    assert_eq!(merged(&mut a, &mut b)["todo"], json!([card(2)]));
    assert_eq!(rules(&a), [Rule::Later]);
}

#[test]
fn a_deletion_wins_over_a_move_and_an_edit() {
    for (from, deleted) in [("/l/0", "/l/0"), ("/l/0", "/l"), ("/m/k", "/m/k"), ("/m/k", "/m")] {
        let (mut a, mut b) = documents(&json!({"l": [card(1)], "m": {"k": card(2)}, "to": []}));
        delete(&mut a, 2_000, deleted);
        move_value(&mut b, 3_000, from, "/to/-");
        set(&mut b, 4_000, "/to/0/done", true);
        assert_eq!(merged(&mut a, &mut b)["to"], json!([]), "{deleted}");
        assert!(rules(&a).contains(&Rule::RemovalWins));
    }
}

#[test]
fn a_card_stays_if_its_destination_is_deleted() {
    let (mut a, mut b) = boards();
    move_value(&mut a, 1_000, "/todo/0", "/doing/-");
    move_value(&mut a, 2_000, "/doing/0", "/done/-");
    delete(&mut b, 3_000, "/done");
    assert_eq!(merged(&mut a, &mut b), json!({"todo": [card(2)], "doing": [card(1)]}));
    assert_eq!(rules(&a), [Rule::RemovalWins]);
}

#[test]
fn of_two_cards_that_move_to_one_key_neither_is_lost() {
    let (mut a, mut b) = boards();
    move_value(&mut a, 2_000, "/todo/0", "/pinned");
    move_value(&mut b, 3_000, "/todo/1", "/pinned");
    let board = merged(&mut a, &mut b);
    assert_eq!(board["pinned"], json!(card(2)));
    assert_eq!(board["todo"], json!([card(1)]));
}

#[test]
fn a_card_outlives_the_list_in_which_it_was_created() {
    let (mut a, mut b) = boards();
    update(&mut a, 2_000, |board| {
        finish(board);
        board.remove("todo");
    });
    set(&mut b, 3_000, "/todo/0/done", true);
    assert_eq!(merged(&mut a, &mut b), json!({"doing": [], "done": [Card { done: true, ..card(1) }]}));
    assert_eq!(rules(&a), []);
}

#[test]
fn a_key_that_a_record_has_left_can_be_used_again() {
    let (mut a, mut b) = documents(&json!({"old": card(1)}));
    move_value(&mut a, 2_000, "/old", "/new");
    a.transact(3_000, |tx| tx.map("old").put("id", 2));
    set(&mut b, 3_000, "/old/done", true);
    assert_eq!(merged(&mut a, &mut b), json!({"old": {"id": 2}, "new": Card { done: true, ..card(1) }}));
}

#[test]
fn two_records_exchange_their_keys_and_an_undo_exchanges_them_back() {
    let (mut a, mut b) = documents(&json!({"left": card(1), "right": card(2)}));
    let mut undo = manager(&mut a);
    let exchanged = json!({"left": card(2), "right": card(1)});
    a.transact(2_000, |tx| tx.reconcile_with("", &exchanged, &Shape::new().movable("/*"))).unwrap();
    set(&mut b, 3_000, "/left/done", true);
    let ticked = Card { done: true, ..card(1) };
    assert_eq!(merged(&mut a, &mut b), json!({"left": card(2), "right": ticked}));
    undo.undo(&mut a, 4_000);
    assert_eq!(merged(&mut a, &mut b), json!({"left": ticked, "right": card(2)}));
}

#[test]
fn an_undo_moves_a_card_back_with_what_others_have_written() {
    let (mut a, mut b) = boards();
    let mut undo = manager(&mut a);
    update(&mut a, 2_000, finish);
    sync(&mut a, &mut b);
    set(&mut b, 3_000, "/done/0/done", true);
    sync(&mut a, &mut b);
    undo.undo(&mut a, 4_000);
    let ticked = Card { done: true, ..card(1) };
    assert_eq!(merged(&mut a, &mut b), json!({"todo": [ticked, card(2)], "doing": [], "done": []}));
    undo.redo(&mut a, 5_000);
    assert_eq!(merged(&mut a, &mut b)["done"], json!([ticked]));
}

#[test]
fn two_undos_of_a_deletion_restore_the_same_card_once() {
    for deleted in ["/done/0", "/done"] {
        let (mut a, mut b) = boards();
        let record = a.container_id("/todo/0").unwrap();
        update(&mut a, 2_000, finish);
        let before = merged(&mut a, &mut b);
        for doc in [&mut a, &mut b] {
            let mut undo = manager(doc);
            delete(doc, 3_000, deleted);
            assert_eq!(doc.locate(&record), None);
            undo.undo(doc, 4_000);
        }
        assert_eq!(merged(&mut a, &mut b), before);
        assert_eq!(a.locate(&record).as_deref(), Some("/done/0"));
    }
}

/// Each of three replicas moves any of three folders into any other, in every order of time and of merging.
#[test]
fn cycles_resolve_as_in_a_tree() {
    use crdt::tree::Position;

    let (mut start, _) =
        documents(&json!({"top": [{"id": 0, "in": []}, {"id": 1, "in": []}, {"id": 2, "in": []}]}));
    let nodes = start.transact(1, |tx| [0, 1, 2].map(|_| tx.tree("tree").create(None, Position::Last)));
    let moves = [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)];
    for case in 0..6 * 6 * 6 {
        let chosen = [moves[case % 6], moves[case / 6 % 6], moves[case / 36]];
        let docs = [0, 1, 2].map(|user| {
            let (folder, parent) = chosen[user];
            let mut doc = start.fork(id(user + 3));
            let now = 1_000 * (user as u64 + 1);
            move_value(&mut doc, now, &format!("/top/{folder}"), &format!("/top/{parent}/in/-"));
            doc.transact(now, |tx| {
                tx.tree("tree").move_to(nodes[folder], Some(nodes[parent]), Position::Last)
            });
            doc
        });
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let mut all = start.fork(id(9));
            for user in order {
                pull(&mut all, &docs[user]);
            }
            assert_eq!(all.get("/top").unwrap().to_string().matches("id").count(), 3);
            for (folder, node) in nodes.iter().enumerate() {
                let pointer = all.find_record("id", folder as i64).unwrap();
                let parent = pointer
                    .rsplit_once("/in/")
                    .map(|(above, _)| all.hydrate::<usize>(&format!("{above}/id")));
                let expected = all.tree("/tree").unwrap().parent(*node);
                assert_eq!(parent.map(|parent| nodes[parent.unwrap()]), expected, "{chosen:?}");
            }
        }
    }
}

#[test]
fn a_local_move_does_not_bring_back_a_reverted_one() {
    let (mut a, mut b) = documents(&json!({"x": {"id": 1}, "y": {"id": 2}}));
    move_value(&mut a, 2_000, "/x", "/y/x");
    move_value(&mut b, 3_000, "/y", "/x/y");
    assert_eq!(merged(&mut a, &mut b), json!({"y": {"id": 2, "x": {"id": 1}}}));
    assert_eq!(rules(&a), [Rule::Circle]);
    move_value(&mut a, 4_000, "/y/x", "/z");
    assert_eq!(merged(&mut a, &mut b), json!({"y": {"id": 2}, "z": {"id": 1}}));
}

#[test]
fn subscribers_see_a_move() {
    let (mut a, mut b) = boards();
    let (sender, moves) = channel();
    let _subscription = b.subscribe(move |change| sender.send(change.moves.clone()).unwrap());
    update(&mut a, 2_000, finish);
    pull(&mut b, &a);
    let seen: Vec<_> = moves.try_iter().flatten().map(|moved| (moved.from, moved.to)).collect();
    assert_eq!(seen, [(Some("/todo".into()), "/done/0".into())]);
}

#[test]
fn a_refused_move_writes_nothing() {
    let (mut a, _) = documents(&json!({"l": [card(1)]}));
    let version = a.version().clone();
    for (from, to, error) in [
        ("/l/1", "/x", MoveError::NotFound),
        ("/l/0/id", "/x", MoveError::NotMovable),
        ("", "/x", MoveError::NotMovable),
        ("/l/0", "/l/5", MoveError::NoDestination),
        ("/l/0", "", MoveError::NoDestination),
        ("/l", "/l/0/x", MoveError::IntoItself),
    ] {
        assert_eq!(a.transact(2_000, |tx| tx.move_value(from, to)), Err(error));
    }
    assert_eq!(*a.version(), version);
}

#[test]
fn an_update_without_the_rule_writes_no_move() {
    let (mut a, _) = documents(&json!({"todo": [card(1)], "done": []}));
    a.transact(2_000, |tx| tx.update("", finish)).unwrap();
    assert!(!a.has_moves());
}

#[test]
fn the_delta_of_a_move_does_not_depend_on_the_record() {
    let [small, large] = [1, 300].map(|len| {
        let (mut a, b) = documents(&json!({"from": [vec![card(1); len]], "to": []}));
        move_value(&mut a, 2_000, "/from/0", "/to/-");
        a.delta_since(b.version()).to_bytes().len()
    });
    // The numbers of the events are longer.
    assert!(large <= small + 8, "{small} bytes, then {large}");
}

#[test]
fn a_collected_document_does_not_grow_with_past_moves() {
    let [few, many] = [30, 300].map(|moves| {
        let (mut a, _) = boards();
        for n in 0..moves {
            move_value(&mut a, 2_000, "/todo/0", "/done/-");
            move_value(&mut a, 2_000, "/done/0", &format!("/name-{n}"));
            move_value(&mut a, 2_000, &format!("/name-{n}"), "/todo/-");
        }
        collect(&mut a);
        a.save().len()
    });
    assert!(many <= few + 40, "{few} bytes, then {many}");
}

/// Each item is created inside the previous one and then moved to the top, as when a user outdents a line.
#[test]
fn a_shallow_outline_never_reaches_the_limit_on_nesting() {
    for (inside, top) in [("in/-", "/top/0"), ("next", "/top/0")] {
        let (mut a, mut b) = documents(&json!({"top": [{"id": 0}]}));
        for n in 1..=100 {
            a.transact(2_000, |tx| tx.put_value(&format!("/top/0/{inside}"), &json!({"id": n}))).unwrap();
            let from = a.find_record("id", n).unwrap();
            move_value(&mut a, 2_000, &from, top);
        }
        assert_eq!(merged(&mut a, &mut b)["top"].as_array().unwrap().len(), 101);
        assert_eq!(Doc::load_untrusted(&a.save(), id(3)).unwrap().value(), a.value());
    }
}

#[test]
fn a_move_beyond_the_limit_on_nesting_is_refused() {
    let (mut a, _) = documents(&json!({"0": {"id": 0}}));
    let wrap = |n: &usize| {
        a.transact(2_000, |tx| tx.move_value(&format!("/{n}"), &format!("/{}/in", n + 1))).is_ok()
    };
    assert_eq!((0..100).take_while(wrap).count(), Doc::MAX_DEPTH - 2);
    assert!(a.find_record("id", 0).is_some());
}

#[test]
fn a_rebase_replays_moves() {
    let (mut a, mut b) = boards();
    set(&mut a, 2_000, "/todo/0/notes", "a tent");
    collect(&mut a);
    update(&mut b, 3_000, finish);
    set(&mut b, 3_000, "/done/0/done", true);
    update(&mut b, 3_000, |board| board.get_mut("todo").unwrap().push(card(3)));
    move_value(&mut b, 3_000, "/todo/1", "/done/-");
    delete(&mut b, 3_000, "/todo");

    let mut current = doc(3);
    pull(&mut current, &a);
    let (mut b, left_over) = b.rebase(current).apply(4_000, |_| true);
    assert_eq!(left_over, []);
    let done = json!([{"id": 1, "notes": "a tent", "done": true}, card(3)]);
    assert_eq!(merged(&mut a, &mut b), json!({"doing": [], "done": done}));
}

#[test]
fn past_versions_show_a_card_where_it_was() {
    let (mut a, _) = boards();
    a.keep_history();
    let (start, mut value) = (a.version().clone(), a.value());
    update(&mut a, 2_000, finish);
    assert_eq!(a.at(&start).unwrap().value(), value);
    for patch in a.diff(&start, a.version()).unwrap() {
        value.apply_patch(&patch).unwrap();
    }
    assert_eq!(value, a.value());
}

#[test]
fn a_moved_text_that_three_users_restore_is_there_once() {
    let (mut a, mut b) = documents(&json!({"notes": "tent", "to": []}));
    move_value(&mut a, 2_000, "/notes", "/to/-");
    sync(&mut a, &mut b);
    let mut c = b.fork(id(3));
    for doc in [&mut a, &mut b, &mut c] {
        let mut undo = manager(doc);
        delete(doc, 3_000, "/to/0");
        undo.undo(doc, 4_000);
        assert_eq!(doc.to_string(), r#"{"to":["tent"]}"#);
    }
    pull(&mut b, &c);
    assert_eq!(merged(&mut a, &mut b), json!({"to": ["tent"]}));
}

/// Deleting one of them cleared the other, which was stored under the same name.
#[test]
fn two_records_that_have_left_one_key_are_independent() {
    let (a, _) = pair(|tx| {
        tx.list("b").push(1);
        tx.move_value("/b", "/x").unwrap();
        tx.map("b").put("k", 1);
        tx.move_value("/b", "/y").unwrap();
        tx.delete("y");
    });
    assert_eq!(a.to_string(), r#"{"x":[1]}"#);
}
