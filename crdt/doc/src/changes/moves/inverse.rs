//! [`RecordEdit`]: the inverse of a step of a move to another list or key, or of the deletion of a moved record.

use crdt_core::Dot;
use crdt_core::context::DotRanges;
use crdt_core::dots::DotStore;
use crdt_core::internal::sorted::SortedSet;

use crate::changes::undo::ids::IdMap;
use crate::changes::undo::inverse::Inverse;
use crate::changes::undo::shared::Direction;
use crate::state::State;
use crate::state::nodes::NodeIdx;
use crate::state::path::{Key, Name, Path};

/// A place in a list or map at which a record has been.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Site {
    pub(crate) parent: Path,
    /// The key, or the placeholder.
    pub(crate) name: Name,
    /// The placeholder of the element before it.
    pub(crate) left: Option<Dot>,
    pub(crate) is_home: bool,
    /// Whether the list or map was in the trash then, as when a record has come back from there by its id.
    pub(crate) is_in_trash: bool,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum RecordEdit {
    /// Lifts the record, unless others have taken it from that list or key since.
    Lift(Site),
    /// Puts the record there, if it has been lifted.
    Put(Site),
    /// Brings the deleted record back, and writes its content.
    Restore(Site, Vec<Inverse>),
    Delete,
    /// Moves a new record to the trash, unless others have moved it on or written into it.
    #[cfg_attr(not(feature = "serde"), expect(dead_code, reason = "only whole values record it"))]
    Discard(Site),
}

impl Site {
    /// Where a container is now.
    pub(crate) fn of(state: &State, record: NodeIdx) -> Option<Site> {
        let nodes = state.nodes();
        let slot = nodes.slot_of(record, nodes.location(record))?;
        let parent = nodes.path(slot.parent);
        let left = match slot.name {
            Name::Item(placeholder) => state.left_of(&parent, placeholder),
            _ => None,
        };
        let is_in_trash = nodes.trashed_around(slot.parent).is_some();
        Some(Site { parent, name: slot.name, left, is_home: !nodes.is_away(record), is_in_trash })
    }

    /// Whether the list or map, which is at a path now, can take the record again.
    pub(crate) fn is_open(&self, state: &State, parent: &Path) -> bool {
        if self.is_in_trash { state.is_kept(parent) } else { state.pointer(parent).is_some() }
    }

    /// Whether a record is in the list, or under the key, of this site.
    pub(crate) fn holds(&self, state: &State, record: NodeIdx, ids: &IdMap) -> bool {
        if self.parent.is_bin() {
            return state.nodes().is_trashed(record);
        }
        let parent = state.nodes().number_at(&state.current_path(&ids.path(&self.parent)));
        let slot = state.nodes().shown_in(record);
        slot.is_some_and(|slot| Some(slot.parent) == parent && slot.name.as_str() == self.name.as_str())
    }
}

impl RecordEdit {
    pub(crate) fn of(self, home: Path) -> Inverse {
        Inverse::Record { home, edit: Box::new(self) }
    }

    /// The inverse of lifting a record.
    pub(crate) fn put_back(state: &State, record: NodeIdx) -> Option<Inverse> {
        Some(RecordEdit::Put(Site::of(state, record)?).of(state.nodes().path(record)))
    }

    /// The inverse of having put a record where it is.
    pub(crate) fn lift(state: &State, record: NodeIdx) -> Option<Inverse> {
        Some(RecordEdit::Lift(Site::of(state, record)?).of(state.nodes().path(record)))
    }

    /// The inverse of creating a record with a declared shape.
    #[cfg(feature = "serde")]
    pub(crate) fn discard(state: &State, record: NodeIdx) -> Option<Inverse> {
        Some(RecordEdit::Discard(Site::of(state, record)?).of(state.nodes().path(record)))
    }

    /// The inverse of deleting a record that has no guests.
    pub(crate) fn restore(state: &State, record: NodeIdx) -> Option<Inverse> {
        let home = state.nodes().path(record);
        let content = Inverse::content_of(state, &home);
        Some(RecordEdit::Restore(Site::of(state, record)?, content).of(home))
    }
}

/// The moved records that one undo step will take from where they are.
#[derive(Debug, Default)]
pub(in crate::changes) struct Departures(SortedSet<NodeIdx>);

impl Departures {
    pub(in crate::changes) fn of(step: &[Inverse], state: &State, ids: &IdMap) -> Self {
        let mut departures = SortedSet::new();
        if !state.nodes().has_moves() {
            return Departures(departures);
        }
        let current = |path: &Path| state.current_path(&ids.path(path));
        let number = |path: &Path| state.nodes().number_at(&current(path));
        let mut homeless = Vec::new();
        let mut restores_containers = false;
        let mut reopened_keys = Vec::new();
        let mut pending: Vec<&Inverse> = step.iter().collect();
        while let Some(inverse) = pending.pop() {
            match inverse {
                Inverse::All(all) => pending.extend(all),
                Inverse::RestoreElement { .. } => restores_containers = true,
                Inverse::RestoreKey { path, content, .. } => {
                    restores_containers |= !content.is_empty();
                    reopened_keys.push(path);
                }
                Inverse::RemoveElement { list, element } => {
                    let guest =
                        number(list).and_then(|list| state.nodes().guest(list, &Name::Item(*element)));
                    departures.extend(guest);
                }
                Inverse::Record { home, edit } => match (&**edit, number(home)) {
                    (RecordEdit::Restore(..), _) => restores_containers = true,
                    (RecordEdit::Lift(site), Some(record)) if site.holds(state, record, ids) => {
                        departures.insert(record);
                    }
                    (RecordEdit::Delete, record) => departures.extend(record),
                    (RecordEdit::Put(site), _) if site.parent.is_bin() => {}
                    (RecordEdit::Put(site), record) if !site.is_open(state, &current(&site.parent)) => {
                        homeless.extend(record.map(|record| (record, &site.parent)));
                    }
                    _ => {}
                },
                _ => {}
            }
        }
        // The old place of these records is gone, so they stay, unless the step itself brings that back.
        for (record, place) in homeless {
            let is_reopened = place.generation_registers().any(|key| reopened_keys.contains(&&key));
            let in_trash = number(place).and_then(|place| state.nodes().trashed_around(place));
            let leaves_trash = in_trash.is_some_and(|around| departures.contains(&around));
            if !restores_containers && !is_reopened && !leaves_trash {
                departures.remove(&record);
            }
        }
        Departures(departures)
    }

    /// The moves that have brought the records to where they are, which count as content of that place.
    pub(in crate::changes) fn moves(&self, state: &State) -> DotRanges {
        let mut events = DotRanges::new();
        for (placements, _) in self.0.iter().filter_map(|record| state.nodes().entry_of(*record)) {
            placements.for_each_dot(&mut |event| events.insert_span(event.into()));
        }
        events
    }

    /// The events of the records that leave their homes.
    pub(in crate::changes) fn events(&self, state: &State) -> DotRanges {
        let nodes = state.nodes();
        let mut events = DotRanges::new();
        for record in self.0.iter().filter(|record| !nodes.is_away(**record)) {
            for part in nodes.all_namesakes(*record) {
                state.for_each_event(&nodes.path(part), &mut |event| events.insert_span(event.into()));
            }
        }
        events
    }

    /// Whether removing or restoring what has a name would damage a record that the step does not move.
    pub(in crate::changes) fn would_strand(
        &self,
        state: &State,
        (parent, name): (&Path, &Name),
        direction: Direction,
        ids: &IdMap,
    ) -> bool {
        let nodes = state.nodes();
        let Some(number) = nodes.has_moves().then(|| nodes.number_at(parent)).flatten() else { return false };
        let absentees = Vec::from_iter(nodes.away_from(number, name));
        let mut guests = Vec::from_iter(nodes.guest(number, name));
        let stored = Key::all_named(name).filter_map(|key| nodes.number_at(&parent.child(key)));
        let mut inner_absentees = Vec::new();
        for container in stored.filter(|_| state.shown(parent, name).is_some()) {
            let mut below = nodes.records_below(container);
            guests.append(&mut below.guests);
            inner_absentees.append(&mut below.absentees);
        }

        let last_move = |record: NodeIdx| Some(nodes.entry_of(record)?.0.latest()?.0);
        let is_moved_by_undo = |record: NodeIdx| last_move(record).is_some_and(|event| ids.is_by_undo(event));
        // An undo cannot always give a record its old slot, but one that it has brought back is a part of the value again.
        let is_back = |record: &NodeIdx| {
            is_moved_by_undo(*record)
                && (guests.contains(record) || nodes.is_trashed(*record))
                && is_below(&nodes.path(*record), parent, name)
        };
        // A record that had left before the step is none of its business, such as an earlier entry under the same key.
        // A redo has the redos of earlier steps before it, which move such a record away again.
        let has_left_since = |record: &&NodeIdx| {
            let is_redone = direction == Direction::Redo && is_moved_by_undo(**record);
            !is_redone && last_move(**record).is_none_or(|event| ids.is_since_step(state, event))
        };
        // An undo removes field by field what its step has created, but a redo only deletes what is there.
        let edited = absentees.iter().chain(inner_absentees.iter().filter(|_| direction == Direction::Undo));
        // A guest also leaves with a record around it, if that is inside what is removed.
        let departs = |record: NodeIdx| {
            let mut around = nodes.shown_upwards(record).take_while(|above| *above != number);
            let is_guest = guests.contains(&record);
            self.0.contains(&record) || is_guest && around.any(|above| self.0.contains(&above))
        };
        let mut records = guests.iter().chain(edited.filter(has_left_since));
        records.any(|record| !departs(*record) && nodes.shown_in(*record).is_some() && !is_back(record))
    }
}

/// Whether a path leads to a name in a container or below it, in any generation of the keys on the way.
fn is_below(path: &Path, parent: &Path, name: &Name) -> bool {
    let mut names = path.keys().iter().map(|key| key.name.without_generation());
    let mut way = parent.keys().iter().map(|key| &key.name).chain([name]);
    way.all(|step| names.next() == Some(step.without_generation()))
}
