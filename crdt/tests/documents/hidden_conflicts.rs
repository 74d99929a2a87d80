//! The conflicts that only declared documents report, and the answer that `conflicts` remembers.

use crdt::Doc;
use crdt::doc::{Conflict, Expand, Rule, Shape, Tx, UndoManager, UndoOptions};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::support::{Dice, Watcher, doc, id, pair, pull, sync};

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
enum Answer {
    Note {
        id: u8,
        title: String,
        body: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        remark: Option<String>,
    },
    Check {
        id: u8,
        title: String,
        grade: u8,
    },
    Photo {
        id: u8,
        title: String,
        file: String,
    },
}

fn note() -> Answer {
    Answer::Note { id: 1, title: "Boiler".into(), body: String::new(), remark: None }
}

fn check() -> Answer {
    Answer::Check { id: 1, title: "Boiler".into(), grade: 3 }
}

fn declared() -> Shape {
    Shape::new().declared()
}

fn shape() -> Shape {
    declared().tag("/answers/*", "kind")
}

fn report() -> (Doc, Doc) {
    pair(|tx| tx.reconcile_with("/answers", &[note()], &shape()).unwrap())
}

fn update(tx: &mut Tx<'_>, answer: Answer) {
    tx.update_with("/answers", &shape(), |answers: &mut Vec<Answer>| answers[0] = answer).unwrap();
}

fn type_in_body(tx: &mut Tx<'_>, text: &str) {
    tx.list("answers").map(0).unwrap().text("body").insert(0, text);
}

/// Syncs two replicas, and returns the conflicts on which they and a loaded copy agree.
fn agreed(a: &mut Doc, b: &mut Doc) -> Vec<Conflict> {
    sync(a, b);
    let conflicts = a.conflicts();
    assert_eq!(b.conflicts(), conflicts);
    assert_eq!(Doc::load(&a.save(), id(9)).unwrap().conflicts(), conflicts);
    conflicts
}

/// The path and the value of each loser under a rule.
fn losers(conflicts: &[Conflict], rule: Rule) -> Vec<String> {
    let mut found = Vec::new();
    for conflict in conflicts.iter().filter(|conflict| conflict.rule == rule) {
        found.extend(conflict.losers.iter().map(|loser| format!("{} {}", conflict.path, loser.value)));
    }
    found
}

#[test]
fn a_change_of_variant_reports_the_edits_that_it_hides() {
    let changes: [fn(&mut Tx<'_>); 3] = [
        |tx| update(tx, check()),
        |tx| tx.reconcile_with("/answers", &[check()], &shape()).unwrap(),
        |tx| tx.put_value_with("/answers/0", &check(), &shape()).unwrap(),
    ];
    for change in changes {
        let (mut office, mut field) = report();
        office.transact(1, change);
        field.transact(2, |tx| {
            type_in_body(tx, "Gas");
            tx.put_value("/answers/0/remark", "Urgent").unwrap();
            tx.put_value("/answers/0/title", "Old boiler").unwrap();
        });
        let mut watchers = [Watcher::new(&mut office), Watcher::new(&mut field)];
        let conflicts = agreed(&mut office, &mut field);
        let hidden = losers(&conflicts, Rule::OtherVariant);
        assert_eq!(hidden, [r#"/answers/0/body "Gas""#, r#"/answers/0/remark "Urgent""#], "{conflicts:?}");
        assert_eq!(losers(&watchers[0].check(&office), Rule::OtherVariant), hidden);
        assert_eq!(losers(&watchers[1].check(&field), Rule::OtherVariant), hidden);
        assert!(!office.to_string().contains("variants"));
    }
}

#[test]
fn a_change_of_variant_does_not_report_what_it_had_seen() {
    let (mut office, mut field) = report();
    field.transact(1, |tx| type_in_body(tx, "Gas"));
    pull(&mut office, &field);
    office.transact(2, |tx| update(tx, check()));
    field.transact(3, |tx| tx.put_value("/answers/0/unknown", &1).unwrap());
    assert_eq!(agreed(&mut office, &mut field), []);
}

#[test]
fn the_fields_of_a_variant_that_has_lost_are_reported() {
    let (mut office, mut field) = report();
    let photo = Answer::Photo { id: 1, title: "Boiler".into(), file: "a.jpg".into() };
    office.transact(1, |tx| update(tx, photo));
    field.transact(2, |tx| update(tx, check()));
    assert_eq!(losers(&agreed(&mut office, &mut field), Rule::OtherVariant), [r#"/answers/0/file "a.jpg""#]);
}

#[test]
fn undo_and_redo_of_a_variant_report_what_they_hide() {
    let (mut office, mut field) = report();
    let mut undo = UndoManager::new(&mut office, UndoOptions::default());
    office.transact(1_000, |tx| update(tx, check()));
    pull(&mut field, &office);

    field.transact(2_000, |tx| tx.put_value("/answers/0/grade", &5).unwrap());
    undo.undo(&mut office, 3_000);
    assert_eq!(losers(&agreed(&mut office, &mut field), Rule::OtherVariant), ["/answers/0/grade 5"]);

    field.transact(4_000, |tx| type_in_body(tx, "Gas"));
    undo.redo(&mut office, 5_000);
    assert_eq!(losers(&agreed(&mut office, &mut field), Rule::OtherVariant), [r#"/answers/0/body "Gas""#]);
}

#[test]
fn the_note_of_a_variant_brings_no_deleted_record_back() {
    for deletion in [declared(), Shape::new()] {
        let (mut office, mut field) = report();
        office.transact(1, |tx| tx.delete_value_with("/answers/0", &deletion).unwrap());
        field.transact(2, |tx| update(tx, check()));
        assert!(losers(&agreed(&mut office, &mut field), Rule::OtherVariant).is_empty());
        assert_eq!(field.to_string(), r#"{"answers":[]}"#);
    }
}

fn start_monday(n: usize, shape: &Shape, notes: &str, label: &str) -> Doc {
    let mut device = doc(n);
    let days = json!({"monday": {"notes": notes, "checks": [{"label": label, "ok": false}]}});
    let shape = shape.clone().text("/days/*/notes");
    device.transact(1, |tx| tx.reconcile_with("/days", &days, &shape).unwrap());
    device
}

#[test]
fn content_that_was_started_twice_is_reported_until_a_copy_is_deleted() {
    let [mut a, mut b] = [1, 2].map(|n| start_monday(n, &declared(), "Weather: ", "Scaffold"));
    for (device, weather) in [(&mut a, "sun"), (&mut b, "rain")] {
        device.transact(2, |tx| tx.map("days").map("monday").text("notes").insert(9, weather));
    }
    a.transact(3, |tx| tx.put_value("/days/monday/checks/0/ok", &true).unwrap());
    let conflicts = agreed(&mut a, &mut b);
    let found: Vec<_> = conflicts.iter().map(|conflict| (conflict.path.as_str(), conflict.rule)).collect();
    assert_eq!(found, ["/days/monday/checks", "/days/monday/notes"].map(|path| (path, Rule::StartedTwice)));

    let day = json!({"notes": "Weather: sun", "checks": [{"label": "Scaffold", "ok": true}]});
    a.transact(4, |tx| tx.reconcile_with("/days/monday", &day, &declared()).unwrap());
    assert_eq!(agreed(&mut a, &mut b), []);
}

#[test]
fn different_starts_are_no_conflict() {
    let mut a = start_monday(1, &declared(), "The roof", "Scaffold");
    let mut b = start_monday(2, &declared(), "The cellar", "Ladder");
    assert_eq!(agreed(&mut a, &mut b), []);
}

#[test]
fn other_initial_content_is_reported_where_it_changes_a_used_document() {
    let mut changed_limits = 0;
    for limit in 200..212 {
        let (mut older, mut newer) = (doc(1), doc(2));
        older.initialize_with(&json!({"limit": 100, "questions": [{"id": "roof"}]}), &declared()).unwrap();
        older.transact(1, |tx| tx.put("approved", true));
        let content = json!({"limit": limit, "questions": [{"id": "roof"}, {"id": "asbestos"}]});
        newer.initialize_with(&content, &declared()).unwrap();

        let mut expected = vec!["/questions null"];
        let conflicts = agreed(&mut older, &mut newer);
        if older.get("limit") != Some(100.into()) {
            expected.insert(0, "/limit 100");
            changed_limits += 1;
        }
        assert_eq!(losers(&conflicts, Rule::OtherInitialContent), expected);

        older.transact(2, |tx| {
            tx.put("limit", 100);
            tx.delete_value_with("/questions/1", &declared()).unwrap();
        });
        assert_eq!(agreed(&mut older, &mut newer), []);
    }
    assert!(changed_limits > 0);
}

#[test]
fn a_record_that_joins_edited_ones_is_reported_from_the_next_edit_on() {
    let (mut older, mut newer) = (doc(1), doc(2));
    older.initialize_with(&json!({"questions": [{"id": "roof"}]}), &declared()).unwrap();
    older.transact(1, |tx| tx.put_value("/questions/0/ok", &true).unwrap());
    newer.initialize_with(&json!({"questions": [{"id": "roof"}, {"id": "asbestos"}]}), &declared()).unwrap();
    assert_eq!(agreed(&mut older, &mut newer), []);
    newer.transact(2, |tx| tx.put("printed", true));
    assert_eq!(losers(&agreed(&mut older, &mut newer), Rule::OtherInitialContent), ["/questions null"]);
}

fn columns() -> (Doc, Doc) {
    let column = |id| json!({"id": id, "name": "", "meta": {"a": 1}, "rows": [{"n": 1}], "cards": []});
    let mut board = [column("todo"), column("done")];
    board[1]["cards"] = json!([{"id": "card", "title": ""}]);
    pair(|tx| tx.reconcile_with("/columns", &board, &declared()).unwrap())
}

fn trash_todo(doc: &mut Doc) {
    doc.transact(9, |tx| tx.delete_value_with("/columns/0", &declared()).unwrap());
}

/// The values that the conflicts list, all of which must lead to the only entry of the trash.
fn lost_in_entry(a: &mut Doc, b: &mut Doc) -> Vec<String> {
    let conflicts = agreed(a, b);
    let entry = a.trash().remove(0).id;
    assert!(conflicts.iter().all(|conflict| conflict.trashed.as_ref() == Some(&entry)), "{conflicts:?}");
    let mut lost = losers(&conflicts, Rule::RemovalWins);
    lost.sort();
    lost
}

#[test]
fn edits_of_a_record_that_was_moved_into_a_deleted_one_lead_to_its_entry() {
    let (mut a, mut b) = columns();
    let card = a.container_id("/columns/1/cards/0").unwrap();
    a.transact(1, |tx| tx.list("columns").map(0).unwrap().list("cards").move_here(0, &card).unwrap());
    trash_todo(&mut a);
    b.transact(2, |tx| tx.put_value("/columns/1/cards/0/title", "Gas").unwrap());
    assert_eq!(lost_in_entry(&mut a, &mut b), [r#" "Gas""#]);
}

#[test]
fn edits_that_an_entry_of_the_trash_does_not_show_are_listed() {
    let (mut a, mut b) = columns();
    let mut c = a.fork(id(3));
    a.transact(1, |tx| {
        tx.put_value("/columns/0/meta/a", "under a deleted key").unwrap();
        tx.put_value("/columns/0/rows/0/n", "in a deleted element").unwrap();
    });
    trash_todo(&mut a);
    b.transact(2, |tx| {
        tx.list("columns").map(0).unwrap().delete("meta");
        tx.list("columns").map(0).unwrap().list("rows").delete(0);
        tx.put_value("/columns/0/name", "beaten").unwrap();
    });
    c.transact(3, |tx| tx.put_value("/columns/0/name", "shown").unwrap());
    pull(&mut b, &c);
    let expected = [r#" "beaten""#, r#" "in a deleted element""#, r#" "shown""#, r#" "under a deleted key""#];
    assert_eq!(lost_in_entry(&mut a, &mut b), expected);
}

/// Replaces the key `answer` as a whole.
fn replace_answer(doc: &mut Doc, now: u64, answer: &serde_json::Value) {
    let shape = declared().text("/answer/body");
    doc.transact(now, |tx| tx.put_value_with("/answer", answer, &shape).unwrap());
}

#[test]
fn edits_that_have_lost_inside_a_value_are_listed_when_the_value_loses_too() {
    type Edit = fn(&mut Tx<'_>);
    let cases: [(Edit, Edit, &str); 5] = [
        (
            |tx| tx.map("answer").text("body").insert(0, "Gas"),
            |tx| tx.put_value_with("/answer/body", "Replaced", &declared().text("")).unwrap(),
            "Gas",
        ),
        (
            |tx| tx.map("answer").text("body").insert(0, "Gas"),
            |tx| tx.map("answer").put("body", "behind a text"),
            "behind a text",
        ),
        (
            |tx| tx.map("answer").map("meta").put("a", "under a deleted key"),
            |tx| tx.map("answer").delete("meta"),
            "under a deleted key",
        ),
        (
            |tx| tx.put_value("/answer/rows/0/n", "in a deleted element").unwrap(),
            |tx| assert!(tx.map("answer").list("rows").delete(0)),
            "in a deleted element",
        ),
        (|tx| tx.map("answer").put("n", "beaten"), |tx| tx.map("answer").put("n", "shown"), "beaten"),
    ];
    for (edit, hiding_edit, lost) in cases {
        let (mut author, mut rival) =
            pair(|tx| tx.reconcile_with("/answer", &json!({"n": 0}), &declared()).unwrap());
        replace_answer(
            &mut author,
            1,
            &json!({"body": "Boiler", "meta": {"a": 1}, "rows": [{"n": 1}], "n": 2}),
        );
        let mut editor = author.fork(id(3));
        editor.transact(2, edit);
        author.transact(3, hiding_edit);
        replace_answer(&mut rival, 4, &json!({"n": 3}));

        // The edit is a part of the losing value until the one that hides it arrives.
        pull(&mut rival, &editor);
        assert!(losers(&rival.conflicts(), Rule::RemovalWins).is_empty(), "{lost}");
        let mut watcher = Watcher::new(&mut rival);
        let conflicts = agreed(&mut author, &mut rival);

        let expected = [format!("/answer {lost:?}")];
        assert_eq!(losers(&conflicts, Rule::RemovalWins), expected, "{conflicts:?}");
        assert_eq!(losers(&conflicts, Rule::Later).len(), 1, "{conflicts:?}");
        assert_eq!(losers(&watcher.check(&rival), Rule::RemovalWins), expected);
    }
}

/// Makes one edit of a report. Those that the document has no place for fail, and write nothing.
fn edit_at_random(tx: &mut Tx<'_>, dice: &mut Dice) {
    let (index, number) = (dice.below(2), dice.below(3) as u8);
    let answer = format!("/answers/{index}");
    let word = ["a", "b", "a:"][dice.below(3)];
    let title = word.to_owned();
    let field = ["title", "grade", "kind", "id", "remark"][dice.below(5)];
    let key = ["x", "y"][dice.below(2)];
    match dice.below(16) {
        0 => drop(tx.insert_value_with(&answer, &Answer::Check { id: number, title, grade: 0 }, &shape())),
        1 => drop(tx.delete_value_with(&answer, &shape())),
        2 => drop(tx.reconcile_with("/answers", &[[note(), check()][index].clone()], &shape())),
        3 | 4 => tx.list("answers").map(index).into_iter().for_each(|mut map| map.put(field, word)),
        5 => tx.list("answers").map(index).into_iter().for_each(|mut map| map.text("body").insert(0, word)),
        6 => tx.map("days").text(key).insert(0, word),
        7 => {
            let mut days = tx.map("days");
            let mut text = days.text(key);
            text.delete(0..text.len().min(1));
        }
        8 => tx.map("days").put(key, word),
        9 => tx.map("days").delete(key),
        10 => tx.map("days").remove(key),
        11 => tx.map("days").map(key).counter("n").add(1),
        12 => tx.list("checks").push_map().put("label", word),
        13 => tx.list("checks").map(index).into_iter().for_each(|mut map| map.put("label", word)),
        14 => {
            let mut days = tx.map("days");
            let mut text = days.text(key);
            text.mark(0..text.len(), "colour", word, Expand::After);
        }
        _ => tx.put("limit", word),
    }
}

#[test]
fn the_remembered_conflicts_are_those_of_a_loaded_copy() {
    for seed in 0..30 {
        let mut dice = Dice(seed);
        let (a, b) = report();
        let mut docs = [a, b];
        for (limit, doc) in docs.iter_mut().enumerate() {
            doc.initialize_with(&json!({"limit": limit}), &declared()).unwrap();
        }
        for now in 1..60 {
            docs.swap(0, dice.below(2));
            let [doc, other] = &mut docs;
            match dice.below(6) {
                0 => pull(doc, other),
                _ => doc.transact(now, |tx| edit_at_random(tx, &mut dice)),
            }
            let loaded = Doc::load(&doc.save(), id(9)).unwrap();
            assert_eq!(doc.conflicts(), loaded.conflicts(), "seed {seed}, step {now}");
        }
    }
}
