//! Writes events under a [derived id](crate::graph::derived).

use crdt_core::{ApplyError, Delta, Hlc, ReplicaId, Replicated, VersionVector};

use super::Doc;
use crate::api::edit::Tx;
use crate::changes::observers::Observers;
use crate::graph::derived::Family;
use crate::merge::apply_in_transaction;
use crate::merge::diff::Diff;
use crate::state::State;
use crate::state::nodes::moves::trash::family_of_declaration;
use crate::state::path::Path;

/// The events that `edit` makes in an empty document, under the id that they derive. They depend on the last events
/// of `parents` and have the zero timestamp, so nothing in them depends on the replica that calls this.
pub(crate) fn derive(family: Family, parents: &VersionVector, edit: &dyn Fn(&mut Tx<'_>)) -> Delta {
    derive_in(family, &State::after(ReplicaId::MIN, parents.clone()), edit)
}

/// Like [`derive`], for events that edit a copy of `state` and depend on all of it.
pub(crate) fn derive_in(family: Family, state: &State, edit: &dyn Fn(&mut Tx<'_>)) -> Delta {
    let write = |author: ReplicaId| {
        let mut doc = Doc::with_state(state.fork(author));
        edit(&mut Tx::new(&mut doc, Hlc::ZERO));
        Diff::new(&doc.state, state.version()).events_until(doc.version())
    };
    // The id hashes the events themselves. A release that writes other events thus takes another id for them, and
    // cannot make replicas diverge.
    write(family.id(&write(family.id(&[])).to_bytes()))
}

/// The empty event that marks a document as declared.
pub(crate) fn declaration() -> Delta {
    derive(family_of_declaration(), &VersionVector::new(), &|tx| {
        tx.place(&Path::default()).write_empty_event()
    })
}

impl Doc {
    /// All events as an ordinary delta, which a document can merge whatever it has garbage-collected.
    #[cfg(feature = "serde")]
    pub(crate) fn events_since_start(&self) -> Delta {
        Diff::new(&self.state, &VersionVector::new()).events_until(self.version())
    }

    /// Adds derived events in the middle of a transaction. The caller tells the recorder what they change.
    pub(crate) fn add_derived(&mut self, events: &Delta) -> Result<(), ApplyError> {
        apply_in_transaction(&mut self.state, &mut Observers::default(), events).map(drop)
    }

    /// Like [`add_derived`](Self::add_derived), for events whose effect the transaction reports as its own.
    pub(crate) fn add_derived_visibly(&mut self, events: &Delta) -> Result<(), ApplyError> {
        apply_in_transaction(&mut self.state, &mut self.observers, events).map(drop)
    }
}
