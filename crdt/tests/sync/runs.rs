//! List elements that were inserted together cross a link as runs, if the peer supports that.

use crdt::doc::AnyDoc;
use crdt::sync::{Config, DocId, Document, Kind, LinkId, Node, Role};
use crdt::{Doc, ReplicaId, Replicated};

use crate::history::sync_without;

const RUNS: u16 = 2048;
const NUMBERS: i64 = 3_000;

#[test]
fn a_run_takes_a_few_bytes_for_each_element_and_a_peer_without_runs_gets_the_ordinary_form() {
    let name: DocId = "readings".parse().unwrap();
    let sizes = [0, RUNS].map(|lacking| {
        let [mut author, mut reader] = [1, 2]
            .map(|n| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(n), "node", Role::Daemon), 0));
        let mut size = 0;
        // The first sync may be a snapshot.
        for (link, numbers) in [(1, 0..1), (2, 1..NUMBERS)] {
            let push =
                |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.list("n").push_all(numbers));
            author.edit(0, &name, Kind::DOC, push).unwrap();
            size = sync_without([&mut author, &mut reader], LinkId(link), lacking);
        }
        assert_eq!(reader.doc(&name).unwrap().value(), author.doc(&name).unwrap().value());
        size / NUMBERS as usize
    });
    assert!(sizes[0] <= 3 && sizes[1] >= 8, "bytes for each element: {sizes:?}");
}

#[test]
fn the_ordinary_form_is_restored_exactly_and_a_forged_one_is_an_error() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    doc.keep_history();
    doc.transact(0, |tx| tx.put("title", "old"));
    let before = doc.version().clone();
    doc.transact(1, |tx| {
        tx.put("title", "new");
        tx.list("mixed").push_all((0..40).map(|n| format!("word {n}")));
        tx.list("mixed").push_map().list("inner").push_all(-40..40);
        tx.list("mixed").move_to(3, 9);
    });
    let ordinary = doc.delta_since(&before);
    let short = AnyDoc::with_runs(Kind::DOC, &ordinary).unwrap();
    let restore = |mut delta| AnyDoc::without_runs(Kind::DOC, &mut delta).map(|()| delta);
    assert_eq!(restore(short.clone()), Ok(ordinary));
    for end in 1..short.body.len() {
        let mut forged = short.clone();
        forged.body[end] ^= 0x41;
        _ = restore(forged.clone());
        forged.body.truncate(end);
        assert!(restore(forged).is_err());
    }
}

#[test]
fn a_delta_with_moves_has_no_runs() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    doc.transact(0, |tx| tx.put("title", "Week"));
    let since = doc.version().clone();
    doc.transact(0, |tx| tx.list("numbers").push_all(0..200));
    assert!(AnyDoc::with_runs(Kind::DOC, &doc.delta_since(&since)).is_some());
    doc.transact(0, |tx| tx.enable_moves());
    assert!(AnyDoc::with_runs(Kind::DOC, &doc.delta_since(&since)).is_none());
}
