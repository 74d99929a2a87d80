//! Finds the edits and values that lost against the concurrent [deletion](crate::MapMut::delete) or
//! replacement of a key.
//!
//! Both remove all that they have seen, so whatever is left in another generation of the key was written
//! concurrently, and is lost.

use std::cmp::Reverse;

use crdt_core::Dot;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedSet;

use super::{ConflictFinder, as_scalar, is_initial};
use crate::changes::change::{Candidate, Conflict, Rule};
use crate::changes::recorder::Recorder;
use crate::state::container::Container;
use crate::state::generation::is_deleted;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::{Scalar, Value};

impl ConflictFinder<'_> {
    /// The conflicts of all deleted keys.
    pub(super) fn deleted_key_conflicts(&self) -> Vec<Conflict> {
        let mut deleted: SortedSet<_> =
            self.state.texts().paths().filter_map(|text| self.state.deleted_on(&text)).collect();
        self.state.root().walk(&Path::default(), &mut |path, siblings, child| {
            let key = child.key();
            let is_deleted = is_deleted(Some(siblings), &key);
            if is_deleted {
                deleted.insert((path.clone(), key.name.clone()));
            }
            // A moved record can be stored in a deleted generation, and have deleted keys of its own.
            !is_deleted || self.state.nodes().has_moves()
        });
        self.losses(deleted).into_iter().map(|(conflict, _)| conflict).collect()
    }

    /// Adds the conflicts of this kind that a merge created.
    pub(super) fn add_new_deleted_key_conflicts(&self, recorder: &Recorder, found: &mut Vec<Conflict>) {
        let mut deleted = SortedSet::new();
        for node in recorder.written() {
            if let Some(key) = self.state.deleted_above(node) {
                deleted.insert(key);
            }
        }
        deleted.extend(recorder.ended_generations(self.state));
        if deleted.is_empty() {
            return;
        }
        for (conflict, events) in self.losses(deleted) {
            if events.iter().any(|event| recorder.new_events().contains(*event)) {
                found.push(conflict);
            }
        }
    }

    /// The conflicts of these hidden generations, each with the events involved.
    fn losses(&self, hidden: SortedSet<(Path, Name)>) -> Vec<(Conflict, Vec<Dot>)> {
        let (mut found, mut contested) = (Vec::new(), SortedSet::new());
        for (map, name) in &hidden {
            let Some(key) = name.as_str() else { continue };
            let current = self.state.current_name(map, key);
            if self.whole_value(map, &current).is_none() || self.rival(map, name, &current).is_none() {
                found.extend(self.lost_under(map, name, self.left_in(map, name)));
                continue;
            }
            if contested.insert((map, key)) {
                found.extend(self.replacement_conflict(map, key));
            }
            if self.state.is_declared() {
                found.extend(self.lost_inside_rival(map, name));
            }
        }
        found
    }

    /// The conflict between the values that were written to a key concurrently, if one was a replacement.
    fn replacement_conflict(&self, map: &Path, key: &str) -> Option<(Conflict, Vec<Dot>)> {
        let current = self.state.current_name(map, key);
        let (event, winner) = self.whole_value(map, &current)?;
        let names = self.state.generation_names(map, key);
        let mut rivals: Vec<_> = names.iter().filter_map(|name| self.rival(map, name, &current)).collect();
        rivals.lean_sort_by_key(|(_, rival)| Reverse((rival.stamp, rival.author)));
        let (mut events, losers): (Vec<Dot>, Vec<Candidate>) = rivals.into_iter().unzip();
        events.push(event);
        let path = self.state.pointer(&map.child(Key::generation_of(key)))?;
        Some((Conflict::new(path, Rule::Later, winner, losers), events))
    }

    /// The edits that had already lost inside a value when that value lost as a whole.
    ///
    /// Their own conflicts have no pointer any more, and the value that is reported does not show them.
    fn lost_inside_rival(&self, map: &Path, name: &Name) -> Option<(Conflict, Vec<Dot>)> {
        let rival = self.state.stored_path(map, self.state.first_visible(map, name)?);
        // Null and the empty string stand for removed members and for texts, and are nobody's content.
        let mut reported = SortedSet::from_iter([Scalar::Null, Scalar::from("")]);
        collect_scalars(self.state.value_of(&rival)?, &mut reported);

        let mut lost = self.left_in(map, name);
        lost.retain(|(_, value)| !reported.contains(value));
        let (conflict, mut events) = self.lost_under(map, name, lost)?;
        // The edit that hides them may arrive after all the others.
        self.state.for_each_event(&rival, &mut |event| events.push(event));
        Some((conflict, events))
    }

    /// The whole value of a hidden generation, unless only deletions separate it from the current one.
    fn rival(&self, map: &Path, name: &Name, current: &Name) -> Option<(Dot, Candidate)> {
        let is_rival = name.generation().replacement() != current.generation().replacement();
        is_rival.then(|| self.whole_value(map, name))?.filter(|(event, _)| !is_initial(event.replica))
    }

    /// The value of a generation and the event that wrote it, if it is a plain value or a replacement that no
    /// later one has seen. A map or list is given as JSON.
    fn whole_value(&self, map: &Path, name: &Name) -> Option<(Dot, Candidate)> {
        let shown = self.state.stored_path(map, self.state.first_visible(map, name)?);
        let generation = name.generation();
        let started = generation.replacement().map(|(stamp, _)| stamp);
        let (event, stamp) = match self.state.container(shown.keys()) {
            Some(Container::Register(register))
                if !self.state.is_kept_text(&shown.beside(ContainerType::Text)) =>
            {
                register.latest().map(|(event, stamp, _)| (event, started.max(Some(stamp))))?
            }
            _ => {
                let register = self.state.container(map.child(Key::generation_of(name.as_str()?)).keys());
                let Container::Generation(register) = register? else { return None };
                let (event, _) = register.candidates().find(|(_, other)| **other == generation)?;
                generation.is_replacement().then_some((event, started))?
            }
        };
        let value = as_scalar(self.state.value_of(&shown)?);
        Some((event, Candidate { value, author: event.replica, stamp }))
    }

    /// The latest move of the record that was created under a key, and whose departure has made a user start `name`.
    fn last_move_from(&self, map: &Path, name: &Name) -> Option<Dot> {
        let nodes = self.state.nodes();
        let record = nodes.away_from(nodes.number_at(map)?, &name.without_generation()).next()?;
        let (placements, liveness) = nodes.entry_of(record)?;
        placements.latest().map(|(event, ..)| event).or(liveness.latest().map(|(event, ..)| event))
    }

    /// The conflict of edits that are left in the deleted generation `name` of a key of `map`, with the events involved.
    fn lost_under(
        &self,
        map: &Path,
        name: &Name,
        mut lost: Vec<(Dot, Scalar)>,
    ) -> Option<(Conflict, Vec<Dot>)> {
        let register = map.child(Key::generation_of(name.as_str()?));
        let deletion = match self.state.container(register.keys()) {
            Some(Container::Generation(generations)) => {
                generations.candidates().max_by_key(|(dot, generation)| (**generation, *dot))?.0
            }
            // An undo has gone back to the first generation. Only the author of a replacement does that.
            _ => match self.state.first_visible(map, &Name::from(name.as_str()?)) {
                Some(shown) => self.last_event(&map.child(shown))?,
                None => match name.generation().replacement() {
                    Some((_, by)) => Dot::new(by, self.state.version().get(by)),
                    None => self.last_move_from(map, name)?,
                },
            },
        };
        lost.retain(|(edit, _)| !self.state.forgotten().contains(*edit));
        self.loss(&register, None, deletion, lost)
    }
}

fn collect_scalars(value: Value, found: &mut SortedSet<Scalar>) {
    match value {
        Value::Scalar(scalar) => {
            found.insert(scalar);
        }
        Value::List(elements) => {
            for element in elements {
                collect_scalars(element, found);
            }
        }
        Value::Map(entries) => {
            for entry in entries.into_values() {
                collect_scalars(entry, found);
            }
        }
    }
}
