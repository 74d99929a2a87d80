//! [`Session`]: one user edits, undoes and redoes, and each state is compared with a stack of earlier ones.

use crdt::Doc;
use crdt::doc::{UndoManager, UndoOptions, Value};

use super::edits::{Choices, edit};

/// A random sequence of edits, undos and redos, after which all steps are undone and redone twice.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Session {
    pub(crate) actions: usize,
    pub(crate) seed: u32,
}

/// The value of a document, and each of its strings as rich text.
type State = (Value, Vec<Option<Value>>);

impl Session {
    /// Returns the first difference between the document and the state that it should be in.
    pub(crate) fn run(self, doc: &mut Doc, now: u64) -> Result<(), String> {
        let mut choices = Choices::new(self.seed);
        let manager = UndoManager::new(doc, UndoOptions::default());
        let mut user = User { states: vec![state(doc)], at: 0, doc, manager, now };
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
    states: Vec<State>,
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
            self.states.push(state(self.doc));
        }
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
        let (actual, expected) = (state(self.doc), &self.states[self.at]);
        if actual == *expected {
            return Ok(());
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
}

/// What the user sees. The ids of tree nodes are left out, because a restored node has a new one.
pub(super) fn state(doc: &Doc) -> State {
    let (mut value, mut texts) = (doc.value(), Vec::new());
    visit(doc, &mut value, "", &mut texts);
    (value, texts)
}

fn visit(doc: &Doc, value: &mut Value, pointer: &str, texts: &mut Vec<Option<Value>>) {
    match value {
        Value::Map(map) => {
            map.remove("id");
            for (key, value) in map {
                visit(doc, value, &format!("{pointer}/{key}"), texts);
            }
        }
        Value::List(list) => {
            for (index, value) in list.iter_mut().enumerate() {
                visit(doc, value, &format!("{pointer}/{index}"), texts);
            }
        }
        _ if value.as_str().is_some_and(|text| !text.is_empty()) => texts.push(doc.to_delta(pointer)),
        _ => {}
    }
}
