//! Random edits of every kind, mixed with moves: patches, files, partial deltas and merges all give the same value.

use crdt::doc::{MapMut, Shape, UndoManager, UndoOptions, Value};
use crdt::{Doc, Replicated};
use serde_json::json;

use crate::support::{Dice, Watcher, doc, id, pull};

const KEYS: [&str; 3] = ["a", "b", "c"];

/// All values with their pointers.
fn parts<'a>(value: &'a Value, pointer: String, all: &mut Vec<(String, &'a Value)>) {
    match value {
        Value::Map(entries) => {
            for (key, entry) in entries {
                parts(entry, format!("{pointer}/{key}"), all);
            }
        }
        Value::List(items) => {
            for (index, item) in items.iter().enumerate() {
                parts(item, format!("{pointer}/{index}"), all);
            }
        }
        Value::Scalar(_) => {}
    }
    all.push((pointer, value));
}

/// A key of some map, or an index of some list.
fn any_place(all: &[(String, &Value)], dice: &mut Dice) -> String {
    let parents: Vec<_> = all.iter().filter(|(_, value)| !matches!(value, Value::Scalar(_))).collect();
    match parents[dice.below(parents.len())] {
        (pointer, Value::List(items)) => format!("{pointer}/{}", dice.below(items.len() + 1)),
        (pointer, _) => format!("{pointer}/{}", KEYS[dice.below(3)]),
    }
}

fn edit_by_handle(map: &mut MapMut<'_>, dice: &mut Dice) -> String {
    let key = KEYS[dice.below(3)];
    let choice = dice.below(10);
    match choice {
        0 => map.remove(key),
        1 => map.put(key, 1),
        2 => map.text(key).insert(0, "t"),
        3 => map.text(key).clear(),
        4 => map.list(key).push_map().put("a", 2),
        5 => _ = map.list(key).remove(0),
        6 => _ = map.create_map(key),
        7 => {
            let inner = map.list(key).map(0).map(|mut inner| edit_by_handle(&mut inner, dice));
            return format!("{key}/0/{}", inner.unwrap_or_default());
        }
        _ => return format!("{key}/{}", edit_by_handle(&mut map.map(key), dice)),
    }
    format!("{key}: edit {choice}")
}

fn edit(tx: &mut crdt::doc::Tx<'_>, dice: &mut Dice) -> String {
    let value = tx.value();
    let mut all = Vec::new();
    parts(&value, String::new(), &mut all);
    let (from, moved) = &all[dice.below(all.len())];
    let to = any_place(&all, dice);
    match dice.below(10) {
        0..=4 => {
            let record = tx.doc().container_id(from);
            let result = tx.move_value(from, &to);
            println!("  move {from} to {to}");
            if result.is_ok() {
                let pointer = tx.doc().locate(&record.unwrap()).unwrap();
                assert_eq!(tx.get(&pointer).as_ref(), Some(*moved));
            }
            format!("{result:?}")
        }
        5 => format!("delete {from}: {:?}", tx.delete_value(from).is_ok()),
        6 | 7 => {
            let new =
                [json!({"id": 1, "a": "x"}), json!([{"b": []}, "y"]), json!({}), json!("z"), json!(null)];
            let new = &new[dice.below(new.len())];
            tx.insert_value_with(&to, new, &Shape::new().text("/**")).unwrap();
            format!("insert {new} at {to}")
        }
        8 if tx.move_element(from, 0).is_ok() => format!("reorder {from}"),
        _ => edit_by_handle(tx, dice),
    }
}

/// Pulls a few events at a time.
fn pull_in_steps(to: &mut Doc, from: &Doc, watcher: &mut Watcher) {
    while !to.version().covers(from.version()) {
        let until = from.step(to.version(), 3);
        to.apply(&from.delta_between(to.version(), &until)).unwrap();
        watcher.check(to);
    }
}

fn sync_all(docs: &mut [Doc; 3]) {
    for pair in [[0, 1], [0, 2], [1, 0], [2, 0]] {
        let [to, from] = docs.get_disjoint_mut(pair).unwrap();
        pull(to, from);
    }
}

fn play(seed: u64) {
    let mut dice = Dice(seed);
    let mut first = doc(9);
    let start = json!({"a": [{"id": 1, "a": "x"}, {"b": ["y"]}], "b": {"a": {"c": 1}, "b": "z"}, "c": []});
    first.transact(0, |tx| tx.reconcile_with("", &start, &Shape::new().text("/**"))).unwrap();
    let mut docs = [1, 2, 3].map(|n| Doc::load(&first.save(), id(n)).unwrap());
    let mut watchers = docs.each_mut().map(Watcher::new);
    let mut undos = docs.each_mut().map(|doc| UndoManager::new(doc, UndoOptions::default()));
    println!("seed {seed}");

    for now in (1..=25).map(|step| step * 1_000) {
        let user = dice.below(3);
        let other = (user + 1 + dice.below(2)) % 3;
        let [doc, theirs] = docs.get_disjoint_mut([user, other]).unwrap();
        let action = dice.below(20);
        println!("user {user}, action {action}, other {other}: {doc}");
        match action {
            0..=2 => pull(doc, theirs),
            3 | 4 => pull_in_steps(doc, theirs, &mut watchers[user]),
            5..=7 => _ = undos[user].undo(doc, now),
            8 => _ = undos[user].redo(doc, now),
            9 => {
                sync_all(&mut docs);
                for doc in &mut docs {
                    doc.collect_garbage(&doc.version().clone());
                }
            }
            _ => doc.transact(now, |tx| {
                for _ in 0..=dice.below(2) {
                    println!("  {}", edit(tx, &mut dice));
                }
            }),
        }
        watchers[user].check(&docs[user]);
        let loaded = Doc::load_untrusted(&docs[user].save(), id(8)).unwrap();
        assert_eq!(loaded.value(), docs[user].value());
    }

    sync_all(&mut docs);
    for (doc, watcher) in docs.iter().zip(&mut watchers) {
        watcher.check(doc);
        assert_eq!(doc.value(), docs[0].value());
        assert_eq!(doc.conflicts(), docs[0].conflicts());
    }
    let mut late = doc(7);
    let mut watcher = Watcher::new(&mut late);
    pull(&mut late, &docs[0]);
    watcher.check(&late);
    assert_eq!(late.value(), docs[0].value());
}

/// `SEEDS=100000` plays more.
#[test]
fn replicas_files_and_patches_agree() {
    let seeds = std::env::var("SEEDS").map_or(300, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        play(seed);
    }
}
