//! [`Undo`]: with one user, undoing every step and redoing them passes through exactly the earlier states,
//! and returns each cursor to where it was in them.

mod edits;
mod session;

use crdt::Doc;
use crdt::doc::Value;
use crdt::testkit::{Model, Pick};

use super::id;
use session::Session;

/// A document that is edited in sessions, each with its own undo manager. Merges between the sessions give them
/// states to start from that no single user would make.
#[derive(Clone)]
pub(crate) struct Undo {
    doc: Doc,
    /// The failure of the first session that violated the law.
    failure: Option<String>,
}

impl Model for Undo {
    type Command = Session;
    type View = (Value, Vec<Option<Value>>);

    fn new(me: u8) -> Self {
        Undo { doc: Doc::new(id(me)), failure: None }
    }

    fn command(&self, pick: &mut Pick<'_>) -> Session {
        Session { actions: 1 + pick.below(32), seed: u32::from_le_bytes([(); 4].map(|()| pick.byte())) }
    }

    fn edit(&mut self, now: u64, session: &Session) {
        let failure = session.run(&mut self.doc, now).err();
        self.failure = self.failure.take().or(failure);
        // A fork has no undo manager.
        self.doc = self.doc.fork(self.doc.author());
    }

    fn merge(&mut self, other: &Self) {
        Model::merge(&mut self.doc, &other.doc);
    }

    fn view(&self) -> Self::View {
        session::state(&self.doc)
    }

    fn invariant(&self) -> Result<(), String> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    fn reborn(&mut self, me: u8) {
        self.doc.reborn(me);
    }
}
