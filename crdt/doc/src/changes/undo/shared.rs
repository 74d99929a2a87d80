//! [`SharedRecords`]: the records that an undo would remove or replace as a whole, although others have written into
//! them. It leaves those as they are, because their fields belong together.

use crdt_core::Dot;
use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::SortedSet;

use super::ids::IdMap;
use super::inverse::{Existence, Inverse};
use crate::changes::moves::inverse::{Departures, RecordEdit};
use crate::graph::derived::Purpose;
use crate::state::State;
use crate::state::authorship::is_foreign;
use crate::state::path::{ContainerType, Key, Name, Path};

/// Whether a step is undone or redone.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Direction {
    Undo,
    Redo,
}

/// Each record is a name in a map, list or tree.
#[derive(Debug, Default)]
pub(crate) struct SharedRecords {
    /// The name of a key stands for all its generations.
    shared: SortedSet<(Path, Name)>,
    /// The new records that go to the trash as they are. Other records may have been created under the same key.
    discarded: SortedSet<(Path, Name)>,
    /// Their keys, without a generation.
    discarded_keys: SortedSet<(Path, Name)>,
}

impl SharedRecords {
    /// Finds the records of a step, before any of its inverses has run.
    pub(crate) fn of(step: &[Inverse], direction: Direction, state: &State, ids: &IdMap) -> Self {
        let mut shared = SharedRecords::default();
        let mut departing = DotRanges::new();
        if state.nodes().has_moves() {
            let departures = Departures::of(step, state, ids);
            shared.add_moved(step, &departures, direction, state, ids);
            departing = departures.moves(state);
            if direction == Direction::Redo {
                departing.extend(&departures.events(state));
            }
        }
        shared.add_discarded(step, state, ids);
        // A redo has to delete again what its undo has restored for others. What it moves away first is not in its way.
        let is_of_others = |event: Dot| match direction {
            // A reset has no author, and adds nothing that could be lost.
            _ if Purpose::of(event.replica) == Some(Purpose::Reset) => false,
            Direction::Undo => ids.is_of_others(event) && !departing.contains(event),
            Direction::Redo => is_foreign(event, ids.authors()) && !departing.contains(event),
        };
        for_each_removal(step, &mut |inverse| {
            // A tree node keeps its content in the trash, so only the undo of its creation takes something away.
            let is_deliberate = matches!(inverse, Inverse::Stand { node, .. }
                if direction == Direction::Redo || ids.is_of_others(*node));
            if !is_deliberate {
                shared.add(inverse, direction, state, ids, &is_of_others);
            }
        });
        shared
    }

    fn add(
        &mut self,
        inverse: &Inverse,
        direction: Direction,
        state: &State,
        ids: &IdMap,
        is_of_others: &dyn Fn(Dot) -> bool,
    ) {
        let Some(path) = target(inverse, state, ids) else { return };
        let Some((parent, key)) = path.parent() else { return };
        let parent = Path::from(parent);
        let name = key.name.as_str().map_or_else(|| key.name.clone(), |key| state.current_name(&parent, key));
        // The current generation takes the restored value in addition to what others have written.
        // An undo finds that generation only if another replica has restored it.
        if direction == Direction::Redo
            && matches!(inverse, Inverse::RestoreKey { generation, is_own: true, .. } if *generation == name.generation())
        {
            return;
        }
        let is_there = || state.pointer(&parent.child(Key::new(name.clone(), ContainerType::Map))).is_some();
        if state.any_event_under(&parent, &name, is_of_others) && is_there() {
            self.shared.insert((parent, name.without_generation()));
        }
    }

    /// Adds the records that others have moved elsewhere, and those that they have moved something into or out of.
    fn add_moved(
        &mut self,
        step: &[Inverse],
        departures: &Departures,
        direction: Direction,
        state: &State,
        ids: &IdMap,
    ) {
        for_each_removal(step, &mut |inverse| {
            let Some(path) = target(inverse, state, ids) else { return };
            let Some((parent, key)) = path.parent() else { return };
            let parent = Path::from(parent);
            let name =
                key.name.as_str().map_or_else(|| key.name.clone(), |key| state.current_name(&parent, key));
            // A new element that is stored elsewhere stays like any other if others have written into it.
            if let Inverse::RemoveElement { .. } = inverse
                && state.has_guest(&parent, &name)
                && let Some(home) = state.shown_path(&parent, &name)
                && let Some((stored_in, key)) = home.parent()
                && state.is_shared(&home, ids.authors())
            {
                self.shared.insert((stored_in.into(), key.name.without_generation()));
                self.shared.insert((parent, name));
            } else if departures.would_strand(state, (&parent, &name), direction, ids) {
                self.shared.insert((parent, name.without_generation()));
            }
        });
    }

    /// Adds the new records that go to the trash as they are, in place of being removed field by field.
    fn add_discarded(&mut self, step: &[Inverse], state: &State, ids: &IdMap) {
        for inverse in step {
            if matches!(inverse, Inverse::Record { edit, .. } if matches!(**edit, RecordEdit::Discard(_)))
                && let Some(home) = target(inverse, state, ids)
                && let Some((parent, key)) = home.parent()
            {
                self.discarded.insert((parent.into(), key.name.clone()));
                self.discarded_keys.insert((parent.into(), key.name.without_generation()));
            }
        }
    }

    /// Drops the parts of an inverse that edit one of the records.
    pub(crate) fn spare(&self, inverse: Inverse, state: &State, ids: &IdMap) -> Option<Inverse> {
        if self.shared.is_empty() && self.discarded.is_empty() {
            return Some(inverse);
        }
        if let Inverse::All(all) = inverse {
            return Some(Inverse::All(
                all.into_iter().filter_map(|part| self.spare(part, state, ids)).collect(),
            ));
        }
        // Each of these checks for itself where its record is.
        if let Inverse::Record { .. } = inverse {
            return Some(inverse);
        }
        let path = target(&inverse, state, ids)?;
        // Once the new record is in the trash, its key goes back to what it has held before.
        let restores_key = matches!(inverse, Inverse::RestoreKey { .. });
        for (depth, key) in path.keys().iter().enumerate() {
            let parent = Path::from(&path.keys()[..depth]);
            let any_generation = (parent.clone(), key.name.without_generation());
            let is_discarded = if key.ty == ContainerType::Generation {
                !restores_key && self.discarded_keys.contains(&any_generation)
            } else {
                self.discarded.contains(&(parent, key.name.clone()))
            };
            if is_discarded || self.shared.contains(&any_generation) {
                return None;
            }
        }
        Some(inverse)
    }
}

/// Calls `f` with the inverses that remove a record, or put another one in its place.
fn for_each_removal(inverses: &[Inverse], f: &mut dyn FnMut(&Inverse)) {
    for inverse in inverses {
        match inverse {
            Inverse::All(all) => for_each_removal(all, f),
            Inverse::RestoreKey { .. }
            | Inverse::Existence { edit: Existence::Created | Existence::DeleteKey(_), .. }
            | Inverse::RemoveElement { .. }
            | Inverse::RestoreElement { .. }
            | Inverse::Stand { at: None, .. } => f(inverse),
            _ => {}
        }
    }
}

/// The current path of what an inverse edits. The type of an element or node in it means nothing.
fn target(inverse: &Inverse, state: &State, ids: &IdMap) -> Option<Path> {
    let (path, item) = inverse.target()?;
    let path = item.map_or_else(|| path.clone(), |item| path.child(Key::item(item, ContainerType::Map)));
    Some(state.current_path(&ids.path(&path)))
}
