//! One transaction of ten times the size allocates about ten times as much.

use crdt::Doc;
use crdt::doc::{Expand, Subscription, Tx, UndoManager, UndoOptions, diff_text};

use crate::cost::assert_linear;
use crate::support::{Dice, doc, id};

/// Two replicas with subscribers, as in two editors. The first has an undo manager.
struct Editors {
    docs: [Doc; 2],
    undo: UndoManager,
    _subscriptions: [Subscription; 2],
}

impl Editors {
    fn new() -> Self {
        let mut docs = [doc(0), doc(1)];
        let undo = UndoManager::new(&mut docs[0], UndoOptions::default());
        Editors { _subscriptions: docs.each_mut().map(|doc| doc.subscribe(|_| {})), docs, undo }
    }

    fn after(edit: impl FnOnce(&mut Tx<'_>)) -> Self {
        let mut editors = Editors::new();
        editors.edit(edit);
        editors
    }

    fn edit(&mut self, edit: impl FnOnce(&mut Tx<'_>)) {
        self.undo.stop_capturing(&mut self.docs[0]);
        self.docs[0].transact(1_000, edit);
        self.send();
    }

    fn undo(&mut self) {
        assert!(self.undo.undo(&mut self.docs[0], 2_000));
        self.send();
    }

    fn redo(&mut self) {
        assert!(self.undo.redo(&mut self.docs[0], 3_000));
        self.send();
    }

    fn send(&mut self) {
        let [here, there] = &mut self.docs;
        there.merge(here).unwrap();
    }

    #[track_caller]
    fn assert_spans(&self, count: usize) {
        assert_eq!(self.docs[1].spans("t").map_or(0, Iterator::count), count);
    }
}

const PARAGRAPH: &str = "\nSome words, a bold part and an end.";

/// Writes paragraphs as an editor does, with a mark on each line feed.
fn paste(tx: &mut Tx<'_>, paragraphs: usize) {
    let mut text = tx.text("t");
    text.insert(0, &PARAGRAPH.repeat(paragraphs));
    for start in (0..paragraphs).map(|i| i * PARAGRAPH.len()) {
        text.mark(start..start + 1, "block", "paragraph", Expand::None);
        text.mark(start + 13..start + 24, "bold", true, Expand::After);
    }
}

fn italicize(tx: &mut Tx<'_>, paragraphs: usize) {
    for start in (0..paragraphs).map(|i| i * PARAGRAPH.len()) {
        tx.text("t").mark(start + 1..start + PARAGRAPH.len(), "italic", true, Expand::After);
    }
}

fn pasted(n: usize) -> Editors {
    Editors::after(|tx| paste(tx, n))
}

#[test]
fn pasting_many_marks() {
    assert_linear("paste", 40, |_| Editors::new(), |editors, n| editors.edit(|tx| paste(tx, n)));
}

#[test]
fn undoing_and_redoing_a_paste() {
    assert_linear("undo", 40, pasted, |editors, _| {
        editors.undo();
        editors.assert_spans(0);
    });
    let undone = |n| {
        let mut editors = pasted(n);
        editors.undo();
        editors
    };
    assert_linear("redo", 40, undone, |editors, n| {
        editors.redo();
        editors.assert_spans(4 * n);
    });
}

#[test]
fn formatting_many_paragraphs_and_undoing_that() {
    assert_linear("format", 40, pasted, |editors, n| editors.edit(|tx| italicize(tx, n)));
    let formatted = |n| {
        let mut editors = pasted(n);
        editors.edit(|tx| italicize(tx, n));
        editors
    };
    assert_linear("undo", 40, formatted, |editors, _| editors.undo());
    assert_linear("undo and redo", 40, formatted, |editors, _| {
        editors.undo();
        editors.redo();
    });
}

#[test]
fn one_mark_over_many_and_undoing_it() {
    assert_linear("unmark and undo", 40, pasted, |editors, n| {
        editors.edit(|tx| tx.text("t").unmark(0..usize::MAX, "bold", Expand::After));
        editors.undo();
        editors.assert_spans(4 * n);
    });
}

#[test]
fn deleting_many_marks_and_undoing_that() {
    assert_linear("delete and undo", 40, pasted, |editors, n| {
        editors.edit(|tx| tx.text("t").clear());
        editors.undo();
        editors.assert_spans(4 * n);
    });
}

#[test]
fn merging_many_conflicting_marks() {
    let colour = |tx: &mut Tx<'_>, n: usize, colour: &str| {
        for start in (0..n).map(|i| i * PARAGRAPH.len()) {
            tx.text("t").mark(start + 1..start + 5, "colour", colour, Expand::None);
        }
    };
    let setup = |n| {
        let mut editors = pasted(n);
        editors.docs[1].transact(500, |tx| colour(tx, n, "red"));
        editors
    };
    assert_linear("conflicts", 40, setup, |editors, n| editors.edit(|tx| colour(tx, n, "green")));
}

#[test]
fn pasting_over_many_marks() {
    assert_linear("paste over", 40, pasted, |editors, n| {
        editors.edit(|tx| {
            tx.text("t").clear();
            paste(tx, n);
        });
        editors.assert_spans(4 * n);
    });
}

fn shuffled(n: usize) -> Vec<usize> {
    let (mut rows, mut dice) = (Vec::from_iter(0..n), Dice(1));
    (1..n).for_each(|i| rows.swap(i, dice.below(i + 1)));
    rows
}

fn write_rows(doc: &mut Doc, rows: &[usize]) {
    doc.transact(0, |tx| tx.reconcile("/rows", rows)).unwrap();
}

#[test]
fn emptying_a_shuffled_list() {
    let setup = |n| {
        let mut doc = doc(0);
        write_rows(&mut doc, &Vec::from_iter(0..n));
        write_rows(&mut doc, &shuffled(n));
        let other = doc.fork(id(1));
        [doc, other]
    };
    assert_linear("empty", 300, setup, |[doc, other], _| {
        write_rows(doc, &[]);
        other.merge(doc).unwrap();
        assert_eq!(other.to_string(), r#"{"rows":[]}"#);
    });
}

/// The moves that lose leave placeholders without an element.
#[test]
fn emptying_a_list_that_two_replicas_have_reordered() {
    let setup = |n| {
        let mut doc = doc(0);
        write_rows(&mut doc, &Vec::from_iter(0..n));
        let mut other = doc.fork(id(1));
        write_rows(&mut doc, &shuffled(n));
        write_rows(&mut other, &Vec::from_iter((0..n).rev()));
        doc.merge(&other).unwrap();
        doc
    };
    assert_linear("empty", 300, setup, |doc, _| {
        write_rows(doc, &[]);
        assert_eq!(doc.to_string(), r#"{"rows":[]}"#);
    });
}

fn prose(words: usize, seed: u64) -> String {
    let mut dice = Dice(seed);
    (0..words).map(|_| format!("w{:x} ", dice.below(500))).collect()
}

#[test]
fn replacing_a_long_text() {
    let setup = |n| {
        let mut doc = doc(0);
        doc.transact(0, |tx| tx.text("t").insert(0, &prose(n, 1)));
        (doc, prose(n, 2))
    };
    assert_linear("replace", 2_000, setup, |(doc, new), _| {
        doc.transact(0, |tx| tx.text("t").set(new));
        assert_eq!(doc.get("/t"), Some(new.as_str().into()));
    });
}

/// Applies the diff of two texts, and returns the number of its edits and of the characters that they insert.
fn edits_between(old: &str, new: &str) -> (usize, usize) {
    let (edits, mut text) = (diff_text(old, new), old.to_owned());
    edits.iter().for_each(|(range, inserted)| text.replace_range(range.clone(), inserted));
    assert!(text == new);
    (edits.len(), edits.iter().map(|(_, inserted)| inserted.len()).sum())
}

#[test]
fn an_unrelated_long_text_is_one_edit() {
    assert_eq!(edits_between(&prose(10_000, 1), &prose(10_000, 2)).0, 1);
}

#[test]
fn scattered_changes_of_a_long_text_stay_separate_edits() {
    let numbered: String = (0..6_000).map(|n| format!("w{n} ")).collect();
    let repetitive = "the same few words, again and again. ".repeat(900);
    for (old, every) in [(prose(6_000, 1), 1_000), (prose(6_000, 1), 5), (numbered, 2), (repetitive, 500)] {
        let mut words: Vec<&str> = old.split(' ').collect();
        let changed = words.iter_mut().step_by(every).map(|word| *word = "XYZ").count();
        assert_eq!(edits_between(&old, &words.join(" ")), (changed, 3 * changed), "every {every}");
    }
}

#[test]
fn a_rewritten_chapter_leaves_the_others_alone() {
    let [first, old, new, last] = [1, 2, 3, 4].map(|seed| prose(2_000, seed));
    let (edits, inserted) = edits_between(&format!("{first}{old}{last}"), &format!("! {first}{new}{last}!"));
    assert!(edits == 3 && inserted <= new.len() + 3, "{edits} edits insert {inserted} characters");
}
