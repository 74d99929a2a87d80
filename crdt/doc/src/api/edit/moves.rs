//! What a move of a [record](crate::state::nodes::moves) to another list or key writes, and what its deletion does.
//!
//! A move has two steps: the record is *lifted* out of its place, and then put into another one. In between, a
//! transaction may delete or reuse the old place, and lift other records, which lets it exchange two.
//!
//! `moves/calls.rs` has the public calls, `moves/lifting.rs` offers the two steps separately, and `moves/guests.rs`
//! says how other edits treat the moved records. `moves/initial.rs` places the records of initial content.

pub(crate) mod calls;
mod guests;
mod initial;
mod lifting;
pub(crate) mod trash;

use std::iter::once;

use crdt_core::Hlc;
use crdt_core::dots::{Cx, DotStore};

use super::{ListMut, Place, Spot};
use crate::changes::moves::inverse::RecordEdit;
use crate::changes::recorder::settle_links;
use crate::state::container::Container;
use crate::state::generation::Generation;
use crate::state::initial::homes::MOVED;
use crate::state::nodes::moves::{Address, Entry, Liveness, Placement, Witness};
use crate::state::nodes::{Location, NodeIdx, Nodes, Slot};
use crate::state::path::{ContainerType, Key, Name, Path};

/// Where in a list or map a record goes.
#[derive(Clone, Debug)]
pub(crate) enum Destination<'k> {
    /// Before the element with this index, which does not count the record itself.
    Index(usize),
    Spot(Spot),
    /// In place of the value of a key.
    Key(&'k str),
    /// A name that is ready for the record: its home, or one of its slots.
    Ready(Name),
}

/// The edits of a document, at any place.
impl Place<'_> {
    pub(crate) fn enable_moves(&mut self) {
        if !self.nodes().has_moves() {
            self.doc.editing().0.write(self.stamp, Nodes::enable_moves);
        }
    }

    /// Shows the records that a local edit has affected where they now belong.
    #[inline(never)]
    pub(super) fn settle_links(&mut self) {
        self.nodes_mut().read_changed_entries();
        // The edit has deleted the home or the witness of these records, without meaning to delete them.
        for record in self.nodes().endangered_records() {
            self.at_node(record).detach();
        }
        let (state, recorder) = self.doc.editing();
        settle_links(state, recorder);
    }

    /// Gives a node to each deleted record that was loaded without one.
    pub(crate) fn rouse_records(&mut self) {
        self.nodes_mut().rouse_all();
    }

    /// Does that only for the record that a path leads to or into.
    pub(crate) fn rouse_on(&mut self, path: &Path) {
        self.nodes_mut().rouse_on(path);
    }

    /// The deleted records that may be or hold one with some ids in a field.
    #[cfg(feature = "serde")]
    pub(crate) fn deleted_with_ids(&mut self, field: &str, ids: &[(u64, bool)]) -> Vec<NodeIdx> {
        self.doc.editing().0.deleted_with_ids(field, ids)
    }

    /// Lets the records that are still lifted go back. Returns whether there were any.
    pub(crate) fn release_all(&mut self) -> bool {
        let lifted = self.nodes().lifted_records();
        for record in &lifted {
            self.at_node(*record).release();
        }
        !lifted.is_empty()
    }

    /// Writes down where the records are whose moves were reverted, so that breaking their cycle does not move them.
    fn pin_reverted(&mut self) {
        // Pinning one of them can displace another until that is pinned too.
        let mut pins = Vec::new();
        let mut reverted = self.nodes().reverted_records();
        reverted.retain(|record| !self.nodes().is_stand_in(*record));
        for record in reverted {
            let slot = self.at_node(record).resolved_slot();
            pins.push((record, slot.unwrap_or_else(|| self.nodes().home_of(record))));
        }
        for (record, to) in pins {
            // It is nobody's move, and must not win over a concurrent one.
            let mut record = Place { stamp: Hlc::ZERO, ..self.at_node(record) };
            record.release_slots(&[Some(&to)]);
            record.write_placement(&to, None);
        }
        self.settle_links();
    }
}

/// The edits of the record at a place.
impl Place<'_> {
    /// Takes this container out of its list or map. The transaction must [put](Self::put_record) it somewhere.
    pub(crate) fn lift(&mut self) {
        self.enable_moves();
        self.pin_reverted();
        self.undoable(|record| RecordEdit::put_back(record.state(), record.node));
        let record = self.node;
        if !self.nodes().is_away(record) {
            // Whoever has seen a record has seen its id, or its marker in a list. So no deletion around its home needs to
            // count, and one that knew nothing of the record does not.
            match self.nodes().witness_of(record) {
                Witness::Field(_) => self.detach(),
                Witness::Marker if self.key().item_name().is_some() => self.detach(),
                witness => self.write_liveness(Liveness::Attached(witness)),
            }
        }
        self.step_aside();
    }

    /// Lifts this record without writing anything, until it is [released](Self::release).
    pub(crate) fn step_aside(&mut self) {
        let record = self.node;
        self.nodes_mut().set_lifted(record, true);
        self.settle_links();
    }

    /// Lets this lifted record go where its moves say.
    pub(crate) fn release(&mut self) {
        let record = self.node;
        self.nodes_mut().set_lifted(record, false);
        self.settle_links();
    }

    /// Keeps the map or list that shows this container, even if that is the last one to leave.
    pub(crate) fn keep_parent(&mut self) {
        self.enable_moves();
        let Some(Slot { parent, .. }) = self.nodes().shown_in(self.node) else { return };
        self.at_node(parent).keep_under_key();
    }

    /// Like [`keep_parent`](Self::keep_parent), and drops the values of other types that the parent hides. One of those
    /// would otherwise take its key as soon as it is empty.
    #[cfg(feature = "serde")]
    pub(crate) fn keep_parent_in_view(&mut self) {
        self.enable_moves();
        let nodes = self.nodes();
        let Some(Slot { parent, .. }) = nodes.shown_in(self.node) else { return };
        let Some(map) = nodes.parent(parent).filter(|_| !nodes.is_away(parent)) else { return };
        let Key { name, ty } = nodes.key(parent).clone();
        if let Some(key) = name.as_str() {
            self.at_node(map).create_key(key, ty);
        }
    }

    /// Keeps this map or list while it is empty. The root, list elements and guests need nothing for that.
    fn keep_under_key(&mut self) {
        let is_under_key = self.node != NodeIdx::ROOT && self.key().item_name().is_none();
        if is_under_key && !self.nodes().is_away(self.node) {
            self.keep();
        }
    }

    /// Deletes this record wherever it is, with all that it shows.
    pub(crate) fn delete_record(&mut self) {
        self.enable_moves();
        self.pin_reverted();
        self.evict_all();
        self.undoable(|record| RecordEdit::restore(record.state(), record.node));
        let slot = self.nodes().shown_in(self.node);
        self.write_liveness(Liveness::Deleted);
        self.settle_links();

        // A later value of the key must not go to a generation that a concurrent move of the record may give up.
        if let Some(Slot { parent, name: name @ Name::Renewed(_) }) = slot {
            let register = Key::generation_of(name.as_str().unwrap_or_default());
            self.at_node(parent).at_key(register).set_generation(name.generation().deleted());
        }
        self.release_slots(&[]);
        self.write_entry(&mut |(placements, _), cx| placements.clear(cx));

        if let Slot { parent, name: Name::Item(element) } = self.nodes().home_of(self.node) {
            ListMut(self.at_node(parent)).delete_placeholders(element);
        }
        self.clear_texts();
        for part in Vec::from_iter(self.nodes().all_namesakes(self.node)) {
            self.at_node(part).write(Nodes::clear);
        }
    }

    /// Makes this deleted or new container a lifted record, whose home does not matter.
    pub(crate) fn lift_from_nowhere(&mut self) {
        self.write_liveness(Liveness::Detached(Witness::None));
        self.step_aside();
    }

    /// Says that this record exists as it is now, whatever has become of its home.
    pub(crate) fn detach(&mut self) {
        self.write_liveness(Liveness::Detached(self.nodes().witness_of(self.node)));
    }

    /// Drops the moves of this record, which is deleted or at its home, so that it is an ordinary container again.
    pub(super) fn forget_moves(&mut self) {
        if self.nodes().is_record(self.node) {
            self.pin_reverted();
            self.release_slots(&[]);
            self.write_entry(&mut |entry, cx| entry.clear(cx));
            self.settle_links();
        }
    }

    fn resolved_slot(&self) -> Option<Slot> {
        match self.nodes().resolved_location(self.node) {
            Location::Slot(slot) => Some(slot.clone()),
            Location::Home | Location::Nowhere => None,
        }
    }

    fn write_entry(&mut self, edit: &mut dyn FnMut(&mut Entry, &mut Cx)) {
        let record = self.node;
        self.doc.editing().0.write(self.stamp, |nodes, cx| nodes.edit_entry(record, cx, edit));
    }

    fn write_liveness(&mut self, liveness: Liveness) {
        // Time decides nothing between concurrent values, and the zero stamp is the shortest.
        let mut record = Place { stamp: Hlc::ZERO, ..self.here() };
        record.write_entry(&mut |(_, register), cx| register.set(liveness.clone(), cx));
    }

    fn write_placement(&mut self, to: &Slot, before: Option<&Slot>) {
        let address = |slot: &Slot| -> Address { self.nodes().address_of(self.node, slot) };
        let placement = Placement { to: address(to), before: before.map(address) };
        self.write_entry(&mut |(register, _), cx| register.set(placement.clone(), cx));
    }

    /// Gives up the slots of this record, except some. That has to precede the write which drops them, because a
    /// placeholder that no move names would show as an element.
    fn release_slots(&mut self, kept: &[Option<&Slot>]) {
        for slot in self.nodes().reserved_slots(self.node) {
            if kept.contains(&Some(&slot)) {
                continue;
            }
            let mut parent = self.at_node(slot.parent);
            if let Name::Item(placeholder) = slot.name {
                parent.touch_list(once(placeholder));
                ListMut(parent).delete_placeholder(placeholder);
            } else {
                parent.drop_generation(&slot.name);
            }
        }
    }
}

/// The edits of the map or list at a place.
impl Place<'_> {
    /// Puts a lifted record into this map or list.
    pub(crate) fn put_record(&mut self, record: NodeIdx, destination: Destination<'_>) {
        self.put_record_unrecorded(record, destination);
        self.undoable(|place| RecordEdit::lift(place.state(), record));
    }

    /// Like [`put_record`](Self::put_record), but the caller records the inverse.
    pub(crate) fn put_record_unrecorded(&mut self, record: NodeIdx, destination: Destination<'_>) {
        let parent = self.node;
        let ready = match &destination {
            Destination::Index(_) | Destination::Spot(_) => None,
            Destination::Key(key) => {
                self.replace_key(key);
                Some(Slot { parent, name: self.current_name(key) })
            }
            Destination::Ready(name) => Some(Slot { parent, name: name.clone() }),
        };
        let mut before = self.at_node(record).resolved_slot();
        let mut stamp = self.stamp;
        // Reordering a list only amends the move that brought the record there. So it keeps the place to fall back to,
        // and does not win over a later move to another list.
        if self.is(ContainerType::List)
            && before.as_ref().is_some_and(|before| before.parent == parent)
            && let Some((earlier, origin)) = self.nodes().arrival_of(record)
        {
            (stamp, before) = (earlier, origin);
        }
        // A record that cannot stay where it was pasted falls back to where it was cut, and not into the trash.
        if self.nodes().is_trashed(record) {
            let (origin, _) = self.nodes().origin_of(record);
            before = Some(origin).filter(|origin| *origin != self.nodes().home_of(record));
        }
        if self.nodes().is_initial_record(record) {
            stamp = stamp.max(MOVED);
        }
        before.take_if(|before| Some(&*before) == ready.as_ref());
        self.at_node(record).release_slots(&[before.as_ref(), ready.as_ref()]);

        // Releasing slots may have shifted the positions in this list.
        let spot = match destination {
            Destination::Index(index) => Some(Spot::At(ListMut(self.here()).position(index))),
            Destination::Spot(spot) => Some(spot),
            Destination::Key(_) | Destination::Ready(_) => None,
        };
        // The move precedes its placeholder, so that a delta cannot be split between them.
        let placeholder = self.state().next_event(2);
        let to = ready.unwrap_or(Slot { parent, name: Name::Item(placeholder) });
        Place { stamp, ..self.at_node(record) }.write_placement(&to, before.as_ref());
        if let Some(spot) = spot {
            self.touch_list(once(placeholder));
            self.here().into_text().put_placeholder(spot);
        }
        if to == self.nodes().home_of(record) {
            // It needs its placeholder again, and a witness that the next deletion removes. It is not attached, because
            // a concurrent move to the same key ends its home.
            let mut record = self.at_node(record);
            if record.key().item_name().is_none() && !record.view().has_visible_content() {
                record.keep();
            }
            record.detach();
        }
        self.at_node(record).release();
        self.pin_initial_records();
    }

    /// Makes a key of this map unused again, if it has been nothing but this slot. Otherwise each name that a record
    /// has ever had would leave a tombstone.
    fn drop_generation(&mut self, slot: &Name) {
        let Some(key) = slot.as_str() else { return };
        let Some(Container::Generation(register)) = self.node().get(&Key::generation_of(key)) else { return };
        let is_only_generation = slot.generation().continues(Generation::FIRST)
            && register.candidates().all(|(_, generation)| *generation == slot.generation());
        let is_used = |name: &Name| {
            self.view().named(name).next().is_some()
                || self.nodes().away_from(self.node, name).next().is_some()
        };
        if is_only_generation && !is_used(slot) && !is_used(&Name::from(key)) {
            self.at_key(Key::generation_of(key)).set_generation(Generation::FIRST);
        }
    }
}
