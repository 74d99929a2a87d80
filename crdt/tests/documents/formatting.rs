//! Which formatting text gets when it is typed, replaced or restored, and what undoing a mark leaves alone.

use std::ops::Range;

use crdt::doc::{Expand, TextMut, Tx, UndoManager, UndoOptions};
use crdt::tree::Position;
use crdt::{Doc, ReplicaId, Replicated};
use serde_json::json;

use crate::rich_text::{parse, shown, shown_at};

const EXPANDS: [Expand; 4] = [Expand::None, Expand::Before, Expand::After, Expand::Both];

/// A replica with an undo manager that starts from a text. Each edit is one step.
pub(crate) struct User {
    pub(crate) doc: Doc,
    manager: UndoManager,
}

impl User {
    pub(crate) fn new(text: &str) -> User {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        doc.transact(0, |tx| tx.text("note").insert(0, text));
        User::of(doc)
    }

    fn of(mut doc: Doc) -> User {
        User { manager: UndoManager::new(&mut doc, UndoOptions::default()), doc }
    }

    pub(crate) fn colleague(&self) -> User {
        User::of(self.doc.fork(ReplicaId::from_u128(2)))
    }

    pub(crate) fn transact(&mut self, now: u64, edit: impl FnOnce(&mut Tx<'_>)) {
        self.manager.stop_capturing(&mut self.doc);
        self.doc.transact(now, edit);
    }

    pub(crate) fn edit(&mut self, now: u64, edit: impl FnOnce(&mut TextMut<'_>)) {
        self.transact(now, |tx| edit(&mut tx.text("note")));
    }

    fn colour(&mut self, now: u64, range: Range<usize>, colour: &str) {
        self.edit(now, |text| text.mark(range, "c", colour, Expand::After));
    }

    /// Types one character at a time, and checks that each gets the attributes announced for it.
    fn types(&mut self, pos: usize, typed: &str) -> String {
        for (pos, character) in (pos..).zip(typed.chars()) {
            let announced = self.doc.attributes_for_insert("note", pos).unwrap().to_value();
            self.edit(50_000, |text| text.insert(pos, &character.to_string()));
            assert_eq!(self.doc.attributes("note", pos).unwrap().to_value(), announced);
        }
        shown(&self.doc)
    }

    pub(crate) fn undo(&mut self) -> String {
        assert!(self.manager.undo(&mut self.doc, 100_000));
        shown(&self.doc)
    }

    pub(crate) fn redo(&mut self) -> String {
        assert!(self.manager.redo(&mut self.doc, 100_000));
        shown(&self.doc)
    }

    pub(crate) fn sync(&mut self, other: &mut User) -> String {
        self.doc.apply(&other.doc.delta_since(self.doc.version())).unwrap();
        other.doc.apply(&self.doc.delta_since(other.doc.version())).unwrap();
        assert_eq!(shown(&self.doc), shown(&other.doc));
        shown(&self.doc)
    }
}

// ---- typing where text was deleted ----

/// Text typed into an emptied paragraph was bold if a link had been inside the bold text.
#[test]
fn typing_into_an_emptied_text_inherits_nothing() {
    let ranges = [(4..15, 8..12), (4..16, 8..12), (0..12, 8..16), (0..15, 0..4), (2..10, 6..14)];
    for (first, second) in ranges {
        for (a, b) in EXPANDS.into_iter().flat_map(|a| EXPANDS.map(|b| (a, b))) {
            let mut user = User::new("see the docs now");
            user.edit(1, |text| {
                text.mark(first.clone(), "a", true, a);
                text.mark(second.clone(), "b", true, b);
            });
            let before = shown(&user.doc);
            user.edit(2, |text| text.clear());
            assert_eq!(user.types(0, "new"), "new", "{first:?} {a:?}, {second:?} {b:?}");
            assert_eq!(user.types(0, ">"), ">new", "{first:?} {a:?}, {second:?} {b:?}");
            assert_eq!((0..5).map(|_| user.undo()).last(), Some(before));
        }
    }
}

#[test]
fn typing_after_a_deletion_continues_only_the_marks_that_grow() {
    // The end of the link lies inside the deleted bold text.
    let mut user = User::new("a link and more");
    user.edit(1, |text| {
        text.mark(2..6, "link", true, Expand::None);
        text.mark(4..15, "bold", true, Expand::After);
        text.delete(4..15);
    });
    assert_eq!(user.types(4, "xy"), "a <link:li>xy");

    // The end of the bold text lies inside the deleted link.
    let mut user = User::new("bold link end");
    user.edit(1, |text| {
        text.mark(0..6, "bold", true, Expand::After);
        text.mark(5..9, "link", true, Expand::None);
        text.delete(4..9);
    });
    assert_eq!(user.types(4, "er"), "<bold:bolder> end");
}

// ---- replacing ----

/// Replacing exactly a bold word dropped the bold.
#[test]
fn a_replaced_word_keeps_its_marks_and_their_growth() {
    let grown = ["+<k:typo>-", "<k:+typo>-", "+<k:typo->", "<k:+typo->"];
    for (expand, grown) in EXPANDS.into_iter().zip(grown) {
        for (left, word, right) in [("a ", "tpyo", " b"), ("", "tpyo", ""), ("a ", "x", " b")] {
            let mut user = User::new(&format!("{left}{word}{right}"));
            let range = left.len()..left.len() + word.len();
            user.edit(1, |text| text.mark(range.clone(), "k", true, expand));
            user.edit(2, |text| text.replace(range.clone(), "typo"));
            assert_eq!(shown(&user.doc), format!("{left}<k:typo>{right}"));
            assert_eq!(user.undo(), format!("{left}<k:{word}>{right}"));
            assert_eq!(user.redo(), format!("{left}<k:typo>{right}"));
            user.types(left.len() + 4, "-");
            assert_eq!(user.types(left.len(), "+"), format!("{left}{grown}{right}"));
        }
    }
}

#[test]
fn a_replacement_has_the_attributes_of_the_first_replaced_character() {
    let replaced = |range: Range<usize>| {
        let mut user = User::new("bold link end");
        user.edit(1, |text| {
            text.mark(0..4, "bold", true, Expand::After);
            text.mark(5..9, "link", true, Expand::None);
            text.replace(range, "X");
        });
        shown(&user.doc)
    };
    assert_eq!(replaced(0..7), "<bold:X><link:nk> end");
    assert_eq!(replaced(4..5), "<bold:bold>X<link:link> end");
    assert_eq!(replaced(7..9), "<bold:bold> <link:liX> end");
    // A link does not spread over what replaces the text after it.
    assert_eq!(replaced(7..99), "<bold:bold> <link:li>X");
    assert_eq!(replaced(4..4), "<bold:boldX> <link:link> end");
}

#[test]
fn a_quill_delta_gives_a_replacement_exactly_its_attributes() {
    for expand in EXPANDS {
        for (attributes, expected) in [(json!({"k": true}), "a <k:typo> b"), (json!({}), "a typo b")] {
            let (insert, delete) =
                (json!({"insert": "typo", "attributes": attributes}), json!({"delete": 4}));
            for delta in [json!([{"retain": 2}, insert, delete]), json!([{"retain": 2}, delete, insert])] {
                let mut user = User::new("a tpyo b");
                user.edit(1, |text| text.mark(2..6, "k", true, expand));
                user.edit(2, |text| text.apply_delta(&parse(&delta), |_| expand).unwrap());
                assert_eq!(shown(&user.doc), expected, "{expand:?} {delta}");
                assert_eq!([user.undo(), user.redo()], ["a <k:tpyo> b", expected]);
            }
        }
    }
}

// ---- undoing deletions ----

/// Undoing a deletion and the removal of its element spread bold over the whole text.
#[test]
fn a_text_is_restored_with_its_marks_in_every_container() {
    fn edit(tx: &mut Tx<'_>, container: &str, edit: impl FnOnce(&mut TextMut<'_>)) {
        match container {
            "map" => edit(&mut tx.map("map").text("body")),
            "list" => edit(&mut tx.list("list").text(0).unwrap()),
            _ => {
                let mut tree = tx.tree("tree");
                edit(&mut tree.data(tree.children(None)[0]).unwrap().text("body"));
            }
        }
    }
    let grown = ["+<k:Title>- and <i:body>", "<k:+Title>- and <i:body>"];
    let grown = grown.into_iter().chain(["+<k:Title-> and <i:body>", "<k:+Title-> and <i:body>"]);
    for (expand, grown) in EXPANDS.into_iter().zip(grown) {
        for (container, pointer) in [("map", "/map/body"), ("list", "/list/0"), ("tree", "/tree/0/data/body")]
        {
            let mut user = User::new("");
            user.transact(1, |tx| {
                tx.list("list").push_text();
                tx.tree("tree").create(None, Position::Last);
                edit(tx, container, |text| {
                    text.insert(0, "Title and body");
                    text.mark(0..5, "k", true, expand);
                    text.mark(10..14, "i", true, Expand::After);
                });
            });
            user.transact(2, |tx| edit(tx, container, |text| text.delete(5..14)));
            user.transact(3, |tx| tx.remove(container));
            for step in [User::undo, User::undo, User::redo, User::redo, User::undo, User::undo] {
                step(&mut user);
            }
            assert_eq!(shown_at(&user.doc, pointer), "<k:Title> and <i:body>", "{container} {expand:?}");
            user.transact(4, |tx| {
                edit(tx, container, |text| {
                    text.insert(5, "-");
                    text.insert(0, "+");
                });
            });
            assert_eq!(shown_at(&user.doc, pointer), grown, "{container} {expand:?}");
        }
    }
}

#[test]
fn restored_text_has_the_marks_that_others_gave_it_meanwhile() {
    let mut me = User::new("abcdef");
    me.colour(1_000, 0..6, "red");
    let mut you = me.colleague();
    me.edit(2_000, |text| text.delete(1..5));
    you.colour(3_000, 2..3, "blue");
    you.edit(3_000, |text| text.unmark(4..6, "c", Expand::After));
    me.sync(&mut you);
    assert_eq!(me.undo(), "<c=red:ab><c=blue:c><c=red:d>ef");
}

#[test]
fn restored_text_has_the_marks_of_untracked_edits() {
    let mut doc = User::new("abcdef").doc;
    let mut options = UndoOptions::default();
    options.tracked_origins = Some(vec!["user".into()]);
    let mut undo = UndoManager::new(&mut doc, options);
    doc.transact_with_origin("user", 1_000, |tx| tx.text("note").delete(2..4));
    doc.transact_with_origin("theme", 2_000, |tx| tx.text("note").mark(0..4, "bold", true, Expand::After));
    undo.undo(&mut doc, 3_000);
    assert_eq!(shown(&doc), "<bold:abcdef>");
}

// ---- undoing marks beside a colleague ----

/// Undoing my colour erased a colleague's later colour.
#[test]
fn undo_and_redo_keep_a_later_mark_or_unmark() {
    for expand in EXPANDS {
        for (theirs, middle) in [(Some("blue"), "<c=blue:cd>"), (None, "cd")] {
            // Their edit arrives before my undo, or after it.
            for arrives_first in [true, false] {
                let mut me = User::new("abcdef");
                me.edit(500, |text| text.mark(0..6, "c", "grey", expand));
                me.edit(1_000, |text| text.mark(0..6, "c", "red", expand));
                let mut you = me.colleague();
                you.edit(2_000, |text| match theirs {
                    Some(colour) => text.mark(2..4, "c", colour, expand),
                    None => text.unmark(2..4, "c", expand),
                });
                if arrives_first {
                    me.sync(&mut you);
                }
                me.undo();
                assert_eq!(me.sync(&mut you), format!("<c=grey:ab>{middle}<c=grey:ef>"));
                assert_eq!(me.undo(), format!("ab{middle}ef"));
                me.redo();
                assert_eq!(me.redo(), format!("<c=red:ab>{middle}<c=red:ef>"));
            }
        }
    }
}

#[test]
fn redo_keeps_a_mark_that_was_made_after_the_undo() {
    let mut me = User::new("abcdef");
    me.colour(1_000, 0..6, "red");
    me.undo();
    let mut you = me.colleague();
    you.colour(2_000, 2..4, "blue");
    me.sync(&mut you);
    assert_eq!(me.redo(), "<c=red:ab><c=blue:cd><c=red:ef>");
}

#[test]
fn undo_keeps_a_colleagues_mark_that_my_later_step_had_covered() {
    let mut me = User::new("abcdef");
    me.colour(1_000, 0..6, "red");
    let mut you = me.colleague();
    you.colour(2_000, 2..4, "blue");
    me.sync(&mut you);
    me.colour(3_000, 0..6, "green");
    assert_eq!([me.undo(), me.undo()], ["<c=red:ab><c=blue:cd><c=red:ef>", "ab<c=blue:cd>ef"]);
}

#[test]
fn undo_keeps_the_same_colour_from_a_colleague() {
    let mut me = User::new("abcdef");
    me.colour(1_000, 0..4, "red");
    let mut you = me.colleague();
    you.colour(2_000, 2..6, "red");
    me.sync(&mut you);
    assert_eq!(me.undo(), "ab<c=red:cdef>");
}

#[test]
fn undo_reveals_a_concurrent_mark_that_had_lost() {
    let mut me = User::new("abcdef");
    let mut you = me.colleague();
    you.colour(1_000, 2..4, "blue");
    me.colour(2_000, 0..6, "red");
    assert_eq!(me.sync(&mut you), "<c=red:abcdef>");
    assert_eq!(me.undo(), "ab<c=blue:cd>ef");
}

#[test]
fn no_colour_is_left_when_both_undo_theirs() {
    for theirs in [2..4, 0..6, 1..5, 3..6] {
        let mut me = User::new("abcdef");
        me.colour(1_000, 1..5, "red");
        let mut you = me.colleague();
        you.colour(2_000, theirs, "blue");
        you.undo();
        assert_eq!(me.sync(&mut you), "a<c=red:bcde>f");
        assert_eq!(me.undo(), "abcdef");
    }
}

#[test]
fn undoing_a_mark_also_reverts_what_a_colleague_typed_inside_it() {
    let mut me = User::new("abcdef");
    me.colour(1_000, 1..3, "red");
    let mut you = me.colleague();
    you.types(3, "-");
    you.types(2, "+");
    assert_eq!(me.sync(&mut you), "a<c=red:b+c->def");
    assert_eq!(me.undo(), "ab+c-def");
}
