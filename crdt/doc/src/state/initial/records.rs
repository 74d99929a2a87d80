//! Decides which initial records with [homes of their own](super::homes) give way.
//!
//! A new phone starts with the columns `[todo, done]`, and syncs with a board that was filled without them. They are
//! hidden, unless the phone's user has worked with them. If the board has got its own `todo` from a shape that was not
//! declared, that one is the *twin*: it stays, and takes over the edits.

use crdt_core::{Dot, ReplicaId};

use super::homes::home;
use super::{Edit, InitialContent, Withdrawal, family_of_key};
use crate::graph::derived::{Family, Purpose, is_derived_id};
use crate::state::nodes::{NodeIdx, Slot};
use crate::state::path::{ContainerType, Key, Name, Path};

/// The family of the events that place records in a list. It differs from that of the key, because releases up to 0.4
/// would take the placeholders for unedited elements.
pub(crate) fn family_of_placements(list: &Path) -> Family {
    Family::new(Purpose::Initial, &list.to_bytes())
}

impl InitialContent<'_> {
    /// The authors that have placed initial records in a list.
    pub(crate) fn placers(&self, list: &Path) -> &[ReplicaId] {
        self.authors.get(&family_of_placements(list)).map_or(&[], Vec::as_slice)
    }

    pub(super) fn record_withdrawals(&self, map: &Path, key: &str) -> Vec<Withdrawal> {
        let list = &map.child(Key::new(key, ContainerType::List));
        let placers = self.placers(list);
        let mut found = Vec::new();
        if placers.is_empty() {
            return found;
        }
        let nodes = self.state.nodes();
        let family = family_of_key(Purpose::Withdrawal, map, key);
        let is_new = |event| !self.is_dealt_with(event, family);
        let twins = self.record_twins(map, key);
        for (record, _) in &twins {
            if self.state.shows(&nodes.path(*record)) {
                found.extend(nodes.reserved_slots(*record).iter().filter_map(|slot| self.hiding(slot)));
            } else if self.has_edit(*record, &is_new) {
                let event = Dot::new(placers[0], 1);
                found.push(Withdrawal { path: list.clone(), edit: Edit::Acknowledge, event });
            }
        }

        let is_superseded = self.are_placements_superseded(list, self.authors(map, key));
        for (record, placeholder) in self.placed_in(list) {
            if twins.iter().any(|(yielding, _)| *yielding == record) {
                continue;
            }
            let is_there =
                self.state.texts().get(list).and_then(|order| order.position_of(placeholder)).is_some();
            let edit = if !nodes.is_away(record) && self.has_edit(record, &is_new) {
                Edit::ShowRecord(nodes.path(record))
            } else if is_superseded && is_there && !self.has_edit(record, &|_| true) {
                Edit::HideElement
            } else {
                continue;
            };
            found.push(Withdrawal { path: list.clone(), edit, event: placeholder });
        }
        found
    }

    /// The initial records at any depth under a key that have twins, each with the path of its twin.
    pub(crate) fn record_twins(&self, map: &Path, key: &str) -> Vec<(NodeIdx, Path)> {
        let list = &map.child(Key::new(key, ContainerType::List));
        let authors = self.authors(map, key);
        if authors.is_empty() || self.placers(list).is_empty() {
            return Vec::new();
        }
        let is_in_use = self.has_used_elements(list, authors);
        let stays =
            |element: Dot| authors.contains(&element.replica) && (is_in_use || self.is_edited(list, element));
        let mut twins = self.state.listed_maps(list);
        twins.retain(|twin| twin.items().next().is_some_and(stays));
        twins.into_iter().filter_map(|twin| Some((self.record_with_id_of(&twin)?, twin))).collect()
    }

    /// Whether a user has moved an initial record or edited what it shows, by an event that `counts`.
    pub(crate) fn has_edit(&self, record: NodeIdx, counts: &dyn Fn(Dot) -> bool) -> bool {
        let nodes = self.state.nodes();
        let mut moves =
            nodes.entry_of(record).into_iter().flat_map(|(placements, _)| placements.candidates());
        let mut found =
            moves.any(|(event, stamp, _)| !nodes.is_initial_placement(record, stamp) && counts(event));
        self.state.for_each_event(&nodes.path(record), &mut |event| {
            let is_initial =
                matches!(Purpose::of(event.replica), Some(Purpose::Initial | Purpose::Withdrawal));
            found = found || !is_initial && counts(event);
        });
        found || nodes.records_below(record).guests.into_iter().any(|guest| self.has_edit(guest, counts))
    }

    /// The shape is not known here, so any field may be the id.
    fn record_with_id_of(&self, map: &Path) -> Option<NodeIdx> {
        let keys = self.state.keys_to(map);
        self.state.keys_below(map).iter().find_map(|field| {
            let field = field.name.as_str()?;
            let (_, id) = self.state.plain_field(map, field)?;
            self.state.initial_record_at(&home(&keys, field, id))
        })
    }

    fn are_placements_superseded(&self, list: &Path, authors: &[ReplicaId]) -> bool {
        let placers = self.placers(list);
        if self.is_forgotten(placers) {
            return false;
        }
        let mut apart = self.written_apart(std::slice::from_ref(list), placers);
        apart.retain(|event| !is_derived_id(event.replica));
        self.has_used_elements(list, authors)
            || !apart.is_empty() && !placers.iter().any(|placer| self.is_used(*placer, &[], &apart))
    }

    /// Whether users have worked with initial elements that the list itself stores.
    fn has_used_elements(&self, list: &Path, authors: &[ReplicaId]) -> bool {
        authors.iter().any(|author| {
            self.is_forgotten(&[*author])
                || !self.inserted_elements(list, *author).is_empty()
                    && self.is_used(*author, self.placers(list), &[])
        })
    }

    /// The initial records that may take a placeholder of a list, each with that placeholder.
    pub(super) fn placed_in(&self, list: &Path) -> Vec<(NodeIdx, Dot)> {
        let nodes = self.state.nodes();
        let mut placed = Vec::new();
        for (name, record) in nodes.number_at(list).into_iter().flat_map(|list| nodes.reservations_in(list)) {
            if let Name::Item(placeholder) = name
                && nodes.is_initial_record(record)
                && nodes.is_live_record(record)
            {
                placed.push((record, *placeholder));
            }
        }
        placed
    }

    fn hiding(&self, slot: &Slot) -> Option<Withdrawal> {
        let Name::Item(event) = slot.name else { return None };
        let path = self.state.nodes().path(slot.parent);
        self.state.texts().get(&path)?.position_of(event)?;
        Some(Withdrawal { path, edit: Edit::HideElement, event })
    }
}
