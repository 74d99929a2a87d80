//! Makes the library's replicas and documents [`Model`]s.

use crdt_core::VersionVector;
use crdt_core::replica::{Change, Replica};
use crdt_core::testkit::situation::reach_if;
use crdt_core::testkit::{Edited, Pick, answers, id};
use crdt_core::traits::StateCrdt;

use crate::model::{Codec, Deltas, Model, Ops};

#[cfg(feature = "documents")]
pub use doc::edit_doc;

/// Implements `Deltas` and `Ops` for a [`Replicated`](crdt_core::Replicated) document. An operation is the delta of one edit.
/// A document refuses a delta that arrives early, so operations need causal delivery.
#[cfg(feature = "documents")]
macro_rules! by_deltas {
    ($doc:ty) => {
        impl crate::model::Deltas for $doc {
            type Version = crdt_core::VersionVector;
            type Delta = crdt_core::Delta;

            fn version(&self) -> crdt_core::VersionVector {
                crdt_core::Replicated::version(self).clone()
            }

            fn delta_since(&self, since: &crdt_core::VersionVector) -> crdt_core::Delta {
                crdt_core::Replicated::delta_since(self, since)
            }

            fn apply_delta(&mut self, delta: &crdt_core::Delta) {
                let result = crdt_core::Replicated::apply(self, delta);
                assert!(result.is_ok(), "a valid delta must be accepted: {result:?}");
            }
        }

        impl crate::model::Ops for $doc {
            type Op = crdt_core::Delta;

            fn prepare(&mut self, now: u64, command: &Self::Command) -> crdt_core::Delta {
                let before = crdt_core::Replicated::version(self).clone();
                Model::edit(self, now, command);
                crdt_core::Replicated::delta_since(self, &before)
            }

            fn effect(&mut self, op: &crdt_core::Delta) {
                crate::model::Deltas::apply_delta(self, op);
            }
        }
    };
}

#[cfg(feature = "automerge")]
mod automerge;
#[cfg(feature = "documents")]
mod doc;
mod meaning;

impl<T: Edited> Model for Replica<T> {
    type Command = [u8; 5];
    type View = T::Shown;

    fn new(me: u8) -> Self {
        Replica::new(id(me))
    }

    fn command(&self, pick: &mut Pick<'_>) -> [u8; 5] {
        [(); 5].map(|()| pick.byte())
    }

    fn edit(&mut self, now: u64, command: &[u8; 5]) {
        reach_if(!self.seen().beyond().is_empty(), "an edit was made while an earlier operation was missing");
        self.edit_with(now, |value, cx| value.edit(&mut Pick::new(command), cx));
    }

    fn merge(&mut self, other: &Self) {
        StateCrdt::merge(self, other);
    }

    fn view(&self) -> T::Shown {
        self.value().shown()
    }

    fn invariant(&self) -> Result<(), String> {
        answers::replica(self).map_err(str::to_owned)
    }

    fn internals(&self) -> Option<String> {
        Some(format!("{self:?}"))
    }

    /// Loads the state under a new id, as a program does at every start.
    fn reborn(&mut self, me: u8) {
        if let Ok(again) = Self::load(&self.save(), id(me)) {
            *self = again;
        }
    }
}

impl<T: Edited> Deltas for Replica<T> {
    type Version = VersionVector;
    type Delta = Change<T>;

    fn version(&self) -> VersionVector {
        self.seen().version().clone()
    }

    fn delta_since(&self, since: &VersionVector) -> Change<T> {
        Replica::delta_since(self, since)
    }

    fn apply_delta(&mut self, delta: &Change<T>) {
        self.apply(delta);
    }
}

impl<T: Edited> Ops for Replica<T> {
    type Op = Change<T>;
    const CAUSAL: bool = false;

    fn prepare(&mut self, now: u64, command: &[u8; 5]) -> Change<T> {
        Replica::edit(self, now, |value, cx| value.edit(&mut Pick::new(command), cx))
    }

    fn effect(&mut self, op: &Change<T>) {
        self.apply(op);
    }
}

impl<T: Edited> Codec for Replica<T> {
    fn to_bytes(&self) -> Vec<u8> {
        self.save()
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        Self::load(bytes, id(me)).map_err(|error| error.to_string())
    }
}
