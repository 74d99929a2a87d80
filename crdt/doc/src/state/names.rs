//! Translates the keys of maps into the names of their current [generations](Generation).

use crdt_core::internal::sorted::SortedSet;

use super::State;
use super::container::Container;
use super::generation::{Generation, is_deleted};
use super::nodes::NodeIdx;
use super::path::{ContainerType, Key, Name, Path};

impl State {
    /// The name that a key of the map at `map` has now.
    pub(crate) fn current_name(&self, map: &Path, key: &str) -> Name {
        Name::in_generation(key, Generation::current(self.children(map), key))
    }

    /// The names of the generations of a key that may have content. It may leave out the first one if there is no other.
    pub(crate) fn generation_names(&self, map: &Path, key: &str) -> SortedSet<Name> {
        let mut names = SortedSet::new();
        let Some(children) = self.children(map).filter(|map| map.has_generations()) else { return names };
        let first = Name::from(key);
        if !children.types_of(&first).is_empty() {
            names.insert(first);
        }
        children.for_each_renewed(key, &mut |name, container| match container {
            // A generation that holds only a text has no container.
            Container::Generation(register) => {
                names.extend(register.candidates().map(|(_, held)| Name::in_generation(key, *held)));
            }
            _ => _ = names.insert(name.clone()),
        });
        names
    }

    /// Whether a path ends in a key that [is overridden](Generation::is_overridden).
    pub(crate) fn is_overridden(&self, path: &Path) -> bool {
        let Some((map, key)) = path.parent() else { return false };
        key.name.as_str().is_some_and(|key| Generation::is_overridden(self.children(&Path::from(map)), key))
    }

    /// The path of a child. A string stands for the current generation of that key.
    pub(crate) fn child_path(&self, parent: &Path, key: Key) -> Path {
        self.stored_path(parent, self.current_key(parent, key))
    }

    /// A key of a child of `parent`, with a string replaced by the name of its current generation.
    pub(crate) fn current_key(&self, parent: &Path, mut key: Key) -> Key {
        if let Name::Str(name) = &key.name {
            let generation = Generation::current(self.children(parent), name);
            if generation != Generation::FIRST {
                key.name = Name::in_generation(name, generation);
            }
        }
        key
    }

    /// The path that an earlier one has now. It differs if a key on the way was deleted and restored.
    pub(crate) fn current_path(&self, path: &Path) -> Path {
        let (record, inside) = self.split_at_record(path);
        let (mut now, mut children) = (Path::from(record), self.node_at(record));
        let mut is_restored_by_others = false;
        for (depth, mut key) in (record.len()..).zip(inside.iter().cloned()) {
            if let Some(name) = key.name.as_str().filter(|_| key.ty != ContainerType::Generation) {
                let (current, then) = (Generation::current(children, name), key.name.generation());
                if current != then && current.continues(then) {
                    let restored = Name::in_generation(name, current);
                    // If another replica's undo has left the key empty, an edit would create part of a value.
                    let is_own = !self.is_shared(&now.child(Key::generation_of(name)), &[self.author]);
                    if is_own || self.first_visible(&now, &restored).is_some() {
                        key.name = restored;
                        is_restored_by_others |= !is_own;
                    }
                }
            }
            children = children.and_then(|children| children.child(&key));
            let is_around_target = depth + 1 < path.depth();
            let was_left_behind = || self.is_visible(&Path::from(&path.keys()[..=depth]));
            // That replica has restored only what it had seen. Any other object on the way would be created in part.
            if is_restored_by_others
                && is_around_target
                && self.first_visible(&now, &key.name).is_none()
                && was_left_behind()
            {
                return path.clone();
            }
            now.push(key);
        }
        now
    }

    /// The first name on a path that belongs to a deleted generation of its key, with the path of its map.
    pub(crate) fn deleted_on(&self, path: &Path) -> Option<(Path, Name)> {
        let (record, _) = self.split_at_record(path);
        let mut children = self.node_at(record);
        for (depth, key) in path.keys().iter().enumerate().skip(record.len()) {
            if is_deleted(children, key) {
                return Some((Path::from(&path.keys()[..depth]), key.name.clone()));
            }
            children = children.filter(|_| key.ty.nests()).and_then(|children| children.child(key));
        }
        None
    }

    /// Like [`deleted_on`](Self::deleted_on), for the path of a node.
    pub(crate) fn deleted_above(&self, node: NodeIdx) -> Option<(Path, Name)> {
        let is_dead =
            |(node, map): &(NodeIdx, NodeIdx)| is_deleted(Some(self.nodes.get(*map)), self.nodes.key(*node));
        let (outermost, map) = self.nodes.upwards_in_record(node).filter(is_dead).last()?;
        Some((self.nodes.path(map), self.nodes.key(outermost).name.clone()))
    }
}
