//! [`RichText`]: several users type into one text, mark it, undo and redo.

use crdt::doc::{Expand, Scalar, UndoManager, UndoOptions, Value};
use crdt::testkit::{Deltas, Model, Pick, reach_if};
use crdt::{Delta, Doc, VersionVector};

use super::id;

const TEXT: &str = "note";
const KEYS: [&str; 2] = ["bold", "link"];

const OVERLAP: &str = "concurrent marks overlapped";
const UNDO_OVER_MARK: &str = "an undo removed or restored text with a remote mark";
const UNDO_OF_OVERWRITTEN: &str = "a mark was undone after a remote mark had replaced it";
const REDO_AFTER_MERGE: &str = "a redo followed remote edits";

/// The value of a mark is its author's number, which tells remote marks from local ones.
#[derive(Clone)]
pub(crate) struct RichText {
    me: i64,
    doc: Doc,
    undo: UndoManager,
    /// The edits that can be undone, oldest first.
    steps: Vec<Edit>,
    /// Whether remote edits have arrived since the last undo.
    has_merged: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Edit {
    Type { at: usize, text: &'static str },
    Delete { at: usize, len: usize },
    Mark { at: usize, len: usize, key: &'static str, expand: Expand },
    Unmark { at: usize, len: usize, key: &'static str },
    Undo,
    Redo,
}

/// A character, and the author of its mark for each key.
type Character = (char, [Option<i64>; 2]);

impl RichText {
    fn is_remote(&self, mark: Option<i64>) -> bool {
        mark.is_some_and(|author| author != self.me)
    }

    fn remotely_marked(&self, text: &[Character]) -> usize {
        text.iter().filter(|(_, marks)| marks.iter().any(|mark| self.is_remote(*mark))).count()
    }

    /// Undoes a step. If that was a mark, the characters and the marks of other users must stay.
    fn undo(&mut self, now: u64) {
        let (before, steps) = (self.view(), self.undo.undo_steps(&mut self.doc));
        self.undo.undo(&mut self.doc, now);
        let (after, left) = (self.view(), self.undo.undo_steps(&mut self.doc));
        // The manager skips steps that no longer have an effect.
        let undone = self.steps.split_off(left.min(self.steps.len()));
        assert_eq!(undone.len(), steps - left, "the model has lost count of the steps");
        self.has_merged = false;

        let has_changed_text = before.len() != after.len();
        reach_if(
            has_changed_text && self.remotely_marked(&before) != self.remotely_marked(&after),
            UNDO_OVER_MARK,
        );
        if undone.iter().all(|edit| matches!(edit, Edit::Mark { .. } | Edit::Unmark { .. })) {
            assert!(
                before.iter().map(|it| it.0).eq(after.iter().map(|it| it.0)),
                "undoing a mark changed the text"
            );
            for (old, new) in before.iter().flat_map(|it| it.1).zip(after.iter().flat_map(|it| it.1)) {
                assert!(
                    old == new || !self.is_remote(old) || self.is_remote(new),
                    "an undo removed a remote mark"
                );
            }
        }
        if let Some(Edit::Mark { at, key, .. }) = undone.last() {
            let mark = before.get(*at).and_then(|(_, marks)| marks[usize::from(*key == KEYS[1])]);
            reach_if(self.is_remote(mark), UNDO_OF_OVERWRITTEN);
        }
    }

    fn write(&mut self, now: u64, edit: Edit) {
        self.doc.transact(now, |tx| {
            let mut note = tx.text(TEXT);
            match edit {
                Edit::Type { at, text } => note.insert(at, text),
                Edit::Delete { at, len } => note.delete(at..at + len),
                Edit::Mark { at, len, key, expand } => note.mark(at..at + len, key, self.me, expand),
                Edit::Unmark { at, len, key } => note.mark(at..at + len, key, Scalar::Null, Expand::None),
                Edit::Undo | Edit::Redo => {}
            }
        });
    }
}

impl Model for RichText {
    type Command = Edit;
    type View = Vec<Character>;
    const SITUATIONS: &[&str] = &[OVERLAP, UNDO_OVER_MARK, UNDO_OF_OVERWRITTEN, REDO_AFTER_MERGE];

    fn new(me: u8) -> Self {
        let mut first = Doc::new(id(u8::MAX));
        first.transact(0, |tx| tx.text(TEXT).insert(0, "text"));
        let mut doc = first.fork(id(me));
        let undo = UndoManager::new(&mut doc, UndoOptions::default());
        RichText { me: me.into(), doc, undo, steps: Vec::new(), has_merged: false }
    }

    fn command(&self, pick: &mut Pick<'_>) -> Edit {
        let (what, chars) = (pick.below(10), self.view().len());
        let at = pick.below(chars + usize::from(what < 2));
        let (len, key) = (1 + pick.below((chars - at).min(4)), *pick.one_of(&KEYS));
        match what {
            6..=8 if !self.steps.is_empty() => Edit::Undo,
            9 => Edit::Redo,
            _ if what < 2 || chars == 0 => Edit::Type { at, text: ["a", "é👋", "new"][pick.below(3)] },
            2 => Edit::Delete { at, len },
            3 => Edit::Unmark { at, len, key },
            _ => Edit::Mark {
                at,
                len,
                key,
                expand: *pick.one_of(&[Expand::After, Expand::None, Expand::Both]),
            },
        }
    }

    fn edit(&mut self, now: u64, edit: &Edit) {
        match edit {
            Edit::Undo => self.undo(now),
            Edit::Redo => reach_if(self.undo.redo(&mut self.doc, now) && self.has_merged, REDO_AFTER_MERGE),
            _ => self.write(now, *edit),
        }
        self.undo.stop_capturing(&mut self.doc);
        self.steps.resize(self.undo.undo_steps(&mut self.doc), *edit);
    }

    fn merge(&mut self, other: &Self) {
        self.apply_delta(&other.delta_since(&self.version()));
    }

    fn view(&self) -> Vec<Character> {
        let Some(Value::List(runs)) = self.doc.to_delta(TEXT) else { return Vec::new() };
        let characters = |run: &Value| {
            let marks = KEYS.map(|key| run.pointer(&format!("/attributes/{key}")).and_then(Value::as_i64));
            let text = run.pointer("/insert").and_then(Value::as_str).unwrap_or_default();
            Vec::from_iter(text.chars().map(|c| (c, marks)))
        };
        runs.iter().flat_map(characters).collect()
    }

    fn invariant(&self) -> Result<(), String> {
        reach_if(self.doc.conflicts().iter().any(|conflict| conflict.mark.is_some()), OVERLAP);
        Ok(())
    }
}

impl Deltas for RichText {
    type Version = VersionVector;
    type Delta = Delta;

    fn version(&self) -> VersionVector {
        self.doc.version()
    }

    fn delta_since(&self, since: &VersionVector) -> Delta {
        self.doc.delta_since(since)
    }

    fn apply_delta(&mut self, delta: &Delta) {
        self.has_merged |= !delta.is_known_to(&self.version());
        self.doc.apply_delta(delta);
    }
}
