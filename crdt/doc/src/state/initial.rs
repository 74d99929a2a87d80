//! Finds the initial content that has to give way to other content under its key.
//!
//! A list, set or counter merges all that is written to it. It thus has too much if a device has initialized it while
//! another one had filled it without initial content, or with that of another version of the app. The content that
//! gives way is *superseded*, and withdrawing it keeps every edit. A text that someone has edited stays whole, because
//! the edits make sense only with the characters around them.

pub(crate) mod homes;
mod list;
pub(crate) mod records;
mod rich_text;
mod rivals;
mod twins;

use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, ReplicaId, Span};

use super::State;
use super::generation::Generation;
use super::path::{ContainerType, Key, Name, Path};
use crate::graph::derived::{Family, Purpose};

/// One edit of a withdrawal, in the container at a path.
#[derive(Clone, Debug)]
#[cfg_attr(not(feature = "serde"), expect(dead_code, reason = "only `initialize` makes the edits"))]
pub(crate) struct Withdrawal {
    pub(crate) path: Path,
    pub(crate) edit: Edit,
    /// The value or element.
    pub(crate) event: Dot,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Edit {
    Retract,
    /// Takes an element out of its list. It keeps its content, because an offline device may be editing it.
    HideElement,
    /// Puts a hidden element back, because it has turned out to be in use.
    ShowElement,
    /// The same for the initial record with this home.
    ShowRecord(Path),
    /// Records that the edits of a hidden element have been copied to its [twin](twins).
    Acknowledge,
    DeleteCharacter,
    /// Moves the container that is shown at the path to the map or list of a twin, which is shown here.
    #[cfg(feature = "serde")]
    MoveToTwin(Path),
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
    authors: SortedMap<Family, Vec<ReplicaId>>,
}

impl<'a> InitialContent<'a> {
    pub(crate) fn of(state: &'a State) -> Self {
        let mut authors = SortedMap::<Family, Vec<ReplicaId>>::new();
        for purpose in [Purpose::Initial, Purpose::InitialBlocks] {
            for id in purpose.ids_in(state.version()) {
                if let Some(family) = Family::of(id, purpose) {
                    authors.entry(family).or_default().push(id);
                }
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

    /// Whether a writer began these events without knowing the initial content of these authors.
    pub(crate) fn has_unaware(&self, events: &DotRanges, authors: &[ReplicaId]) -> bool {
        // A writer who builds on another knows as much. Searching the graph for each would take quadratic time.
        let firsts = events.iter_ranges().map(|span| Dot::new(span.replica, span.after + 1));
        let mut earliest = firsts.filter(|first| !self.state.graph().follows_one_of(*first, events));
        earliest.any(|first| self.is_unaware(first, authors))
    }

    /// The edits that withdraw the superseded content under a key.
    pub(crate) fn withdrawals(&self, map: &Path, key: &str) -> Vec<Withdrawal> {
        use ContainerType::{Counter, List, Map, Register, Set};
        if Generation::greatest(self.state.children(map), key) != Generation::FIRST {
            return Vec::new();
        }
        let authors = self.authors(map, key);
        let mut found = self.record_withdrawals(map, key);
        let Some((_, rivals)) = authors.split_last() else { return found };
        for child in self.state.keys_named(map, &Name::from(key)) {
            let (ty, path) = (child.ty, map.child(child));
            let superseded = match ty {
                Register => self.superseded_string(&path, authors),
                Counter => self.superseded_counts(&path, authors),
                Set => self.superseded_sets(&path, authors),
                // The entries of a map have parts of their own, unless it is an enum, about which versions can disagree.
                Map => rivals.to_vec(),
                List => {
                    found.extend(self.list_withdrawals(map, key));
                    continue;
                }
                _ => continue,
            };
            superseded.into_iter().for_each(|author| self.withdraw_all(&path, author, &mut found));
        }
        found
    }

    /// A plain string gives way to a text that was written without it, because it would show once that is emptied.
    fn superseded_string(&self, register: &Path, authors: &[ReplicaId]) -> Vec<ReplicaId> {
        let mut present = self.present(register, authors);
        present.retain(|author| {
            !self.written_apart(&[register.beside(ContainerType::Text)], &[*author]).is_empty()
        });
        present
    }

    /// Of several initial counts, that with the greatest id stays, so all replicas agree whatever they have seen.
    fn superseded_counts(&self, counter: &Path, authors: &[ReplicaId]) -> Vec<ReplicaId> {
        let mut present = self.present(counter, authors);
        if !present.is_empty() && self.written_apart(std::slice::from_ref(counter), authors).is_empty() {
            present.pop();
        }
        present
    }

    /// Members that nobody has worked with give way to content that somebody has.
    fn superseded_sets(&self, set: &Path, authors: &[ReplicaId]) -> Vec<ReplicaId> {
        let mut present = self.present(set, authors);
        if !present.is_empty() {
            let apart = self.written_apart(&[set.clone(), set.beside(ContainerType::List)], authors);
            let is_used = |author: &ReplicaId| self.is_used(*author, authors, &apart);
            let has_other = !apart.is_empty() || authors.len() > 1 && authors.iter().any(is_used);
            present.retain(|author| has_other && !is_used(author));
        }
        present
    }

    /// Whether a user has edited the document with the content of an author, before learning of any other content
    /// under its key. That is the content of `all` the other authors, and what the events `apart` have written.
    fn is_used(&self, author: ReplicaId, all: &[ReplicaId], apart: &[Dot]) -> bool {
        let rivals = all.iter().filter(|other| **other != author).map(|other| Dot::new(*other, 1));
        let (others, graph): (Vec<Dot>, _) =
            (rivals.chain(apart.iter().copied()).collect(), self.state.graph());
        !others.is_empty()
            && graph.successors(author).any(|event| !others.iter().any(|other| graph.saw(event, *other)))
    }

    /// The first event of each replica that has written to some containers without the content of these authors.
    fn written_apart(&self, paths: &[Path], authors: &[ReplicaId]) -> Vec<Dot> {
        let mut first = SortedMap::<ReplicaId, Dot>::new();
        let mut note = |event: Dot| {
            first.entry(event.replica).and_modify(|first| *first = event.min(*first)).or_insert(event);
        };
        for path in paths {
            // The operations of a text or list include those that have emptied it.
            match self.state.texts().get(path) {
                Some(text) => {
                    text.events().iter().for_each(|span| note(Dot::new(span.replica, span.after + 1)))
                }
                None => self.state.for_each_event(path, &mut note),
            }
        }
        first.into_values().filter(|event| self.is_unaware(*event, authors)).collect()
    }

    /// The authors that have content in a register, set or counter.
    fn present(&self, path: &Path, authors: &[ReplicaId]) -> Vec<ReplicaId> {
        authors.iter().copied().filter(|author| !self.values(path, *author).is_empty()).collect()
    }

    /// The events of an author in a register, set or counter, and those of the conversions that have copied them there.
    fn values(&self, path: &Path, author: ReplicaId) -> Vec<Dot> {
        let (writers, mut events) = (Vec::from_iter(self.copies(path, author).chain([author])), Vec::new());
        self.state.for_each_event(path, &mut |event| {
            events.extend(writers.contains(&event.replica).then_some(event))
        });
        events
    }

    /// Adds the edits that withdraw what an author has written at a path.
    fn withdraw_all(&self, path: &Path, author: ReplicaId, found: &mut Vec<Withdrawal>) {
        let (edit, events) = match path.parent().map(|(_, key)| key.ty) {
            Some(ContainerType::Register | ContainerType::Set | ContainerType::Counter) => {
                (Edit::Retract, self.values(path, author))
            }
            Some(ContainerType::List) => (Edit::HideElement, self.untouched_elements(path, author)),
            Some(ContainerType::Map) => {
                let keys = self.state.keys_below(path);
                return keys.into_iter().for_each(|key| self.withdraw_all(&path.child(key), author, found));
            }
            _ => return,
        };
        found.extend(events.into_iter().map(|event| Withdrawal {
            path: path.clone(),
            edit: edit.clone(),
            event,
        }));
    }

    /// The conversions at a path that have copied nothing but the content of an author.
    fn copies(&self, path: &Path, author: ReplicaId) -> impl Iterator<Item = ReplicaId> {
        let family = Family::new(Purpose::Conversion, &path.to_bytes());
        self.members(family, Purpose::Conversion).filter(move |copy| {
            let sources = self.state.graph().parents(Dot::new(*copy, 1));
            !sources.is_empty() && sources.iter().all(|source| source.replica == author)
        })
    }

    fn members(&self, family: Family, purpose: Purpose) -> impl Iterator<Item = ReplicaId> {
        purpose.ids_in(self.state.version()).filter(move |id| Family::of(*id, purpose) == Some(family))
    }

    fn events_of(&self, replica: ReplicaId) -> Span {
        Span { replica, after: 0, to: self.state.version().get(replica) }
    }
}
