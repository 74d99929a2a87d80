//! Reads the trash: the place to which deleted records move, so that they can come back with all later edits.
//!
//! A deletion is an ordinary move into a *bin*, the data of a node that a tree at the root does not have. Every release with
//! moves takes such a slot, and none shows it. The earlier move stays in the register, behind the deletion:
//!
//! ```text
//! dragged     [to "done" at 9:00]
//! deleted     [to a bin at 9:05, to "done" at 9:00]
//! restored    [to "done" at 9:00]
//! ```
//!
//! Restoring takes the deletion back and is no new move, so it does not win over what others have done meanwhile.

use crdt_core::{Dot, Hlc};

use super::Placement;
use crate::graph::derived::{Family, Purpose};
use crate::state::State;
use crate::state::nodes::{Location, NodeIdx, Nodes};
use crate::state::path::{ContainerType, Key, Name, Path};

/// The key of that tree. Deleting it would bring all records back, so it is one that no app uses.
const TRASH: &str = "\0trash";

impl Path {
    /// The tree of the bins.
    pub(super) fn trash() -> Path {
        Path::from(Key::new(TRASH, ContainerType::Tree))
    }

    /// The bin that is named after an event.
    pub(crate) fn bin(event: Dot) -> Path {
        Path::trash().child(Key::item(event, ContainerType::Map))
    }

    /// Whether this is a slot such as a deletion writes.
    pub(super) fn is_slot_of_bin(&self) -> bool {
        let [Key { name: Name::Str(_), .. }, _, Key { name: Name::Str(name), .. }] = self.keys() else {
            return false;
        };
        self.is_bin() && name.is_empty()
    }

    /// Whether this is the path of a bin, or of its slot.
    pub(crate) fn is_bin(&self) -> bool {
        self.keys().first().is_some_and(is_trash)
    }
}

fn is_trash(key: &Key) -> bool {
    key.ty == ContainerType::Tree && key.name.as_str() == Some(TRASH)
}

impl Placement {
    pub(crate) fn is_deletion(&self) -> bool {
        self.to.0.is_bin()
    }
}

impl Nodes {
    pub(crate) fn is_bin(&self, node: NodeIdx) -> bool {
        self.parent(node).is_some_and(|tree| is_trash(self.key(tree)))
    }

    /// Whether a record is itself in a bin, or has been lifted out of one.
    pub(crate) fn is_trashed(&self, record: NodeIdx) -> bool {
        matches!(self.resolved_location(record), Location::Slot(slot) if self.is_bin(slot.parent))
    }

    /// The records in the bins that are not dormant, in no particular order.
    pub(crate) fn trashed_records(&self) -> Vec<NodeIdx> {
        let mut records = self.records();
        records.retain(|record| self.is_trashed(*record) && !self.is_lifted(*record));
        records
    }

    /// The record in a bin that is this node or shows it.
    pub(crate) fn trashed_around(&self, node: NodeIdx) -> Option<NodeIdx> {
        self.shown_upwards(node).find(|above| self.is_trashed(*above))
    }

    /// The event and the time of the latest move of a record to the trash.
    pub(crate) fn deletion_of(&self, record: NodeIdx) -> Option<(Dot, Hlc)> {
        self.deletions_of(record).next()
    }

    /// The same for all concurrent ones, latest first. A record that is shown has those that lost against a move.
    pub(crate) fn deletions_of(&self, record: NodeIdx) -> impl Iterator<Item = (Dot, Hlc)> {
        let moves = self.entry_of(record).into_iter().flat_map(|(placements, _)| placements.candidates());
        moves.filter(|(.., placement)| placement.is_deletion()).map(|(event, stamp, _)| (event, stamp))
    }

    /// The records that some events have moved.
    #[cfg(feature = "serde")]
    pub(crate) fn moved_by(&self, events: &crdt_core::context::DotRanges) -> Vec<NodeIdx> {
        let homes = self.moves().map(|moves| moves.written_by(events)).unwrap_or_default();
        homes.into_iter().filter_map(|home| self.number_at(&home.0)).collect()
    }
}

/// The family of the empty event that marks a document as declared.
pub(crate) fn family_of_declaration() -> Family {
    Family::new(Purpose::InitialType, b"declared")
}

impl State {
    /// Whether an app has written to the document with a [declared](crate::Shape::declared) shape.
    pub(crate) fn is_declared(&self) -> bool {
        let is_declaration = |id| Family::of(id, Purpose::InitialType) == Some(family_of_declaration());
        Purpose::InitialType.ids_in(self.version()).any(is_declaration)
    }

    /// Whether the container at a path is a record in the trash, or a part of one.
    pub(crate) fn is_in_trash(&self, path: &Path) -> bool {
        self.nodes.has_moves() && self.pointer(path).is_none() && self.is_kept(path)
    }
}
