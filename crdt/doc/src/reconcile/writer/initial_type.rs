//! Remembers that a plain initial value stands for a text or a counter, for writers that have no shape.
//!
//! The note is an empty event whose [derived id](crate::graph::derived) names the container. It is apart from the value, so
//! that replicas share the value whether or not they know the shape.

use crdt_core::{Delta, VersionVector};

use crate::api::doc::derived::derive;
use crate::graph::derived::{Family, Purpose};
use crate::state::State;
use crate::state::path::{ContainerType, Key, Path};
use crate::value::convert::node::ScalarKind;

/// The type of the container as which a plain value of this kind continues.
pub(crate) fn container_type(kind: ScalarKind) -> Option<ContainerType> {
    match kind {
        ScalarKind::Text => Some(ContainerType::Text),
        ScalarKind::Counter | ScalarKind::Reset => Some(ContainerType::Counter),
        _ => None,
    }
}

/// The note for the container at a path.
pub(crate) fn type_note(container: &Path) -> Delta {
    let family = Family::new(Purpose::InitialType, &container.to_bytes());
    derive(family, &VersionVector::new(), &|tx| tx.place(&Path::default()).write_empty_event())
}

pub(crate) fn has_plain_initial_value(state: &State, map: &Path, key: &str) -> bool {
    let register = state.shown_register(&state.child_path(map, Key::new(key, ContainerType::Register)));
    let written = register.and_then(|register| register.latest());
    written.is_some_and(|(event, ..)| Purpose::of(event.replica) == Some(Purpose::Initial))
}

/// The kind that the initial content has given to the plain value under a key.
pub(crate) fn noted_kind(state: &State, map: &Path, key: &str) -> Option<ScalarKind> {
    if !has_plain_initial_value(state, map, key) {
        return None;
    }
    let is_noted = |ty| type_note(&map.child(Key::new(key, ty))).is_known_to(state.version());
    [ScalarKind::Text, ScalarKind::Counter]
        .into_iter()
        .find(|kind| container_type(*kind).is_some_and(is_noted))
}
