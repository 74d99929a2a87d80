//! A delta for a replica that is far behind takes linear work, however its author has alternated between containers.

use crdt::doc::Tx;
use crdt::{Doc, ReplicaId, Replicated, VersionVector};

use crate::cost::assert_linear;

type Write = fn(&mut Tx<'_>, usize);

fn records_and_numbers_in_one_list(tx: &mut Tx<'_>, n: usize) {
    tx.list("rows").push_map().put("n", n as i64);
    tx.list("rows").push(n as i64);
}

fn nested_maps(tx: &mut Tx<'_>, n: usize) {
    for group in ["a", "b"] {
        tx.map("app").map(group).map("items").put(&n.to_string(), 1);
    }
}

fn nested_lists(tx: &mut Tx<'_>, n: usize) {
    for group in ["a", "b"] {
        tx.map("app").map(group).list("items").push(1);
    }
    tx.map("other").put(&n.to_string(), 1);
}

/// A document after `rounds` transactions, and its version after the first.
fn written(write: Write, rounds: usize) -> (Doc, VersionVector) {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    doc.transact(0, |tx| write(tx, 0));
    let early = doc.version().clone();
    for n in 1..rounds {
        doc.transact(n as u64, |tx| write(tx, n));
    }
    (doc, early)
}

fn send((doc, early): &mut (Doc, VersionVector), _rounds: usize) {
    assert!(!doc.delta_since(early).spans.is_empty());
}

#[test]
fn a_long_delta_of_alternating_edits_takes_linear_work() {
    for write in [records_and_numbers_in_one_list as Write, nested_maps, nested_lists] {
        assert_linear("in the edited document", 60, |rounds| written(write, rounds), send);

        let loaded_and_edited = |rounds| {
            let (doc, early) = written(write, rounds);
            let mut loaded = Doc::load(&doc.save(), ReplicaId::from_u128(2)).unwrap();
            loaded.transact(rounds as u64, |tx| write(tx, rounds));
            (loaded, early)
        };
        assert_linear("after loading and an edit", 60, loaded_and_edited, send);
    }
}
