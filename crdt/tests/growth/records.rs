//! Deleting many records takes linear work. The shortcuts for new records and list elements have the effects of ordinary edits.

use std::sync::mpsc::channel;

use crdt::doc::{MapMut, Tx, UndoManager, UndoOptions};
use crdt::{Doc, ReplicaId, Replicated};

use crate::cost::{assert_linear, cost};

type Write = fn(&mut MapMut<'_>, &str);

fn write_ordinarily(map: &mut MapMut<'_>, key: &str) {
    map.begin_replacement(key);
    let mut record = map.create_map(key);
    record.put("title", key);
    record.text("body").insert(0, "hello");
    record.counter("votes").add(2);
    record.set("labels").insert("a");
    record.set("labels").insert("b");
}

fn write_quickly(map: &mut MapMut<'_>, key: &str) {
    let mut record = map.replace_with_map(key);
    record.put_unused("title", key.into());
    record.unused_text("body").insert(0, "hello");
    record.count_unused("votes", [0, 2].into_iter());
    record.insert_unused("labels", &["a".into(), "b".into()]);
}

fn new_doc() -> Doc {
    Doc::new(ReplicaId::from_u128(1))
}

#[test]
fn a_quickly_written_record_has_the_same_events_patches_and_undo() {
    let [ordinary, quick] = [write_ordinarily as Write, write_quickly].map(|write| {
        let mut doc = new_doc();
        doc.transact(1, |tx| {
            let mut map = tx.map("all");
            map.put("plain", 1);
            map.text("text").insert(0, "old");
            map.map("nested").text("text").insert(0, "old");
            map.list("deleted").push(1);
            map.delete("deleted");
            map.put("removed", 1);
            map.remove("removed");
        });
        let (mut undo, (sender, changes)) = (UndoManager::new(&mut doc, UndoOptions::default()), channel());
        let _subscription = doc.subscribe(move |change| sender.send(change.patches.clone()).unwrap());
        let keys = ["new", "plain", "text", "nested", "deleted", "removed", "new", "other"];
        for (key, time) in keys.into_iter().zip(1..) {
            doc.transact(time * 10_000, |tx| write(&mut tx.map("all"), key));
        }
        assert_eq!(doc.get("/all/plain/votes"), Some(2.into()));
        let written = doc.save();
        keys.iter().for_each(|_| assert!(undo.undo(&mut doc, 100_000)));
        assert_eq!(doc.get("/all/new"), None);
        (written, doc.save(), changes.try_iter().collect::<Vec<_>>())
    });
    assert_eq!(ordinary, quick);
}

#[test]
fn a_record_of_five_containers_takes_few_allocations() {
    let keys: Vec<String> = (0..300).map(|n| n.to_string()).collect();
    for write in [write_ordinarily as Write, write_quickly] {
        let mut doc = new_doc();
        let write_all = |tx: &mut Tx<'_>| {
            for key in &keys {
                write(&mut tx.map("all"), key);
            }
        };
        let allocations = cost(|| doc.transact(1, write_all)).allocations;
        assert!(allocations < 24 * 300, "{allocations} allocations");
    }
}

#[test]
fn elements_appended_to_a_loaded_list_are_sent_and_saved() {
    let mut writer = new_doc();
    writer.transact(1, |tx| tx.list("numbers").push_all(0..100));
    let file = writer.save();
    let [mut writer, mut reader] = [2, 3].map(|n| Doc::load(&file, ReplicaId::from_u128(n)).unwrap());
    for n in 100..300 {
        writer.transact(n, |tx| {
            let mut list = tx.list("numbers");
            if n % 7 == 0 {
                list.push_all([n as i64; 5])
            } else {
                list.push(n as i64)
            }
            if n % 11 == 0 {
                list.put(list.len() - 2, "changed");
                list.remove(list.len() - 4);
            }
        });
        reader.apply(&writer.delta_since(reader.version())).unwrap();
        assert_eq!(reader.value(), writer.value());
    }
    assert_eq!(reader.save(), writer.save());
}

#[test]
fn deleting_all_records_of_a_watched_map_and_undoing_that() {
    let merged: Write = |map, key| map.map(key).put("title", key);
    for write in [merged, write_ordinarily] {
        let setup = |n: usize| {
            let mut doc = new_doc();
            doc.transact(1, |tx| (0..n).for_each(|key| write(&mut tx.map("all"), &key.to_string())));
            let mut other = doc.fork(ReplicaId::from_u128(2));
            let subscriptions = [&mut doc, &mut other].map(|doc| doc.subscribe(|_| {}));
            (UndoManager::new(&mut doc, UndoOptions::default()), doc, other, subscriptions)
        };
        assert_linear("delete", 100, setup, |(undo, doc, other, _), n| {
            doc.transact(2, |tx| (0..n).for_each(|key| tx.map("all").delete(&key.to_string())));
            other.merge(doc).unwrap();
            assert_eq!(other.get("/all/0"), None);
            undo.undo(doc, 3);
            other.merge(doc).unwrap();
            assert_eq!(other.get("/all/0/title"), Some("0".into()));
        });
    }
}
