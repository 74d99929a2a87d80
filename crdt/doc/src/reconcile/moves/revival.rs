//! Brings a record back from the trash when an app writes its id again, as in cut and paste.

use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, Hlc, Span};

use crate::api::edit::{Destination, ListMut, Place};
use crate::matching::ids::{IdScope, id_of, is_stored_by_id, other_id};
use crate::matching::relocated::is_alike;
use crate::reconcile::shape::Shape;
use crate::state::State;
use crate::state::nodes::{NodeIdx, View, add_ids};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::convert::node::{Absent, Node};
use crate::value::{Scalar, Value};

/// Some deleted records, and those inside them.
pub(super) struct TrashIndex {
    records: Vec<NodeIdx>,
    /// Each id field is indexed when it is first asked for.
    by_field: SortedMap<String, Homes>,
}

/// Records by their ids, as JSON.
type Homes = SortedMap<String, Vec<Deleted>>;

struct Deleted {
    home: Path,
    /// Whether it is inside another record with an id, which has taken it to the trash.
    is_part: bool,
}

impl TrashIndex {
    /// Takes those of some records that have been deleted. If a drag has beaten a cut, the paste still has to find the record.
    pub(super) fn new(state: &State, mut records: Vec<NodeIdx>) -> Self {
        let nodes = state.nodes();
        records.retain(|record| nodes.has_deletion(*record) && !nodes.is_lifted(*record));
        TrashIndex { records, by_field: SortedMap::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The hashes of all ids in some fields.
    pub(super) fn ids(&self, state: &State, fields: &[&str]) -> SortedSet<u64> {
        let mut ids = Vec::new();
        for record in &self.records {
            add_ids(&state.nodes().view(*record), fields, &mut ids);
        }
        ids.into_iter().collect()
    }

    /// Takes the home of the deleted record that has this id and the type of `new`, if it is certain which one that is.
    /// A record of another release may have few of its fields, so `read` gives what the app reads from one.
    pub(super) fn take(
        &mut self,
        state: &State,
        (field, id): (&str, &Value),
        new: &Node,
        may_be_part: bool,
        read: &dyn Fn(&Value) -> Option<Value>,
    ) -> Option<Path> {
        let nodes = state.nodes();
        let by_id = self.by_field.entry(field.to_owned()).or_insert_with(|| {
            let mut homes = Homes::new();
            for record in &self.records {
                let top = Deleted { home: nodes.path(*record), is_part: false };
                add_records(state, &nodes.view(*record), top, None, field, &mut homes);
            }
            homes
        });
        let homes = by_id.get_mut(&id.to_string())?;
        let is_deleted = |home: &Path| state.is_kept(home) && !deletions(state, home).is_empty();
        let reads_as_new = |old: &Value| {
            // A value may leave out some of what was read, such as the containers that a later step writes.
            let mut given = new.clone();
            keep_other_fields(&mut given);
            read(old).is_some_and(|read| is_copy_of(&given, &read))
        };
        let fits =
            |home: &Path| state.value_of(home).is_some_and(|old| is_alike(&old, new) || reads_as_new(&old));
        let candidates =
            Vec::from_iter(homes.iter().filter(|record| is_deleted(&record.home) && fits(&record.home)));
        let time = |record: &Deleted| deletions(state, &record.home).first().map(|(event, at)| (*at, *event));
        let latest = *candidates.iter().max_by_key(|record| time(record))?;
        let found = latest.home.clone();
        // Among several, only a cut and paste is certain: this replica writes just what it has deleted last.
        let is_pasted = || {
            let is_own = time(latest).is_some_and(|(_, event)| event.replica == state.author());
            is_own && !latest.is_part && state.value_of(&found).is_some_and(|stored| is_copy_of(new, &stored))
        };
        let is_certain = candidates.iter().all(|other| other.home == found) || is_pasted();
        if !is_certain || latest.is_part && !may_be_part {
            return None;
        }
        homes.retain(|record| record.home != found);
        Some(found)
    }
}

/// Whether a record was deleted from the list or map that shows `stub`.
pub(super) fn was_beside(state: &State, deleted: &Path, stub: &Path) -> bool {
    let nodes = state.nodes();
    let old_parent = nodes.number_at(deleted).map(|record| nodes.origin_of(record).0.parent);
    let new_parent = nodes.number_at(stub).and_then(|stub| nodes.shown_in(stub)).map(|slot| slot.parent);
    old_parent.is_some() && old_parent == new_parent
}

/// Whether a record was deleted without another one around it, and `new` repeats what an app would have read from it before that.
pub(super) fn is_cut(state: &State, home: &Path, new: &Node, shape: &Shape) -> bool {
    let Some(stored) = state.value_of(home).filter(|_| !is_deleted_with_owner(state, home)) else {
        return false;
    };
    let mut copy = new.clone();
    keep_unseen(state, home, &mut copy, &unseen_by_cut(state, home));
    // A field that the paste adds contradicts nothing.
    if let (Node::Map(entries, ..), Value::Map(stored)) = (&mut copy, &stored) {
        entries.retain(|key, _| stored.contains_key(key));
    }
    is_copy_of(&copy, &stored) && !would_gain_fields(&copy, &stored, shape)
}

/// Whether a record with an id, such as a room, has taken this one to the trash. A deleted list is no such owner.
fn is_deleted_with_owner(state: &State, home: &Path) -> bool {
    let nodes = state.nodes();
    let Some(record) = nodes.number_at(home) else { return true };
    for node in nodes.shown_upwards(record) {
        let view = nodes.view(node);
        let has_id = || IdScope::Document.fields().any(|field| view.entry_value(field).is_some());
        if node != record && view.ty() == ContainerType::Map && has_id() {
            return true;
        }
        if nodes.deletion_of(node).is_some() {
            return false;
        }
    }
    true
}

/// Whether the original has fields that the app would have copied, so that the two are different records.
pub(super) fn would_gain_fields(copy: &Node, original: &Value, shape: &Shape) -> bool {
    match (copy, original) {
        (Node::Map(entries, ..), Value::Map(stored)) => {
            stored.iter().any(|(key, stored)| match entries.get(key) {
                Some(entry) => would_gain_fields(entry, stored, shape),
                // An object with nothing but its id is no copy of anything.
                None => (shape.knows(key) || entries.len() == 1) && !is_empty(&Node::of_value(stored)),
            })
        }
        (Node::List(elements, _), Value::List(stored)) => {
            elements.iter().zip(stored).any(|(element, stored)| would_gain_fields(element, stored, shape))
        }
        _ => false,
    }
}

/// Whether an app can have read `copy` from `stored`. It adds empty values for the fields that the document lacks.
pub(super) fn is_copy_of(copy: &Node, stored: &Value) -> bool {
    match (copy, stored) {
        (Node::Map(entries, absent, _), Value::Map(stored)) => {
            let is_read = |(key, entry): (&String, &Node)| match stored.get(key) {
                Some(stored) => is_copy_of(entry, stored),
                None => is_empty(entry),
            };
            entries.iter().all(is_read)
                && stored.keys().all(|key| entries.contains_key(key) || !absent.deletes(key))
        }
        (Node::List(elements, _), Value::List(stored)) => {
            elements.len() == stored.len()
                && elements.iter().zip(stored).all(|(element, stored)| is_copy_of(element, stored))
        }
        _ => copy.matches(stored),
    }
}

fn is_empty(node: &Node) -> bool {
    match node {
        Node::Scalar(scalar, _) => scalar.is_blank(),
        Node::List(elements, _) => elements.is_empty(),
        Node::Map(entries, ..) => entries.values().all(is_empty),
    }
}

/// `key` is that of the container in its map. A field such as `assignee` holds a copy of a record, which is left out.
fn add_records(
    state: &State,
    view: &View<'_>,
    record: Deleted,
    key: Option<&str>,
    field: &str,
    homes: &mut Homes,
) {
    let id = (view.ty() == ContainerType::Map).then(|| view.entry_value(field)).flatten();
    for (child_key, child) in view.children() {
        if matches!(child_key.ty, ContainerType::Map | ContainerType::List) {
            let home = state.stored_path(&record.home, Key::clone(&child_key));
            let inner = Deleted { home, is_part: record.is_part || id.is_some() };
            add_records(state, &child, inner, child_key.name.as_str(), field, homes);
        }
    }
    if let Some(id) = id
        && key.is_none_or(|key| is_stored_by_id(key, &id))
    {
        homes.entry(id.to_string()).or_default().push(record);
    }
}

/// The moves to the trash of a record, or of the one that has taken it there.
fn deletions(state: &State, home: &Path) -> Vec<(Dot, Hlc)> {
    let nodes = state.nodes();
    let around = nodes.record_on(home).and_then(|(record, _)| nodes.trashed_around(record));
    around
        .or_else(|| nodes.number_at(home))
        .into_iter()
        .flat_map(|record| nodes.deletions_of(record))
        .collect()
}

/// The events that the value on the clipboard lacks, if a record was read when it was cut.
pub(super) fn unseen_by_cut(state: &State, home: &Path) -> DotRanges {
    let graph = state.graph();
    let is_in_trash = state.is_in_trash(home);
    let mut late = DotRanges::new();
    for (deletion, _) in deletions(state, home) {
        for span in graph.unseen_by(deletion).into_iter().flatten() {
            // Whoever has seen the record in the trash has not edited it, but at most taken a part out by its id.
            let span = if is_in_trash { graph.unaware(span, deletion) } else { span };
            if span.to > span.after {
                late.insert_span(span);
            }
        }
    }
    late
}

/// Changes the value that is written over a record in the trash, so that it reverts none of the `late` events, of which
/// the app does not know.
pub(super) fn keep_unseen(state: &State, home: &Path, new: &mut Node, late: &DotRanges) {
    keep_other_fields(new);
    keep_trees(state, home, new);
    keep_late_edits(state, home, new, late);
}

/// The copy of a tree has equal rows with new ids. Writing those would replace each node, and strand concurrent edits in it.
fn keep_trees(state: &State, map: &Path, new: &mut Node) {
    let Node::Map(entries, ..) = new else { return };
    for (key, stored) in state.view_at(map).entries() {
        let Some(field) = state.shown_path(map, &Name::from(key.as_str())) else { continue };
        let Some(inner) = entries.get_mut(&key) else { continue };
        if field.is_tree() && without_node_ids(inner.to_value()) == without_node_ids(stored.clone()) {
            *inner = Node::of_value(&stored);
        } else if stored.as_map().is_some() {
            keep_trees(state, &field, inner);
        }
    }
}

fn without_node_ids(mut tree: Value) -> Value {
    if let Value::List(rows) = &mut tree {
        for row in rows {
            if let Value::Map(fields) = row {
                fields.remove("id");
            }
        }
    }
    tree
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
fn keep_late_edits(state: &State, map: &Path, new: &mut Node, late: &DotRanges) {
    let Node::Map(entries, ..) = new else { return };
    for (key, stored) in state.view_at(map).entries() {
        let Some(field) = state.shown_path(map, &Name::from(key.as_str())) else { continue };
        let departed = departed_records(state, &field, late);
        if !is_edited(state, &field, late) && departed.is_empty() {
            continue;
        }
        match entries.get_mut(&key) {
            Some(inner)
                if stored.as_map().is_some()
                    && !inner.is_indivisible()
                    && other_id(&stored, inner).is_none() =>
            {
                keep_late_edits(state, &field, inner, late)
            }
            given => {
                let mut kept = Node::of_value(&stored);
                if let Some(given) = given {
                    add_new_records(&mut kept, given, &departed);
                }
                entries.insert(key, kept);
            }
        }
    }
}

/// Adds the records that the app has put into its value since the cut. Those that have left the stored one stay away.
fn add_new_records(kept: &mut Node, given: &Node, departed: &[Node]) {
    match (kept, given) {
        (Node::Map(entries, ..), Node::Map(given, ..)) => {
            for (key, given) in given {
                if let Some(entry) = entries.get_mut(key) {
                    add_new_records(entry, given, departed);
                }
            }
        }
        (Node::List(items, _), Node::List(given, _)) => {
            for (index, record) in given.iter().enumerate() {
                let Some(id) = id_of(record) else { continue };
                if let Some(item) = items.iter_mut().find(|item| id_of(item) == Some(id)) {
                    add_new_records(item, record, departed);
                } else if departed.iter().all(|other| id_of(other) != Some(id)) {
                    items.insert(index.min(items.len()), record.clone());
                }
            }
        }
        _ => {}
    }
}

/// Whether some events have written to a container, or to a record that was moved into it.
pub(super) fn is_edited(state: &State, path: &Path, events: &DotRanges) -> bool {
    let spans: Vec<Span> = events.iter_ranges().collect();
    let mut is_written = state.texts_within(path).any(|(_, text)| text.touches(&spans));
    state.for_each_dot_within(path, &mut |event| is_written |= events.contains(event));
    let nodes = state.nodes();
    let guests = nodes.number_at(path).map(|node| nodes.records_below(node).guests).unwrap_or_default();
    is_written || guests.into_iter().any(|guest| is_edited(state, &nodes.path(guest), events))
}

/// The records that some events have moved out of a container, which leaves no trace there.
fn departed_records(state: &State, path: &Path, events: &DotRanges) -> Vec<Node> {
    let nodes = state.nodes();
    let container = nodes.number_at(path);
    let mut departed = Vec::new();
    for record in nodes.moved_by(events) {
        let mut former = nodes.reserved_slots(record).into_iter().chain([nodes.home_of(record)]);
        if former.any(|slot| nodes.shown_upwards(slot.parent).any(|above| Some(above) == container)) {
            departed.push(Node::of_value(&nodes.view(record).value().unwrap_or(Scalar::Null.into())));
        }
    }
    departed
}

/// Moves `original` to the place of `copy`, and deletes that. Returns `None` if it cannot go there.
pub(super) fn replace_copy(place: &mut Place<'_>, copy: &Path, original: &Path) -> Option<()> {
    let copy = place.at(copy).number();
    let record = place.at(original).number();
    let slot = place.state().nodes().shown_in(copy)?;
    let mut parent = place.at_node(slot.parent);
    parent.check_move(record).ok()?;
    // A concurrent move may take the record away again, and its new list has to stay without it.
    parent.at_node(copy).keep_parent();
    parent.at_node(record).keep_parent();
    parent.at_node(record).lift();
    let destination = match &slot.name {
        Name::Item(element) => Destination::Index(parent.view().index_of(*element).unwrap_or(usize::MAX)),
        key => Destination::Key(key.as_str().unwrap_or_default()),
    };
    if let Destination::Index(index) = destination {
        ListMut(parent.here()).delete(index);
    }
    parent.put_record(record, destination);
    Some(())
}
