//! The edits that decide whether a container exists: creating one that stays while it is empty, and deleting
//! or replacing one so that concurrent edits do not bring it back.
//!
//! An empty container is a placeholder value under the same name, of a type with lower precedence, so it is
//! shown exactly while the container has no content. For a text, this is a register with the empty string.
//! `state/generation.rs` explains the deletion and replacement of keys.

use crdt_core::dots::DotStore;
use crdt_core::register::LwwRegister;
use crdt_core::{Dot, Hlc, ReplicaId};

use super::{ListMut, Place, Tx};
use crate::api::undo::run;
use crate::changes::recorder::Subject;
use crate::changes::undo::ids::IdMap;
use crate::changes::undo::inverse::{Existence, Inverse};
use crate::state::container::Container;
use crate::state::generation::Generation;
use crate::state::list::PLACEHOLDER;
use crate::state::nodes::{Bounds, NodeIdx, Nodes};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::Scalar;

/// What an undo is about to restore under a key.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Restored {
    Nothing,
    /// A value that no other replica has written to.
    Own,
    /// A deleted value that appears once if others restore it too.
    Mergeable,
    Shared,
}

impl Existence {
    /// Makes the edit.
    pub(crate) fn run(self, mut place: Place<'_>) {
        let Some(parent) = place.nodes().parent(place.node) else { return };
        let key = place.key().clone();
        match (self, key.item_name()) {
            (Existence::Keep, ..) if key.is_text() => place.keep_text(),
            (Existence::Keep, ..) if place.container().is_none() => {
                // A redo removes the list or map again, and must not leave it behind empty.
                place.undoable(|place| Some(Inverse::Clear { path: place.path() }));
                place.mutate(Container::mark);
            }
            (Existence::Unkept, ..) => place.undoable(|place| Some(Inverse::Clear { path: place.path() })),
            (Existence::Created, ..) => place.undoable(|place| Some(Existence::Uncreated.at(place.path()))),
            (Existence::Uncreated, ..) => place.undoable(|place| Some(Existence::Created.at(place.path()))),
            (Existence::DeleteKey(created), _) => {
                let mut map = place.at_node(parent);
                let key = key.name.as_str().unwrap_or_default();
                let (current, greatest) = Generation::current_and_greatest(Some(map.node()), key);
                // Otherwise others have deleted the value already, and may be writing a new one.
                if current.continues(created) {
                    map.renew(key, greatest.deleted().restoring(current));
                }
            }
            (Existence::Resume(generation), ..) if place.container().is_none() => {
                place.set_generation(generation);
            }
            (Existence::DeleteElement, Some(element)) => {
                let mut list = ListMut(place.at_node(parent));
                if list.has(element) {
                    list.delete_element(element);
                }
            }
            (Existence::ElementRestored, ..) => {
                place.undoable(|place| Some(Existence::DeleteElement.at(place.path())));
            }
            _ => {}
        }
    }
}

impl Place<'_> {
    /// The name that a key of this map has now.
    pub(super) fn current_name(&self, key: &str) -> Name {
        Name::in_generation(key, Generation::current(Some(self.node()), key))
    }

    /// Removes what is visible under a key of this map.
    pub(super) fn remove_key(&mut self, key: &str) {
        self.drop_losers(key);
        let name = self.current_name(key);
        for key in self.view().keys_named(&name) {
            self.child(key).clear();
        }
    }

    /// Removes the container of one type under a key of this map, even if it is kept while empty.
    pub(crate) fn remove_container(&mut self, key: &str, ty: ContainerType) {
        self.drop_losers(key);
        let mut place = self.child(Key::new(key, ty));
        let placeholder = place.state().placeholder_of(&place.path());
        place.clear();
        if let Some(placeholder) = placeholder {
            place.at(&placeholder).clear();
        }
    }

    /// Deletes a key of this map. A plain value has no inside that others could edit, so it is only removed.
    pub(crate) fn delete_key(&mut self, key: &str) {
        if self.is_unused(key) {
            return;
        }
        let name = self.current_name(key);
        let map = self.path();
        // A kept container that is empty has only its placeholder, and a text also its deleted characters.
        let is_container = |key: Key| !key.ty.is_plain() && self.state().exists(&map.child(key));
        if self.view().keys_named(&name).any(is_container) {
            let next = Generation::greatest(Some(self.node()), key).deleted();
            // If an earlier deletion was undone, that generation may hold what others wrote meanwhile.
            self.clear_generation(&Name::in_generation(key, next));
            self.renew(key, next);
        } else {
            self.remove_key(key);
        }
    }

    /// Empties a key of this map for a new value, which will not merge with any concurrent one.
    pub(crate) fn replace_key(&mut self, key: &str) {
        if self.is_unused(key) {
            self.replace_unused_key(key);
            return;
        }
        let name = self.current_name(key);
        let has_tombstones = !self.node().types_of(&name).is_empty();
        let is_home = self.nodes().away_from(self.node, &name).next().is_some();
        if has_tombstones || is_home || self.view().first_visible(&name).is_some() {
            return self.renew(key, self.replacing(key));
        }
        // There is nothing to restore, so an undo stays in the new generation, where others may have edited.
        let generation = self.replacing(key).restoring(name.generation());
        self.start_generation(key, generation, false);
        self.keep_whole_on_undo(key);
    }

    /// Whether a key of this map has neither content nor generations.
    pub(crate) fn is_unused(&self, key: &str) -> bool {
        let mut renewed = self.node().children_in(Bounds::Renewed(key));
        let first = Name::from(key);
        !renewed.any(|child| child.has_dots())
            && self.view().named(&first).next().is_none()
            && self.nodes().away_from(self.node, &first).next().is_none()
    }

    /// Like [`replace_key`](Self::replace_key), for an [unused](Self::is_unused) key. Returns its new name.
    pub(crate) fn replace_unused_key(&mut self, key: &str) -> Name {
        let generation = self.first_replacement();
        self.assert_room_for_children();
        self.at_key(Key::generation_of(key)).set_generation(generation);
        self.keep_whole_on_undo(key);
        Name::in_generation(key, generation)
    }

    /// Like [`replace_key`](Self::replace_key) and then [`create_key`](Self::create_key) with a map, for an unused key.
    pub(crate) fn create_map_under_unused_key(&mut self, key: &str) -> Place<'_> {
        let generation = self.first_replacement();
        self.assert_room_for_children();
        let parent = self.node;
        let name = Name::in_generation(key, generation);
        let [register, map, placeholder] = self.nodes_mut().nodes_of_new_map(parent, key, name);
        self.at_node(register).set_generation(generation);
        self.keep_whole_on_undo(key);
        self.at_node(placeholder).set_marker();
        self.at_node(map)
    }

    fn first_replacement(&self) -> Generation {
        let first = Generation::FIRST;
        first.replaced(self.stamp.with_room(), self.state().author()).restoring(first)
    }

    /// Empties the key whose generation register is at this place, for the value that it had in `generation`.
    /// Returns `false` if the key is to stay as it is.
    ///
    /// The value goes back to its generation, so that concurrent edits of it show again. It gets a new one if the
    /// copies of several replicas would add up in the old one.
    pub(crate) fn reopen_key(
        &mut self,
        generation: Generation,
        restored: Restored,
        own: &[ReplicaId],
    ) -> bool {
        let Some(key) = self.key().name.as_str().map(str::to_owned) else { return false };
        let is_shared = self.state().is_shared(&self.path(), own);
        let has_own_greatest = self.has_own_greatest(own);
        let Some(mut map) = self.parent() else { return false };
        let (current, greatest) = Generation::current_and_greatest(Some(map.node()), &key);
        let is_ours = !is_shared && current == greatest;
        match restored {
            Restored::Own if current == generation => {}
            Restored::Nothing | Restored::Own if is_ours => map.renew(&key, generation),
            Restored::Mergeable => map.renew(&key, generation),
            // Others have deleted the value already, and may be writing a new one.
            Restored::Nothing if !has_own_greatest || current != greatest => return false,
            Restored::Nothing | Restored::Own | Restored::Shared => {
                map.renew(&key, map.replacing(&key).restoring(generation))
            }
        }
        true
    }

    /// Lets a key of this map that shows nothing continue a generation, so that later redos find their paths.
    pub(crate) fn resume_empty_key(&mut self, key: &str, generation: Generation) {
        let current = self.current_name(key);
        if !current.generation().continues(generation) && self.view().first_visible(&current).is_none() {
            self.renew(key, self.replacing(key).restoring(generation));
        }
    }

    /// Whether only the replicas in `own` have written the greatest generation in the register at this place.
    fn has_own_greatest(&self, own: &[ReplicaId]) -> bool {
        let Some(Container::Generation(register)) = self.container() else { return false };
        let mut greatest =
            register.candidates().filter(|(_, generation)| Some(*generation) == register.get());
        greatest.all(|(event, _)| own.contains(&event.replica))
    }

    /// Takes back the generation that this replica has started for a new record, if that hides a value which another
    /// replica has created concurrently. This place is the generation register. Returns the map, and the name
    /// that it has given up.
    pub(crate) fn yield_to_rival(&mut self) -> Option<(Path, Name)> {
        let event = self.generation_over_rival()?;
        let map = self.nodes().parent(self.node)?;
        let name = self.nodes().view(map).current_name(self.key().name.as_str()?);
        self.touch_generation();
        self.retract(event);
        // A redo has to leave the other's record alone.
        self.undoable(|place| Some(Existence::Created.at(place.path())));
        Some((self.nodes().path(map), name))
    }

    fn generation_over_rival(&self) -> Option<Dot> {
        let state = self.state();
        let map = self.nodes().view(self.nodes().parent(self.node)?);
        let key = self.key().name.as_str()?;
        let Container::Generation(register) = self.container()? else { return None };
        let current = map.current_name(key);
        let generation = Some(current.generation()).filter(|generation| generation.is_replacement())?;
        let (event, _) = register
            .candidates()
            .find(|(event, held)| **held == generation && event.replica == state.author())?;
        let others = register.candidates().filter(|(other, _)| *other != event).map(|(_, held)| *held);
        let rival = others.max().or(Some(Generation::FIRST).filter(|first| generation.continues(*first)))?;
        let shows = |name: &Name| map.first_visible(name).is_some();
        (!shows(&current) && shows(&Name::in_generation(key, rival))).then_some(event)
    }

    /// Makes an undo delete the struct that is about to be created under a key of this map. If it only removed the
    /// fields, a concurrent edit would leave a part of the struct, which could not be read.
    #[cfg(feature = "serde")]
    pub(crate) fn delete_key_on_undo(&mut self, key: &str) {
        self.undoable(|map| {
            let generation = Generation::current(Some(map.node()), key);
            Some(Existence::DeleteKey(generation).at(map.path().child(Key::generation_of(key))))
        });
    }

    /// Makes an undo leave all of the map that is about to be created under a key of this map, if others write into it.
    pub(crate) fn keep_whole_on_undo(&mut self, key: &str) {
        self.undoable(|map| Some(Existence::Created.at(map.path().child(Key::generation_of(key)))));
    }

    /// Makes an undo delete the element that was just inserted into this list, instead of removing it.
    #[cfg(feature = "serde")]
    pub(crate) fn delete_element_on_undo(&mut self, index: usize) {
        self.undoable(|list| {
            let tombstone = Key::item(list.view().element_at(index)?, ContainerType::Deleted);
            Some(Existence::DeleteElement.at(list.path().child(tombstone)))
        });
    }

    /// The generation for a replacement of the value of a key of this map.
    pub(super) fn replacing(&self, key: &str) -> Generation {
        let greatest = Generation::greatest(Some(self.node()), key);
        let now = greatest.time_of_edit(self.stamp.with_room());
        let plain = self.plain_value(key).and_then(LwwRegister::stamp);
        greatest.replaced(plain.map_or(now, |seen| now.following(seen)), self.state().author())
    }

    fn plain_value(&self, key: &str) -> Option<&LwwRegister<Scalar>> {
        match self.node().get(&Key::new(self.current_name(key), ContainerType::Register))? {
            Container::Register(register) => Some(register),
            _ => None,
        }
    }

    /// If a key of this map [is overridden](Generation::is_overridden), copies its value to a new generation.
    /// Otherwise, removing the value or writing a map or list next to it would bring back the loser.
    pub(super) fn settle(&mut self, key: &str) {
        if !Generation::is_overridden(Some(self.node()), key) {
            return;
        }
        let name = self.current_name(key);
        if let Some(copy) = Inverse::restore_key(self.state(), &self.path(), &name) {
            run(&mut Tx::new(self.doc, self.stamp), copy, &mut IdMap::for_rebase());
        }
    }

    /// Removes the values that have lost against the current one of a key of this map, which is about to be
    /// overwritten or removed. This resolves their conflict.
    #[inline]
    pub(super) fn drop_losers(&mut self, key: &str) {
        if self.nodes().has_moves() {
            self.delete_guest(&self.current_name(key));
        }
        if self.node().has_generations()
            && Generation::greatest(Some(self.node()), key).replacement().is_some()
        {
            self.drop_other_generations(key);
        }
    }

    fn drop_other_generations(&mut self, key: &str) {
        self.settle(key);
        let mut names = self.state().generation_names(&self.path(), key);
        names.remove(&self.current_name(key));
        for name in &names {
            self.clear_generation(name);
        }
    }

    /// Makes a generation of a key of this map the current one, and removes the content of all others.
    pub(super) fn renew(&mut self, key: &str, generation: Generation) {
        self.start_generation(key, generation, true);
    }

    fn start_generation(&mut self, key: &str, generation: Generation, is_undoable: bool) {
        let name = self.current_name(key);
        self.evict(&name);
        let mut names = self.state().generation_names(&self.path(), key);
        // The generation is written first, so that no part of a split delta shows a half-removed value.
        self.child(Key::generation_of(key)).set_generation(generation);
        self.undoable(|map| Inverse::restore_key(map.state(), &map.path(), &name).filter(|_| is_undoable));
        names.insert(name);
        names.remove(&Name::in_generation(key, generation));
        for name in &names {
            self.clear_generation(name);
        }
    }

    fn clear_generation(&mut self, name: &Name) {
        for key in self.view().keys_named(name) {
            let mut place = self.at_key(key);
            place.clear_texts();
            if place.container().is_some() {
                place.write(Nodes::clear);
            }
        }
    }

    /// Records the current generation of the key at this place, before an edit that may change it.
    pub(super) fn touch_generation(&mut self) {
        if let Some((recorder, state)) = self.doc.recording()
            && let Some(map) = state.nodes().parent(self.node)
        {
            recorder.generation(Subject::of(state, map), state.nodes().key(self.node));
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
    /// under the key are dropped. Returns the place of the container.
    pub(crate) fn create_key(&mut self, key: &str, ty: ContainerType) -> Place<'_> {
        let container = self.child(Key::new(key, ty)).node;
        // A record that is away needs no placeholder to stay.
        if self.nodes().is_away(container) {
            return self.at_node(container);
        }
        if self.nodes().has_moves() && self.delete_guest(&self.current_name(key)) {
            return self.create_key(key, ty);
        }
        if !self.nodes().namesakes(container).has_several() {
            self.at_node(container).keep();
            return self.at_node(container);
        }
        self.drop_other_types(key, container);
        // The key may show another generation now.
        match ty.placeholder() {
            Some(placeholder) if ty != ContainerType::Text => {
                self.child(Key::new(key, placeholder)).set_marker()
            }
            _ => self.child(Key::new(key, ty)).keep_text(),
        }
        self.child(Key::new(key, ty))
    }

    /// Keeps the text, list or map at this place while it is empty.
    pub(super) fn keep(&mut self) {
        match self.key().ty.placeholder() {
            Some(ContainerType::Register) | None => self.keep_text(),
            Some(placeholder) => self.beside(placeholder).set_marker(),
        }
    }

    /// Drops the values of other types under a key of this map, which is to hold the container at a node.
    fn drop_other_types(&mut self, key: &str, container: NodeIdx) {
        let Key { name, ty } = self.nodes().key(container).clone();
        let is_kept = self.state().placeholder_of(&self.nodes().path(container)).is_some();
        let own_placeholder = ty.placeholder().filter(|_| is_kept);
        let mut others = Vec::new();
        for other in self.view().named(&name) {
            if other.ty() != ty && Some(other.ty()) != own_placeholder && other.is_visible() {
                others.push(other.ty());
            }
        }
        let is_visible = || self.nodes().view(container).is_visible();
        if others.first().is_some_and(|first| *first < ty || !is_visible()) {
            return self.delete_key(key);
        }
        // These are hidden now, and would be shown once the container is empty.
        for other in others {
            self.child(Key::new(name.clone(), other)).clear();
        }
    }

    /// Keeps the text at this place while it is empty.
    fn keep_text(&mut self) {
        if self.may_share_name_with(ContainerType::Register) && self.state().is_kept_text(&self.path()) {
            return;
        }
        let is_written = self.nodes().text(self.node).is_written();
        // A deleted character tells an empty text from an empty string that `put` wrote.
        if !is_written {
            let (first, text) = self.doc.editing().0.write_text(self.node, 2);
            text.mark_as_created(first, PLACEHOLDER);
        }
        // Keeping an existing text is no new value, and must not win over a concurrent replacement.
        let stamp = if is_written { Hlc::ZERO } else { self.stamp };
        Place { stamp, ..self.beside(ContainerType::Register) }.put("".into());
    }

    /// Writes the placeholder of an empty list or map at this place, unless it is there.
    pub(crate) fn set_marker(&mut self) {
        if self.container().is_none() {
            self.undoable(|place| {
                // Records may be elsewhere by the time of the undo, and their list or map has to stay without them.
                let nodes = place.nodes();
                let has_content =
                    || nodes.all_namesakes(place.node).any(|node| nodes.view(node).is_visible());
                let stays = nodes.has_moves() && has_content();
                (!stays).then(|| Inverse::Clear { path: place.path() })
            });
            self.mutate(Container::mark);
        }
    }

    /// Clears the container at this place for an undo.
    pub(crate) fn clear_for_undo(&mut self, ids: &IdMap) {
        let is_placeholder = self.is(ContainerType::EmptyList) || self.is(ContainerType::EmptyMap);
        if is_placeholder && self.container().is_none() {
            self.undoable(|place| Some(Existence::Unkept.at(place.path())));
        }
        self.clear();
        // The undo of a move cannot always bring a record to its home, and anywhere else it needs no placeholder to stay.
        let nodes = self.nodes();
        let Some(parent) = nodes.parent(self.node).filter(|_| is_placeholder) else { return };
        let record = nodes.record_stored_at(parent, &self.key().name, self.key().ty);
        let is_left_empty = |record: &NodeIdx| {
            let last_move = nodes.entry_of(*record).and_then(|(placements, _)| placements.latest());
            last_move.is_some_and(|(event, ..)| ids.is_by_undo(event))
                && !nodes.is_trashed(*record)
                && !nodes.view(*record).has_visible_content()
        };
        if let Some(record) = record.filter(is_left_empty) {
            self.at_node(record).delete_record();
        }
    }

    /// Keeps a list or map under a key of this map that is about to lose entries. An undo leaves its placeholder,
    /// because others who have seen that write none of their own when they delete the rest.
    #[cfg(feature = "serde")]
    pub(crate) fn keep_for_good(&mut self, key: &str, ty: ContainerType) {
        let mut container = self.child(Key::new(key, ty));
        let Some(placeholder) = ty.placeholder().filter(|_| !container.view().is_away()) else { return };
        let mut placeholder = container.beside(placeholder);
        if placeholder.container().is_none() {
            placeholder.mutate(Container::mark);
        }
    }

    /// Makes an undo remove the list or map that is about to be created under a key of this map, even if it is
    /// [kept](Self::keep_for_good) by then.
    #[cfg(feature = "serde")]
    pub(crate) fn unkeep_on_undo(&mut self, key: &str, ty: ContainerType) {
        self.undoable(|map| {
            let path = map.state().child_path(&map.path(), Key::new(key, ty.placeholder()?));
            Some(Inverse::Clear { path })
        });
    }
}
