//! Decides which initial elements a list shows, if it has content from several sources.
//!
//! An element that someone has edited or moved stays, unless it has a [twin](super::twins).
//! Any other one is hidden if another source has the same
//! element, or if nobody has used its initial content and there is a better source. The answer depends only on the
//! events, and a hidden element can return, so replicas that have decided with less knowledge do no harm.

use crdt_core::internal::sort::LeanSort;
use crdt_core::{Dot, ReplicaId, Span};

use super::{Edit, InitialContent, Withdrawal, family_of_key};
use crate::graph::derived::{Family, Purpose};
use crate::matching::ids::is_same;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::Value;

impl InitialContent<'_> {
    pub(super) fn list_withdrawals(&self, map: &Path, key: &str) -> Vec<Withdrawal> {
        let list = &map.child(Key::new(key, ContainerType::List));
        let authors = self.authors(map, key);
        let family = family_of_key(Purpose::Withdrawal, map, key);
        let (mut edited, hidden): (Vec<Dot>, Vec<Dot>) =
            self.hidden_elements(list, family).partition(|element| self.is_edited(list, *element));
        if authors.len() > 1 {
            edited.retain(|element| self.has_new_edits(list, *element, family));
        }
        let edit = |edit, event| Withdrawal { path: list.clone(), edit, event };
        let mut found = Vec::new();
        for twins in self.twins(map, key) {
            if let Some(index) = edited.iter().position(|element| *element == twins.yielding) {
                found.push(edit(Edit::Acknowledge, edited.remove(index)));
            } else if self.state.index(list, twins.yielding).is_some() {
                found.push(edit(Edit::HideElement, twins.yielding));
            }
        }
        found.extend(edited.iter().map(|element| edit(Edit::ShowElement, *element)));
        let mut open: Vec<Dot> =
            authors.iter().flat_map(|author| self.untouched_elements(list, *author)).collect();
        open.extend(&hidden);
        if open.is_empty() || self.is_forgotten(authors) {
            return found;
        }
        let apart = self.written_apart(&[list.clone(), list.beside(ContainerType::Set)], authors);
        if apart.is_empty() && authors.len() == 1 {
            return found;
        }

        let mut ranked: Vec<(bool, ReplicaId)> =
            authors.iter().map(|author| (self.is_used(*author, authors, &apart), *author)).collect();
        ranked.lean_sort_unstable();
        let value = |element: Dot| (element.replica, self.state.element_value(list, element));
        // An initial record with a home of its own gives way to its twin here, and not the other way round.
        let has_own_home = |element: &Dot| {
            let path = self.state.shown_path(list, &Name::Item(*element));
            path.is_some_and(|path| self.state.initial_record_at(&path).is_some())
        };
        let settled = self
            .state
            .elements(list)
            .into_iter()
            .filter(|element| !open.contains(element) && !has_own_home(element));
        let mut staying: Vec<(ReplicaId, Value)> = settled.chain(edited).map(value).collect();
        for (rank, (is_used, author)) in ranked.into_iter().rev().enumerate() {
            for element in open.iter().copied().filter(|element| element.replica == author) {
                let (_, own) = value(element);
                let is_wanted = (is_used || rank == 0 && apart.is_empty())
                    && !staying.iter().any(|(other, value)| *other != author && is_same(&own, value));
                match (is_wanted, hidden.contains(&element)) {
                    (true, true) if self.is_deleted_elsewhere(list, element, authors) => {}
                    (true, true) => found.push(edit(Edit::ShowElement, element)),
                    (false, false) => found.push(edit(Edit::HideElement, element)),
                    _ => {}
                }
                staying.extend(is_wanted.then_some((author, own)));
            }
        }
        found
    }

    /// The elements of an author that are as it has inserted them.
    pub(super) fn untouched_elements(&self, list: &Path, author: ReplicaId) -> Vec<Dot> {
        let order = self.state.texts().get(list);
        let mut elements = self.inserted_elements(list, author);
        elements.retain(|element| {
            order.is_some_and(|order| order.position_of(*element).is_some())
                && !self.is_edited(list, *element)
        });
        elements
    }

    /// Whether a user has deleted another author's form of a record. Its content is gone, so only its index tells.
    fn is_deleted_elsewhere(&self, list: &Path, element: Dot, authors: &[ReplicaId]) -> bool {
        let own = self.inserted_elements(list, element.replica);
        let Some(index) = own.iter().position(|other| *other == element) else { return false };
        let mut forms =
            authors.iter().filter_map(|author| self.inserted_elements(list, *author).get(index).copied());
        forms.any(|form| self.state.has_tombstone(list, form))
    }

    pub(super) fn inserted_elements(&self, list: &Path, author: ReplicaId) -> Vec<Dot> {
        let events = self.events_of(author);
        // The history of the list is decoded only if the author has inserted anything.
        let Some(order) = self.state.texts().get(list).filter(|order| order.touches(&[events])) else {
            return Vec::new();
        };
        order.ops(events).filter_map(|(at, op)| op.inserted(at)).flat_map(Span::dots).collect()
    }

    /// The elements that withdrawals have hidden, and that nobody has moved or removed since.
    pub(super) fn hidden_elements(&self, list: &Path, withdrawals: Family) -> impl Iterator<Item = Dot> {
        let events: Vec<Span> =
            self.members(withdrawals, Purpose::Withdrawal).map(|id| self.events_of(id)).collect();
        let order = self.state.texts().get(list).filter(|_| !events.is_empty());
        let hidden = order.map_or_else(Vec::new, |order| order.deleted_by(&events));
        let mut hidden: Vec<Dot> = hidden.into_iter().flat_map(Span::dots).collect();
        hidden.lean_sort_unstable();
        hidden.dedup();
        hidden.into_iter().filter(move |element| {
            let has = |ty| self.state.container(list.child(Key::item(*element, ty)).keys()).is_some();
            self.state.list(list).is_some_and(|list| list.moves(*element).is_none())
                && (has(ContainerType::Present) || has(ContainerType::Register))
                && !has(ContainerType::Deleted)
        })
    }

    pub(super) fn is_edited(&self, list: &Path, element: Dot) -> bool {
        self.state.any_event_under(list, &Name::Item(element), &|event| event.replica != element.replica)
    }
}
