//! Which patches some edits make. That all patches lead from what was shown to what is, the kit checks as `watched`.

use std::sync::mpsc;

use crdt::doc::{Change, Patch, Value};
use crdt::{Doc, ReplicaId, Replicated};

fn id(n: usize) -> ReplicaId {
    ReplicaId::from_u128(n as u128 + 1)
}

/// An element that moved goes where it was and comes where it is; the others are not told, however many there are between.
#[test]
fn a_move_tells_what_moved() {
    let mut doc = Doc::new(id(0));
    doc.transact(0, |tx| (0..5).for_each(|n| tx.list("l").push(n)));
    let (sender, changes) = mpsc::channel();
    let _subscription = doc.subscribe(move |change: &Change| sender.send(change.patches.clone()).unwrap());
    doc.transact(1, |tx| tx.list("l").move_to(3, 0));
    doc.transact(2, |tx| {
        tx.list("l").move_to(1, 4);
        tx.list("l").move_to(4, 1); // back again: nothing to see
    });
    let told = |index, removed, inserted: &[i64]| {
        let inserted = inserted.iter().map(|n| Value::from(*n)).collect();
        Patch::List { path: "/l".into(), index, removed, inserted }
    };
    assert_eq!(changes.try_iter().collect::<Vec<_>>(), [[told(0, 0, &[3]), told(4, 1, &[])]]);
}

/// A write that lost, one of what is there, and an addition to a set of what is in it: nothing that anybody sees
/// changes. The write that lost is told as a conflict.
#[test]
fn what_changes_nothing_sends_no_patch() {
    let mut a = Doc::new(id(0));
    let mut b = Doc::new(id(1));
    a.transact(5, |tx| {
        tx.put("title", "later");
        tx.set("tags").insert("x");
    });
    b.transact(4, |tx| {
        tx.put("title", "earlier");
        tx.set("tags").insert("x");
    });
    let (sender, changes) = mpsc::channel();
    let _subscription = a.subscribe(move |change: &Change| sender.send(change.clone()).unwrap());
    a.record_patches();
    a.apply(&b.delta_since(a.version())).unwrap();
    let change = changes.try_recv().unwrap();
    assert!(change.patches.is_empty() && a.take_patches().is_empty());
    assert_eq!(change.conflicts[0].losers[0].value, "earlier".into());

    a.transact(6, |tx| tx.put("title", "later")); // the same again
    assert!(changes.try_recv().is_err());
    a.transact(7, |tx| tx.put("title", "new"));
    assert_eq!(changes.try_recv().unwrap().patches.len(), 1);
}

/// Who shows a log hears of the entry that came, wherever it stands, not of all.
#[test]
fn an_entry_of_a_log_is_told_by_itself() {
    let (mut a, mut b) = (Doc::new(id(0)), Doc::new(id(1)));
    a.transact(5, |tx| (0..3).for_each(|n| tx.log("events").append(n)));
    b.transact(4, |tx| tx.log("events").append("earlier"));
    let (sender, changes) = mpsc::channel();
    let _subscription = a.subscribe(move |change: &Change| sender.send(change.patches.clone()).unwrap());
    a.apply(&b.delta_since(a.version())).unwrap();
    a.transact(6, |tx| tx.log("events").append("last"));
    a.transact(7, |tx| tx.remove("events"));
    let told = |index, removed, inserted: &[&str]| {
        let inserted = inserted.iter().map(|entry| Value::from(*entry)).collect();
        vec![Patch::List { path: "/events".into(), index, removed, inserted }]
    };
    let all: Vec<_> = changes.try_iter().collect();
    assert_eq!(all, [told(0, 0, &["earlier"]), told(4, 0, &["last"]), told(0, 5, &[])]);
}

/// An element that was made to hold a text, and where somebody wrote into a map, shows the text again once the map is empty.
#[test]
fn an_element_is_told_as_what_it_was_made_to_hold_when_nothing_is_left_in_it() {
    let mut doc = Doc::new(id(0));
    doc.transact(0, |tx| {
        tx.list("l").push_text();
        tx.list("l").push_map();
    });
    let (sender, changes) = mpsc::channel();
    let _subscription = doc.subscribe(move |change: &Change| sender.send(change.patches.clone()).unwrap());
    let last = || changes.try_iter().flatten().last();
    let shows = |path: &str, value| Some(Patch::Value { path: path.to_owned(), value: Some(value) });
    doc.transact(1, |tx| tx.list("l").map(0).unwrap().put("x", 1));
    doc.transact(2, |tx| tx.list("l").map(0).unwrap().remove("x"));
    assert_eq!(last(), shows("/l/0", "".into()));
    doc.transact(3, |tx| tx.list("l").text(1).unwrap().insert(0, "x"));
    doc.transact(4, |tx| tx.list("l").text(1).unwrap().delete(0..1));
    assert_eq!(last(), shows("/l/1", Value::Map(Default::default())));
    assert_eq!(doc.value().to_string(), r#"{"l":["",{}]}"#);
}

/// Found by the kit: the element left the list, and nobody was told.
#[test]
fn an_element_that_was_moved_and_removed_is_told_to_go_with_the_last_that_it_holds() {
    let mut a = Doc::new(id(0));
    a.transact(0, |tx| (0..2).for_each(|n| tx.list("l").push(n)));
    let mut b = a.fork(id(1));
    a.transact(1, |tx| tx.list("l").remove(0));
    b.transact(1, |tx| tx.list("l").move_to(0, 1));
    b.transact(2, |tx| tx.list("l").map(1).unwrap().put("x", 1));
    a.apply(&b.delta_since(a.version())).unwrap();
    assert_eq!(a.value().to_string(), r#"{"l":[1,{"x":1}]}"#);

    let (sender, changes) = mpsc::channel();
    let _subscription = a.subscribe(move |change: &Change| sender.send(change.patches.clone()).unwrap());
    a.transact(3, |tx| tx.list("l").map(1).unwrap().remove("x"));
    assert_eq!(a.value().to_string(), r#"{"l":[1]}"#);
    let goes = Patch::List { path: "/l".to_owned(), index: 1, removed: 1, inserted: Vec::new() };
    assert_eq!(changes.try_iter().flatten().collect::<Vec<_>>(), [goes]);
}

/// Found by the kit: the value was told again, as if the list in front of it had only now become empty.
#[test]
fn nothing_is_told_when_a_write_to_a_removed_element_goes() {
    let mut a = Doc::new(id(0));
    a.transact(0, |tx| tx.list("l").push(0));
    let mut b = a.fork(id(1));
    a.transact(1, |tx| tx.put("l", 1));
    b.transact(1, |tx| tx.list("l").put(0, 2));
    a.apply(&b.delta_since(a.version())).unwrap();
    assert_eq!(a.value().to_string(), r#"{"l":1}"#);

    let (sender, changes) = mpsc::channel();
    let _subscription = a.subscribe(move |change: &Change| sender.send(change.patches.clone()).unwrap());
    b.transact(2, |tx| tx.list("l").remove(0));
    a.apply(&b.delta_since(a.version())).unwrap();
    assert_eq!(changes.try_iter().flatten().collect::<Vec<_>>(), []);
}

/// What an edit had written before it panicked was there and was never told, so that whoever followed the document showed another.
#[test]
fn what_a_panic_leaves_is_told() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    doc.keep_history();
    let (tell, told) = std::sync::mpsc::channel();
    let _subscription = doc.subscribe(move |change| tell.send(change.patches.len()).unwrap());
    let panics = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        doc.transact(1, |tx| {
            tx.text("note").insert(0, "ab");
            panic!("as apps do");
        })
    }));
    assert!(panics.is_err());
    doc.transact(2, |tx| tx.text("note").insert(2, "c"));
    assert_eq!(told.try_iter().collect::<Vec<_>>(), [1, 1]);
    assert_eq!(doc.at(&doc.version().clone()).unwrap().text("note").unwrap().to_string(), "abc");
}
