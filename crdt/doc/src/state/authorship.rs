//! Finds the events that wrote the current content of a container.

use crdt_core::{Dot, ReplicaId};

use super::State;
use super::path::{Name, Path};
use crate::graph::derived::Purpose;

impl State {
    /// Calls `f` with the event of each value and character at a path and below it.
    pub(crate) fn for_each_event(&self, path: &Path, f: &mut dyn FnMut(Dot)) {
        self.for_each_dot_within(path, f);
        for (_, text) in self.texts_within(path).filter(|(text, _)| !text.is_list()) {
            text.dots().for_each(&mut *f);
        }
    }

    /// Whether a replica other than `own` has written a part of the container at a path.
    pub(crate) fn is_shared(&self, path: &Path, own: &[ReplicaId]) -> bool {
        let mut found = false;
        self.for_each_event(path, &mut |event| found |= is_foreign(event, own));
        found
    }

    /// Whether an event of the containers with one name, of any type, meets a condition.
    pub(crate) fn any_event_under(&self, parent: &Path, name: &Name, is: &dyn Fn(Dot) -> bool) -> bool {
        let mut found = false;
        for key in self.keys_named(parent, name) {
            self.for_each_event(&parent.child(key), &mut |event| found |= is(event));
        }
        found
    }
}

/// Whether an event is the work of a replica other than `own`. A conversion or a default is nobody's work.
pub(crate) fn is_foreign(event: Dot, own: &[ReplicaId]) -> bool {
    !own.contains(&event.replica)
        && !matches!(Purpose::of(event.replica), Some(Purpose::Conversion | Purpose::Default))
}
