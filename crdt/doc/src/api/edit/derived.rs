//! Adds [derived events](crate::graph::derived) to a transaction.

#[cfg(feature = "serde")]
use crdt_core::Hlc;
use crdt_core::{Delta, Dot, ReplicaId, VersionVector};

use super::{Place, Tx};
use crate::api::doc::derived::derive;
use crate::changes::recorder::Subject;
use crate::graph::derived::Family;
use crate::state::path::Path;
#[cfg(feature = "serde")]
use crate::{
    changes::undo::inverse::Existence,
    graph::derived::Purpose,
    state::generation::Generation,
    state::path::{ContainerType, Key},
};

impl Place<'_> {
    /// Adds the derived events that `fill` makes at a path. Returns their author, if the document has them now.
    pub(super) fn write_derived(
        &mut self,
        family: Family,
        path: &Path,
        parents: &VersionVector,
        fill: &dyn Fn(Place<'_>),
    ) -> Option<ReplicaId> {
        self.add_derived(path, &derive_at(family, path, parents, fill))
    }

    /// Adds the default that `fill` writes under a key of this map, unless the document has had it before.
    #[cfg(feature = "serde")]
    pub(crate) fn write_default(&mut self, key: &str, fill: &dyn Fn(Place<'_>)) {
        if self.nodes().has_moves() && !self.prepare_derived_key(key) {
            return;
        }
        let path = self.path();
        let entry = self.state().child_path(&path, Key::new(key, ContainerType::Map));
        let generation = Generation::current(Some(self.node()), key);
        let family = Family::new(Purpose::Default, &entry.to_bytes());
        let parents = version_of(path.items());
        let events = derive(family, &parents, &|tx| fill(tx.resumed(&path, key, generation, Hlc::ZERO)));
        if !events.is_known_to(self.state().version()) && self.doc.add_derived_visibly(&events).is_ok() {
            // This event ties the default to the transaction, so that the two are sent together.
            self.write_empty_event();
        }
    }

    /// Makes an event that writes nothing.
    pub(crate) fn write_empty_event(&mut self) {
        self.doc.editing().0.write_empty_event();
    }

    /// Adds derived events that change the container at a path. Returns their author, if the document has them now.
    pub(super) fn add_derived(&mut self, path: &Path, events: &Delta) -> Option<ReplicaId> {
        let node = self.at(path).node;
        if let Some((recorder, state)) = self.doc.recording().filter(|_| !path.is_text()) {
            recorder.touch(node, recorder.old_value(Subject::of(state, node)));
        }
        self.doc.add_derived(events).ok()?;
        events.spans.first().map(|span| span.replica)
    }
}

#[cfg(feature = "serde")]
impl Tx<'_> {
    /// The map at a path of an empty document, for derived writes to one generation of a key.
    pub(crate) fn resumed(&mut self, map: &Path, key: &str, generation: Generation, stamp: Hlc) -> Place<'_> {
        let mut map = self.0.0.at(map);
        if generation != Generation::FIRST {
            Existence::Resume(generation).run(map.child(Key::generation_of(key)));
        }
        Place { stamp, ..map }
    }
}

/// The derived events that `fill` makes at a path.
pub(super) fn derive_at(
    family: Family,
    path: &Path,
    parents: &VersionVector,
    fill: &dyn Fn(Place<'_>),
) -> Delta {
    derive(family, parents, &|tx: &mut Tx<'_>| fill(tx.0.0.at(path)))
}

pub(super) fn version_of(events: impl IntoIterator<Item = Dot>) -> VersionVector {
    let mut version = VersionVector::new();
    for event in events {
        version.advance(event.replica, event.seq);
    }
    version
}
