//! [`SharedDoc`]: a document in which all replicas start with the same content.
//!
//! From an empty document, a schedule seldom has enough steps to create something, share it, and edit it concurrently.

use crdt::testkit::{Deltas, Model, Pick};
use crdt::tree::Position;
use crdt::{Delta, Doc, VersionVector};

use super::{id, situations};

/// Kinds of [`edit_doc`](crdt::testkit::edit_doc). The first two edit the map `m`.
const WRITE: u8 = 6;
const REMOVE: u8 = 7;
const MOVE_NODE: u8 = 13;
const MARK: u8 = 22;

#[derive(Clone)]
pub(crate) struct SharedDoc(Doc);

impl Model for SharedDoc {
    type Command = <Doc as Model>::Command;
    type View = <Doc as Model>::View;
    const SITUATIONS: &[&str] = &situations::SHARED_DOC;

    fn new(me: u8) -> Self {
        let mut first = Doc::new(id(u8::MAX));
        first.transact(0, |tx| {
            tx.text("k").insert(0, "text");
            tx.map("m").map("k").put("x", 0_i64);
            for n in 0..2_i64 {
                tx.list("v").insert(0, n);
                tx.tree("t").create(None, Position::Last);
            }
        });
        SharedDoc(first.fork(id(me)))
    }

    fn command(&self, pick: &mut Pick<'_>) -> Self::Command {
        match self.0.command(pick) {
            [_, 128..176, _, length_and_value] => [MARK, 0, 0, length_and_value],
            [_, 176..224, node, _] => [MOVE_NODE, 0, node % 2, 1 - node % 2],
            [_, 224..240, value, _] => [WRITE, 0, value, 0],
            [_, 240..=255, ..] => [REMOVE, 0, 0, 0],
            command => command,
        }
    }

    fn edit(&mut self, now: u64, command: &Self::Command) {
        Model::edit(&mut self.0, now, command);
    }

    fn merge(&mut self, other: &Self) {
        Model::merge(&mut self.0, &other.0);
    }

    fn view(&self) -> Self::View {
        Model::view(&self.0)
    }
}

impl Deltas for SharedDoc {
    type Version = VersionVector;
    type Delta = Delta;

    fn version(&self) -> VersionVector {
        self.0.version()
    }

    fn delta_since(&self, since: &VersionVector) -> Delta {
        self.0.delta_since(since)
    }

    fn apply_delta(&mut self, delta: &Delta) {
        self.0.apply_delta(delta);
    }
}
