//! Bounds the memory that a document takes for each element of a list and each key of a map.

use crdt::doc::Tx;
use crdt::{Doc, ReplicaId};

use crate::cost::measure;

const ENTRIES: i64 = 3_000;

/// Makes one transaction for each entry. Asserts upper bounds on the bytes for each entry in the document that
/// was edited, and in a loaded copy after reading the value at `pointer` and looking for conflicts.
#[track_caller]
fn assert_compact(add: impl Fn(&mut Tx<'_>, i64), pointer: &str, max_edited: i64, max_loaded: i64) {
    let (doc, edited) = measure(|| {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        for n in 0..ENTRIES {
            doc.transact(1_790_000_000_000 + 1_000 * n as u64, |tx| add(tx, n));
        }
        doc
    });
    let (saved, value) = (doc.save(), doc.get(pointer));
    let (_copy, loaded) = measure(|| {
        let copy = Doc::load(&saved, ReplicaId::from_u128(2)).unwrap();
        assert!(value.is_some() && copy.get(pointer) == value && copy.conflicts().is_empty());
        copy
    });
    let [edited, loaded] = [edited, loaded].map(|cost| cost.retained / ENTRIES);
    println!("{pointer}: {edited} bytes for each entry after editing, {loaded} after loading");
    assert!(edited <= max_edited);
    assert!(loaded <= max_loaded);
}

// The blocks of test builds have only a few entries, so their own size is more than half of these bounds.

#[test]
fn a_list_of_numbers_is_compact() {
    assert_compact(|tx, n| tx.list("numbers").push(n), "/numbers", 100, 64);
}

#[test]
fn a_map_of_numbers_is_compact() {
    assert_compact(
        |tx, n| tx.map("index").put(&format!("key-{:08}", n * 7919 % ENTRIES), n),
        "/index",
        150,
        80,
    );
}

#[test]
fn a_list_of_records_is_compact() {
    let add = |tx: &mut Tx<'_>, n: i64| {
        let mut cards = tx.list("cards");
        let mut card = cards.push_map();
        card.put("title", format!("Card number {n}"));
        card.flag("done").enable();
        card.set("tags").insert("red");
        card.set("tags").insert("urgent");
    };
    assert_compact(add, "/cards", 900, 1_300);
}
