//! Keeps the links, and the orders of lists, in sync with the replicated state.

use crdt_core::context::DotRanges;
use crdt_core::dots::{Cx, DotStore};
use crdt_core::internal::is_within;
use crdt_core::internal::sorted::SortedSet;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use super::{Choice, Links, Location, Record, Slot};
use crate::graph::derived::hash;
use crate::state::container::Container;
use crate::state::list::List;
use crate::state::nodes::moves::{Address, Entry, Moves, Placement};
use crate::state::nodes::{Bounds, NodeIdx, Nodes};
use crate::state::path::{ContainerType, Key, Name};

/// Is called with each record that has been resolved again and its new location, while it is still shown at the old one.
pub(crate) type OnResolved<'f> = &'f mut dyn FnMut(&Nodes, NodeIdx, &Location);

/// The replicated state.
impl Nodes {
    pub(crate) fn moves(&self) -> Option<&Moves> {
        self.root().get(&Key::moves())?.moves()
    }

    /// The entry of the record whose home is at a node.
    pub(crate) fn entry_of(&self, record: NodeIdx) -> Option<&Entry> {
        self.moves()?.entry(&Address(self.path(record)))
    }

    pub(crate) fn enable_moves(&mut self, cx: &mut Cx) {
        self.edit_moves(cx, &mut Moves::enable);
    }

    /// Changes the entry of a record. That takes effect when the links are [settled](Self::settle_links).
    pub(crate) fn edit_entry(
        &mut self,
        record: NodeIdx,
        cx: &mut Cx,
        edit: &mut dyn FnMut(&mut Entry, &mut Cx),
    ) {
        let home = Address(self.path(record));
        self.edit_moves(cx, &mut |moves, cx| moves.update(home.clone(), cx, edit));
        self.links_mut().changed_entries.push(home);
    }

    fn edit_moves(&mut self, cx: &mut Cx, edit: &mut dyn FnMut(&mut Moves, &mut Cx)) {
        self.links_mut();
        let node = self.child(NodeIdx::ROOT, Key::moves());
        self.edit(node, cx, |container, cx| {
            if let Container::Moves(moves) = container {
                edit(moves, cx);
            }
        });
    }

    /// Drops the entries of the records whose deletion is stable, and has left nothing that would show at their homes.
    pub(in crate::state::nodes) fn expire_entries(&mut self, stable: &VersionVector, cx: &mut Cx) {
        self.rouse_all();
        // Only the entry of a deleted record says that the slots inside it are unusable.
        let mut around_slots = SortedSet::default();
        for record in self.links.iter().flat_map(|links| links.records.values()) {
            for Choice { slot, .. } in &record.choices {
                for (node, _) in self.table.upwards(slot.parent) {
                    around_slots.insert(node);
                }
            }
        }
        for record in self.records() {
            if around_slots.contains(&record) {
                continue;
            }
            let is_settled = self
                .entry_of(record)
                .is_some_and(|(placements, liveness)| placements.is_bottom() && is_within(liveness, stable));
            let is_empty = || {
                let home = self.table.slot_of(record);
                let types = self.get(home.parent).types_of(&home.name);
                !types.iter().any(|ty| self.record_stored_at(home.parent, &home.name, ty).is_some())
                    && !self.view(record).has_visible_content()
            };
            if is_settled && self.is_deleted_record(record) && is_empty() {
                self.edit_entry(record, cx, &mut |entry, cx| _ = entry.end(cx));
            }
        }
    }
}

/// What has changed.
impl Nodes {
    pub(super) fn links_mut(&mut self) -> &mut Links {
        if self.links.is_none() {
            // From now on, a handle whose record was replaced may find that record elsewhere.
            self.epoch.end();
        }
        self.links.get_or_insert_default()
    }

    /// Notes the entries that a join is about to change. `ended` are the dots that its delta has seen.
    pub(in crate::state::nodes) fn note_joined_entries(
        &mut self,
        incoming: Option<&Moves>,
        ended: &DotRanges,
    ) {
        let mut homes = self.moves().map(|moves| moves.written_by(ended)).unwrap_or_default();
        homes.extend(incoming.into_iter().flat_map(Moves::homes));
        let mut homes: Vec<Address> = homes.into_iter().cloned().collect();
        // A dormant record has to be linked where its old entry says, or nobody would see it leave the trash.
        for home in &homes {
            self.rouse_on(&home.0);
        }
        self.links_mut().changed_entries.append(&mut homes);
    }

    /// Wakes the records that depend on a container which has changed. `has_flipped` says that it has gained its first
    /// dot or lost its last one.
    #[inline(never)]
    pub(in crate::state::nodes) fn wake_watchers(&mut self, changed: NodeIdx, has_flipped: bool) {
        let Some(links) = &mut self.links else { return };
        // The values of these two decide which generation of a key is current.
        let ty = self.table.node(changed).key.ty;
        if !has_flipped && !matches!(ty, ContainerType::Generation | ContainerType::Register) {
            return;
        }
        for (node, parent) in self.table.upwards(changed) {
            let Key { name, ty } = &self.table.node(node).key;
            if matches!(ty, ContainerType::EmptyList | ContainerType::EmptyMap) {
                // A placeholder matters only as the witness of its own container, and not to all that is inside that.
                let mut named = self.table.get(parent).children_in(Bounds::Named(name));
                // If it is all that a key has, it also decides whether that key is vacant.
                let is_alone = !self.table.get(parent).types_of(name).has_several();
                if is_alone || named.any(|other| links.records.contains_key(&other.number)) {
                    links.wake(parent, name);
                }
            } else {
                links.wake(parent, name);
            }
            let filled_siblings =
                self.table.branch(parent).filled - u32::from(self.table.node(node).has_dots());
            if !has_flipped || filled_siblings > 0 {
                break;
            }
        }
    }

    /// Wakes the records that depend on some elements or placeholders of a list.
    pub(in crate::state::nodes) fn wake_watchers_in_list(&mut self, list: NodeIdx, items: Span) {
        let Some(links) = &mut self.links else { return };
        let first = Name::Item(Dot::new(items.replica, items.after + 1));
        let last = Name::Item(Dot::new(items.replica, items.to));
        for (_, record) in links.watchers.starting_at(list, first).take_while(|(name, _)| **name <= last) {
            links.dirty.insert(record);
        }
    }

    /// Takes a record out of its place until the open transaction puts it somewhere, or ends that.
    pub(crate) fn set_lifted(&mut self, record: NodeIdx, is_lifted: bool) {
        self.read_changed_entries();
        let links = self.links_mut();
        if is_lifted {
            links.lifted.insert(record);
        } else {
            links.lifted.remove(&record);
        }
        links.dirty.insert(record);
    }
}

/// What follows from it.
impl Nodes {
    /// Shows each record that the latest changes have affected where it now belongs.
    pub(crate) fn settle_links(&mut self, on_resolved: OnResolved<'_>) {
        self.read_changed_entries();
        let Some(links) = self.links.as_mut().filter(|links| !links.dirty.is_empty()) else { return };
        for record in links.resolve(&self.table) {
            let location = self.links_mut().due_location(record);
            on_resolved(self, record, &location);
            if location != *self.location(record) {
                self.link(record, false);
                self.links_mut().record_mut(record).shown = location;
                self.link(record, true);
                self.note_shown(record);
            }
            #[cfg(feature = "serde")]
            self.links_mut().trashed_ids.note_resolved(record);
            self.drop_if_unrecorded(record);
        }
    }

    /// Copies the entries that have changed to their records.
    pub(crate) fn read_changed_entries(&mut self) {
        while let Some(home) = self.links.as_mut().and_then(|links| links.changed_entries.pop()) {
            self.read_entry(&home);
        }
        if self.is_trash_wanted() {
            self.rouse_trash();
        }
    }

    pub(super) fn read_entry(&mut self, home: &Address) {
        let (placements, liveness) =
            self.moves().and_then(|moves| moves.entry(home)).cloned().unwrap_or_default();
        let node = self.node_at(&home.0);
        if !self.is_record(node) {
            self.add_record(node);
        }

        let mut choices = Vec::new();
        for (event, stamp, Placement { to, before }) in placements.candidates() {
            for (address, is_destination) in [(to, true), (before.as_ref().unwrap_or(home), false)] {
                let rank = (is_destination, stamp, event);
                choices.extend(self.slot_at(address).map(|slot| Choice { slot, rank }));
            }
        }
        let old_choices = std::mem::take(&mut self.links_mut().record_mut(node).choices);
        for Choice { slot, .. } in &old_choices {
            self.reserve(node, slot, false);
        }
        for Choice { slot, .. } in &choices {
            self.reserve(node, slot, true);
        }

        let liveness: Vec<_> = liveness.candidates().map(|(.., liveness)| liveness.clone()).collect();
        let stored_at = self.table.slot_of(node);
        let was_undeleted = self.is_undeleted(node);
        let links = self.links_mut();
        let record = links.record_mut(node);
        record.choices = choices;
        let old_liveness = std::mem::replace(&mut record.liveness, liveness);
        // The slots and homes inside a record depend on whether it exists. Its first move leaves that as it was, and they
        // go on watching the way to its home.
        let is_first_move = old_liveness.is_empty() && was_undeleted && !record.is_deleted();
        if old_liveness != record.liveness && !is_first_move {
            links.wake(stored_at.parent, &stored_at.name);
        }
        links.dirty.insert(node);
    }

    /// The slot at an address. Its map or list gets a node if it has none.
    fn slot_at(&mut self, Address(path): &Address) -> Option<Slot> {
        let (above, key) = path.parent()?;
        Some(Slot { parent: self.node_at(&above.into()), name: key.name.clone() })
    }

    pub(super) fn add_record(&mut self, node: NodeIdx) {
        // No event has created a container under a key, so a hash of its path stands in for one.
        let element = self.key(node).item_name().unwrap_or_else(|| {
            let hash = hash(&self.path(node).to_bytes());
            Dot::new(ReplicaId::from_u128(hash.into()), 1)
        });
        let links = self.links.get_or_insert_default();
        let record = Record {
            element,
            choices: Vec::new(),
            liveness: Vec::new(),
            chosen: 0,
            resolved: Location::Home,
            shown: Location::Home,
            depth: links.resolved_depth(&self.table, node),
            watched: Vec::new(),
        };
        links.records.insert(node, Box::new(record));
    }

    /// Makes a record whose entry is gone an ordinary container again.
    fn drop_if_unrecorded(&mut self, node: NodeIdx) {
        let links = self.links_mut();
        let record = &links.records[&node];
        if record.choices.is_empty() && record.liveness.is_empty() && !links.lifted.contains(&node) {
            links.unwatch(node);
            links.records.remove(&node);
            self.maybe_vacant.push(node);
        }
    }

    /// Notes that a record may take a slot, or no longer may. A reserved placeholder is no element of its own.
    fn reserve(&mut self, node: NodeIdx, slot: &Slot, is_reserved: bool) {
        if *slot == self.table.slot_of(node) {
            return;
        }
        self.links_mut().reserved.set(slot.parent, &slot.name, node, is_reserved);
        if slot.name.as_str().is_some() {
            // The key may be vacant for another record now, or no longer be.
            self.links_mut().wake(slot.parent, &slot.name);
        }
        self.maybe_vacant.push(slot.parent);
        self.table.note_maybe_visible(slot.parent);
        self.update_placeholder(node, slot);
    }

    /// Enters the location at which a record is shown into the indexes and lists, or takes it out.
    pub(super) fn link(&mut self, node: NodeIdx, is_linked: bool) {
        let home = self.table.slot_of(node);
        let links = self.links_mut();
        let record = &links.records[&node];
        let element = record.element;
        let slot = match &record.shown {
            Location::Home => return,
            Location::Slot(slot) => Some(slot.clone()),
            Location::Nowhere => None,
        };
        if let Some(slot) = &slot {
            links.guests.set(slot.parent, &record.name_in(slot), node, is_linked);
        }
        links.away.set(home.parent, &home.name, node, is_linked);
        let is_away = links.away.at(home.parent, &home.name).next().is_some();

        if let Some(list) = self.list_mut(home.parent) {
            list.set_away(element, is_away);
            self.table.settle_move(home.parent, element, &[]);
        }
        if let Some(slot @ Slot { name: Name::Item(placeholder), .. }) = &slot {
            if let Some(list) = self.list_mut(slot.parent) {
                list.set_guest(element, *placeholder, is_linked);
            }
            self.update_placeholder(node, slot);
        }
    }

    /// Makes the readers of [sparse maps](crate::state::nodes::sparse) look at the place where a record has appeared.
    fn note_shown(&mut self, record: NodeIdx) {
        let appeared = match self.location(record).clone() {
            Location::Home => self.all_namesakes(record).collect(),
            Location::Slot(Slot { parent, name: Name::Item(_) }) => vec![parent],
            Location::Slot(Slot { parent, name }) => {
                vec![self.child(parent, Key::new(name, self.key(record).ty))]
            }
            Location::Nowhere => Vec::new(),
        };
        for node in appeared {
            self.table.note_maybe_visible(node);
        }
    }

    fn update_placeholder(&mut self, node: NodeIdx, slot: &Slot) {
        let Name::Item(placeholder) = slot.name else { return };
        let links = self.links_mut();
        let element = links.records[&node].element;
        let is_reserved = links.reserved.at(slot.parent, &slot.name).any(|record| record == node);
        if let Some(list) = self.list_mut(slot.parent) {
            list.settle_guest(element, placeholder, is_reserved);
        }
    }

    pub(super) fn list_mut(&mut self, node: NodeIdx) -> Option<&mut List> {
        if !self.is_list(node) {
            return None;
        }
        match self.table.container_mut(node) {
            Container::List(list) => Some(list),
            _ => None,
        }
    }
}
