//! An everyday operation allocates no more after a long life of its document.

use crdt::counter::BoundedCounter;
use crdt::typed::TypedDoc;
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use serde_json::{Value as Json, json};

use crate::cost::{assert_flat, assert_linear};
use crate::support::{doc, id};

/// Replaces the oldest of five records.
fn advance_queue(doc: &mut Doc) {
    let change = |tx: &mut crdt::doc::Tx<'_>| {
        let mut jobs: Vec<Json> = tx.hydrate("/jobs")?;
        let done = jobs.remove(0);
        jobs.push(json!({"id": done["id"].as_u64().unwrap() + 5, "job": "x"}));
        tx.reconcile("/jobs", &jobs)
    };
    doc.transact(0, change).unwrap();
}

#[test]
fn a_short_list_whose_records_come_and_go() {
    let setup = |n| {
        let (mut doc, jobs) = (doc(0), Vec::from_iter((0..5).map(|n| json!({"id": n, "job": "x"}))));
        doc.transact(0, |tx| tx.reconcile("/jobs", &jobs)).unwrap();
        (0..n).for_each(|_| advance_queue(&mut doc));
        doc
    };
    assert_flat("queue", 200, setup, |doc, _| advance_queue(doc));
}

/// A document in which all writers have edited at once in each round, with the versions around each edit.
fn concurrent_edits(writers: usize, rounds: usize) -> (Doc, Vec<[VersionVector; 2]>) {
    let mut first = doc(0);
    first.transact(0, |tx| tx.put("n", 0));
    first.keep_history();
    let mut docs: Vec<Doc> = (1..=writers).map(|n| first.fork(id(n))).collect();
    let mut edits = Vec::new();
    for _ in 0..rounds {
        for doc in &mut docs {
            let before = doc.version().clone();
            doc.transact(0, |tx| tx.text("t").insert(0, "x"));
            edits.push([before, doc.version().clone()]);
            first.merge(doc).unwrap();
        }
        docs.iter_mut().for_each(|doc| _ = doc.merge(&first).unwrap());
    }
    (first, edits)
}

/// The versions of one writer are not on the way that the others took through the history.
#[test]
fn the_diff_of_every_edit_of_concurrent_writers() {
    // A stride of 1 asks for the oldest edit first, one of 399 for the newest, and one of 77 jumps around.
    for (writers, stride) in [(2, 1), (2, 399), (4, 77)] {
        let setup = |edits| concurrent_edits(writers, edits / writers);
        assert_linear(&format!("{writers} writers, stride {stride}"), 40, setup, |(doc, edits), n| {
            for [from, to] in (1..=n).map(|i| &edits[i * stride % n]) {
                assert_eq!(doc.diff(from, to).unwrap().len(), 1);
            }
        });
    }
}

#[test]
fn a_bounded_counter_after_many_restarts() {
    let restart_and_take = |doc: &mut TypedDoc, start: usize| {
        doc.set_author(id(1 + start));
        doc.update(0, |stock: &mut BoundedCounter, cx| stock.take(1, cx)).unwrap().unwrap();
    };
    let setup = |n| {
        let mut doc = TypedDoc::new(id(0));
        doc.set_site(ReplicaId::from_u128(9 << 100));
        doc.update(0, |stock: &mut BoundedCounter, cx| stock.add(1 << 30, cx)).unwrap();
        (0..n).for_each(|start| restart_and_take(&mut doc, start));
        (doc, n)
    };
    assert_flat("take", 200, setup, |(doc, n), i| restart_and_take(doc, *n + i));
}
