//! Records the deletions and replacements of keys, and reports each by one patch with the key's whole new value.

use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::set_values::SetValues;
use super::{Recorder, Subject};
use crate::changes::change::Patch;
use crate::state::State;
use crate::state::generation::Generation;
use crate::state::nodes::{NodeRef, Nodes};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::Value;
use crate::value::pointer::{point, point_at};

impl Recorder {
    /// Records the current generation of a key of a map before its container changes, if that can change it.
    pub(crate) fn generation(&mut self, map: Subject<'_>, key: &Key) {
        use ContainerType::{List, Map, Register};
        let Some(name) = key.name.as_str().filter(|_| self.watched) else { return };
        let children = map.old.node();
        // A plain value can override a replacement, and a map or list next to it prevents that.
        let may_override = || {
            matches!(key.ty, Register | Map | List)
                && Generation::greatest(children, name).replacement().is_some()
        };
        if key.ty == ContainerType::Generation || may_override() {
            let entry = self.generations.entry((map.node, Name::from(name)));
            entry.or_insert_with(|| Generation::current(children, name));
        }
    }

    /// The names that were current before this change and are no longer, each with the path of its map.
    pub(crate) fn ended_generations(&self, state: &State) -> impl Iterator<Item = (Path, Name)> {
        self.generations.iter().filter_map(|((map, key), before)| {
            let key = key.as_str()?;
            let has_ended = Generation::current(Some(state.nodes().get(*map)), key) != *before;
            has_ended.then(|| (state.nodes().path(*map), Name::in_generation(key, *before)))
        })
    }

    /// Whether a key of a map was in its current generation when the change began.
    pub(super) fn was_current(&self, nodes: &Nodes, map: NodeRef<'_>, key: &Key) -> bool {
        let Some(name) = key.name.as_str() else { return true };
        let number = nodes.number_of(map).filter(|_| !self.generations.is_empty());
        let recorded = number.and_then(|map| self.generations.get(&(map, Name::from(name))));
        key.name.generation() == recorded.copied().unwrap_or_else(|| Generation::current(Some(map), name))
    }

    /// Replaces the patches under each deleted key by one at the end. They describe the new value, and so do not
    /// apply to the old one.
    pub(super) fn report_deleted_keys(&self, state: &State, patches: &mut Vec<Patch>, sets: &mut SetValues) {
        let (mut whole, mut visible) = (SortedMap::new(), SortedMap::new());
        // Finding out that a map is empty takes a pass over its deleted keys, so it is done once.
        let mut is_visible =
            |map: &Path| *visible.entry(map.clone()).or_insert_with(|| state.is_visible(map));
        let ended = self.ended_generations(state).chain(self.relinked_names(state));
        whole.extend(ended.filter_map(|(map, name)| shown_place(state, (map, name), &mut is_visible)));
        if whole.is_empty() {
            return;
        }
        sets.forget_positions();
        let pointers: SortedSet<String> = whole.keys().cloned().collect();
        let is_below = |path: &str| path.match_indices('/').any(|(end, _)| pointers.contains(&path[..end]));
        patches.retain(|patch| !pointers.contains(patch.path()) && !is_below(patch.path()));
        let outermost = whole.into_iter().filter(|(path, _)| !is_below(path));
        patches.extend(
            outermost.map(|(path, (parent, name))| Patch::Value {
                path,
                value: value_under(state, &parent, &name),
            }),
        );
    }
}

/// The JSON pointer of a deleted key with its parent and name, unless it is out of view. If the deletion has left the
/// maps around the key without content, this is the outermost of them, because another value may show there now.
fn shown_place(
    state: &State,
    (mut map, mut name): (Path, Name),
    is_visible: &mut dyn FnMut(&Path) -> bool,
) -> Option<(String, (Path, Name))> {
    let mut pointer = state.pointer(&map)?;
    if let Name::Item(element) = name {
        point_at(&mut pointer, state.index(&map, element)?);
        return state.is_in_view(&map).then_some((pointer, (map, name)));
    }
    while !is_visible(&map) {
        let (above, key) = map.parent().map(|(above, key)| (Path::from(above), key.clone()))?;
        if key.item_name().is_some() {
            return Some((state.pointer(&map).filter(|_| state.is_in_view(&map))?, (above, key.name)));
        }
        (map, name) = (above, key.name);
    }
    let mut pointer = state.pointer(&map).filter(|_| state.is_in_view(&map))?;
    point(&mut pointer, name.as_str()?);
    Some((pointer, (map, name)))
}

fn value_under(state: &State, parent: &Path, name: &Name) -> Option<Value> {
    match name {
        Name::Item(node) if parent.is_tree() => Some(state.node_data(parent, *node)),
        Name::Item(element) => Some(state.element_value(parent, *element)),
        _ => state.entry_value(parent, name.as_str()?),
    }
}
