//! An undo takes back only what its own user has contributed.

use std::collections::BTreeMap;

use crdt::Doc;
use crdt::doc::{Shape, Tx, UndoManager, UndoOptions};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::support::{pair, sync};

type Edit = fn(&mut Tx<'_>);

#[derive(Serialize, Deserialize)]
struct Issue {
    title: String,
    comments: Vec<String>,
}

fn issue(title: &str) -> Issue {
    Issue { title: title.into(), comments: Vec::new() }
}

fn manager(doc: &mut Doc) -> UndoManager {
    UndoManager::new(doc, UndoOptions::default())
}

fn merged(a: &mut Doc, b: &mut Doc) -> Json {
    sync(a, b);
    assert_eq!(a.value(), b.value());
    a.hydrate("").unwrap()
}

/// The ways to create an issue, each with the path of the issue.
fn creations() -> [(Edit, &'static str); 6] {
    fn as_json() -> Json {
        json!({"title": "Crash", "comments": []})
    }
    [
        (|tx| tx.put_value("/issues/1", &issue("Crash")).unwrap(), "/issues/1"),
        (|tx| tx.put_value("/issues/1", &as_json()).unwrap(), "/issues/1"),
        (|tx| tx.reconcile("/issues/1", &issue("Crash")).unwrap(), "/issues/1"),
        (|tx| tx.reconcile("/issues/1", &as_json()).unwrap(), "/issues/1"),
        (|tx| tx.put_value("/list/-", &issue("Crash")).unwrap(), "/list/0"),
        (|tx| tx.list("list").push_map().put("title", "Crash"), "/list/0"),
    ]
}

fn comment(doc: &mut Doc, path: &str) {
    doc.transact(2_000, |tx| tx.put_value(&format!("{path}/comments/-"), "Analysis")).unwrap();
}

#[test]
fn undoing_a_creation_leaves_a_record_with_the_comment_of_another() {
    for (create, path) in creations() {
        let (mut a, mut b) = pair(|tx| _ = tx.create_list("list"));
        let mut undo = manager(&mut a);
        a.transact(1_000, create);
        sync(&mut a, &mut b);
        comment(&mut b, path);
        sync(&mut a, &mut b);
        undo.undo(&mut a, 3_000);
        assert_eq!(
            merged(&mut a, &mut b).pointer(path),
            Some(&json!({"title": "Crash", "comments": ["Analysis"]}))
        );
    }
}

#[test]
fn a_concurrent_comment_survives_undo_and_redo() {
    for ((create, path), syncs_between) in creations().into_iter().flat_map(|way| [(way, false), (way, true)])
    {
        let (mut a, mut b) = pair(|tx| _ = tx.create_list("list"));
        let mut undo = manager(&mut a);
        a.transact(1_000, create);
        sync(&mut a, &mut b);
        comment(&mut b, path);
        undo.undo(&mut a, 3_000);
        assert_eq!(a.get(path), None);
        if syncs_between {
            sync(&mut a, &mut b);
            let is_listed =
                a.conflicts().iter().any(|conflict| conflict.losers[0].value == "Analysis".into());
            assert!(is_listed || a.get(&format!("{path}/comments/0")).is_some());
        }
        undo.redo(&mut a, 4_000);
        assert_eq!(
            merged(&mut a, &mut b).pointer(path),
            Some(&json!({"title": "Crash", "comments": ["Analysis"]}))
        );
        assert_eq!(a.conflicts(), []);
    }
}

#[test]
fn a_comment_that_an_undo_has_restored_still_counts_as_that_of_another() {
    let (mut a, mut b) = pair(|_| ());
    let mut undo = manager(&mut a);
    a.transact(1_000, |tx| tx.put_value("/issue", &issue("Crash"))).unwrap();
    sync(&mut a, &mut b);
    comment(&mut b, "/issue");
    sync(&mut a, &mut b);
    a.transact(3_000, |tx| tx.delete_value("/issue/comments/0")).unwrap();
    while undo.undo(&mut a, 4_000) {}
    assert_eq!(a.get("/issue/comments/0"), Some("Analysis".into()));
}

#[test]
fn a_record_that_two_users_delete_and_restore_is_there_once() {
    let shape = Shape::new().text("/**/notes").counter("/**/votes");
    let record = json!({"id": 1, "notes": "text", "votes": 3, "parts": [{"notes": "inner"}, "plain"]});
    let before = json!({"list": [record, "milk"], "map": {"1": record}});
    for syncs_between in [false, true] {
        let (mut a, mut b) = pair(|tx| tx.reconcile_with("", &before, &shape).unwrap());
        let (mut undo_a, mut undo_b) = (manager(&mut a), manager(&mut b));
        for doc in [&mut a, &mut b] {
            doc.transact(1_000, |tx| tx.reconcile("", &json!({"list": [], "map": {}}))).unwrap();
        }
        undo_a.undo(&mut a, 2_000);
        if syncs_between {
            sync(&mut a, &mut b);
        }
        undo_b.undo(&mut b, 2_000);
        assert_eq!(merged(&mut a, &mut b), before);
    }
}

#[test]
fn an_undo_that_shows_no_change_leaves_the_new_record_of_another() {
    let (mut a, mut b) = pair(|tx| _ = tx.create_map("issues"));
    let mut undo = manager(&mut a);
    a.transact(1_000, |tx| tx.reconcile("/issues/1", &issue("Ada's"))).unwrap();
    b.transact(1_000, |tx| tx.reconcile("/issues/1", &issue("Bob's"))).unwrap();
    b.transact(2_000, |tx| tx.delete_value("/issues/1")).unwrap();
    sync(&mut a, &mut b);
    undo.undo(&mut a, 3_000);
    b.transact(4_000, |tx| tx.reconcile("/issues/1", &issue("New"))).unwrap();
    sync(&mut a, &mut b);
    assert_eq!(a.hydrate::<BTreeMap<u32, Issue>>("/issues").unwrap()[&1].title, "New");
}

#[test]
fn undoing_a_write_leaves_the_write_of_another() {
    let writes: [(Edit, Edit, Json); 6] = [
        (|tx| tx.put("plain", "mine"), |tx| tx.put("plain", "theirs"), json!("theirs")),
        (|tx| tx.put("plain", "same"), |tx| tx.put("plain", "same"), json!("same")),
        (|tx| tx.remove("plain"), |tx| tx.put("plain", "theirs"), json!("theirs")),
        (|tx| tx.offer("k", "mine"), |tx| tx.offer("k", "theirs"), json!(["theirs"])),
        (|tx| tx.set("k").insert("x"), |tx| tx.set("k").insert("x"), json!(["x"])),
        (|tx| tx.flag("k").enable(), |tx| tx.flag("k").enable(), json!(true)),
    ];
    // The other user writes after seeing the first write, or concurrently; and the undo has seen that, or not.
    for (mine, theirs, expected) in writes {
        for (is_later, is_seen) in [(true, true), (true, false), (false, true), (false, false)] {
            let (mut a, mut b) = pair(|tx| tx.put("plain", "old"));
            let mut undo = manager(&mut a);
            a.transact(2_000, mine);
            if is_later {
                sync(&mut a, &mut b);
            }
            b.transact(1_000, theirs);
            if is_seen {
                sync(&mut a, &mut b);
            }
            undo.undo(&mut a, 3_000);
            let merged = merged(&mut a, &mut b);
            assert_eq!(merged.get("k").unwrap_or(&merged["plain"]), &expected, "{is_later} {is_seen}");
        }
    }
}

#[test]
fn two_users_who_undo_concurrent_writes_get_the_earlier_value() {
    let (mut a, mut b) = pair(|tx| tx.put("k", "old"));
    let (mut undo_a, mut undo_b) = (manager(&mut a), manager(&mut b));
    a.transact(1_000, |tx| tx.put("k", "a"));
    b.transact(2_000, |tx| tx.put("k", "b"));
    sync(&mut a, &mut b);
    undo_a.undo(&mut a, 3_000);
    undo_b.undo(&mut b, 3_000);
    assert_eq!((a.get("/k"), b.get("/k")), (Some("b".into()), Some("a".into())));
    assert_eq!(merged(&mut a, &mut b), json!({"k": "old"}));
}

#[test]
fn undoing_a_deletion_leaves_what_another_has_put_there_since() {
    let (mut a, mut b) = pair(|tx| tx.map("k").put("old", 1));
    let mut undo = manager(&mut a);
    a.transact(1_000, |tx| tx.delete("k"));
    sync(&mut a, &mut b);
    b.transact(2_000, |tx| tx.map("k").put("new", 2));
    sync(&mut a, &mut b);
    undo.undo(&mut a, 3_000);
    assert_eq!(merged(&mut a, &mut b), json!({"k": {"new": 2}}));
}

#[test]
fn a_value_that_an_undo_has_not_seen_is_a_conflict() {
    let (mut a, mut b) = pair(|tx| tx.map("k").put("old", 1));
    let mut undo = manager(&mut a);
    a.transact(1_000, |tx| tx.delete("k"));
    sync(&mut a, &mut b);
    b.transact(2_000, |tx| tx.map("k").put("new", 2));
    undo.undo(&mut a, 3_000);
    assert_eq!(merged(&mut a, &mut b), json!({"k": {"old": 1}}));
    assert_eq!(b.conflicts()[0].losers[0].value, 2.into());
    b.transact(4_000, |tx| tx.delete("k"));
    assert_eq!((b.get("/k"), b.conflicts()), (None, vec![]));
}

#[test]
fn undoing_an_addition_does_not_bring_back_a_removed_counter() {
    let (mut a, mut b) = pair(|tx| tx.counter("n").add(1));
    let mut undo = manager(&mut a);
    a.transact(1_000, |tx| tx.counter("n").add(5));
    sync(&mut a, &mut b);
    b.transact(2_000, |tx| tx.put("n", "none"));
    sync(&mut a, &mut b);
    undo.undo(&mut a, 3_000);
    assert_eq!(merged(&mut a, &mut b), json!({"n": "none"}));
}

#[test]
fn a_restored_record_has_its_plain_values_once_after_two_first_edits() {
    for (start, path) in [
        (json!({"a": {"notes": "fox", "votes": 41}}), "/x/a"),
        (json!([{"notes": "fox", "votes": 41}]), "/x/0"),
    ] {
        let (mut a, mut b) = pair(|tx| tx.reconcile("/x", &start).unwrap());
        let mut undo = manager(&mut a);
        a.transact(1_000, |tx| tx.delete_value(path)).unwrap();
        undo.undo(&mut a, 2_000);
        let shape = Shape::new().text("/notes").counter("/votes");
        for (doc, notes) in [(&mut a, "a fox"), (&mut b, "fox ran")] {
            doc.transact(3_000, |tx| tx.reconcile_with(path, &json!({"notes": notes, "votes": 42}), &shape))
                .unwrap();
        }
        assert_eq!(merged(&mut a, &mut b).pointer(path), Some(&json!({"notes": "a fox ran", "votes": 43})));
    }
}

#[test]
fn text_that_another_has_restored_is_not_restored_again() {
    for (ours, theirs) in [(4..13, 4..13), (4..13, 0..9), (0..9, 4..13), (0..13, 4..9), (4..9, 0..13)] {
        let (mut a, mut b) = pair(|tx| tx.text("note").insert(0, "the quick fox"));
        let (mut our_undo, mut their_undo) = (manager(&mut a), manager(&mut b));
        a.transact(1_000, |tx| tx.text("note").delete(ours.clone()));
        b.transact(1_000, |tx| tx.text("note").delete(theirs.clone()));
        sync(&mut a, &mut b);
        their_undo.undo(&mut b, 2_000);
        sync(&mut a, &mut b);
        our_undo.undo(&mut a, 3_000);
        assert_eq!(merged(&mut a, &mut b)["note"], "the quick fox", "{ours:?} {theirs:?}");
    }
}

#[test]
fn a_restored_record_lacks_the_field_that_another_has_removed() {
    let card = json!({"title": "tea", "assignee": "ada", "due": "May"});
    for (start, path) in [(json!({"a": card}), "/x/a"), (json!([card]), "/x/0")] {
        let (mut a, mut b) = pair(|tx| tx.reconcile("/x", &start).unwrap());
        let mut undo = manager(&mut a);
        a.transact(1_000, |tx| tx.delete_value(path)).unwrap();
        b.transact(1_000, |tx| tx.reconcile(path, &json!({"title": "tea", "due": "June"}))).unwrap();
        sync(&mut a, &mut b);
        undo.undo(&mut a, 2_000);
        assert_eq!(merged(&mut a, &mut b).pointer(path), Some(&json!({"title": "tea", "due": "June"})));
    }
}

#[test]
fn a_reset_that_two_users_undo_and_redo_counts_once() {
    for syncs_between in [false, true] {
        let (mut a, mut b) = pair(|tx| tx.counter("votes").add(10));
        let (mut ours, mut theirs) = (manager(&mut a), manager(&mut b));
        [&mut a, &mut b].into_iter().for_each(|doc| doc.transact(1_000, |tx| tx.counter("votes").reset()));
        type Step = fn(&mut UndoManager, &mut Doc, u64) -> bool;
        for (step, votes) in
            [(UndoManager::undo as Step, 10), (UndoManager::redo, 0), (UndoManager::undo, 10)]
        {
            step(&mut ours, &mut a, 2_000);
            if syncs_between {
                sync(&mut a, &mut b);
            }
            step(&mut theirs, &mut b, 2_000);
            assert_eq!(merged(&mut a, &mut b)["votes"], votes);
        }
    }
}

#[test]
fn undoing_a_creation_shows_the_record_that_another_has_created_under_the_key() {
    let ours: [Edit; 2] = [
        |tx| tx.put_value("/k", &issue("ours")).unwrap(),
        |tx| tx.put_value("/k", &json!({"title": "ours"})).unwrap(),
    ];
    let theirs: [Edit; 2] = [
        |tx| tx.put_value("/k", &issue("theirs")).unwrap(),
        |tx| tx.reconcile("/k", &issue("theirs")).unwrap(),
    ];
    for (ours, theirs) in ours.into_iter().flat_map(|ours| theirs.map(|theirs| (ours, theirs))) {
        let (mut a, mut b) = pair(|_| {});
        let (mut undo, mut watchers) = (manager(&mut a), [&mut a, &mut b].map(crate::support::Watcher::new));
        b.transact(1_000, theirs);
        a.transact(2_000, ours);
        assert_eq!(merged(&mut a, &mut b)["k"]["title"], "ours");
        for step in [UndoManager::undo, UndoManager::redo] {
            step(&mut undo, &mut a, 3_000);
            assert_eq!(merged(&mut a, &mut b), json!({"k": {"title": "theirs", "comments": []}}));
            watchers.iter_mut().zip([&a, &b]).for_each(|(watcher, doc)| _ = watcher.check(doc));
        }
    }
}
