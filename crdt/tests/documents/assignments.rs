//! An assignment that several devices make means the same as if one had made it.

use std::collections::BTreeMap;

use crdt::doc::{Shape, UndoManager, UndoOptions};
use crdt::{Doc, Replicated};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::support::{Dice, Watcher, doc, id, pull, sync};
use crate::update::{CALLS, Call, PLAIN, sharing};

fn value(doc: &Doc) -> Json {
    doc.hydrate("/x").unwrap()
}

fn sync_all(docs: &mut [Doc; 3]) {
    let [a, b, c] = docs;
    sync(a, b);
    sync(b, c);
    sync(a, b);
}

fn three(start: &Json, shape: &Shape) -> [Doc; 3] {
    let (a, b) = sharing(start, shape);
    let c = a.fork(id(7));
    [a, b, c]
}

/// Checks that three devices which each turn `start` into `end` have `end`, and that one alone can undo it.
fn check_counts_once(start: &Json, end: &Json, shape: &Shape) {
    for call in CALLS {
        let mut docs = three(start, shape);
        let mut watcher = Watcher::new(&mut docs[0]);
        for (now, doc) in (1_000..).zip(&mut docs) {
            call.edit(doc, now, shape, |it: &mut Json| *it = end.clone());
        }
        sync_all(&mut docs);
        watcher.check(&docs[0]);
        assert_eq!(value(&docs[0]), *end, "{call:?}");
        assert!(
            docs[0].conflicts().iter().all(|conflict| conflict.item.is_none()),
            "nothing has moved in {end}"
        );
        assert_eq!(value(&Doc::load(&docs[1].save(), id(8)).unwrap()), *end);

        let (mut alone, _) = sharing(start, shape);
        let mut undo = UndoManager::new(&mut alone, UndoOptions::default());
        for _ in 0..2 {
            call.edit(&mut alone, 1_000, shape, |it: &mut Json| *it = end.clone());
            assert_eq!(value(&alone), *end);
            undo.undo(&mut alone, 2_000);
            assert_eq!(value(&alone), *start);
            undo.redo(&mut alone, 3_000);
            assert_eq!(value(&alone), *end);
            undo.undo(&mut alone, 4_000);
        }
    }
}

#[test]
fn an_assignment_keeps_the_length_of_a_list() {
    for (start, end) in [
        (json!([false, false, false]), json!([false, true, false])),
        (json!([true, false, true, false]), json!([false, true, false, false])),
        (json!([1, 2, 3]), json!([1, 3, 3])),
        (json!([0.5, null]), json!([1.5, 2])),
        (json!(["tea", "2", "shop"]), json!(["rice", "4", "shop"])),
        (json!([[0, 0], [0, 0]]), json!([[0, 7], [0, 0]])),
        (json!([["a", "b"], ["c", "d"]]), json!([["a", "b"], ["e", "f"]])),
        (json!([{"x": 1, "y": 2}]), json!([{"x": 5, "y": 6}])),
    ] {
        check_counts_once(&start, &end, PLAIN);
    }
}

#[test]
fn random_assignments_stay_in_their_cells() {
    for seed in 1..25 {
        let mut dice = Dice(seed);
        let mut docs = three(&json!([0, 0, 0, 0, 0]), PLAIN);
        let mut expected = vec![0; 5];
        for step in 1..30 {
            let index = dice.below(5);
            expected[index] = step;
            Call::Update
                .edit(&mut docs[dice.below(3)], 1_000 * step, PLAIN, |row: &mut Vec<u64>| row[index] = step);
            if dice.below(4) == 0 {
                let [a, b, c] = &mut docs;
                sync(b, if dice.below(2) == 0 { a } else { c });
            }
        }
        sync_all(&mut docs);
        assert_eq!(value(&docs[0]), json!(expected), "seed {seed}");
    }
}

#[test]
fn an_assignment_merges_with_a_push_and_a_move() {
    let assign = |row: &mut Vec<u8>| row[2] = 9;
    for call in CALLS {
        assert_eq!(call.merged(&json!([1, 2, 3]), PLAIN, assign, |row| row.push(4)), json!([1, 2, 9, 4]));
        assert_eq!(
            call.merged(&json!([1, 2, 3]), PLAIN, assign, |row| row.rotate_right(1)),
            json!([9, 1, 2])
        );
    }
}

#[test]
fn a_renamed_item_without_an_id_keeps_a_concurrent_tick() {
    let items = json!([{"title": "tent", "done": false}, {"title": "map", "done": false}]);
    for call in CALLS {
        for index in [0, 1] {
            let rename = |it: &mut Json| it[index]["title"] = "tarp".into();
            let merged = call.merged(&items, PLAIN, rename, |it| it[index]["done"] = true.into());
            assert_eq!(merged[index], json!({"title": "tarp", "done": true}));
        }
    }
}

#[test]
fn a_counter_that_is_set_to_zero_keeps_only_concurrent_additions() {
    let shape = Shape::new().counter("/unread");
    let start = json!({"unread": 5});
    check_counts_once(&start, &json!({"unread": 0}), &shape);
    for call in CALLS {
        let clear = |it: &mut Json| it["unread"] = 0.into();
        assert_eq!(call.merged(&start, &shape, clear, |it| it["unread"] = 6.into()), json!({"unread": 1}));
    }
}

#[test]
fn an_optional_value_that_two_start_keeps_the_work_of_both() {
    let shape = Shape::new().text("/notes").counter("/votes");
    let nothing = json!({"notes": null, "tags": null, "votes": null, "roles": null});
    let started = |name: &str| json!({"notes": name, "tags": [name], "votes": 1, "roles": {name: 1}});
    for call in CALLS {
        let (mut a, mut b) = sharing(&nothing, &shape);
        // The second time, the nulls have replaced earlier values.
        for now in [1_000, 2_000] {
            call.edit(&mut a, now, &shape, |it: &mut Json| *it = started("Ada"));
            call.edit(&mut b, now + 1, &shape, |it: &mut Json| *it = started("Bob"));
            sync(&mut a, &mut b);
            let merged = value(&a);
            assert!([json!("AdaBob"), json!("BobAda")].contains(&merged["notes"]), "{merged}");
            assert_eq!(merged["tags"].as_array().unwrap().len(), 2);
            assert_eq!(merged["votes"], 2);
            assert_eq!(merged["roles"], json!({"Ada": 1, "Bob": 1}));
            call.edit(&mut a, now + 2, &shape, |it: &mut Json| *it = nothing.clone());
            sync(&mut a, &mut b);
        }
    }
}

fn template() -> Json {
    json!({"id": 1, "notes": "Plan:", "steps": [{"what": "run"}, "eat"]})
}

#[test]
fn a_template_counts_once() {
    let shape = Shape::new().text("/**/notes");
    check_counts_once(&json!({}), &json!({"monday": template()}), &shape);
    check_counts_once(&json!({}), &json!({"week 1": [false, false]}), &shape);
    check_counts_once(&json!({"day": null}), &json!({"day": {"notes": "Plan:"}}), &shape);
    check_counts_once(&json!({"notes": null}), &json!({"notes": "Plan:"}), &shape);
}

#[test]
fn a_template_keeps_what_each_device_types_into_it() {
    let shape = Shape::new().text("/*/notes");
    let mut docs = [0, 1, 2].map(doc);
    for (doc, typed) in docs.iter_mut().zip(["My Plan:", "Plan: swim", "Plan:"]) {
        Call::Update.edit(doc, 1, &shape, |diary: &mut BTreeMap<String, Json>| {
            diary.entry("monday".into()).or_insert_with(template);
        });
        Call::Update.edit(doc, 2, &shape, |diary: &mut Json| diary["monday"]["notes"] = typed.into());
    }
    sync_all(&mut docs);
    assert_eq!(value(&docs[0])["monday"]["notes"], "My Plan: swim");
}

#[test]
fn imports_and_random_keys_add_no_writers() {
    let (mut a, _) = sharing(&json!({}), PLAIN);
    Call::Update
        .edit(&mut a, 1, PLAIN, |it: &mut Json| it["67e55044-10b1-426f-9247-bb680e5fe0c8"] = template());
    Call::Update.edit(&mut a, 2, PLAIN, |it: &mut BTreeMap<String, Json>| {
        it.extend((0..100).map(|n| (n.to_string(), template())));
    });
    assert_eq!(a.version().iter().count(), 1);
}

#[test]
fn an_old_app_that_moves_a_record_keeps_variants_that_it_does_not_know() {
    #[derive(Serialize, Deserialize)]
    enum Priority {
        Low,
        #[serde(other)]
        Unknown,
    }
    #[derive(Serialize, Deserialize)]
    struct Card {
        id: u32,
        priority: Priority,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        parts: Vec<Card>,
    }
    let urgent = json!({"id": 1, "priority": "Urgent"});
    for card in [json!({"id": 2, "priority": "Low", "parts": [urgent]}), urgent] {
        let (mut a, _) = sharing(&json!([[card], []]), PLAIN);
        Call::Update.edit(&mut a, 1, PLAIN, |(todo, done): &mut (Vec<Card>, Vec<Card>)| done.append(todo));
        assert_eq!(value(&a), json!([[], [card]]));
    }
}

#[test]
fn a_shape_for_the_whole_value_applies_to_a_part() {
    for pattern in ["/todo/*/notes", "/*/*/notes", "/x/todo/*/notes", "/todo/**/notes"] {
        let shape = Shape::new().text(pattern);
        let (mut a, mut b) = sharing(&json!({"todo": [{"notes": "tent", "tags": []}]}), PLAIN);
        let change = |card: &mut Json| card["notes"] = "a tent".into();
        a.transact(1_000, |tx| tx.update_with("/x/todo/0", &shape, change)).unwrap();
        b.transact(2_000, |tx| tx.map("x").reconcile_with("/todo/0/notes", "tent!", &shape)).unwrap();
        sync(&mut a, &mut b);
        assert_eq!(value(&a)["todo"][0]["notes"], "a tent!", "{pattern}");
    }
}

/// Starts a release of an app. Each release gives the columns a field of its own.
fn launch(doc: &mut Doc, release: usize) -> bool {
    let column = |id| json!({"id": id, "name": "New", "cards": [], "notes": "Hi", "votes": 1, format!("v{release}"): 0});
    let shape = Shape::new().text("/x/*/notes").counter("/x/*/votes");
    doc.initialize_with(&json!({"x": [column(1), column(2)]}), &shape).unwrap()
}

fn add_card(doc: &mut Doc, card: &str) {
    Call::Update.edit(doc, 1_000, PLAIN, |columns: &mut Json| {
        columns[0]["cards"].as_array_mut().unwrap().push(card.into());
        columns[0]["votes"] = json!(columns[0]["votes"].as_i64().unwrap() + 1);
    });
}

fn launch_all(docs: &mut [Doc; 3], releases: [usize; 3]) {
    sync_all(docs);
    for (doc, release) in docs.iter_mut().zip(releases) {
        // The devices decide from different states.
        doc.transact(5_000, |tx| tx.counter("launches").add(1));
        launch(doc, release);
    }
    sync_all(docs);
}

fn check_columns(doc: &Doc, expected: &[&str]) {
    assert_eq!(value(doc).as_array().unwrap().len(), 2, "{doc}");
    let mut cards: Vec<String> = doc.hydrate("/x/0/cards").unwrap();
    cards.sort();
    assert_eq!(cards, expected);
    assert_eq!(value(doc)[0]["votes"], 1 + expected.len());
    assert_eq!(doc.conflicts(), []);
}

const RELEASES: [[usize; 3]; 5] = [[0, 1, 0], [1, 0, 1], [0, 1, 2], [1, 2, 0], [2, 0, 1]];

fn used_apart(releases: [usize; 3]) -> [Doc; 3] {
    [0, 1, 2].map(|n| {
        let mut doc = doc(n);
        launch(&mut doc, releases[n]);
        add_card(&mut doc, ["a", "b", "c"][n]);
        doc
    })
}

#[test]
fn initial_records_of_several_releases_are_there_once_with_all_edits() {
    for releases in RELEASES {
        let mut docs = used_apart(releases);
        let mut watcher = Watcher::new(&mut docs[0]);
        docs[0].transact(2_000, |tx| tx.reconcile("/x/0/name", "Inbox")).unwrap();
        docs[1].transact(2_000, |tx| tx.reconcile("/x/0/notes", "Hi all")).unwrap();
        docs[2].transact(2_000, |tx| tx.put_value("/x/0/owner", &json!({"name": "Ada"}))).unwrap();
        launch_all(&mut docs, releases);
        watcher.check(&docs[0]);
        check_columns(&docs[0], &["a", "b", "c"]);
        let column = &value(&docs[0])[0];
        assert_eq!(column["name"], "Inbox");
        assert_eq!(column["notes"], "Hi all");
        assert_eq!(column["owner"], json!({"name": "Ada"}));
        assert!(!launch(&mut docs[0], releases[0]));

        // No hidden form of a column takes the place of a deleted one.
        for left in [1, 0] {
            docs[0].transact(6_000, |tx| tx.delete_value("/x/0")).unwrap();
            launch(&mut docs[0], releases[0]);
            assert_eq!(value(&docs[0]).as_array().unwrap().len(), left);
        }
    }
}

#[test]
fn a_united_initial_record_gets_the_edits_of_devices_that_were_offline() {
    for releases in RELEASES {
        let mut docs = used_apart(releases);
        let [a, b, _] = &mut docs;
        pull(a, b);
        launch(a, releases[0]);
        add_card(b, "d");
        launch_all(&mut docs, releases);
        check_columns(&docs[0], &["a", "b", "c", "d"]);
    }
}
