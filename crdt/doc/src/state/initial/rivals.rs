//! Finds the keys at which the initial content of one version of an app has changed what the users of another saw.

use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, ReplicaId};

use super::InitialContent;
use crate::graph::derived::is_derived_id;
use crate::state::nodes::NodeIdx;
use crate::state::path::{Name, Path};
use crate::text::Text;

impl InitialContent<'_> {
    /// The author of initial content that a key shows, and the other authors whose content users have worked with.
    /// `path` is the container that the key shows.
    pub(crate) fn displaced(
        &self,
        map: &Path,
        key: &str,
        path: &Path,
    ) -> Option<(ReplicaId, Vec<ReplicaId>)> {
        let authors = [self.authors(map, key), self.placers(path)].concat();
        if authors.len() < 2 || self.is_settled(path, &authors) || self.is_fresh_union(path, &authors) {
            return None;
        }
        let mut shown = None;
        let mut displaced = Vec::new();
        for author in &authors {
            let Some(rival) = self.shown_rival(path, *author, &authors) else { continue };
            if self.is_used(*author, &authors, &[]) {
                shown = Some(rival);
                displaced.push(*author);
            }
        }
        Some((shown?, displaced))
    }

    /// Whether a user has edited a container after seeing the content of all these authors.
    fn is_settled(&self, path: &Path, authors: &[ReplicaId]) -> bool {
        // A list is settled by an edit of its order, and not by one inside an element.
        let mut events = Vec::new();
        match self.state.texts().get(path) {
            Some(order) => events.extend(order.events().iter().map(|span| Dot::new(span.replica, span.to))),
            None => self.state.for_each_event(path, &mut |event| events.push(event)),
        }
        events.into_iter().any(|event| self.knows_all(event, authors))
    }

    /// Whether a container is or lies in a list of initial records, users have worked on such records, and nobody has
    /// edited the document since the versions met. The merge that unites edited records reports no conflict.
    fn is_fresh_union(&self, path: &Path, authors: &[ReplicaId]) -> bool {
        let nodes = self.state.nodes();
        let is_in_record = nodes.record_on(path).is_some_and(|(record, _)| nodes.is_initial_record(record));
        if !is_in_record && self.placers(path).is_empty() {
            return false;
        }
        let order = self.state.texts().get(path).map(Text::events).unwrap_or_default();
        let is_edited = |record| nodes.is_initial_record(record) && self.has_edit(record, &|_| true);
        let is_worked_on = order.iter().any(|span| !is_derived_id(span.replica))
            || nodes.records().into_iter().any(is_edited);
        let mut latest = self.state.version().iter().map(|(replica, seq)| Dot::new(replica, seq));
        is_worked_on && !latest.any(|event| self.knows_all(event, authors))
    }

    fn knows_all(&self, event: Dot, authors: &[ReplicaId]) -> bool {
        let graph = self.state.graph();
        !is_derived_id(event.replica) && authors.iter().all(|author| graph.saw(event, Dot::new(*author, 1)))
    }

    /// Another of the authors, if a container shows something of it that the content of `own` lacks.
    fn shown_rival(&self, path: &Path, own: ReplicaId, authors: &[ReplicaId]) -> Option<ReplicaId> {
        let is_rival = |author: &ReplicaId| *author != own && authors.contains(author);
        if let Some(register) = self.state.shown_register(path) {
            return Some(register.latest()?.0.replica).filter(is_rival);
        }
        if self.placers(path).contains(&own) {
            return self.rival_placer(path, own, authors);
        }
        let mut events = Vec::new();
        if path.is_list() {
            events = self.state.elements(path);
        } else {
            self.state.for_each_event(path, &mut |event| events.push(event));
        }
        events.into_iter().map(|event| event.replica).filter(is_rival).max()
    }

    /// The same for a list of initial records, which may have got further ones or another order.
    fn rival_placer(&self, list: &Path, own: ReplicaId, authors: &[ReplicaId]) -> Option<ReplicaId> {
        let nodes = self.state.nodes();
        let placed: SortedMap<Dot, NodeIdx> =
            self.placed_in(list).into_iter().map(|(record, placeholder)| (placeholder, record)).collect();
        let mut expected = placed.iter().filter(|(at, _)| at.replica == own).map(|(_, record)| *record);

        let mut rival = None;
        let mut differs = false;
        for placeholder in self.state.texts().get(list)?.dots().filter(|at| authors.contains(&at.replica)) {
            // Each version has a placeholder for a record, of which that takes one.
            let is_there = |record: &NodeIdx| {
                let slot = nodes.slot_of(*record, nodes.location(*record));
                slot.is_some_and(|slot| slot.name == Name::Item(placeholder))
            };
            let Some(record) = placed.get(&placeholder).copied().filter(is_there) else { continue };
            rival = rival.or(Some(placeholder.replica).filter(|placer| *placer != own));
            // A user who edits a record in full knowledge accepts it.
            if !self.has_edit(record, &|event| self.knows_all(event, authors)) {
                differs |= !expected.any(|other| other == record);
            }
        }
        rival.filter(|_| differs)
    }
}
