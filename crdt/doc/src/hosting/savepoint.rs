//! [`Savepoint`]: the local state of a [`Doc`] that a rollback cannot rebuild from stored deltas.

use crdt_core::VersionVector;

use crate::api::doc::Doc;
use crate::changes::observers::checkpoint::Checkpoint;
use crate::changes::undo::subject::UndoIdentity;

/// The observers and the garbage collection horizon of a document before an edit.
#[derive(Debug)]
pub struct Savepoint {
    observers: Checkpoint,
    /// The steps of a history are stored with the deltas, but there may be none yet.
    keeps_history: bool,
    horizon: VersionVector,
    undo_identity: Option<UndoIdentity>,
}

impl Savepoint {
    /// Records the present state of a document.
    pub fn before_edit(doc: &mut Doc) -> Self {
        Savepoint {
            observers: doc.observers_mut().checkpoint(),
            keeps_history: doc.keeps_history(),
            horizon: doc.gc_horizon().clone(),
            undo_identity: doc.undo_identity().clone(),
        }
    }

    /// Accepts the edit, and tells the subscribers what changed.
    pub fn commit(self, doc: &mut Doc) {
        doc.observers_mut().commit(self.observers);
    }

    /// Moves the saved state into a document that was rebuilt as it was before the edit.
    pub fn restore(self, doc: &mut Doc) {
        doc.collect_garbage(&self.horizon);
        doc.observers_mut().restore(self.observers);
        *doc.undo_identity() = self.undo_identity;
        if self.keeps_history {
            doc.keep_history();
        }
    }
}
