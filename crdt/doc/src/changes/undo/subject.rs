//! [`UndoSubject`]: the document that an undo manager belongs to.
//!
//! Steps name characters by their ids. If one replica id has written two documents, those ids exist in both, and an undo in
//! the wrong one would delete its text.

use std::sync::Arc;

use crdt_core::{Dot, VersionVector};

/// What a document shares with its clones and its undo managers. It is compared by address.
pub(crate) type UndoIdentity = Arc<()>;

#[derive(Clone, Debug)]
pub(crate) struct UndoSubject {
    identity: UndoIdentity,
    /// The latest local event when the manager last saw the document.
    last_event: Dot,
}

impl UndoSubject {
    pub(crate) fn new(identity: &mut Option<UndoIdentity>, last_event: Dot) -> Self {
        UndoSubject { identity: Arc::clone(identity.get_or_insert_default()), last_event }
    }

    pub(crate) fn is(&self, identity: Option<&UndoIdentity>, version: &VersionVector) -> bool {
        match identity {
            Some(identity) => Arc::ptr_eq(identity, &self.identity),
            // A document that has been saved and loaded is recognized by where its local edits end.
            None => version.get(self.last_event.replica) == self.last_event.seq,
        }
    }

    /// Follows a document from now on. One that has no identity takes this one, so its other managers recognize it too.
    pub(crate) fn follow(&mut self, identity: &mut Option<UndoIdentity>, last_event: Dot) {
        identity.get_or_insert_with(|| Arc::clone(&self.identity));
        *self = UndoSubject::new(identity, last_event);
    }
}
