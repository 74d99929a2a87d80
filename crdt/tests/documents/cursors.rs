//! Cursors return with the text and the list elements that an undo restores.

use crdt::doc::{Cursor, Expand, Tx};
use crdt::text::Side;
use crdt::{Doc, ReplicaId, Replicated};

use crate::formatting::User;

/// A cursor on each side at each of the positions up to `len`.
fn all_cursors(doc: &Doc, pointer: &str, len: usize) -> Vec<Cursor> {
    let both = |pos| [Side::Before, Side::After].map(|side| doc.cursor(pointer, pos, side).unwrap());
    (0..=len).flat_map(both).collect()
}

fn positions(doc: &Doc, cursors: &[Cursor]) -> Vec<Option<(String, usize)>> {
    cursors.iter().map(|cursor| doc.position(cursor)).collect()
}

/// A range of cursors collapsed after a deletion and its undo.
#[test]
fn cursors_return_with_restored_text_on_every_replica() {
    let deletions: [fn(&mut User); 5] = [
        |user| user.edit(2, |text| text.delete(2..8)),
        |user| user.edit(2, |text| (2..8).rev().for_each(|pos| text.delete(pos..pos + 1))),
        |user| user.edit(2, |text| text.replace(2..8, "new")),
        |user| user.edit(2, |text| text.clear()),
        |user| user.transact(2, |tx| tx.remove("note")),
    ];
    for delete in deletions {
        let mut me = User::new("0123é6789");
        me.edit(1, |text| {
            text.insert(5, "👋");
            text.mark(3..7, "bold", true, Expand::After);
        });
        let mut you = me.colleague();
        let cursors = all_cursors(&you.doc, "note", 10);
        let before = positions(&me.doc, &cursors);
        delete(&mut me);
        for _ in 0..3 {
            me.sync(&mut you);
            assert_ne!(positions(&you.doc, &cursors), before);
            me.undo();
            me.sync(&mut you);
            let loaded = Doc::load(&me.doc.save(), ReplicaId::from_u128(3)).unwrap();
            for doc in [&me.doc, &you.doc, &loaded] {
                assert_eq!(positions(doc, &cursors), before);
            }
            me.redo();
        }
    }
}

#[test]
fn a_cursor_follows_a_long_text_that_two_people_restore_in_turn() {
    let mut me = User::new(&"0123456789".repeat(500));
    let mut you = me.colleague();
    let cursor = me.doc.text("note").unwrap().cursor(4_321, Side::After);
    me.edit(1, |text| text.delete(10..4_990));
    me.undo();
    me.sync(&mut you);
    you.edit(2, |text| text.delete(4_000..4_500));
    you.undo();
    you.edit(3, |text| text.insert(20, "more"));
    me.sync(&mut you);
    assert_eq!([me, you].map(|user| user.doc.text("note").unwrap().position(&cursor)), [Some(4_325); 2]);
}

#[test]
fn a_cursor_follows_text_that_is_older_than_the_kept_history() {
    let mut me = User::new("0123456789");
    me.doc.collect_garbage(&me.doc.version().clone());
    let mut you = me.colleague();
    let cursors = all_cursors(&me.doc, "note", 10);
    let before = positions(&me.doc, &cursors);
    me.edit(1, |text| text.delete(2..8));
    me.undo();
    me.sync(&mut you);
    assert_eq!(positions(&you.doc, &cursors), before);
}

#[test]
fn equal_text_is_not_mistaken_for_restored_text() {
    let mut me = User::new("helo");
    let cursor = me.doc.cursor("note", 3, Side::After).unwrap();
    me.edit(1, |text| text.insert(3, "l"));
    me.edit(2, |text| text.delete(2..3));
    me.edit(3, |text| text.insert(4, "!"));
    assert_eq!(me.doc.position(&cursor).unwrap().1, 2);
}

#[test]
fn cursors_return_with_a_restored_list_element_on_every_replica() {
    let mut me = User::new("");
    me.transact(1, |tx| (0..3).for_each(|n| tx.list("list").push(n)));
    let mut you = me.colleague();
    let cursors = all_cursors(&me.doc, "/list", 3);
    let before = positions(&me.doc, &cursors);
    me.transact(2, |tx| _ = tx.list("list").remove(1));
    me.undo();
    me.sync(&mut you);
    assert_eq!([positions(&me.doc, &cursors), positions(&you.doc, &cursors)], [before.clone(), before]);
}

#[test]
fn cursors_inside_a_restored_element_or_key_return_where_it_was_restored() {
    let removals: [fn(&mut Tx<'_>); 3] =
        [|tx| _ = tx.list("list").remove(0), |tx| _ = tx.list("list").delete(0), |tx| tx.delete("list")];
    for remove in removals {
        let mut me = User::new("");
        me.transact(1, |tx| tx.list("list").push_text().insert(0, "0123456789"));
        let mut you = me.colleague();
        let cursors = all_cursors(&me.doc, "/list/0", 10);
        let before = positions(&me.doc, &cursors);
        me.transact(2, |tx| tx.list("list").text(0).unwrap().delete(2..8));
        me.transact(3, remove);
        me.undo();
        me.undo();
        assert_eq!(positions(&me.doc, &cursors), before);
        me.sync(&mut you);
        assert_eq!(positions(&you.doc, &cursors), vec![None; cursors.len()]);
    }
}

#[test]
fn a_deleted_key_returns_with_its_marks_and_cursors() {
    let mut me = User::new("0123456789");
    me.edit(1, |text| text.mark(2..5, "bold", true, Expand::After));
    let mut you = me.colleague();
    let cursors = all_cursors(&me.doc, "note", 10);
    let before = positions(&me.doc, &cursors);
    me.edit(2, |text| text.delete(4..8));
    me.transact(3, |tx| tx.delete("note"));
    me.undo();
    me.undo();
    assert_eq!(me.sync(&mut you), "01<bold:234>56789");
    assert_eq!(positions(&me.doc, &cursors), before);
    // The other replica cannot tell which characters these were, and must not guess.
    assert_eq!(you.doc.position(&cursors[6]), None);
}
