//! How ordinary edits treat the records that were moved into a map or list, or out of it.

use crdt_core::Dot;

use crate::api::edit::{Destination, Place};
use crate::changes::undo::inverse::Inverse;
use crate::graph::derived::hash;
use crate::state::container::Container;
use crate::state::generation::Generation;
use crate::state::nodes::NodeIdx;
use crate::state::path::{ContainerType, Key, Name};

/// A record that moves up is still stored where it was created, and so is all that is then created in it. An outline
/// of two levels could thus reach the limit on nesting. From this depth on, new elements are stored in the annex.
const ANNEX_ELEMENTS_FROM: usize = 12;

/// The same for any empty map or list. It is higher because a handle alone creates these.
const ANNEX_ALL_FROM: usize = 48;

impl Place<'_> {
    /// The node to which the edits of a child go, in a document with moves.
    #[inline(never)]
    pub(in crate::api::edit) fn shown_child(&mut self, key: Key) -> NodeIdx {
        if let Name::Str(name) = &key.name {
            self.reclaim_key(name, key.ty);
        }
        let child = self.stored_child(key);
        let nodes = self.nodes();
        let Key { name, ty } = nodes.key(child);
        if let Some(guest) = nodes.guest(self.node, name) {
            return if nodes.key(guest).ty == *ty { guest } else { child };
        }
        let can_move =
            matches!(ty, ContainerType::Map | ContainerType::List) && !self.is(ContainerType::Tree);
        if nodes.is_record(child) && !nodes.is_away(child) && !nodes.is_live_record(child) {
            self.at_node(child).forget_moves();
        } else if can_move && self.is_stored_beyond(ANNEX_ALL_FROM) && !nodes.view(child).has_content() {
            return self.store_apart(child);
        }
        child
    }

    /// Starts a new generation of a key of this map, if the current one belongs to a record that is elsewhere.
    fn reclaim_key(&mut self, key: &str, ty: ContainerType) {
        let nodes = self.nodes();
        let name = self.current_name(key);
        // A record that has taken the vacant key is what the user sees there, and so what the edit is meant for.
        if nodes.guest(self.node, &name).is_some_and(|guest| nodes.key(guest).ty == ty) {
            return;
        }
        if !self.belongs_to_record(&name, ty) {
            return;
        }
        // All replicas choose the same one, so what they create there merges, as under a new key.
        let mut next = Generation::greatest(Some(self.node()), key).deleted();
        // If an undo has gone back to an earlier generation, the later ones may store records too. The last has no successor.
        while self.belongs_to_record(&Name::in_generation(key, next), ty) && next.deleted() > next {
            next = next.deleted();
        }
        self.renew(key, next);
    }

    /// Whether a generation of a key of this map is the home or an empty slot of a record that is elsewhere.
    fn belongs_to_record(&self, name: &Name, ty: ContainerType) -> bool {
        let nodes = self.nodes();
        // An undo may have restored a value in the slot that a record has left.
        let is_vacant_slot = nodes.is_reserved(self.node, name) && self.view().first_visible(name).is_none();
        is_vacant_slot || nodes.record_stored_at(self.node, name, ty).is_some()
    }

    /// Starts a generation of an empty key for the record with an id. Two records that users create under one key then
    /// have different homes, and can move apart. Those with the same id merge as usual.
    #[cfg(feature = "serde")]
    pub(crate) fn dedicate_key(&mut self, key: &str, id: &crate::value::Scalar) {
        let id = id.to_string();
        // No other record would be created under this key.
        if id.trim_matches('"') == key {
            return;
        }
        let (current, greatest) = Generation::current_and_greatest(Some(self.node()), key);
        let generation = greatest.for_content(0, hash(id.as_bytes())).restoring(current);
        self.at_key(Key::generation_of(key)).set_generation(generation);
    }

    /// Makes a key of this map ready for derived events, which know nothing of moves. Returns whether they would show.
    #[cfg(feature = "serde")]
    pub(in crate::api::edit) fn prepare_derived_key(&mut self, key: &str) -> bool {
        for ty in [ContainerType::Map, ContainerType::List, ContainerType::Text] {
            self.reclaim_key(key, ty);
        }
        // They cannot use the annex either, so they need room for their content here.
        !self.is_stored_beyond(2 * ANNEX_ELEMENTS_FROM)
    }

    /// Deletes the guest that has a name in this map or list, and returns whether there was one.
    pub(in crate::api::edit) fn delete_guest(&mut self, name: &Name) -> bool {
        let Some(guest) = self.nodes().guest(self.node, name) else { return false };
        self.at_node(guest).delete_record();
        true
    }

    /// Deletes the guests at and below a name that is about to be deleted. Returns whether the name itself had one.
    pub(crate) fn evict(&mut self, name: &Name) -> bool {
        if !self.nodes().has_moves() {
            return false;
        }
        let had_guest = self.delete_guest(name);
        for resident in self.nodes().residents_named(self.node, name) {
            self.at_node(resident).forget_moves();
        }
        for key in self.view().keys_named(name).filter(|key| key.ty.holds_texts()) {
            self.at_key(key).evict_all();
        }
        had_guest
    }

    /// Deletes the guests below this place, which is about to be cleared.
    pub(in crate::api::edit) fn evict_all(&mut self) {
        if self.nodes().has_dormant_trash() {
            let top = self.node;
            self.nodes_mut().rouse_below(top);
        }
        let below = self.nodes().records_below(self.node);
        // The guests go first. Those of a hidden resident would otherwise fall back to their homes, where an undo shows them.
        for guest in below.guests {
            self.at_node(guest).delete_record();
        }
        // These would escape to another of their slots once their homes are gone.
        for resident in below.residents {
            self.at_node(resident).forget_moves();
        }
    }

    /// Gives a tombstone to each element below this cleared place that still stores a record which is away. That would
    /// count as its content, with which a concurrent move in its list would bring it back.
    pub(in crate::api::edit) fn bury_homes(&mut self) {
        let top = self.node;
        self.nodes_mut().rouse_below(top);
        for absentee in self.nodes().records_below(top).absentees {
            let nodes = self.nodes();
            let around = nodes.upwards(absentee).skip(1).take_while(|(node, _)| *node != self.node);
            let Some((element, _)) = around.filter(|(_, parent)| nodes.is_list(*parent)).last() else {
                continue;
            };
            let mut element = self.at_node(element);
            let mut tombstone = element.beside(ContainerType::Deleted);
            if tombstone.container().is_none() {
                tombstone.mutate(Container::mark);
            }
        }
    }

    /// Whether this place is stored at least at some depth, and is shown higher up.
    fn is_stored_beyond(&self, depth: usize) -> bool {
        let nodes = self.nodes();
        let stored = nodes.upwards(self.node).count();
        stored >= depth && stored > nodes.shown_depth(self.node)
    }

    /// Inserts an empty container into this list and stores it in the annex, if the list itself is stored too deeply.
    #[inline]
    pub(in crate::api::edit) fn insert_stored_apart(
        &mut self,
        index: usize,
        ty: ContainerType,
    ) -> Option<Dot> {
        if !self.nodes().has_moves() || !ty.nests() || !self.is_stored_beyond(ANNEX_ELEMENTS_FROM) {
            return None;
        }
        let record = self.create_in_annex(ty);
        let element = self.nodes().key(record).item_name()?;
        self.put_record_unrecorded(record, Destination::Index(index));
        self.undoable(|list| Some(Inverse::RemoveElement { list: list.path(), element }));
        Some(element)
    }

    /// Shows a container of the annex in place of an empty child, and returns its node.
    fn store_apart(&mut self, child: NodeIdx) -> NodeIdx {
        let Key { name, ty } = self.nodes().key(child).clone();
        let slot = self.nodes().slot_of(child, self.nodes().location(child)).map_or(name, |slot| slot.name);
        // Replicas that create the same child choose the same home for it, so their edits merge.
        let home = format!("{:016x}", hash(&self.nodes().path(child).to_bytes()));
        let record = self.lift_in_annex(Key::new(home.as_str(), ty));
        self.put_record_unrecorded(record, Destination::Ready(slot));
        record
    }

    /// Creates a lifted record in the annex.
    pub(crate) fn create_in_annex(&mut self, ty: ContainerType) -> NodeIdx {
        self.enable_moves();
        // The event that records it serves as its id.
        self.lift_in_annex(Key::item(self.state().next_event(1), ty))
    }

    fn lift_in_annex(&mut self, key: Key) -> NodeIdx {
        let ty = if key.item_name().is_some() { ContainerType::List } else { ContainerType::Map };
        let record = self.at_node(NodeIdx::ROOT).at_key(Key::annex(ty)).at_key(key).node;
        self.at_node(record).lift_from_nowhere();
        record
    }
}
