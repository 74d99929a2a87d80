//! Records the containers that move to other lists and keys.
//!
//! In a list, a move shows as a removal or an insertion at a placeholder. A key is reported by its whole new value.

use std::iter::once;

use crdt_core::internal::sorted::{SortedMap, SortedSet};

use crate::changes::change::Move;
use crate::changes::recorder::{Recorder, Subject};
use crate::state::State;
use crate::state::nodes::{Location, NodeIdx, Nodes, Slot, View};
use crate::state::path::{ContainerType, Name, Path};

#[derive(Clone, Debug, Default)]
pub(in crate::changes) struct Relocations {
    /// The records that were resolved again, each with the slot in which it was shown before the change.
    records: SortedMap<NodeIdx, Option<Slot>>,
    /// The keys that records have entered or left.
    keys: Vec<Slot>,
}

/// Shows the records that a change has affected where they now belong, and records that.
#[inline(never)]
pub(crate) fn settle_links(state: &mut State, recorder: Option<&mut Recorder>) {
    let mut recorder = recorder.filter(|recorder| recorder.wants_patches());
    state.nodes_mut().settle_links(&mut |nodes, record, location| {
        if let Some(recorder) = &mut recorder {
            recorder.relocation(nodes, record, location);
        }
    });
}

impl Recorder {
    fn relocation(&mut self, nodes: &Nodes, record: NodeIdx, new: &Location) {
        let old = nodes.location(record);
        let from = nodes.slot_of(record, old);
        self.relocations.get_or_insert_default().records.entry(record).or_insert(from.clone());
        if old == new {
            return;
        }
        for slot in from.into_iter().chain(nodes.slot_of(record, new)) {
            if let Name::Item(placeholder) = slot.name {
                let list = Subject { node: slot.parent, old: View::of(nodes.get(slot.parent)), nodes };
                self.list(list, once(placeholder));
            } else {
                self.relocations.get_or_insert_default().keys.push(slot);
            }
        }
    }

    /// Reports the roots by their whole values, for a snapshot whose records may be elsewhere than in the old state.
    pub(in crate::changes) fn relink_roots(&mut self, old: &State, snapshot: &State) {
        let root = Path::default();
        let keys = &mut self.relocations.get_or_insert_default().keys;
        for key in old.keys_below(&root).into_iter().chain(snapshot.keys_below(&root)) {
            keys.push(Slot { parent: NodeIdx::ROOT, name: key.name });
        }
    }

    /// The names that have to be reported by their whole values because of moves, each with the path of its container.
    pub(in crate::changes) fn relinked_names(&self, state: &State) -> Vec<(Path, Name)> {
        let nodes = state.nodes();
        if !nodes.has_moves() {
            return Vec::new();
        }
        let keys = self.relocations.as_ref().map_or(&[][..], |relocations| &relocations.keys);
        let mut slots = keys.to_vec();
        for key in keys {
            // A map that has gained its first entry may hide a value of another type now.
            let with_rivals = nodes.upwards_in_record(key.parent).filter(|(node, _)| has_rival(nodes, *node));
            slots.extend(with_rivals.map(|(node, _)| nodes.home_of(node)));
        }

        let mut records = SortedSet::new();
        for changed in self.changed().chain(keys.iter().map(|key| key.parent)) {
            records.extend(nodes.record_around(changed));
            for (node, parent) in nodes.upwards_in_record(changed) {
                // A container of another type may hide a guest, or be hidden by it.
                if nodes.guest(parent, &nodes.key(node).name).is_some() {
                    slots.push(nodes.home_of(node));
                }
            }
        }
        for record in records {
            // A patch that empties a container removes it from its map, but a record that is away stays.
            if !nodes.view(record).has_visible_content() {
                slots.extend(nodes.shown_in(record));
            }
        }
        slots.into_iter().map(|slot| (nodes.path(slot.parent), slot.name)).collect()
    }

    /// The records that were resolved again, each with whether its slot has changed.
    pub(crate) fn resolved_records(&self, nodes: &Nodes) -> Vec<(NodeIdx, bool)> {
        let mut records = Vec::new();
        for (record, from) in self.relocations.iter().flat_map(|relocations| &relocations.records) {
            records.push((*record, *from != nodes.slot_of(*record, nodes.location(*record))));
        }
        records
    }

    /// The records that are in another list or under another key than before.
    pub(crate) fn moves(&self, state: &State) -> Vec<Move> {
        let nodes = state.nodes();
        let mut moves = Vec::new();
        for (record, from) in self.relocations.iter().flat_map(|relocations| &relocations.records) {
            let (Some(from), Some(to)) = (from, nodes.shown_in(*record)) else { continue };
            let has_stayed = from.parent == to.parent && from.name.as_str() == to.name.as_str();
            let is_new = nodes.is_annex(from.parent);
            if !has_stayed
                && !is_new
                && let Some(to) = state.shown_pointer(*record)
            {
                moves.push(Move { from: state.pointer_of_slot(&nodes.path(from.parent), &from.name), to });
            }
        }
        moves
    }
}

/// Whether a container shares its name with one that is not a part of it.
fn has_rival(nodes: &Nodes, node: NodeIdx) -> bool {
    let own = nodes.key(node).ty;
    nodes.namesakes(node).iter().any(|ty| ty < ContainerType::Generation && !own.includes(ty))
}
