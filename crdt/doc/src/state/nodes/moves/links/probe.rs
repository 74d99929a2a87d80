//! [`Probe`]: finds out whether a record exists and whether a slot is usable, and notes the names that decide this.

use super::{Links, Location, Slot};
use crate::state::generation::is_deleted;
use crate::state::nodes::moves::{Liveness, Witness};
use crate::state::nodes::{NodeIdx, Nodes, Table, View};
use crate::state::path::{ContainerType, Key, Name};

/// The id fields that can be a witness. The choice is stored, so this list does not follow that of `matching`.
const WITNESS_FIELDS: [&str; 6] = ["id", "_id", "ID", "Id", "uuid", "guid"];

pub(super) struct Probe<'a> {
    table: &'a Table,
    links: &'a Links,
    /// The names that it has looked at.
    seen: Vec<Slot>,
}

impl<'a> Probe<'a> {
    pub(super) fn new(table: &'a Table, links: &'a Links) -> Self {
        Probe { table, links, seen: Vec::new() }
    }

    pub(super) fn into_seen(self) -> Vec<Slot> {
        self.seen
    }

    fn see(&mut self, parent: NodeIdx, name: &Name) {
        let slot = Slot { parent, name: name.without_generation() };
        if !self.seen.contains(&slot) {
            self.seen.push(slot);
        }
    }

    /// Whether no replica has deleted a record, with or without knowing of its moves.
    pub(super) fn exists(&mut self, record: NodeIdx) -> bool {
        if let Some(exists) = self.verdict_of_entry(record) {
            return exists;
        }
        for liveness in &self.links.records[&record].liveness {
            if let Liveness::Attached(witness) = liveness
                && self.has_witness(record, witness)
            {
                return self.is_undeleted(record);
            }
        }
        false
    }

    /// Whether a container exists, if it is a record for which the way to its home does not matter.
    fn verdict_of_entry(&mut self, node: NodeIdx) -> Option<bool> {
        let record = self.links.records.get(&node)?;
        if record.is_deleted() {
            return Some(false);
        }
        for liveness in &record.liveness {
            if let Liveness::Detached(witness) = liveness
                && self.has_witness(node, witness)
            {
                return Some(true);
            }
        }
        None
    }

    fn has_witness(&mut self, record: NodeIdx, witness: &Witness) -> bool {
        let home = self.table.node(record);
        let parent = self.table.get(home.parent);
        let has_beside = |ty| parent.contains(&Key::new(home.key.name.clone(), ty));
        self.see(home.parent, &home.key.name);
        match witness {
            Witness::None => true,
            Witness::Content => home.has_dots() || home.key.ty.placeholder().is_some_and(has_beside),
            Witness::Marker if home.key.item_name().is_some() => has_beside(ContainerType::Present),
            Witness::Marker if home.key.is_text() => parent.has_empty_string(&home.key.name),
            Witness::Marker => home.key.ty.placeholder().is_some_and(has_beside),
            Witness::Field(key) => {
                self.see(record, &key.name);
                self.table.get(record).contains(key)
            }
        }
    }

    /// Whether neither a container nor one around it has been deleted.
    fn is_undeleted(&mut self, container: NodeIdx) -> bool {
        for (node, parent) in self.table.upwards(container) {
            let name = &self.table.node(node).key.name;
            self.see(parent, name);
            if let Some(exists) = self.verdict_of_entry(node) {
                return exists;
            }
            if !self.is_current(parent, name) {
                return false;
            }
        }
        true
    }

    /// Whether a name is the current generation of its key, or an element that has not been removed.
    fn is_current(&self, parent: NodeIdx, name: &Name) -> bool {
        let parent = self.table.get(parent);
        let Name::Item(element) = name else {
            return !is_deleted(Some(parent), &Key::new(name.clone(), ContainerType::Map));
        };
        // A tree node keeps its content in the trash.
        if parent.ty() == ContainerType::Tree {
            return true;
        }
        // The order of the list would tell too, but an element has no placeholder in the middle of a move.
        let types = parent.types_of(name);
        let has_first_content =
            types.contains(ContainerType::Present) || types.contains(ContainerType::Register);
        let has_returned =
            !types.is_empty() && parent.moves().is_some_and(|list| list.moves(*element).is_some());
        (has_first_content || has_returned) && !types.contains(ContainerType::Deleted)
    }

    /// The current generation of the key of a slot, if that was started for a record which has gone elsewhere.
    pub(super) fn vacant_key(&mut self, old: &Slot) -> Option<Slot> {
        let map = self.table.get(old.parent);
        let slot = Slot { parent: old.parent, name: View::of(map).current_name(old.name.as_str()?) };
        let is_vacant = slot != *old
            && slot.name.generation().is_replacement()
            && map.types_of(&slot.name).is_empty()
            && !self.is_destination(&slot);
        (is_vacant && self.is_undeleted(slot.parent)).then_some(slot)
    }

    /// Whether the latest move of some record leads to a slot. A record that was deleted concurrently keeps its moves,
    /// but will never come.
    fn is_destination(&mut self, slot: &Slot) -> bool {
        let links = self.links;
        for record in links.reserved.at(slot.parent, &slot.name) {
            let latest = links.records[&record].choices.first();
            if latest.is_some_and(|latest| latest.slot == *slot) && self.exists(record) {
                return true;
            }
        }
        false
    }

    /// Whether a record would be visible in a slot, which may be its home.
    pub(super) fn is_usable(&mut self, record: NodeIdx, slot: &Slot) -> bool {
        self.see(slot.parent, &slot.name);
        let is_home = *slot == self.table.slot_of(record);
        let is_there = match slot.name {
            Name::Item(mut placeholder) => {
                let list = View::of(self.table.get(slot.parent));
                if is_home && let Some(moves) = list.moves() {
                    placeholder = moves.own_slot(placeholder);
                    self.see(slot.parent, &Name::Item(placeholder));
                }
                let is_visible = list.text().is_some_and(|order| order.position_of(placeholder).is_some());
                is_visible && (!is_home || self.is_current(slot.parent, &slot.name))
            }
            _ => self.is_current(slot.parent, &slot.name),
        };
        // A record ends up at its home even if that is not usable, and has to follow the containers around it then.
        self.is_undeleted(slot.parent) && is_there
    }
}

impl Table {
    /// Where a node is stored.
    pub(super) fn slot_of(&self, node: NodeIdx) -> Slot {
        let node = self.node(node);
        Slot { parent: node.parent, name: node.key.name.clone() }
    }
}

impl Nodes {
    fn probe(&self) -> Option<Probe<'_>> {
        Some(Probe::new(&self.table, self.links.as_deref()?))
    }

    /// Whether a container has an entry, and no replica has deleted it.
    pub(crate) fn is_live_record(&self, node: NodeIdx) -> bool {
        self.is_record(node) && self.probe().is_some_and(|mut probe| probe.exists(node))
    }

    /// Whether a record would be visible in one of its slots, or at its home.
    pub(crate) fn is_usable(&self, record: NodeIdx, slot: &Slot) -> bool {
        self.probe().is_some_and(|mut probe| probe.is_usable(record, slot))
    }

    /// Whether neither a container nor one around it has been deleted.
    pub(super) fn is_undeleted(&self, node: NodeIdx) -> bool {
        self.probe().is_some_and(|mut probe| probe.is_undeleted(node))
    }

    /// The best witness that a container has now.
    pub(crate) fn witness_of(&self, node: NodeIdx) -> Witness {
        let Some(mut probe) = self.probe() else { return Witness::None };
        let mut candidates = Vec::new();
        // An element has had its marker from the start. A container under a key may have got it only lately.
        if self.key(node).item_name().is_some() {
            candidates.push(Witness::Marker);
        }
        // A field `key` is not among them: it may also be a setting, which users remove.
        for field in WITNESS_FIELDS {
            let name = self.view(node).current_name(field);
            candidates.push(Witness::Field(Key::new(name, ContainerType::Register)));
        }
        candidates.push(Witness::Marker);
        if !self.table.node(node).has_texts() {
            candidates.push(Witness::Content);
        }
        candidates.into_iter().find(|witness| probe.has_witness(node, witness)).unwrap_or(Witness::None)
    }

    /// The records that are away, and that the changes since they were last resolved would make look deleted.
    pub(crate) fn endangered_records(&self) -> Vec<NodeIdx> {
        let mut endangered = Vec::new();
        let Some(links) = &self.links else { return endangered };
        for node in &links.dirty {
            let record = &links.records[node];
            let is_meant_to_exist = !record.liveness.is_empty() && !record.is_deleted();
            if record.shown != Location::Home && is_meant_to_exist && !self.is_live_record(*node) {
                endangered.push(*node);
            }
        }
        endangered
    }
}
