//! How to test a library whose documents cannot be cloned: a document of yrs with its undo manager, in a `Replayed`.

use std::sync::mpsc::{Receiver, channel};

use crdt::testkit::{CombineDeltas, CombineOps, Deltas, Kit, Model, Ops, Pick, Reload, Replayed};
use yrs::updates::decoder::Decode;
use yrs::{Doc, GetString, ReadTxn, StateVector, Text, TextRef, Transact, UndoManager, Update};

#[test]
fn a_text_with_undo_converges() {
    let report = Kit::<Replica>::new().running().combine_deltas().combine_ops().reload().run(1, 48);
    assert!(report.passed(), "{report}");
}

/// Each changes one character. If an undo restores several, yrs numbers them in the order of a hash set, so a copy that
/// repeats the calls could differ from its original.
#[derive(Clone, Copy, Debug)]
enum Command {
    Insert(u32, char),
    Delete(u32),
    Undo,
    Redo,
}

/// What an app would hold.
struct Editor {
    undo: UndoManager,
    text: TextRef,
    doc: Doc,
    local_updates: Receiver<Vec<u8>>,
}

/// The origin of other replicas' updates, which the undo manager leaves alone.
const REMOTE: &str = "remote";

impl Editor {
    fn new(me: u8) -> Self {
        let doc = Doc::with_client_id(me.into());
        let text = doc.get_or_insert_text("text");
        let mut undo = UndoManager::new();
        undo.expand_scope(&doc, &text);
        let (sender, local_updates) = channel();
        let observed = doc.observe_update_v1("outbox", move |transaction, event| {
            if transaction.origin() != Some(&REMOTE.into()) {
                sender.send(event.update.clone()).unwrap();
            }
        });
        observed.unwrap();
        Editor { undo, text, doc, local_updates }
    }

    /// Returns the update for the other replicas.
    fn edit(&mut self, command: Command) -> Vec<u8> {
        // Otherwise the system clock would decide which edits are undone together.
        self.undo.reset();
        match command {
            Command::Insert(at, letter) => {
                self.text.insert(&mut self.doc.transact_mut(), at, &letter.to_string())
            }
            Command::Delete(at) => self.text.remove_range(&mut self.doc.transact_mut(), at, 1),
            Command::Undo => _ = self.undo.undo_blocking(),
            Command::Redo => _ = self.undo.redo_blocking(),
        }
        yrs::merge_updates_v1(self.local_updates.try_iter()).unwrap()
    }

    fn apply(&mut self, update: &[u8]) {
        let update = Update::decode_v1(update).unwrap();
        self.doc.transact_mut_with(REMOTE).apply_update(update).unwrap();
    }
}

#[derive(Clone)]
struct Replica {
    me: u8,
    editor: Replayed<Editor>,
}

impl Model for Replica {
    type Command = Command;
    type View = String;

    fn new(me: u8) -> Self {
        Replica { me, editor: Replayed::new(move || Editor::new(me)) }
    }

    fn command(&self, pick: &mut Pick<'_>) -> Command {
        let len = self.editor.peek(|editor| editor.text.len(&editor.doc.transact())) as usize;
        match pick.below(5) {
            1 if len > 0 => Command::Delete(pick.below(len) as u32),
            2 => Command::Undo,
            3 => Command::Redo,
            _ => Command::Insert(pick.below(len + 1) as u32, char::from(b'a' + pick.below(26) as u8)),
        }
    }

    fn edit(&mut self, now: u64, command: &Command) {
        self.prepare(now, command);
    }

    fn merge(&mut self, other: &Self) {
        self.apply_delta(&other.delta_since(&StateVector::default()));
    }

    fn view(&self) -> String {
        self.editor.read(|editor| editor.text.get_string(&editor.doc.transact()))
    }
}

impl Deltas for Replica {
    type Version = StateVector;
    type Delta = Vec<u8>;

    fn version(&self) -> StateVector {
        self.editor.peek(|editor| editor.doc.transact().state_vector())
    }

    fn delta_since(&self, since: &StateVector) -> Vec<u8> {
        self.editor.peek(|editor| editor.doc.transact().encode_state_as_update_v1(since))
    }

    fn apply_delta(&mut self, delta: &Vec<u8>) {
        let delta = delta.clone();
        self.editor.change(move |editor| editor.apply(&delta));
    }
}

impl Ops for Replica {
    type Op = Vec<u8>;

    fn prepare(&mut self, _now: u64, &command: &Command) -> Vec<u8> {
        self.editor.change(move |editor| editor.edit(command))
    }

    fn effect(&mut self, op: &Vec<u8>) {
        self.apply_delta(op);
    }
}

impl CombineDeltas for Replica {
    fn combine_deltas(&self, deltas: Vec<Vec<u8>>) -> Vec<u8> {
        yrs::merge_updates_v1(deltas).unwrap()
    }
}

impl CombineOps for Replica {
    fn combine_ops(&self, ops: Vec<Vec<u8>>) -> Vec<u8> {
        self.combine_deltas(ops)
    }
}

impl Reload for Replica {
    fn reload(&self) -> Self {
        let mut loaded = Replica::new(self.me);
        loaded.merge(self);
        loaded
    }
}
