//! Brings a record back from the trash when an app writes its id again, as in cut and paste.

use crdt_core::Span;
use crdt_core::internal::sorted::SortedMap;

use crate::api::edit::{Destination, ListMut, Place};
use crate::matching::ids::{id_of, is_stored_by_id};
use crate::matching::relocated::is_alike;
use crate::state::State;
use crate::state::nodes::View;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::Value;
use crate::value::convert::node::{Absent, Node};

/// The records in the trash, also inside other ones. Each id field is indexed when it is first asked for.
#[derive(Default)]
pub(super) struct TrashIndex(SortedMap<String, Homes>);

/// The homes of records by their ids, as JSON.
type Homes = SortedMap<String, Vec<Path>>;

impl TrashIndex {
    /// Takes the home of the latest deleted record that has this id and the type of `new`.
    pub(super) fn take(&mut self, state: &State, (field, id): (&str, &Value), new: &Node) -> Option<Path> {
        let nodes = state.nodes();
        let by_id = self.0.entry(field.to_owned()).or_insert_with(|| {
            let mut homes = Homes::new();
            for record in nodes.trashed_records() {
                add_records(state, &nodes.view(record), nodes.path(record), None, field, &mut homes);
            }
            homes
        });
        let homes = by_id.get_mut(&id.to_string())?;
        let fits = |home: &&Path| {
            state.is_in_trash(home) && state.value_of(home).is_some_and(|old| is_alike(&old, new))
        };
        let found = homes
            .iter()
            .filter(fits)
            .max_by_key(|home| deletion(state, home).map(|(event, at)| (at, event)))?
            .clone();
        homes.retain(|home| *home != found);
        Some(found)
    }
}

/// `key` is that of the container in its map. A field such as `assignee` holds a copy of a record, which is left out.
fn add_records(
    state: &State,
    view: &View<'_>,
    home: Path,
    key: Option<&str>,
    field: &str,
    homes: &mut Homes,
) {
    for (child_key, child) in view.children() {
        if matches!(child_key.ty, ContainerType::Map | ContainerType::List) {
            let child_home = state.stored_path(&home, Key::clone(&child_key));
            add_records(state, &child, child_home, child_key.name.as_str(), field, homes);
        }
    }
    if view.ty() == ContainerType::Map
        && let Some(id) = view.entry_value(field)
        && key.is_none_or(|key| is_stored_by_id(key, &id))
    {
        homes.entry(id.to_string()).or_default().push(home);
    }
}

/// The move that has brought a container to the trash, alone or inside another one.
pub(super) fn deletion(state: &State, home: &Path) -> Option<(crdt_core::Dot, crdt_core::Hlc)> {
    let nodes = state.nodes();
    let (record, _) = nodes.record_on(home)?;
    nodes.deletion_of(nodes.trashed_around(record)?)
}

/// Changes the value that is written over a record in the trash, so that it reverts nothing of which the app does not know.
pub(super) fn keep_unseen(state: &State, home: &Path, new: &mut Node) {
    keep_other_fields(new);
    let late = deletion(state, home).and_then(|(event, _)| state.graph().unseen_by(event));
    keep_late_edits(state, home, new, &late.unwrap_or_default());
}

fn keep_other_fields(node: &mut Node) {
    let is_record = id_of(node).is_some();
    match node {
        Node::Scalar(..) => {}
        Node::List(items, _) => {
            for item in items {
                keep_other_fields(item);
            }
        }
        Node::Map(entries, absent, _) => {
            if is_record && matches!(absent, Absent::Delete) {
                *absent = Absent::Keep { skipped: Vec::new() };
            }
            for entry in entries.values_mut() {
                keep_other_fields(entry);
            }
        }
    }
}

/// The app's value dates from the cut. Fields that `late` events have edited since then keep their stored values.
fn keep_late_edits(state: &State, map: &Path, new: &mut Node, late: &[Span]) {
    let Node::Map(entries, ..) = new else { return };
    for (key, stored) in state.view_at(map).entries() {
        let Some(field) = state.shown_path(map, &Name::from(key.as_str())) else { continue };
        let mut is_edited = state.texts_within(&field).any(|(_, text)| text.touches(late));
        state.for_each_dot_within(&field, &mut |event| {
            is_edited |= late.iter().any(|span| span.includes(&event.into()))
        });
        if !is_edited {
            continue;
        }
        match entries.get_mut(&key) {
            Some(inner) if stored.as_map().is_some() && !inner.is_indivisible() => {
                keep_late_edits(state, &field, inner, late)
            }
            _ => _ = entries.insert(key, Node::of_value(&stored)),
        }
    }
}

/// Moves `original` to the place of `copy`, and deletes that. Returns `None` if it cannot go there.
pub(super) fn replace_copy(place: &mut Place<'_>, copy: &Path, original: &Path) -> Option<()> {
    let copy = place.at(copy).number();
    let record = place.at(original).number();
    let slot = place.state().nodes().shown_in(copy)?;
    let mut parent = place.at_node(slot.parent);
    parent.check_move(record).ok()?;
    let destination = match &slot.name {
        Name::Item(element) => Destination::Index(parent.view().index_of(*element)?),
        key => Destination::Key(key.as_str()?),
    };
    parent.at_node(record).keep_parent();
    parent.at_node(record).lift();
    if let Destination::Index(index) = destination {
        ListMut(parent.here()).delete(index);
    }
    parent.put_record(record, destination);
    Some(())
}
