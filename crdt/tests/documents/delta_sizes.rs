//! A long delta gives way to the snapshot of its document, and has the same effect.

use std::sync::mpsc::channel;

use crdt::doc::{Tx, UndoManager, UndoOptions};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};

type Write = fn(&mut Tx<'_>, &str);

fn card(tx: &mut Tx<'_>, key: &str) {
    tx.map("cards").text(key).insert(0, "Notes");
}

fn pasted_card(tx: &mut Tx<'_>, key: &str) {
    tx.map("cards").text(key).insert(0, &"Notes".repeat(50));
}

fn shape(tx: &mut Tx<'_>, key: &str) {
    tx.map("shapes").map(key).put("description", "a rectangle with rounded corners");
}

/// A device with the first version of a board, and that board after 300 writers.
fn aged(write: Write) -> (Doc, Doc) {
    let mut board = Doc::new(ReplicaId::from_u128(1));
    board.transact(0, |tx| tx.put("title", "Board"));
    let device = board.fork(ReplicaId::from_u128(2));
    for n in 10..310 {
        let mut writer = device.fork(ReplicaId::from_u128(n));
        writer.transact(1, |tx| write(tx, &n.to_string()));
        board.merge(&writer).unwrap();
    }
    (device, board)
}

#[test]
fn an_early_or_new_device_gets_no_more_than_the_snapshot() {
    for write in [card as Write, pasted_card, shape] {
        let (mut device, board) = aged(write);
        let most = board.snapshot().encoded_len();
        assert!(board.delta_since(&VersionVector::new()).encoded_len() <= most);
        let delta = board.delta_since(device.version());
        assert!(delta.encoded_len() <= most);
        device.apply(&delta).unwrap();
        assert_eq!(device.value(), board.value());
    }
}

#[test]
fn the_snapshot_gives_the_same_patches_and_keeps_undo() {
    let (early, board) = aged(card);
    let [by_snapshot, by_events] = [true, false].map(|is_snapshot| {
        let mut device = early.fork(ReplicaId::from_u128(3));
        let mut undo = UndoManager::new(&mut device, UndoOptions::default());
        device.transact(2, |tx| tx.put("title", "Draft"));
        let (sender, changes) = channel();
        let _subscription = device.subscribe(move |change| sender.send(format!("{change:?}")).unwrap());
        let delta = board.delta_since(device.version());
        let applied = if is_snapshot { device.apply(&delta) } else { device.merge(&board) };
        undo.undo(&mut device, 3);
        assert_eq!(device.value(), board.value());
        (applied.unwrap().novel, Vec::from_iter(changes.try_iter()))
    });
    assert_eq!(by_snapshot, by_events);
}

#[test]
fn a_long_edit_of_one_writer_has_only_its_own_events() {
    let (_, mut board) = aged(card);
    let before = board.version().clone();
    board.transact(2, |tx| tx.text("log").insert(0, &"a".repeat(40_000)));
    assert_eq!(board.delta_since(&before).spans.len(), 1);
}
