//! Translates the keys of maps into the names of their current [generations](Generation).

use crate::doc::Doc;
use crate::doc::path::{ContainerType, Key, Name, Path};
use crate::doc::state::generation::{Generation, is_deleted};

impl Doc {
    /// The name that a key of the map at `map` has now.
    pub(in crate::doc) fn current_name(&self, map: &Path, key: &str) -> Name {
        Name::in_generation(key, Generation::current(self.children(map), key))
    }

    /// The path of a child. A string stands for the current generation of that key.
    pub(in crate::doc) fn child_path(&self, parent: &Path, key: Key) -> Path {
        parent.child(self.current_key(parent, key))
    }

    /// A key of a child of `parent`, with a string replaced by the name of its current generation.
    pub(in crate::doc) fn current_key(&self, parent: &Path, mut key: Key) -> Key {
        if let Name::Str(name) = &key.name {
            let generation = Generation::current(self.children(parent), name);
            if generation != Generation::FIRST {
                key.name = Name::in_generation(name, generation);
            }
        }
        key
    }

    /// The path that an earlier one has now. It differs if a key on the way was deleted and restored.
    pub(in crate::doc) fn current_path(&self, path: &Path) -> Path {
        let (mut now, mut children) = (Path::default(), Some(&self.root));
        for mut key in path.keys().iter().cloned() {
            if let Some(name) = key.name.as_str().filter(|_| key.ty != ContainerType::Generation) {
                let (current, then) = (Generation::current(children, name), key.name.generation());
                if current != then && current.continues(then) {
                    key.name = Name::in_generation(name, current);
                }
            }
            children = children.and_then(|children| children.get(&key)?.children());
            now.push(key);
        }
        now
    }

    /// The first name on a path that belongs to a deleted generation of its key, with the path of its map.
    pub(in crate::doc) fn deleted_on(&self, path: &Path) -> Option<(Path, Name)> {
        let mut children = Some(&self.root);
        for (depth, key) in path.keys().iter().enumerate() {
            if is_deleted(children, key) {
                return Some((Path::from(&path.keys()[..depth]), key.name.clone()));
            }
            children = children.filter(|_| key.ty.nests()).and_then(|children| children.get(key)?.children());
        }
        None
    }
}
