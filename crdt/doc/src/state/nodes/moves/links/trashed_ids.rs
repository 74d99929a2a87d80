//! [`TrashedIds`]: finds the deleted records that hold an id, so that adding a record need not read the trash.

use crdt_core::VersionVector;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::dormant::Dormant;
use crate::graph::derived::hash;
use crate::state::State;
use crate::state::nodes::{NodeIdx, Nodes, View};
use crate::state::path::{ContainerType, Key, Path};
use crate::value::Value;

/// It has an index for each id field that has been asked for.
#[derive(Clone, Debug, Default)]
pub(super) struct TrashedIds(SortedMap<String, Index>);

/// Nothing is ever removed from it, so the caller has to check what it finds.
#[derive(Clone, Debug)]
struct Index {
    /// The hash of each id, with the home of the deleted record that it is in.
    homes: SortedSet<(u64, Path)>,
    /// The hashes of the ids that were not inside another record with an id when they were deleted.
    outermost: SortedSet<u64>,
    /// The edits up to this version are in it.
    version: VersionVector,
    /// The records that have been resolved again since then.
    resolved: SortedSet<NodeIdx>,
}

impl TrashedIds {
    pub(super) fn note_resolved(&mut self, record: NodeIdx) {
        for index in self.0.values_mut() {
            index.resolved.insert(record);
        }
    }
}

pub(crate) fn hash_of_id(id: &Value) -> u64 {
    hash(id.to_string().as_bytes())
}

/// Adds the hashes of the values that some fields have in a container, at any depth.
pub(crate) fn add_ids(view: &View<'_>, fields: &[&str], ids: &mut Vec<u64>) {
    for (key, child) in view.children() {
        if matches!(key.ty, ContainerType::Map | ContainerType::List) {
            add_ids(&child, fields, ids);
        }
    }
    if view.ty() == ContainerType::Map {
        ids.extend(fields.iter().filter_map(|field| view.entry_value(field)).map(|id| hash_of_id(&id)));
    }
}

/// Like [`add_ids`], without looking inside the records that have an id.
fn add_outermost_ids(view: &View<'_>, field: &str, ids: &mut SortedSet<u64>) {
    if let Some(id) = (view.ty() == ContainerType::Map).then(|| view.entry_value(field)).flatten() {
        ids.insert(hash_of_id(&id));
        return;
    }
    for (key, child) in view.children() {
        if matches!(key.ty, ContainerType::Map | ContainerType::List) {
            add_outermost_ids(&child, field, ids);
        }
    }
}

impl Index {
    /// The index of the dormant records, in which all others are still to be looked at.
    fn new(state: &State, field: &str) -> Index {
        let nodes = state.nodes();
        let resolved = nodes.records().into_iter().collect();
        let mut index = Index {
            homes: SortedSet::new(),
            outermost: SortedSet::new(),
            version: state.version().clone(),
            resolved,
        };
        for (list, element) in nodes.dormant(Dormant::Trashed) {
            let key = Key::item(element, ContainerType::Map);
            index.add(&nodes.view(list).stored_child(&key), &nodes.path(list).child(key), field);
        }
        index
    }

    fn add(&mut self, record: &View<'_>, home: &Path, field: &str) {
        let mut ids = Vec::new();
        add_ids(record, &[field], &mut ids);
        self.homes.extend(ids.into_iter().map(|id| (id, home.clone())));
        add_outermost_ids(record, field, &mut self.outermost);
    }

    /// Reads the deleted records again that something has moved into, or been written to.
    fn update(&mut self, state: &State, field: &str) {
        let nodes = state.nodes();
        let written = nodes.written_by(&Vec::from_iter(state.version().since(&self.version)));
        let changed =
            std::mem::take(&mut self.resolved).into_iter().chain(written.values).chain(written.texts);
        let mut deleted = SortedSet::new();
        // Some of those nodes may have been freed.
        for node in changed.filter(|node| nodes.table.node_if_any(*node).is_some()) {
            deleted.extend(nodes.shown_upwards(node).filter(|above| nodes.has_deletion(*above)));
        }
        for record in deleted {
            self.add(&nodes.view(record), &nodes.path(record), field);
        }
        self.version.clone_from(state.version());
    }
}

impl Nodes {
    /// Whether any record has a move to the trash.
    pub(crate) fn has_deletions(&self) -> bool {
        self.has_moves() && self.number_at(&Path::trash()).is_some()
    }
}

impl State {
    /// The deleted records that may be or hold one with some id in a field. This rouses them.
    ///
    /// Each id comes with whether its record is a part of another new one. Such a record is never taken out of a deleted
    /// one, so the items of a checklist that every card has do not rouse every card.
    pub(crate) fn deleted_with_ids(&mut self, field: &str, ids: &[(u64, bool)]) -> Vec<NodeIdx> {
        let known = self.nodes.links_mut().trashed_ids.0.remove(field);
        let mut index = known.unwrap_or_else(|| Index::new(self, field));
        index.update(self, field);

        let mut homes = SortedSet::new();
        let wanted = ids.iter().filter(|(id, is_part)| !is_part || index.outermost.contains(id));
        for id in SortedSet::from_iter(wanted.map(|(id, _)| id)) {
            let later = index.homes.range((*id, Path::default())..);
            homes.extend(later.take_while(|(other, _)| other == id).map(|(_, home)| home.clone()));
        }
        self.nodes.links_mut().trashed_ids.0.insert(field.to_owned(), index);
        for home in &homes {
            self.nodes.rouse_on(home);
        }
        homes.iter().filter_map(|home| self.nodes.number_at(home)).collect()
    }
}
