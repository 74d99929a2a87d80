//! Cursors surround replaced text, and return with the text and the list elements that an undo restores.

use std::ops::Range;

use crdt::doc::{Cursor, Expand, Tx, UndoManager, UndoOptions, Value};
use crdt::text::Side;
use crdt::tree::Position;
use crdt::{Doc, ReplicaId, Replicated};
use serde_json::json;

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

/// The new word was taken for a copy as soon as the "w" that it followed was deleted too.
#[test]
fn a_word_typed_after_its_first_letter_is_not_mistaken_for_restored_text() {
    let mut me = User::new("word!");
    let cursor = me.doc.cursor("note", 1, Side::After).unwrap();
    let last = me.doc.cursor("note", 3, Side::Before).unwrap();
    me.edit(1, |text| text.delete(1..4));
    me.edit(2, |text| text.insert(1, "word"));
    me.edit(3, |text| text.delete(0..1));
    me.edit(4, |text| text.insert(5, "?"));
    assert_eq!(range_of(&me.doc, &[cursor, last]), 0..4);
}

/// The cursors followed the retyped word until an undo restored the old one in two parts, which hid it from them.
#[test]
fn cursors_in_a_retyped_word_return_to_their_places_after_undo_and_redo() {
    let mut me = User::new("word");
    me.edit(1, |text| text.mark(0..1, "link", true, Expand::None));
    let mut you = me.colleague();
    let cursors = all_cursors(&me.doc, "note", 4);
    me.edit(2, |text| text.clear());
    me.edit(3, |text| text.insert(0, "word"));
    let before = positions(&me.doc, &cursors);
    for _ in 0..3 {
        me.undo();
        me.undo();
        me.redo();
        me.redo();
        me.sync(&mut you);
        assert_eq!([&me, &you].map(|user| positions(&user.doc, &cursors)), [before.clone(), before.clone()]);
    }
}

/// The cursor went to the tombstones of the retyped word, which lie before the restored "o".
#[test]
fn a_cursor_leaves_a_retyped_word_that_is_undone() {
    let mut me = User::new("word");
    me.edit(1, |text| text.mark(0..1, "link", true, Expand::None));
    let mut you = me.colleague();
    let cursor = me.doc.cursor("note", 3, Side::Before).unwrap();
    me.edit(2, |text| text.delete(2..4));
    me.edit(3, |text| text.clear());
    me.edit(4, |text| text.insert(0, "word"));
    me.undo();
    me.undo();
    assert_eq!(me.sync(&mut you), "<link:w>o");
    assert_eq!([me, you].map(|user| user.doc.position(&cursor).unwrap().1), [2, 2]);
}

/// The "b" and the "c" have consecutive ids, so "bc" behind the tombstone of the "b" was taken for a copy of both.
#[test]
fn characters_that_were_typed_apart_are_not_mistaken_for_one_restored_text() {
    let mut me = User::new("a-b");
    me.edit(1, |text| text.insert(1, "c"));
    me.edit(2, |text| text.mark(3..4, "link", true, Expand::None));
    let cursor = me.doc.cursor("note", 1, Side::Before).unwrap();
    me.edit(3, |text| text.delete(1..2));
    me.edit(4, |text| text.delete(2..3));
    me.edit(5, |text| text.insert(2, "bc"));
    assert_eq!(me.doc.position(&cursor).unwrap().1, 1);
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
fn a_cursor_keeps_its_place_when_the_removal_of_a_restored_element_is_redone() {
    let removals: [fn(&mut Tx<'_>); 4] = [
        |tx| _ = tx.list("list").remove(0),
        |tx| tx.remove("list"),
        |tx| tx.delete("list"),
        |tx| _ = tx.create_list("list"),
    ];
    for (first, second) in (0..4).flat_map(|first| (0..4).map(move |second| (first, second))) {
        let mut you = Doc::new(ReplicaId::from_u128(2));
        you.transact(0, |tx| tx.list("list").push(1));
        let mut me = you.fork(ReplicaId::from_u128(1));
        let mut undo = UndoManager::new(&mut me, UndoOptions::default());
        let cursors = all_cursors(&me, "/list", 1);
        me.transact(1_000, removals[first]);
        undo.undo(&mut me, 1_000);
        me.transact(2_000, removals[second]);
        me.transact(3_000, |tx| tx.list("list").insert(0, 2));
        let before = positions(&me, &cursors);
        assert!(undo.undo(&mut me, 4_000) && undo.undo(&mut me, 4_000));
        assert!(undo.redo(&mut me, 4_000) && undo.redo(&mut me, 4_000));
        assert_eq!(positions(&me, &cursors), before, "removals {first} and {second}");
    }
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
        assert_eq!(positions(&you.doc, &cursors), before);
    }
}

#[test]
fn a_cursor_in_an_empty_text_element_returns_with_its_tree() {
    let removals: [fn(&mut Tx<'_>); 2] = [|tx| tx.remove("tree"), |tx| tx.delete("tree")];
    for remove in removals {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        doc.transact(0, |tx| {
            let mut tree = tx.tree("tree");
            let node = tree.create(None, Position::At(0));
            tree.data(node).unwrap().list("list").push_text();
        });
        let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
        let pointer = "/tree/0/data/list/0";
        let cursor = doc.cursor(pointer, 0, Side::Before).unwrap();
        doc.transact(1_000, remove);
        assert_eq!(doc.position(&cursor), None);
        assert!(undo.undo(&mut doc, 2_000));
        assert_eq!(doc.position(&cursor), Some((pointer.to_owned(), 0)));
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
    assert_eq!(positions(&you.doc, &cursors), before);
}

/// The cursors of a comment on a range.
fn comment(doc: &Doc, pointer: &str, range: Range<usize>) -> [Cursor; 2] {
    [(range.start, Side::Before), (range.end, Side::After)]
        .map(|(pos, side)| doc.cursor(pointer, pos, side).unwrap())
}

fn range_of(doc: &Doc, [start, end]: &[Cursor; 2]) -> Range<usize> {
    doc.position(start).unwrap().1..doc.position(end).unwrap().1
}

/// The range collapsed in plain text. In bold text it collapsed only after an undo and a redo.
#[test]
fn a_range_surrounds_its_replacement_whatever_the_formatting() {
    let words =
        [("quick", "slow"), ("quick", "quicker"), ("quick", "quick"), ("ab", "a"), ("a", "the"), ("👋", "é")];
    let formats = [None, Some(Expand::None), Some(Expand::Before), Some(Expand::After), Some(Expand::Both)];
    for ((old, new), format) in words.into_iter().flat_map(|words| formats.map(|format| (words, format))) {
        let [before, after] = [old, new].map(|word| 4..4 + word.chars().count());
        let mut me = User::new(&format!("The {old} fox"));
        if let Some(expand) = format {
            me.edit(1, |text| text.mark(before.clone(), "bold", true, expand));
        }
        let mut you = me.colleague();
        let cursors = comment(&me.doc, "note", before.clone());
        me.edit(2, |text| text.replace(before.clone(), new));
        you.edit(3, |text| text.mark(0..99, "italic", true, Expand::After));
        let mut check = |me: &mut User, expected: &Range<usize>| {
            me.sync(&mut you);
            let loaded = Doc::load(&me.doc.save(), ReplicaId::from_u128(3)).unwrap();
            for doc in [&me.doc, &you.doc, &loaded] {
                assert_eq!(range_of(doc, &cursors), *expected, "{old} to {new}, {format:?}");
            }
        };
        for _ in 0..3 {
            check(&mut me, &after);
            me.undo();
            check(&mut me, &before);
            me.redo();
        }
    }
}

#[test]
fn a_range_follows_replacements_of_its_ends_and_of_its_replacement() {
    let mut me = User::new("The quick fox");
    let cursors = comment(&me.doc, "note", 4..9);
    let edits =
        [(4..5, "Q", 4..9), (8..9, "K", 4..9), (8..9, "!?", 4..10), (4..10, "x", 4..5), (4..5, "yz", 4..6)];
    for (range, new, expected) in edits {
        me.edit(1, |text| text.replace(range, new));
        assert_eq!(range_of(&me.doc, &cursors), expected, "{new}");
    }
}

#[test]
fn a_replaced_character_is_followed_through_many_undos() {
    let mut me = User::new("a b c");
    let mut you = me.colleague();
    let cursors = comment(&me.doc, "note", 2..3);
    me.edit(1, |text| text.replace(2..3, "new"));
    for _ in 0..40 {
        me.undo();
        me.redo();
    }
    me.sync(&mut you);
    assert_eq!([&me, &you].map(|user| range_of(&user.doc, &cursors)), [2..5, 2..5]);
}

#[test]
fn a_range_surrounds_what_a_quill_delta_puts_in_its_place() {
    let (insert, delete) = (json!({"insert": "slow", "attributes": {"i": true}}), json!({"delete": 5}));
    for steps in [json!([{"retain": 4}, insert, delete]), json!([{"retain": 4}, delete, insert])] {
        let delta: Value = crate::rich_text::parse(&steps);
        let mut me = User::new("The quick fox");
        me.edit(1, |text| text.mark(4..9, "bold", true, Expand::After));
        let cursors = comment(&me.doc, "note", 4..9);
        me.edit(2, |text| text.apply_delta(&delta, |_| Expand::After).unwrap());
        assert_eq!(crate::rich_text::shown(&me.doc), "The <i:slow> fox");
        assert_eq!(range_of(&me.doc, &cursors), 4..8);
    }
}

#[test]
fn a_range_around_a_replacement_returns_with_its_list_element() {
    let mut me = User::new("");
    me.transact(1, |tx| tx.list("list").push_text().insert(0, "The quick fox"));
    let cursors = comment(&me.doc, "/list/0", 4..9);
    me.transact(2, |tx| tx.list("list").text(0).unwrap().replace(4..9, "slow"));
    me.transact(3, |tx| _ = tx.list("list").delete(0));
    me.undo();
    assert_eq!(range_of(&me.doc, &cursors), 4..8);
    me.undo();
    assert_eq!(range_of(&me.doc, &cursors), 4..9);
    me.redo();
    assert_eq!(range_of(&me.doc, &cursors), 4..8);
    me.undo();
    me.transact(4, |tx| tx.list("list").text(0).unwrap().replace(4..9, "red"));
    assert_eq!(range_of(&me.doc, &cursors), 4..7);
}

/// The undo gave "quickXX".
#[test]
fn restored_text_returns_around_what_a_colleague_inserted() {
    let mut me = User::new("The quick fox");
    me.edit(1, |text| text.mark(4..9, "bold", true, Expand::After));
    let mut you = me.colleague();
    me.edit(2, |text| text.delete(4..9));
    you.edit(3, |text| {
        text.insert(8, "Y");
        text.insert_with(6, "XX", [("i", true)], |_| Expand::After);
    });
    let cursors = all_cursors(&you.doc, "note", 16);
    let (whole, before) = (crate::rich_text::shown(&you.doc), positions(&you.doc, &cursors));
    assert_eq!(whole, "The <bold:qu><i:XX><bold:icYk> fox");
    let rest = me.sync(&mut you);
    let after = positions(&me.doc, &cursors);
    for _ in 0..3 {
        me.undo();
        assert_eq!(me.sync(&mut you), whole);
        assert_eq!([&me, &you].map(|user| positions(&user.doc, &cursors)), [before.clone(), before.clone()]);
        me.redo();
        assert_eq!(me.sync(&mut you), rest);
        assert_eq!([&me, &you].map(|user| positions(&user.doc, &cursors)), [after.clone(), after.clone()]);
    }
}

#[test]
fn a_colleagues_deleted_insertion_returns_inside_restored_text() {
    let mut me = User::new("quick");
    let mut you = me.colleague();
    me.edit(1, |text| text.clear());
    you.edit(2, |text| text.insert(2, "XX"));
    you.edit(3, |text| text.delete(2..4));
    me.sync(&mut you);
    me.undo();
    you.undo();
    assert_eq!(me.sync(&mut you), "quXXick");
}

#[test]
fn restored_elements_return_around_what_a_colleague_inserted() {
    let removals: [fn(&mut Tx<'_>); 3] = [
        |tx| (0..4).for_each(|_| _ = tx.list("list").remove(0)),
        |tx| (0..4).rev().for_each(|at| _ = tx.list("list").delete(at)),
        |tx| tx.remove("list"),
    ];
    for remove in removals {
        let mut me = User::new("");
        me.transact(1, |tx| (0..4).for_each(|n| tx.list("list").push(n)));
        let mut you = me.colleague();
        me.transact(2, remove);
        you.transact(3, |tx| tx.list("list").insert(2, 9));
        let cursors = all_cursors(&you.doc, "/list", 5);
        let before = positions(&you.doc, &cursors);
        me.sync(&mut you);
        me.undo();
        me.sync(&mut you);
        for doc in [&me.doc, &you.doc] {
            assert_eq!(doc.get("/list").unwrap().to_string(), "[0,1,9,2,3]");
            assert_eq!(positions(doc, &cursors), before);
        }
    }
}

/// Each row of the manual's table of positions past the end.
#[test]
fn positions_past_the_end_are_clamped_in_edits_and_refused_for_cursors() {
    let mut me = User::new("a👋");
    me.edit(1, |text| {
        text.insert_utf16(99, "b");
        text.delete_utf16(50..99);
        text.replace_utf16(50..99, "cd");
        text.delete_utf16(5..99);
        text.mark_utf16(4..99, "bold", true, Expand::After);
        assert_eq!(text.slice_utf16(3..99), "bc");
        assert_eq!(text.utf16_to_char(99), 4);
    });
    assert_eq!(crate::rich_text::shown(&me.doc), "a👋b<bold:c>");
    assert!(me.doc.cursor_utf16("note", 5, Side::After).is_some());
    assert_eq!(me.doc.cursor_utf16("note", 6, Side::After), None);
    assert_eq!(me.doc.cursor("note", 5, Side::After), None);
}

#[test]
fn a_character_stays_if_its_replacement_starts_with_it() {
    let mut me = User::new("a fox");
    me.edit(1, |text| text.mark(0..1, "link", true, Expand::None));
    let cursors = comment(&me.doc, "note", 0..1);
    me.edit(2, |text| text.replace(0..1, "an"));
    assert_eq!(crate::rich_text::shown(&me.doc), "<link:an> fox");
    assert_eq!(range_of(&me.doc, &cursors), 0..1);
}

// A text in a list that had never had content had no cursor, so a new paragraph showed no caret.
#[test]
fn a_new_empty_text_has_a_cursor_on_every_replica() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    doc.transact(0, |tx| {
        tx.list("blocks").push_text();
        tx.list("blocks").push_map();
        tx.list("blocks").push("");
        tx.create_text("title");
    });
    let other = Doc::load(&doc.save(), ReplicaId::from_u128(2)).unwrap();

    for pointer in ["/blocks/0", "/title"] {
        for cursor in all_cursors(&doc, pointer, 0) {
            assert_eq!(doc.position(&cursor), Some((pointer.into(), 0)));
            assert_eq!(other.position(&cursor), Some((pointer.into(), 0)));
        }
        assert_eq!(doc.cursor(pointer, 1, Side::After), None);
    }
    for pointer in ["/blocks/1", "/blocks/2", "/blocks/3", "/missing"] {
        assert_eq!(doc.cursor(pointer, 0, Side::After), None, "{pointer}");
    }

    let end = doc.cursor("/blocks/0", 0, Side::Before).unwrap();
    doc.transact(1, |tx| tx.list("blocks").text(0).unwrap().insert(0, "Hi"));
    assert_eq!(doc.position(&end), Some(("/blocks/0".into(), 2)));
    let anchored = doc.cursor("/blocks/0", 1, Side::After).unwrap();
    assert_eq!(other.position(&anchored), None);
}
