//! Finds edits under a key that another replica [deleted](crate::doc::MapMut::delete) concurrently.
//!
//! A deletion removes all that it has seen, so whatever is left in an earlier generation of the key was written
//! concurrently, and is lost.

use std::collections::BTreeSet;

use crate::clock::id::Dot;
use crate::doc::Doc;
use crate::doc::events::Conflict;
use crate::doc::events::recorder::Recorder;
use crate::doc::path::{Key, Name, Path};
use crate::doc::state::container::Container;
use crate::doc::state::generation::is_deleted;

impl Doc {
    /// The conflicts of all deleted keys.
    pub(in crate::doc) fn deleted_key_conflicts(&self) -> Vec<Conflict> {
        let mut deleted: BTreeSet<_> = self.texts.paths().filter_map(|text| self.deleted_on(text)).collect();
        let mut open = vec![(Path::default(), &self.root)];
        while let Some((path, children)) = open.pop() {
            for (key, container) in children.iter() {
                if is_deleted(Some(children), key) {
                    deleted.insert((path.clone(), key.name.clone()));
                } else if let Some(below) = container.children() {
                    open.push((path.child(key.clone()), below));
                }
            }
        }
        deleted.iter().filter_map(|(map, name)| Some(self.lost_under(map, name)?.0)).collect()
    }

    /// The conflicts of this kind that a merge created.
    pub(in crate::doc) fn new_deleted_key_conflicts(&self, recorder: &Recorder) -> Vec<Conflict> {
        if recorder.new_events.is_empty() {
            return Vec::new();
        }
        let mut deleted = BTreeSet::new();
        deleted.extend(recorder.touched().chain(recorder.texts()).filter_map(|path| self.deleted_on(path)));
        deleted.extend(recorder.ended_generations(self));
        let lost = deleted.iter().filter_map(|(map, name)| self.lost_under(map, name));
        let is_new = |event: &Dot| recorder.new_events.contains(*event);
        lost.filter(|(_, events)| events.iter().any(is_new)).map(|(conflict, _)| conflict).collect()
    }

    /// The edits that are left in the deleted generation `name` of a key of `map`, with the events involved.
    fn lost_under(&self, map: &Path, name: &Name) -> Option<(Conflict, Vec<Dot>)> {
        let register = map.child(Key::generation_of(name.as_str()?));
        let Container::Generation(generations) = self.container(register.keys())? else { return None };
        let (deletion, _) = generations.candidates().max_by_key(|(dot, generation)| (**generation, *dot))?;
        let mut lost = self.left_in(map, name);
        lost.retain(|(edit, _)| !self.forgotten().contains(*edit));
        self.loss(&register, None, deletion, lost)
    }
}
