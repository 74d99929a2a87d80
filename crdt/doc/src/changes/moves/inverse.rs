//! [`RecordEdit`]: the inverse of a step of a move to another list or key, or of the deletion of a moved record.

use crdt_core::Dot;
use crdt_core::context::DotRanges;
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
        Some(Site { parent, name: slot.name, left })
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
        let mut pending: Vec<&Inverse> = step.iter().collect();
        while let Some(inverse) = pending.pop() {
            match inverse {
                Inverse::All(all) => pending.extend(all),
                Inverse::RestoreElement { .. } => restores_containers = true,
                Inverse::RestoreKey { content, .. } => restores_containers |= !content.is_empty(),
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
                    (RecordEdit::Put(site), record) if state.pointer(&current(&site.parent)).is_none() => {
                        homeless.extend(record);
                    }
                    _ => {}
                },
                _ => {}
            }
        }
        // The old place of these records is gone, so they stay, unless the step itself brings that back.
        if !restores_containers {
            departures.retain(|record| !homeless.contains(record));
        }
        Departures(departures)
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
        parent: &Path,
        name: &Name,
        direction: Direction,
    ) -> bool {
        let nodes = state.nodes();
        let Some(number) = nodes.has_moves().then(|| nodes.number_at(parent)).flatten() else { return false };
        let mut records: Vec<NodeIdx> =
            nodes.away_from(number, name).chain(nodes.guest(number, name)).collect();
        let stored = Key::all_named(name).filter_map(|key| nodes.number_at(&parent.child(key)));
        for container in stored.filter(|_| state.shown(parent, name).is_some()) {
            let mut below = nodes.records_below(container);
            records.append(&mut below.guests);
            // An undo removes field by field what its step has created, but a redo only deletes what is there.
            if direction == Direction::Undo {
                records.append(&mut below.absentees);
            }
        }
        records.iter().any(|record| !self.0.contains(record) && nodes.shown_in(*record).is_some())
    }
}
