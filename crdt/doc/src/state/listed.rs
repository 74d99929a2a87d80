//! Finds the maps that the lists of a document show, at any depth.

use crdt_core::Dot;

use super::State;
use super::path::{ContainerType, Key, Name, Path};
use crate::value::Scalar;
use crate::value::pointer::point;

impl State {
    /// The pointer of a container without its indexes, such as `/columns/cards`.
    pub(crate) fn keys_to(&self, path: &Path) -> String {
        let mut keys = String::new();
        let route = self.route(path).unwrap_or_default();
        for key in route.keys().iter().filter_map(|key| key.name.as_str()) {
            point(&mut keys, key);
        }
        keys
    }

    /// The paths of the list elements below a container that are maps, in the order of the document.
    pub(crate) fn listed_maps(&self, parent: &Path) -> Vec<Path> {
        let mut found = Vec::new();
        for name in self.names_in(parent) {
            let Some(key) = self.shown(parent, &name) else { continue };
            let is_map = key.ty == ContainerType::Map;
            let path = self.stored_path(parent, key);
            if is_map && parent.is_list() {
                found.push(path.clone());
            }
            if is_map || path.is_list() {
                found.append(&mut self.listed_maps(&path));
            }
        }
        found
    }

    /// The plain value of a field, and the event that wrote it.
    pub(crate) fn plain_field(&self, map: &Path, field: &str) -> Option<(Dot, &Scalar)> {
        let register = self.child_path(map, Key::new(field, ContainerType::Register));
        let (event, _, value) = self.shown_register(&register)?.latest()?;
        Some((event, value))
    }

    fn names_in(&self, parent: &Path) -> Vec<Name> {
        if parent.is_list() {
            return self.elements(parent).into_iter().map(Name::Item).collect();
        }
        let keys = self.keys_below(parent).into_iter().filter(|key| key.ty.nests());
        let mut names: Vec<Name> = keys.map(|key| key.name.without_generation()).collect();
        names.dedup();
        names
    }
}
