//! [`Links`]: where each [moved record](crate::state::nodes::moves) is shown. It is derived from the replicated state.
//!
//! A record is shown in the first usable one of these places: where its latest move leads, where that move started,
//! the same two for each concurrent move, and its home. At its home it is an ordinary container. Anywhere else it is
//! *away*, and a *guest* of the map or list that shows it.
//!
//! | file | does |
//! |---|---|
//! | `probe.rs` | finds out whether a record exists, and whether a slot is usable |
//! | `resolve.rs` | chooses the places of the records that a change may have affected, and breaks cycles |
//! | `update.rs` | keeps the links and the orders of lists in sync with the replicated state |
//! | `navigate.rs` | goes up and down the document as it is shown |
//! | `dormant.rs` | loads the links, and leaves out deleted records until they are needed |
//! | `dormant_trash.rs` | does the same for the records in the trash |
//! | `trashed_ids.rs` | finds deleted records by their ids |
//! | `name_index.rs` | finds records by a name in a container |

mod dormant;
mod dormant_trash;
mod name_index;
mod navigate;
mod probe;
mod resolve;
#[cfg(feature = "serde")]
pub(crate) mod trashed_ids;
mod update;

use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, Hlc};

use crate::state::nodes::moves::{Address, Liveness};
use crate::state::nodes::node::NodeIdx;
use crate::state::path::Name;
pub(crate) use dormant::Dormant;
use dormant_trash::DormantTrash;
use name_index::NameIndex;

/// A name in a map or list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Slot {
    pub(crate) parent: NodeIdx,
    pub(crate) name: Name,
}

/// Where a record is.
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) enum Location {
    #[default]
    Home,
    /// The name of a slot in a list is its placeholder.
    Slot(Slot),
    Nowhere,
}

/// A slot that a move names.
#[derive(Clone, Debug)]
struct Choice {
    slot: Slot,
    /// Whether it is the destination of the move, and then the move's stamp and event. The greatest in a cycle yields.
    rank: (bool, Hlc, Dot),
}

/// What is known about one record. The node of its home identifies it.
#[derive(Clone, Debug)]
struct Record {
    /// Its id as an element of any list.
    element: Dot,
    /// The slots that it may take, best first.
    choices: Vec<Choice>,
    liveness: Vec<Liveness>,
    /// The index of the choice that it has taken. The choices count a second time for their vacant keys, and past those
    /// comes its home.
    chosen: usize,
    /// The location that the replicated state gives it.
    resolved: Location,
    /// The location that readers see. It is nowhere while the record is lifted, or nested too deeply.
    shown: Location,
    /// The number of containers around it, as far as the limit on nesting.
    depth: usize,
    /// The names on which its location depends.
    watched: Vec<Slot>,
}

/// Only a document with moves has this.
#[derive(Clone, Debug, Default)]
pub(in crate::state::nodes) struct Links {
    records: SortedMap<NodeIdx, Box<Record>>,
    /// The deleted records that have no node yet, each as the list and the element of its home.
    dormant: SortedMap<(NodeIdx, Dot), Dormant>,
    dormant_trash: DormantTrash,
    #[cfg(feature = "serde")]
    trashed_ids: trashed_ids::TrashedIds,
    /// The records by the names under which they are guests.
    guests: NameIndex,
    /// The records that are away, by the names of their homes.
    away: NameIndex,
    /// The records by the slots among their choices.
    reserved: NameIndex,
    /// The records by the names that they watch. A key stands for all its generations.
    watchers: NameIndex,
    /// The records that have yielded to a cycle or taken a vacant key, which any other move may change.
    reverted: SortedSet<NodeIdx>,
    /// The records that the open transaction has taken out of their places, in order to put them somewhere else.
    lifted: SortedSet<NodeIdx>,
    /// No record that is shown has ever been deeper than this.
    greatest_depth: usize,
    /// The homes whose entries have changed since the records were last resolved.
    changed_entries: Vec<Address>,
    /// The records that have to be resolved again.
    dirty: SortedSet<NodeIdx>,
}

impl Links {
    /// Whether a node must keep its number even while it is vacant.
    pub(in crate::state::nodes) fn holds(&self, node: NodeIdx) -> bool {
        self.records.contains_key(&node)
            || self.reserved.has_any_in(node)
            || self.has_dormant_in(node)
            || self.dormant_trash.holds(node)
    }

    /// Makes the records that watch a name resolve again.
    pub(in crate::state::nodes) fn wake(&mut self, parent: NodeIdx, name: &Name) {
        let name = name.without_generation();
        self.dormant_trash.wake(parent, &name);
        for record in self.watchers.at(parent, &name) {
            self.dirty.insert(record);
        }
    }

    fn record_mut(&mut self, record: NodeIdx) -> &mut Record {
        match self.records.get_mut(&record) {
            Some(record) => record,
            None => unreachable!("only the numbers of records are kept in the links"),
        }
    }
}

impl Record {
    fn is_deleted(&self) -> bool {
        self.liveness.contains(&Liveness::Deleted)
    }

    /// The name under which it is shown in a slot.
    fn name_in(&self, slot: &Slot) -> Name {
        match &slot.name {
            Name::Item(_) => Name::Item(self.element),
            key => key.clone(),
        }
    }
}
