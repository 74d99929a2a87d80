//! An edit of a large set, log, counter, tree or rich text allocates no more than one of a small one.

use crdt::doc::{Expand, Subscription, Tx, UndoManager, UndoOptions};
use crdt::tree::Position;
use crdt::{Doc, Dot, ReplicaId, Replicated};

use crate::cost::assert_flat;

const AUTHOR: ReplicaId = ReplicaId::from_u128(1);

/// Two replicas with subscribers. The first has an undo manager.
struct Pair {
    docs: [Doc; 2],
    undo: UndoManager,
    _subscriptions: [Subscription; 2],
}

fn filled(n: usize, fill: impl Fn(&mut Tx<'_>, usize)) -> Doc {
    let mut doc = Doc::new(AUTHOR);
    doc.transact(0, |tx| (0..n).for_each(|i| fill(tx, i)));
    doc
}

/// Checks an edit and its undo, each with its delivery to another replica.
#[track_caller]
fn assert_edit_is_flat(what: &str, fill: impl Fn(&mut Tx<'_>, usize), edit: impl Fn(&mut Tx<'_>, usize)) {
    let pair = |n| {
        let doc = filled(n, &fill);
        let fork = doc.fork(ReplicaId::from_u128(2));
        let mut docs = [doc, fork];
        let undo = UndoManager::new(&mut docs[0], UndoOptions::default());
        docs.iter_mut().for_each(Doc::report_sets_as_splices);
        Pair { _subscriptions: docs.each_mut().map(|doc| doc.subscribe(|_| {})), docs, undo }
    };
    assert_flat(what, 200, pair, |Pair { docs: [here, there], undo, .. }, i| {
        here.transact(1_000 * i as u64, |tx| edit(tx, i));
        there.merge(here).unwrap();
        undo.undo(here, 1_000 * i as u64);
        there.merge(here).unwrap();
        assert_eq!(here.version(), there.version());
    });
}

#[test]
fn sets() {
    assert_edit_is_flat("set", |tx, i| tx.set("s").insert(i as i64), |tx, i| tx.set("s").remove(i as i64));
    let fill = |tx: &mut Tx<'_>, i| tx.rw_set("s").insert(i as i64);
    assert_edit_is_flat("remove-wins set", fill, |tx, i| tx.rw_set("s").remove(i as i64));
}

#[test]
fn a_small_set_with_many_tombstones() {
    let fill = |tx: &mut Tx<'_>, i| {
        tx.rw_set("s").insert(i as i64);
        tx.rw_set("s").remove(i as i64);
    };
    assert_edit_is_flat("tombstones", fill, |tx, _| tx.rw_set("s").insert("new"));
}

#[test]
fn logs() {
    let append = |tx: &mut Tx<'_>, i| tx.log("log").append(i as i64);
    assert_edit_is_flat("append", append, append);
    assert_flat(
        "read by index",
        200,
        |n| filled(n, append),
        |doc, i| {
            assert_eq!(doc.get(&format!("/log/{}", 9 * i)), Some((9 * i as i64).into()));
        },
    );
}

#[test]
fn the_data_of_tree_nodes() {
    let fill = |tx: &mut Tx<'_>, _| _ = tx.tree("t").create(None, Position::Last);
    assert_edit_is_flat("node data", fill, |tx, i| {
        tx.tree("t").data(Dot::new(AUTHOR, 100 + i as u64)).unwrap().put("title", "new");
    });
}

#[test]
fn rich_text() {
    let fill = |tx: &mut Tx<'_>, i| {
        tx.text("t").insert(8 * i, "one two ");
        tx.text("t").mark(8 * i..8 * i + 3, "bold", true, Expand::After);
    };
    assert_edit_is_flat("marks", fill, |tx, i| {
        tx.text("t").insert(16 * i + 1, "x");
        tx.text("t").mark(16 * i..16 * i + 6, "italic", true, Expand::After);
    });
}
