//! [`ShownChildren`]: the children of a map or list that records have moved into or out of.

use std::borrow::Cow;

use crate::state::nodes::node_ref::Bounds;
use crate::state::nodes::{NodeIdx, Nodes, View};
use crate::state::path::{ContainerType, Key, Name};

pub(in crate::state::nodes) type Child<'a> = (Cow<'a, Key>, View<'a>);

/// Merges the guests of a container with the children that it stores, and leaves out those that are away.
pub(in crate::state::nodes) struct ShownChildren<'a> {
    nodes: &'a Nodes,
    parent: NodeIdx,
    /// Whether all names are wanted, and not only one.
    has_all_names: bool,
    next_guest: Option<(Key, NodeIdx)>,
    next_stored: Option<Child<'a>>,
}

impl<'a> ShownChildren<'a> {
    /// The bounds must be one name, or all.
    #[inline(never)]
    pub(in crate::state::nodes) fn new(nodes: &'a Nodes, parent: NodeIdx, bounds: Bounds<'_>) -> Box<Self> {
        let first = match bounds {
            Bounds::Named(name) => nodes.guest(parent, name).map(|guest| (name, guest)),
            _ => nodes.guests_from(parent, Name::from("")).next(),
        };
        Box::new(ShownChildren {
            nodes,
            parent,
            has_all_names: !matches!(bounds, Bounds::Named(_)),
            next_guest: first.map(|guest| keyed(nodes, guest)),
            next_stored: None,
        })
    }

    /// The next child in the order of their keys.
    pub(in crate::state::nodes) fn next(
        &mut self,
        stored: &mut dyn Iterator<Item = Child<'a>>,
    ) -> Option<Child<'a>> {
        while self.next_stored.is_none()
            && let Some((key, child)) = stored.next()
        {
            if shows_stored(self.nodes, self.parent, &key) {
                self.next_stored = Some((key, child));
            }
        }
        let stored_key = self.next_stored.as_ref().map(|(key, _)| &**key);
        let comes_first = |(key, _): &mut (Key, NodeIdx)| stored_key.is_none_or(|stored| *key <= *stored);
        let Some((key, guest)) = self.next_guest.take_if(comes_first) else { return self.next_stored.take() };

        // A guest hides a stored container of its own name and type.
        self.next_stored.take_if(|(stored, _)| **stored == key);
        if self.has_all_names {
            let mut later = self.nodes.guests_from(self.parent, key.name.clone());
            self.next_guest = later.nth(1).map(|guest| keyed(self.nodes, guest));
        }
        Some((Cow::Owned(key), self.nodes.view(guest)))
    }
}

fn keyed(nodes: &Nodes, (name, guest): (&Name, NodeIdx)) -> (Key, NodeIdx) {
    (Key::new(name.clone(), nodes.key(guest).ty), guest)
}

/// Whether what a container stores under a key is a part of its content.
pub(in crate::state::nodes) fn shows_stored(nodes: &Nodes, parent: NodeIdx, key: &Key) -> bool {
    key.ty != ContainerType::Moves
        && nodes.record_stored_at(parent, &key.name, key.ty).is_none()
        && !nodes.is_dormant(parent, key)
}
