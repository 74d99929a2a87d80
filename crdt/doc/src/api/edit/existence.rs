//! The edits that decide whether a container exists: creating one that stays while it is empty, and deleting
//! or replacing one so that concurrent edits do not bring it back.
//!
//! An empty container is a placeholder value under the same name, of a type with lower precedence, so it is
//! shown exactly while the container has no content. For a text, this is a register with the empty string.
//! `state/generation.rs` explains the deletion and replacement of keys.

use crdt_core::dots::DotStore;
use crdt_core::register::LwwRegister;
use crdt_core::{Dot, Hlc, ReplicaId};

use super::{ListMut, Place, Spot, Tx};
use crate::api::undo::run;
use crate::state::container::Container;
use crate::state::generation::Generation;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::undo::ids::IdMap;
use crate::undo::inverse::{Existence, Inverse};
use crate::value::Scalar;

/// What an undo is about to restore under a key.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Restored {
    Nothing,
    /// A value that no other replica has written to.
    Own,
    Shared,
}

impl Existence {
    /// Makes the edit.
    pub(crate) fn run(self, mut place: Place<'_>) {
        let Some((above, key)) = place.path.parent().map(|(above, key)| (Path::from(above), key.clone()))
        else {
            return;
        };
        match (self, key.item_name()) {
            (Existence::Keep, ..) if key.is_text() => place.keep_text(),
            (Existence::Keep, ..) => place.set_marker(),
            (Existence::Created | Existence::DeleteKey(_), ..) if place.yield_to_rival() => {}
            (Existence::Created, ..) => {
                place.undoable(|place| Some(Existence::Uncreated.at(place.path.clone())))
            }
            (Existence::Uncreated, ..) => {
                place.undoable(|place| Some(Existence::Created.at(place.path.clone())))
            }
            (Existence::DeleteKey(created), _) => {
                let (mut map, key) = (place.at(above), key.name.as_str().unwrap_or_default());
                let [current, greatest] = [Generation::current, Generation::greatest]
                    .map(|read| read(map.state().children(&map.path), key));
                // Otherwise others have deleted the value already, and may be writing a new one.
                if current.continues(created) {
                    map.renew(key, greatest.deleted().restoring(current));
                }
            }
            (Existence::Resume(generation), ..) if place.container().is_none() => {
                place.set_generation(generation);
            }
            (Existence::DeleteElement, Some(element)) if place.state().index(&above, element).is_some() => {
                ListMut(place.at(above)).delete_element(element);
            }
            (Existence::ElementRestored, ..) => {
                place.undoable(|place| Some(Existence::DeleteElement.at(place.path.clone())));
            }
            _ => {}
        }
    }
}

impl Place<'_> {
    /// Removes what is visible under a key of this map.
    pub(super) fn remove_key(&mut self, key: &str) {
        self.drop_losers(key);
        let name = self.state().current_name(&self.path, key);
        for key in self.state().keys_named(&self.path, &name) {
            self.child(key).clear();
        }
    }

    /// Removes the container of one type under a key of this map, even if it is kept while empty.
    pub(crate) fn remove_container(&mut self, key: &str, ty: ContainerType) {
        self.drop_losers(key);
        let mut place = self.child(Key::new(key, ty));
        let placeholder = place.state().placeholder_of(&place.path);
        place.clear();
        if let Some(placeholder) = placeholder {
            place.at(placeholder).clear();
        }
    }

    /// Deletes a key of this map. A plain value has no inside that others could edit, so it is only removed.
    pub(crate) fn delete_key(&mut self, key: &str) {
        let name = self.state().current_name(&self.path, key);
        if Key::all_named(&name).any(|key| !key.ty.is_plain() && self.state().exists(&self.path.child(key))) {
            let next = Generation::greatest(self.state().children(&self.path), key).deleted();
            // If an earlier deletion was undone, that generation may hold what others wrote meanwhile.
            self.clear_generation(&Name::in_generation(key, next));
            self.renew(key, next);
        } else {
            self.remove_key(key);
        }
    }

    /// Empties a key of this map for a new value, which will not merge with any concurrent one.
    pub(crate) fn replace_key(&mut self, key: &str) {
        let name = self.state().current_name(&self.path, key);
        let has_tombstones =
            self.state().children(&self.path).is_some_and(|map| map.types_of(&name).next().is_some());
        if has_tombstones || self.state().first_visible(&self.path, &name).is_some() {
            return self.renew(key, self.replacing(key));
        }
        // There is nothing to restore, so an undo stays in the new generation, where others may have edited.
        let generation = self.replacing(key).restoring(name.generation());
        self.start_generation(key, generation, false);
        self.keep_whole_on_undo(key);
    }

    /// Empties the key whose generation register is at this place, for the value that it had in `generation`.
    /// Returns `false` if the key is to stay as it is.
    ///
    /// The only author of a value goes back to its generation, so that concurrent edits of it show again. Anyone else
    /// starts a new one, because the copies of several replicas would add up in the old one.
    pub(crate) fn reopen_key(
        &mut self,
        generation: Generation,
        restored: Restored,
        own: &[ReplicaId],
    ) -> bool {
        let Some((above, Some(key))) = self.path.parent().map(|(above, key)| (above, key.name.as_str()))
        else {
            return false;
        };
        let (map, key) = (Path::from(above), key.to_owned());
        let [current, greatest] =
            [Generation::current, Generation::greatest].map(|read| read(self.state().children(&map), &key));
        let is_ours = !self.state().is_shared(&self.path, own) && current == greatest;
        let mut map = self.at(map);
        match restored {
            Restored::Own if current == generation => {}
            Restored::Nothing | Restored::Own if is_ours => map.renew(&key, generation),
            // Others have deleted the value already, and may be writing a new one.
            Restored::Nothing => return false,
            Restored::Own | Restored::Shared => map.renew(&key, map.replacing(&key).restoring(generation)),
        }
        true
    }

    /// Takes back the generation that this replica has started for a new record, if that hides a value which another
    /// replica has created concurrently. This place is the generation register. Returns whether it has done so.
    fn yield_to_rival(&mut self) -> bool {
        let Some(event) = self.generation_over_rival() else { return false };
        self.touch_generation();
        self.retract(event);
        // A redo has to leave the other's record alone.
        self.undoable(|place| Some(Existence::Created.at(place.path.clone())));
        true
    }

    fn generation_over_rival(&self) -> Option<Dot> {
        let (state, (map, key)) = (self.state(), self.path.parent()?);
        let (map, key) = (Path::from(map), key.name.as_str()?);
        let Container::Generation(register) = self.container()? else { return None };
        let current = state.current_name(&map, key);
        let generation = Some(current.generation()).filter(|generation| generation.is_replacement())?;
        let (event, _) = register
            .candidates()
            .find(|(event, held)| **held == generation && event.replica == state.author())?;
        let others = register.candidates().filter(|(other, _)| *other != event).map(|(_, held)| *held);
        let rival = others.max().or(Some(Generation::FIRST).filter(|first| generation.continues(*first)))?;
        let shows = |name: &Name| state.first_visible(&map, name).is_some();
        (!shows(&current) && shows(&Name::in_generation(key, rival))).then_some(event)
    }

    /// Makes an undo delete the struct that is about to be created under a key of this map. If it only removed the
    /// fields, a concurrent edit would leave a part of the struct, which could not be read.
    #[cfg(feature = "serde")]
    pub(crate) fn delete_key_on_undo(&mut self, key: &str) {
        self.undoable(|map| {
            let generation = Generation::current(map.state().children(&map.path), key);
            Some(Existence::DeleteKey(generation).at(map.path.child(Key::generation_of(key))))
        });
    }

    /// Makes an undo leave all of the map that is about to be created under a key of this map, if others write into it.
    pub(crate) fn keep_whole_on_undo(&mut self, key: &str) {
        self.undoable(|map| Some(Existence::Created.at(map.path.child(Key::generation_of(key)))));
    }

    /// Makes an undo delete the element that was just inserted into this list, instead of removing it.
    #[cfg(feature = "serde")]
    pub(crate) fn delete_element_on_undo(&mut self, index: usize) {
        self.undoable(|list| {
            let tombstone = Key::item(list.state().element(&list.path, index)?, ContainerType::Deleted);
            Some(Existence::DeleteElement.at(list.path.child(tombstone)))
        });
    }

    /// The generation for a replacement of the value of a key of this map.
    pub(super) fn replacing(&self, key: &str) -> Generation {
        let greatest = Generation::greatest(self.state().children(&self.path), key);
        let now = greatest.time_of_edit(self.stamp.with_room());
        let plain = self.plain_value(key).and_then(LwwRegister::stamp);
        greatest.replaced(plain.map_or(now, |seen| now.following(seen)), self.state().author())
    }

    fn plain_value(&self, key: &str) -> Option<&LwwRegister<Scalar>> {
        let path = self.state().child_path(&self.path, Key::new(key, ContainerType::Register));
        match self.state().container(path.keys())? {
            Container::Register(register) => Some(register),
            _ => None,
        }
    }

    /// If a key of this map [is overridden](Generation::is_overridden), copies its value to a new generation.
    /// Otherwise, removing the value or writing a map or list next to it would bring back the loser.
    pub(super) fn settle(&mut self, key: &str) {
        if !Generation::is_overridden(self.state().children(&self.path), key) {
            return;
        }
        let name = self.state().current_name(&self.path, key);
        if let Some(copy) = Inverse::restore_key(self.state(), &self.path, &name) {
            run(&mut Tx::new(self.doc, self.stamp), copy, &mut IdMap::for_rebase());
        }
    }

    /// Removes the values that have lost against the current one of a key of this map, which is about to be
    /// overwritten or removed. This resolves their conflict.
    pub(super) fn drop_losers(&mut self, key: &str) {
        if Generation::greatest(self.state().children(&self.path), key).replacement().is_none() {
            return;
        }
        self.settle(key);
        let mut names = self.state().generation_names(&self.path, key);
        names.remove(&self.state().current_name(&self.path, key));
        for name in &names {
            self.clear_generation(name);
        }
    }

    /// Makes a generation of a key of this map the current one, and removes the content of all others.
    pub(super) fn renew(&mut self, key: &str, generation: Generation) {
        self.start_generation(key, generation, true);
    }

    fn start_generation(&mut self, key: &str, generation: Generation, is_undoable: bool) {
        let name = self.state().current_name(&self.path, key);
        let mut names = self.state().generation_names(&self.path, key);
        // The generation is written first, so that no part of a split delta shows a half-removed value.
        self.child(Key::generation_of(key)).set_generation(generation);
        self.undoable(|map| Inverse::restore_key(map.state(), &map.path, &name).filter(|_| is_undoable));
        names.insert(name);
        names.remove(&Name::in_generation(key, generation));
        for name in &names {
            self.clear_generation(name);
        }
    }

    fn clear_generation(&mut self, name: &Name) {
        for key in self.state().keys_named(&self.path, name) {
            let path = self.path.child(key);
            self.clear_texts(&path);
            if self.state().container(path.keys()).is_some() {
                self.at(path).mutate(|container, cx| container.clear(cx));
            }
        }
    }

    /// Records the current generation of the key at this place, before an edit that may change it.
    pub(super) fn touch_generation(&mut self) {
        if let Some((recorder, state)) = self.doc.recording() {
            recorder.generation(&self.path, state.root());
        }
    }

    pub(super) fn set_generation(&mut self, generation: Generation) {
        self.touch_generation();
        self.mutate(|container, cx| {
            if let Container::Generation(register) = container {
                // An undo may go back to an earlier generation. The first one is that of an empty register.
                if generation == Generation::FIRST {
                    return register.clear(cx);
                }
                register.end(cx);
                register.set(generation, cx);
            }
        });
    }

    /// Makes a key of this map hold a text, list or map that stays while it is empty. Values of other types
    /// under the key are dropped.
    pub(super) fn create_key(&mut self, key: &str, ty: ContainerType) {
        let path = self.child(Key::new(key, ty)).path;
        let own = self.state().placeholder_of(&path).and(ty.placeholder());
        let name = self.state().current_name(&self.path, key);
        let others: Vec<Key> = self
            .state()
            .keys_named(&self.path, &name)
            .filter(|other| other.ty != ty && Some(other.ty) != own)
            .filter(|other| self.state().is_visible(&self.path.child(other.clone())))
            .collect();
        if others.first().is_some_and(|first| first.ty < ty || !self.state().is_visible(&path)) {
            self.delete_key(key);
        } else {
            // These are hidden now, and would be shown once the container is empty.
            for other in others {
                self.child(other).clear();
            }
        }
        match ty.placeholder() {
            Some(placeholder) if ty != ContainerType::Text => {
                self.child(Key::new(key, placeholder)).set_marker()
            }
            _ => self.child(Key::new(key, ty)).keep_text(),
        }
    }

    /// Keeps the text at this place while it is empty.
    fn keep_text(&mut self) {
        if self.state().is_kept_text(&self.path) {
            return;
        }
        let is_written = self.state().texts().get(&self.path).is_some_and(|text| text.is_written());
        // A deleted character tells an empty text from an empty string that `put` wrote.
        if !is_written {
            let mut text = self.here().into_text();
            text.put_placeholder(Spot::At(0));
            text.delete_unrecorded(0..1);
        }
        // Keeping an existing text is no new value, and must not win over a concurrent replacement.
        let stamp = if is_written { Hlc::ZERO } else { self.stamp };
        Place { stamp, ..self.at(self.path.beside(ContainerType::Register)) }.put("".into());
    }

    /// Writes the placeholder of an empty list or map at this place, unless it is there.
    pub(super) fn set_marker(&mut self) {
        if self.container().is_none() {
            self.undoable(|place| Some(Inverse::Put { path: place.path.clone(), value: None }));
            self.mutate(Container::mark);
        }
    }
}
