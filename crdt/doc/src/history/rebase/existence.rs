//! Finds the unsent deletions of keys, and the unsent creations of empty containers.

use crdt_core::Dot;

use super::{Finder, RebasedChange};
use crate::changes::undo::inverse::{Existence, Inverse};
use crate::state::container::Container;
use crate::state::nodes::NodeRef;
use crate::state::path::{ContainerType, Key, Path};

impl Finder<'_> {
    /// Finds the keys of a map that were deleted. One edit covers a deletion and the value that replaced it.
    pub(super) fn deleted_keys(&mut self, map: &Path, written: NodeRef<'_>) {
        for register in written.children().filter(|child| child.ty() == ContainerType::Generation) {
            let register = register.key();
            let Some(key) = register.name.as_str() else { continue };
            let [ours, theirs] = [self.stale, self.onto].map(|state| state.current_name(map, key));
            let register = map.child(Key::clone(&register));
            self.deleted.insert(register.clone());
            // The edit that moves a record covers the keys that it enters and leaves.
            let is_vacated = self.has_left(map, &theirs) && self.stale.shown(map, &ours).is_none();
            if is_vacated || self.stale.has_guest(map, &ours) {
                continue;
            }
            let what = match (self.stale.entry_value(map, key), self.onto.entry_value(map, key)) {
                (Some(value), now) => RebasedChange::Put { value, now },
                // If others deleted the key too, what it holds now is a new value of theirs.
                (None, Some(now)) if theirs.generation() < ours.generation() => RebasedChange::Removed(now),
                (None, _) => continue,
            };
            if let Some(redo) = Inverse::restore_key(self.stale, map, &ours) {
                self.note(&register, what, redo);
            }
        }
    }

    /// Whether a path leads through a key that [`deleted_keys`](Self::deleted_keys) found, or through an element
    /// whose deletion is unsent.
    pub(super) fn is_inside_deletion(&self, path: &Path) -> bool {
        let is_deleted = |(list, element): (Path, Dot)| {
            self.stale.has_tombstone(&list, element)
                && self.onto.place_of(&list, element).is_some_and(|(_, here)| here)
        };
        if let Some((record, _)) = self.onto.nodes().record_on(path)
            && self.has_deleted(&self.onto.nodes().path(record))
        {
            return true;
        }
        // A record that is away does not go with the containers that store it.
        let start = match self.stale.nodes().record_on(path) {
            Some((record, _)) if self.stale.nodes().is_deleted_record(record) => return true,
            Some((_, depth)) => depth,
            None => 0,
        };
        let mut registers = path.generation_registers().filter(|register| register.depth() > start);
        !self.deleted.is_empty() && registers.any(|register| self.deleted.contains(&register))
            || path.elements_above().filter(|(list, _)| list.depth() >= start).any(is_deleted)
    }

    /// If `written` is the placeholder of an empty container, adds the edit that creates it and returns `true`.
    pub(super) fn empty_container(&mut self, path: &Path, written: &Container) -> bool {
        let text = path.beside(ContainerType::Text);
        let (kept, exists) = match written {
            Container::EmptyList(_) | Container::EmptyMap(_) => (path, self.onto.is_visible(path)),
            Container::Register(_) if self.stale.is_kept_text(&text) => {
                (&text, self.onto.is_kept_text(&text))
            }
            _ => return false,
        };
        if let Some(empty) = self.stale.value_of(path).filter(|_| !exists) {
            self.note(path, RebasedChange::Made(empty), Existence::Keep.at(kept.clone()));
        }
        true
    }
}
