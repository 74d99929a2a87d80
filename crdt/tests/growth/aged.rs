//! Using the present of a compact file costs about the same whatever the length of its past.

use crdt::doc::{Tx, UndoManager, UndoOptions};
use crdt::{Doc, Replicated};

use crate::cost::{Cost, cost, measure};
use crate::support::{Watcher, doc, id};

const STEPS: [&str; 3] = ["opening", "editing", "applying the next delta"];
/// The same at every age, because a version has an entry for each writer.
const WRITERS: usize = 10;

fn aged(age: usize, edit: fn(&mut Tx<'_>)) -> Doc {
    let mut aged = initialized(0);
    for writer in 0..WRITERS {
        aged.set_author(id(writer));
        for _ in 0..age / WRITERS {
            aged.transact(0, edit);
        }
    }
    aged
}

fn initialized(author: usize) -> Doc {
    let mut doc = doc(author);
    doc.initialize(&serde_json::json!({"title": "Trip"})).unwrap();
    doc
}

/// The cost of each of the [`STEPS`] after `age` edits.
fn costs(age: usize, save: fn(&Doc) -> Vec<u8>, edit: fn(&mut Tx<'_>)) -> [Cost; 3] {
    let original = aged(age, edit);
    let file = save(&original);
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

fn work_off_task(tx: &mut Tx<'_>) {
    let mut tasks = tx.list("tasks");
    tasks.push_map().put("done", false);
    if tasks.len() > 50 {
        tasks.map(10).unwrap().put("done", true);
        tasks.delete(0);
    }
}

fn rewrite_note(tx: &mut Tx<'_>) {
    let mut note = tx.text("note");
    let len = note.len();
    note.insert(len.saturating_sub(3), "wörd ");
    if len > 500 {
        note.delete(0..5);
    }
}

/// A list is not ageless: each deleted element keeps a flag in a block, and the directory of those blocks is read.
#[test]
fn an_old_list_costs_less_than_its_past() {
    let total = |save| costs(4_000, save, work_off_task).iter().map(|cost| cost.bytes).sum::<u64>();
    let closed = total(Doc::save_quickly);
    let open = total(Doc::save_without_blocks);
    assert!(2 * closed < open, "{closed} bytes with a closed past, {open} with an open one");
}

#[test]
fn an_old_text_costs_as_much_as_a_young_one() {
    let [young, old] = [400, 4_000].map(|age| costs(age, Doc::save_quickly, rewrite_note));
    for ((step, young), old) in STEPS.into_iter().zip(young).zip(old) {
        assert!(old.allocations <= 2 * young.allocations, "{step}: {young:?}, and later {old:?}");
        assert!(old.bytes <= 2 * young.bytes, "{step}: {young:?}, and later {old:?}");
    }
}

#[test]
fn initial_content_does_not_open_the_past_of_a_download() {
    let original = aged(4_000, rewrite_note);
    let download = original.compact_delta(true);
    let [empty, prepared] = [doc(WRITERS), initialized(WRITERS)].map(|mut device| {
        let mut watcher = Watcher::new(&mut device);
        let applying = cost(|| _ = device.apply_stored(&download).unwrap());
        watcher.check(&device);
        assert_eq!(device.value(), original.value());
        applying.bytes
    });
    assert!(prepared < 2 * empty, "{prepared} bytes with initial content, {empty} without");
}

/// Undo asked the whole text whether a character had been deleted twice.
#[test]
fn undoing_a_new_edit_leaves_the_past_closed() {
    let [young, old] = [400, 4_000].map(|age| {
        let mut loaded = Doc::load(&aged(age, rewrite_note).save_quickly(), id(WRITERS)).unwrap();
        let before = loaded.value();
        let mut undo = UndoManager::new(&mut loaded, UndoOptions::default());
        loaded.transact(1, |tx| tx.text("note").replace(100..103, "new"));
        let undoing = cost(|| _ = undo.undo(&mut loaded, 2));
        assert_eq!(loaded.value(), before);
        undoing.bytes
    });
    assert!(old <= 2 * young, "{young} bytes, and later {old}");
}

/// A subscriber made the document search its graph once for each writer, to see who knew of the initial content.
#[test]
fn a_watched_download_is_linear_in_its_writers() {
    let [few, many] = [40, 400].map(|writers| {
        let mut original = initialized(0);
        for writer in 0..writers {
            original.set_author(id(writer));
            original.transact(0, rewrite_note);
        }
        let download = original.compact_delta(true);
        let mut device = initialized(writers);
        let mut watcher = Watcher::new(&mut device);
        let applying = cost(|| _ = device.apply_stored(&download).unwrap());
        watcher.check(&device);
        applying.bytes
    });
    assert!(many <= 20 * few, "{few} bytes for 40 writers, {many} for 400");
}
