//! Using the present of a compact file costs about the same whatever the length of its past.

use crdt::doc::Tx;
use crdt::{Doc, Replicated};

use crate::cost::{Cost, cost, measure};
use crate::support::{Watcher, doc, id};

const STEPS: [&str; 3] = ["opening", "editing", "applying the next delta"];
/// The same at every age, because a version has an entry for each writer.
const WRITERS: usize = 10;

/// The cost of each of the [`STEPS`] after `age` edits.
fn costs(age: usize, edit: fn(&mut Tx<'_>)) -> [Cost; 3] {
    let mut original = doc(0);
    for writer in 0..WRITERS {
        original.set_author(id(writer));
        for _ in 0..age / WRITERS {
            original.transact(0, edit);
        }
    }
    let file = original.save_quickly();
    let open = |author| {
        let mut loaded = Doc::load(&file, id(author)).unwrap();
        let watcher = Watcher::new(&mut loaded);
        (loaded, watcher)
    };

    let ((mut writer, mut watcher), mut opening) = measure(|| open(WRITERS));
    // The document keeps a copy of the closed past.
    opening.bytes = opening.bytes.saturating_sub(file.len() as u64);
    let (delta, editing) = measure(|| {
        writer.transact(1, edit);
        writer.delta_since(original.version())
    });
    watcher.check(&writer);

    let (mut reader, mut watcher) = open(WRITERS + 1);
    let applying = cost(|| _ = reader.apply(&delta).unwrap());
    watcher.check(&reader);
    assert_eq!(reader.value(), writer.value());
    [opening, editing, applying]
}

/// At ten times the age, each step may cost `max` times as much.
fn assert_ageless(max: u64, edit: fn(&mut Tx<'_>)) {
    let [young, old] = [400, 4_000].map(|age| costs(age, edit));
    for ((step, young), old) in STEPS.into_iter().zip(young).zip(old) {
        assert!(old.allocations <= max * young.allocations, "{step}: {young:?}, and later {old:?}");
        assert!(old.bytes <= max * young.bytes, "{step}: {young:?}, and later {old:?}");
    }
}

#[test]
fn an_old_list_costs_little_more_than_a_young_one() {
    // Each deleted element keeps a flag in a block, and loading reads the directory of those blocks. An overwrite
    // decodes a block of removals, which is not full yet at the younger age.
    assert_ageless(4, |tx| {
        let mut tasks = tx.list("tasks");
        tasks.push_map().put("done", false);
        if tasks.len() > 50 {
            tasks.map(10).unwrap().put("done", true);
            tasks.delete(0);
        }
    });
}

#[test]
fn an_old_text_costs_as_much_as_a_young_one() {
    assert_ageless(2, |tx| {
        let mut note = tx.text("note");
        let len = note.len();
        note.insert(len.saturating_sub(3), "wörd ");
        if len > 500 {
            note.delete(0..5);
        }
    });
}
