//! Finds the initial content that has to give way to other content under its key.
//!
//! A list, set, text or counter merges all that is written to it. It thus has too much if a device has initialized it
//! while another one had filled it without initial content, or with that of another version of the app. The content
//! that loses is *superseded*. Withdrawing it gives the document that the device would have had if it had synced
//! first, except that its edits stay, and with them each list element that it has edited.

use std::collections::BTreeMap;

use crdt_core::util::sort::LeanSort;
use crdt_core::{Dot, ReplicaId, Span};

use super::State;
use super::container::Container;
use super::generation::Generation;
use super::path::{ContainerType, Key, Name, Path};
use crate::derived::{Family, Purpose, is_derived_id};
use crate::text::Text;

/// One edit of a withdrawal, in the container at a path.
#[derive(Clone, Debug)]
pub(crate) struct Withdrawal {
    pub(crate) path: Path,
    #[cfg_attr(not(feature = "serde"), expect(dead_code, reason = "only `initialize` makes the edits"))]
    pub(crate) edit: Edit,
    /// The value, character or element.
    pub(crate) event: Dot,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Edit {
    Retract,
    DeleteCharacter,
    /// Takes an element out of its list. It keeps its content, because an offline device may be editing it.
    HideElement,
    /// Puts a hidden element back, because such an edit has arrived.
    ShowElement,
}

/// The family of the events with a purpose under a key of the map at `map`.
pub(crate) fn family_of_key(purpose: Purpose, map: &Path, key: &str) -> Family {
    Family::new(purpose, &map.child(Key::new(key, ContainerType::Map)).to_bytes())
}

/// The authors of the initial content of a state, by key.
#[derive(Debug)]
pub(crate) struct InitialContent<'a> {
    state: &'a State,
    /// A key has several authors if versions of an app disagree.
    authors: BTreeMap<Family, Vec<ReplicaId>>,
}

impl<'a> InitialContent<'a> {
    pub(crate) fn of(state: &'a State) -> Self {
        let mut authors = BTreeMap::<Family, Vec<ReplicaId>>::new();
        for id in Purpose::Initial.ids_in(state.version()) {
            if let Some(family) = Family::of(id, Purpose::Initial) {
                authors.entry(family).or_default().push(id);
            }
        }
        InitialContent { state, authors }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.authors.is_empty()
    }

    /// The authors of the initial content that a key has been given.
    pub(crate) fn authors(&self, map: &Path, key: &str) -> &[ReplicaId] {
        self.authors.get(&family_of_key(Purpose::Initial, map, key)).map_or(&[], Vec::as_slice)
    }

    /// Whether an event was written without knowing the initial content of these authors.
    pub(crate) fn is_unaware(&self, event: Dot, authors: &[ReplicaId]) -> bool {
        !authors.contains(&event.replica)
            && !authors.iter().any(|author| self.state.graph().saw(event, Dot::new(*author, 1)))
    }

    /// The edits that withdraw the superseded content under a key.
    pub(crate) fn withdrawals(&self, map: &Path, key: &str) -> Vec<Withdrawal> {
        let (authors, mut found) = (self.authors(map, key), Vec::new());
        if authors.is_empty() || Generation::greatest(self.state.children(map), key) != Generation::FIRST {
            return found;
        }
        // The entries of a map have parts of their own, unless it is an enum, about which versions can disagree.
        let is_part = |child: &Key| child.ty != ContainerType::Map || authors.len() > 1;
        for path in self.state.keys_named(map, &Name::from(key)).filter(is_part).map(|child| map.child(child))
        {
            let mut present: Vec<_> =
                authors.iter().map(|author| (*author, self.edits(&path, *author))).collect();
            present.retain(|(author, edits)| !edits.is_empty() || self.has_content(&path, *author));
            // The history of a container is decoded only if it still has something to withdraw.
            if present.iter().any(|(_, edits)| !edits.is_empty()) {
                let winner =
                    self.winner(&path, &Vec::from_iter(present.iter().map(|(author, _)| *author)), authors);
                found.extend(
                    present
                        .into_iter()
                        .filter(|(author, _)| Some(*author) != winner)
                        .flat_map(|(_, edits)| edits),
                );
            }
        }
        let list = map.child(Key::new(key, ContainerType::List));
        let mut hidden: Vec<Dot> =
            self.hidden_elements(&list, family_of_key(Purpose::Withdrawal, map, key)).collect();
        // Replicas that have seen different edits may have withdrawn the content of every version.
        let is_hidden = |author: &ReplicaId| hidden.iter().any(|element| element.replica == *author);
        let is_missing =
            authors.len() > 1 && authors.iter().all(is_hidden) && !self.is_filled_apart(&list, authors);
        let returning = authors.last().filter(|_| is_missing);
        hidden.retain(|element| Some(&element.replica) == returning || self.is_edited(&list, *element));
        found.extend(hidden.into_iter().map(|event| Withdrawal {
            path: list.clone(),
            edit: Edit::ShowElement,
            event,
        }));
        found
    }

    /// Which of the authors that are `present` in the container at a path keeps its content there.
    fn winner(&self, path: &Path, present: &[ReplicaId], all: &[ReplicaId]) -> Option<ReplicaId> {
        // An edit of another version's text supersedes a plain value too.
        if self.is_filled_apart(path, if path.is_register() { present } else { all }) {
            return None;
        }
        // Hidden elements can return. Any other content is lost if two replicas disagree, so only the ids decide there,
        // or whether it has been used at all.
        let weight = |author: ReplicaId| match path.parent().map(|(_, key)| key.ty) {
            _ if present.len() == 1 => 0,
            Some(ContainerType::List) => self.events_with_only(author, all),
            Some(ContainerType::Set | ContainerType::Map) => self.events_with_only(author, all).min(1),
            _ => 0,
        };
        present.iter().copied().max_by_key(|author| (weight(*author), *author))
    }

    /// How many events users have written while they knew the content of one author, and that of no other.
    fn events_with_only(&self, author: ReplicaId, all: &[ReplicaId]) -> u64 {
        let users = self.state.version().iter().filter(|(user, _)| !is_derived_id(*user));
        let count = |(user, _)| {
            let unaware =
                |of: &ReplicaId| self.state.graph().unaware(self.events_of(user), Dot::new(*of, 1)).to;
            let others = all.iter().filter(|other| **other != author).map(unaware).min();
            others.unwrap_or_default().saturating_sub(unaware(&author))
        };
        users.map(count).sum()
    }

    /// Whether the list at a path has had elements of an author, of which none is withdrawn. Users may have edited or
    /// deleted all of them.
    fn has_content(&self, path: &Path, author: ReplicaId) -> bool {
        let Some((map, key)) =
            path.parent().and_then(|(map, key)| Some((Path::from(map), key.name.as_str()?)))
        else {
            return false;
        };
        let withdrawals = self.members(family_of_key(Purpose::Withdrawal, &map, key), Purpose::Withdrawal);
        let withdrawals: Vec<Span> = withdrawals.map(|id| self.events_of(id)).collect();
        self.state.texts().get(path).is_some_and(|order| {
            path.is_list()
                && order.touches(&[self.events_of(author)])
                && (withdrawals.is_empty()
                    || order.deleted_by(&withdrawals).iter().all(|hidden| hidden.replica != author))
        })
    }

    /// Whether a replica without the initial content has written something that supersedes the container at a path.
    fn is_filled_apart(&self, path: &Path, authors: &[ReplicaId]) -> bool {
        use ContainerType::{Counter, List, Register, Set, Text};
        let mut first = BTreeMap::<ReplicaId, Dot>::new();
        let mut note = |event: Dot| {
            first.entry(event.replica).and_modify(|first| *first = event.min(*first)).or_insert(event);
        };
        let edited = |ty| self.state.texts().get(&path.beside(ty)).into_iter().flat_map(|text| text.events());
        match path.parent().map(|(_, key)| key.ty) {
            Some(Text | Counter) => self.state.for_each_event(path, &mut note),
            // A text or list that was emptied supersedes it too.
            Some(Register) => edited(Text).for_each(|span| note(Dot::new(span.replica, span.after + 1))),
            Some(List | Set) => {
                edited(List).for_each(|span| note(Dot::new(span.replica, span.after + 1)));
                self.state.elements(&path.beside(List)).into_iter().for_each(&mut note);
                self.state.for_each_event(&path.beside(Set), &mut note);
            }
            _ => {}
        }
        first.into_values().any(|event| self.is_unaware(event, authors))
    }

    /// The edits that would withdraw what an author has written at a path.
    fn edits(&self, path: &Path, author: ReplicaId) -> Vec<Withdrawal> {
        use ContainerType::{Counter, List, Map, Register, Set, Text};
        let Some((_, key)) = path.parent() else { return Vec::new() };
        let mut events = Vec::new();
        let edit = match key.ty {
            Register => {
                let Some(Container::Register(register)) = self.state.container(path.keys()) else {
                    return Vec::new();
                };
                events.extend(
                    register.latest().map(|(event, ..)| event).filter(|event| event.replica == author),
                );
                Edit::Retract
            }
            Set | Counter | Text => {
                // A text or counter has a copy of the plain initial value, and a set one of the list.
                let copies: Vec<ReplicaId> = self.copies(path, author).collect();
                if key.ty != Text || !copies.is_empty() {
                    let is_initial = |id| id == author || copies.contains(&id);
                    self.state.for_each_event(path, &mut |event| {
                        events.extend(is_initial(event.replica).then_some(event))
                    });
                }
                if key.ty == Text { Edit::DeleteCharacter } else { Edit::Retract }
            }
            List => {
                let order = self.state.texts().get(path);
                let placeholders = inserted(order, self.events_of(author));
                let is_unmoved =
                    |element: &Dot| order.is_some_and(|order| order.position_of(*element).is_some());
                events.extend(
                    placeholders.filter(is_unmoved).filter(|element| !self.is_edited(path, *element)),
                );
                Edit::HideElement
            }
            Map => {
                let keys = self.state.keys_below(path, self.state.children(path));
                return keys.into_iter().flat_map(|key| self.edits(&path.child(key), author)).collect();
            }
            _ => return Vec::new(),
        };
        events.into_iter().map(|event| Withdrawal { path: path.clone(), edit, event }).collect()
    }

    /// The conversions at a path that have copied nothing but the content of an author.
    fn copies(&self, path: &Path, author: ReplicaId) -> impl Iterator<Item = ReplicaId> {
        let family = Family::new(Purpose::Conversion, &path.to_bytes());
        self.members(family, Purpose::Conversion).filter(move |copy| {
            let sources = self.state.graph().parents(Dot::new(*copy, 1));
            !sources.is_empty() && sources.iter().all(|source| source.replica == author)
        })
    }

    /// The elements that withdrawals have hidden, and that nobody has moved or removed since.
    fn hidden_elements(&self, list: &Path, withdrawals: Family) -> impl Iterator<Item = Dot> {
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

    fn is_edited(&self, list: &Path, element: Dot) -> bool {
        self.state.any_event_under(list, &Name::Item(element), &|event| event.replica != element.replica)
    }

    fn members(&self, family: Family, purpose: Purpose) -> impl Iterator<Item = ReplicaId> {
        purpose.ids_in(self.state.version()).filter(move |id| Family::of(*id, purpose) == Some(family))
    }

    fn events_of(&self, replica: ReplicaId) -> Span {
        Span { replica, after: 0, to: self.state.version().get(replica) }
    }
}

/// The characters that some events have inserted. The history of the text is decoded only if there are any.
fn inserted(text: Option<&Text>, events: Span) -> impl Iterator<Item = Dot> {
    let ops = text.filter(|text| text.touches(&[events])).into_iter().flat_map(move |text| text.ops(events));
    ops.filter_map(|(at, op)| op.inserted(at)).flat_map(Span::dots)
}
