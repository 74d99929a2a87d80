//! [`NameIndex`]: finds moved records by a name in a container.

use crdt_core::internal::sorted::SortedSet;

use crate::state::nodes::NodeIdx;
use crate::state::path::Name;

/// Each entry is a container, a name in it, and a record.
#[derive(Clone, Debug, Default)]
pub(super) struct NameIndex(SortedSet<(NodeIdx, Name, NodeIdx)>);

impl NameIndex {
    /// Adds an entry, or removes it.
    pub(super) fn set(&mut self, parent: NodeIdx, name: &Name, record: NodeIdx, is_in: bool) {
        let entry = (parent, name.clone(), record);
        if is_in {
            self.0.insert(entry);
        } else {
            self.0.remove(&entry);
        }
    }

    /// The entries of a container from a name on, in order.
    pub(super) fn starting_at(&self, parent: NodeIdx, first: Name) -> impl Iterator<Item = (&Name, NodeIdx)> {
        let later = self.0.range((parent, first, NodeIdx::ROOT)..);
        later.take_while(move |(other, ..)| *other == parent).map(|(_, name, record)| (name, *record))
    }

    pub(super) fn all_in(&self, parent: NodeIdx) -> impl Iterator<Item = (&Name, NodeIdx)> {
        // The empty key is the least of all names.
        self.starting_at(parent, Name::from(""))
    }

    pub(super) fn has_any_in(&self, parent: NodeIdx) -> bool {
        self.all_in(parent).next().is_some()
    }

    pub(super) fn at(&self, parent: NodeIdx, name: &Name) -> impl Iterator<Item = NodeIdx> {
        let later = self.starting_at(parent, name.clone());
        later.take_while(move |(other, _)| *other == name).map(|(_, record)| record)
    }
}
