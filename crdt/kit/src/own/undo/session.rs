//! [`Session`]: one user edits, undoes and redoes, and each state is compared with a stack of earlier ones.

use crdt::Doc;
use crdt::doc::{Cursor, UndoManager, UndoOptions, Value};
use crdt::text::Side;

use super::edits::{Choices, edit};

/// A random sequence of edits, undos and redos, after which all steps are undone and redone twice.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Session {
    pub(crate) actions: usize,
    pub(crate) seed: u32,
}

/// The value of a document, and each of its strings as rich text.
type State = (Value, Vec<Option<Value>>);

/// The index of each cursor that existed in a state, if it had one.
type Positions = Vec<Option<usize>>;

impl Session {
    /// Returns the first difference between the document and the state that it should be in.
    pub(crate) fn run(self, doc: &mut Doc, now: u64) -> Result<(), String> {
        let mut choices = Choices::new(self.seed);
        let manager = UndoManager::new(doc, UndoOptions::default());
        let mut user = User { states: Vec::new(), cursors: Vec::new(), at: 0, doc, manager, now };
        user.remember(&mut choices);
        for _ in 0..self.actions {
            match choices.below(10) {
                0 => user.undo()?,
                1 => user.redo()?,
                _ => user.edit(&mut choices),
            }
        }
        for _ in 0..2 {
            (0..user.states.len()).try_for_each(|_| user.undo())?;
            (0..user.states.len()).try_for_each(|_| user.redo())?;
        }
        Ok(())
    }
}

struct User<'a> {
    doc: &'a mut Doc,
    manager: UndoManager,
    now: u64,
    /// The state before the first step and after each step, including the steps that can be redone.
    states: Vec<(State, Positions)>,
    /// The cursors that were taken in those states, oldest first.
    cursors: Vec<Cursor>,
    /// The index of the state that the document should be in.
    at: usize,
}

impl User<'_> {
    /// Makes one step of one or more transactions.
    fn edit(&mut self, choices: &mut Choices) {
        self.manager.stop_capturing(self.doc);
        for _ in 0..choices.one_of(&[1, 1, 1, 2, 3]) {
            self.doc.transact(self.now, |tx| edit(tx, choices));
        }
        if self.manager.undo_steps(self.doc) > self.at {
            self.at += 1;
            self.states.truncate(self.at);
            self.cursors.truncate(self.states[self.at - 1].1.len());
            self.remember(choices);
        }
    }

    /// Takes a few cursors in each text and list, and pushes the current state.
    fn remember(&mut self, choices: &mut Choices) {
        let mut sequences = Vec::new();
        visit(&mut self.doc.value(), "", &mut |pointer, value| match value {
            Value::List(list) => sequences.push((pointer.to_owned(), list.len())),
            _ => sequences.extend(value.as_str().map(|text| (pointer.to_owned(), text.chars().count()))),
        });
        for (pointer, len) in sequences {
            for side in [Side::Before, Side::After] {
                self.cursors.extend(self.doc.cursor(&pointer, choices.below(len + 1), side));
            }
        }
        self.states.push((state(self.doc), self.positions(self.cursors.len())));
    }

    fn positions(&self, count: usize) -> Positions {
        self.cursors[..count].iter().map(|cursor| Some(self.doc.position(cursor)?.1)).collect()
    }

    fn undo(&mut self) -> Result<(), String> {
        self.manager.undo(self.doc, self.now);
        self.at = self.at.saturating_sub(1);
        self.check("an undo")
    }

    fn redo(&mut self) -> Result<(), String> {
        self.manager.redo(self.doc, self.now);
        self.at = (self.at + 1).min(self.states.len() - 1);
        self.check("a redo")
    }

    fn check(&self, after: &str) -> Result<(), String> {
        let (actual, (expected, positions)) = (state(self.doc), &self.states[self.at]);
        if actual == *expected {
            return self.check_cursors(after, positions);
        }
        let show = |(value, texts): &State| {
            let texts: Vec<String> = texts.iter().flatten().map(Value::to_string).collect();
            format!("{value} with the texts {}", texts.join(", "))
        };
        Err(format!(
            "after {after} to step {}, the document is {}, not {}",
            self.at,
            show(&actual),
            show(expected)
        ))
    }

    fn check_cursors(&self, after: &str, expected: &Positions) -> Result<(), String> {
        for ((cursor, is), was) in self.cursors.iter().zip(self.positions(expected.len())).zip(expected) {
            if is != *was {
                let (step, value) = (self.at, self.doc.value());
                return Err(format!(
                    "after {after} to step {step}, {cursor:?} is at {is:?}, not {was:?}, in {value}"
                ));
            }
        }
        Ok(())
    }
}

/// Returns the state that the user sees. The ids of tree nodes are left out, because a restored node has a new one.
pub(super) fn state(doc: &Doc) -> State {
    let (mut value, mut texts) = (doc.value(), Vec::new());
    visit(&mut value, "", &mut |pointer, value| match value {
        Value::Map(map) => _ = map.remove("id"),
        _ if value.as_str().is_some_and(|text| !text.is_empty()) => texts.push(doc.to_delta(pointer)),
        _ => {}
    });
    (value, texts)
}

/// Calls `f` with a value and with everything in it, each with its pointer.
fn visit(value: &mut Value, pointer: &str, f: &mut dyn FnMut(&str, &mut Value)) {
    f(pointer, value);
    match value {
        Value::Map(map) => {
            for (key, value) in map {
                visit(value, &format!("{pointer}/{key}"), f);
            }
        }
        Value::List(list) => {
            for (index, value) in list.iter_mut().enumerate() {
                visit(value, &format!("{pointer}/{index}"), f);
            }
        }
        _ => {}
    }
}
