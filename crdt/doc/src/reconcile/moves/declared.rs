//! Writes a value with a [declared](Shape::declared) shape.
//!
//! Say that card 7 is in the trash, and `[{id: 7, title: "Tea"}]` is written over `[{id: 8}]`:
//!
//! 1. Card 7 is set aside, and a stub with only its id takes its place in the new value. Templates are set aside too.
//! 2. The rest is written as usual, which moves card 8 to the trash.
//! 3. Card 7 moves from the trash to the place of the stub, and its new value is written to it in the same way.

use std::cell::LazyCell;
use std::mem::replace;

use crdt_core::Dot;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::drag::drags_from_earlier_copies;
use super::namesakes::Namesakes;
use super::records::{NewRecord, Records};
use super::relocation;
use super::revival::{TrashIndex, is_cut, keep_unseen, replace_copy, unseen_by_cut, was_beside};
use super::unread::{Reader, keep_unread};
use crate::api::edit::MapMut;
use crate::matching::ids::other_id;
use crate::matching::relocated::{Found, Gone};
use crate::reconcile::pointer::{APPEND, Route, Slot, Target, follow};
use crate::reconcile::shape::Shape;
use crate::reconcile::write::{Mode, write_node};
use crate::reconcile::writer::create;
use crate::state::State;
use crate::state::nodes::NodeIdx;
use crate::state::path::Path;
use crate::value::convert::ValueError;
use crate::value::convert::node::{Absent, MapKind, Node};
use crate::value::{Scalar, Value};

type Keys = Vec<String>;

/// Like [`relocation::reconcile`], in any mode. Returns the keys of the records that have moved or come back.
pub(crate) fn write(
    map: &mut MapMut<'_>,
    keys: &[String],
    (old, mut new): (Option<&Value>, Node),
    shape: &Shape,
    mut mode: Mode,
    reader: Option<Reader<'_>>,
) -> Result<SortedSet<Keys>, ValueError> {
    new.check_depth(map.0.depth() + keys.len()).map_err(|error| error.under_all(keys))?;
    let (place, is_element) = resolve(map, keys)?;
    if is_element {
        shape.check_element(&new).map_err(|error| error.under_all(keys))?;
    }
    let mut write = Write::begin(map, place, &mut new, shape, reader);
    let replaced = old;
    let mut old = old.filter(|_| mode != Mode::Insert || !is_element);
    // Reconciling edits the record at its path, even its id, unless the new value cannot continue it.
    let is_replaced = |old: &&Value| !matches!(new, Node::Map(..)) || !new.matches(old) && new.replaces(old);
    if let Some(value) =
        old.filter(|old| mode != Mode::Reconcile || old.as_map().is_some() && is_replaced(old))
    {
        let is_other = write.records.id(value) != write.records.id(&new.to_value());
        if is_other && !keys.is_empty() && write.records.is_record(&[], value) && write.trash(map, value) {
            mode = Mode::Insert;
            old = None;
        } else if mode == Mode::Reconcile || write.records.has_record(value) {
            if let Some(field) = other_id(value, &new).filter(|_| mode != Mode::Reconcile && !keys.is_empty())
            {
                make_stranger(&mut new, field);
            }
            // Replacing the value would delete the records that it keeps.
            mode = Mode::Reconcile;
        } else {
            old = None;
        }
    }

    let mut created = write.records.created(map.0.state(), old, &new);
    if !created.strangers.is_empty() {
        for (keys, field) in &created.strangers {
            if let Some(stranger) = new.below_mut(keys) {
                make_stranger(stranger, field);
            }
        }
        // The records inside them are new now, or have moved.
        created = write.records.created(map.0.state(), old, &new);
    }
    let mut templates = Vec::new();
    for keys in created.templates {
        templates.extend(take_template(&mut new, &keys, is_element).map(|template| (keys, template)));
    }
    write.set_aside(map, &mut new, created.records, false);
    let mut arrived = SortedSet::new();
    if mode == Mode::Reconcile {
        arrived = relocation::reconcile(map, keys, (old, new), write.records.shape())?;
    } else {
        write_node(map, keys, new, shape, mode)?;
    }
    for (inner, template) in templates {
        write_template(map, &write.keys_to(&inner), &template)?;
    }
    arrived.extend(write.finish(map, old, replaced)?);
    Ok(arrived)
}

/// Treats the value at some keys, which has just been created by hand, as [`write`] treats a new one.
pub(crate) fn adopt(
    map: &mut MapMut<'_>,
    keys: Keys,
    value: &Value,
    shape: &Shape,
    reader: Option<Reader<'_>>,
) -> Result<(), ValueError> {
    let mut new = Node::of_value(value);
    // A record that comes back is reconciled to this value, which must therefore say where its texts and sets are.
    shape.clone().lenient().apply_at(&mut new, &Vec::new)?;
    let mut write = Write::begin(map, keys, &mut new, shape, reader);
    map.declare();
    let created = write.records.created(map.0.state(), None, &new);
    write.set_aside(map, &mut new, created.records, true);
    write.finish(map, None, None).map(drop)
}

/// Moves the value at some keys to the trash, if it holds records. Returns whether it did.
pub(crate) fn delete(
    map: &mut MapMut<'_>,
    keys: Keys,
    value: &Value,
    shape: &Shape,
    reader: Option<Reader<'_>>,
) -> Result<bool, ValueError> {
    let write = Write::begin(map, keys, &mut Node::of_value(value), shape, reader);
    map.declare();
    let is_trashed = write.trash(map, value);
    write.finish(map, None, Some(value))?;
    Ok(is_trashed)
}

/// Changes the record at `home` to a value. `shape` is that of the record.
fn reconcile_record(map: &mut MapMut<'_>, home: &Path, value: Node, shape: &Shape) -> Result<(), ValueError> {
    let mut record = MapMut(map.0.at(home));
    let stored = record.value();
    write(&mut record, &[], (Some(&stored), value), shape, Mode::Reconcile, None).map(drop)
}

/// Makes an object replace one with another id as a whole, so that it gets none of the concurrent edits of that.
fn make_stranger(object: &mut Node, id_field: &str) {
    if let Node::Map(_, _, kind @ (MapKind::Record | MapKind::Convertible { .. })) = object {
        *kind = MapKind::Tagged(id_field.to_owned());
    }
}

/// The keys at which a written value will be, with an index for each `-`, and whether it will be a list element.
fn resolve(map: &mut MapMut<'_>, keys: &[String]) -> Result<(Keys, bool), ValueError> {
    let mut place = keys.to_vec();
    let is_element = follow(map, keys, Route::All, |target| match target {
        Target::End(_, len) => {
            place[keys.len() - 1] = len.to_string();
            Ok(true)
        }
        Target::Missing(_, _, missing) => {
            for key in place[keys.len() - missing.len()..].iter_mut().filter(|key| *key == APPEND) {
                "0".clone_into(key);
            }
            Ok(missing.last().is_some_and(|last| last == APPEND))
        }
        target => Ok(matches!(target, Target::Slot(Slot::Element(..)))),
    })?;
    Ok((place, is_element))
}

/// Takes a template out of a new value. Null stands in for it, which lets replicas start the key together.
fn take_template(new: &mut Node, keys: &[String], is_element: bool) -> Option<Node> {
    let is_entry = match keys.split_last() {
        Some((_, above)) => matches!(new.below(above)?, Node::Map(..)),
        None => !is_element,
    };
    let template = new.below_mut(keys).filter(|_| is_entry)?;
    Some(replace(template, Node::plain(Scalar::Null)))
}

fn write_template(map: &mut MapMut<'_>, keys: &[String], template: &Node) -> Result<(), ValueError> {
    follow(map, keys, Route::All, |target| {
        if let Target::Slot(Slot::Entry(map, key)) = target {
            create::named_template(map, key, template);
        }
        Ok(())
    })
}

/// The deleted records that may have the id of a new one, or hold a record with it.
fn deleted_namesakes(map: &mut MapMut<'_>, records: &[NewRecord]) -> Vec<NodeIdx> {
    if !map.0.state().nodes().has_deletions() {
        return Vec::new();
    }
    let mut by_field = SortedMap::<&str, Vec<(u64, bool)>>::new();
    for NewRecord { id, is_part, .. } in records {
        if let Some((field, id)) = id {
            by_field.entry(field).or_default().push((*id, *is_part));
        }
    }
    let mut found = SortedSet::new();
    for (field, ids) in by_field {
        found.extend(map.0.deleted_with_ids(field, &ids));
    }
    found.into_iter().collect()
}

/// What is left to do for the records of one write.
struct Write<'a> {
    records: Records,
    reader: Option<Reader<'a>>,
    /// The keys of the written value. All other keys start there.
    place: Keys,
    /// The last event before the write.
    start: Dot,
    /// The new records and stubs.
    created: Vec<NewRecord>,
    returning: Vec<Returning>,
}

/// A written record whose id is in the trash.
struct Returning {
    /// The keys of its stub.
    keys: Keys,
    /// The home of the record in the trash, or `None` once that has turned out to be another record.
    original: Option<Path>,
    /// What the app has written, which is all that a new record would get.
    written: Node,
    /// That value, with what the app cannot read in the original.
    value: Node,
}

impl<'a> Write<'a> {
    fn begin(
        map: &MapMut<'_>,
        place: Keys,
        value: &mut Node,
        shape: &Shape,
        reader: Option<Reader<'a>>,
    ) -> Self {
        Write {
            reader,
            records: Records::new(shape, value, &[&map.keys_to("")[..], &place].concat()),
            place,
            start: map.0.state().next_event(0),
            created: Vec::new(),
            returning: Vec::new(),
        }
    }

    fn keys_to(&self, inner: &[String]) -> Keys {
        [&self.place, inner].concat()
    }

    fn home(&self, map: &MapMut<'_>, inner: &[String]) -> Option<Path> {
        map.container_at(&self.keys_to(inner)).filter(Path::is_movable)
    }

    /// Moves the whole old value to the trash, if it belongs there.
    fn trash(&self, map: &mut MapMut<'_>, value: &Value) -> bool {
        let mut found = Found::default();
        self.records
            .add_deletions(Gone { keys: Vec::new(), value, is_loose: true, is_removed: true }, &mut found);
        let Some(home) = self.home(map, &[]).filter(|_| found.move_from(value).is_some()) else {
            return false;
        };
        let mut record = map.0.at(&home);
        record.keep_parent_in_view();
        record.trash();
        true
    }

    /// Replaces the new records that come back from the trash by stubs. With `is_written`, the document has `new` already.
    fn set_aside(&mut self, map: &mut MapMut<'_>, new: &mut Node, records: Vec<NewRecord>, is_written: bool) {
        let namesakes = deleted_namesakes(map, &records);
        let state = map.0.state();
        let mut trash = TrashIndex::new(state, namesakes);
        if trash.is_empty() {
            self.created = records;
            return;
        }
        // Most writes bring nothing back, and need not read the document.
        let (document, whole) = (LazyCell::new(|| state.value()), new.to_value());
        let shown = LazyCell::new(|| Namesakes::of(&document, &self.records));
        let written = LazyCell::new(|| Namesakes::of(&whole, &self.records));
        for created in records {
            let (keys, is_part) = (&created.keys, created.is_part);
            // The records inside one that has been set aside are gone from the value.
            let Some(record) = new.below_mut(keys) else { continue };
            let value = record.to_value();
            let read = |stored: &Value| self.read_in_place(&whole, keys, stored);
            // The answers of a new room are not those of a deleted one.
            if let Some((field, id)) = self.records.id(&value)
                && let Some(home) = trash.take(state, (field, id), record, !is_part, &read)
                // A record whose cut has lost against a drag is shown, and is no rival of itself.
                && !shown.exceed(usize::from(is_written) + usize::from(state.shows(&home)), id, record)
                && !written.exceed(1, id, record)
            {
                let stub = Node::Map(
                    [(field.to_owned(), Node::of_value(id))].into(),
                    Absent::Delete,
                    MapKind::Record,
                );
                let value = replace(record, stub);
                self.returning.push(Returning {
                    keys: keys.clone(),
                    original: Some(home),
                    written: value.clone(),
                    value,
                });
            }
            self.created.push(created);
        }
        self.keep_unread(state, new);
    }

    /// What the app would read from a `stored` record, if that were at some keys of the `whole` value that it is writing.
    fn read_in_place(&self, whole: &Value, keys: &[String], stored: &Value) -> Option<Value> {
        let reader = self.reader?;
        let mut with_stored = Node::of_value(whole);
        let written = replace(with_stored.below_mut(keys)?, Node::of_value(stored));
        let reading = reader(&with_stored.to_value())?;
        let (_, id) = self.records.id(stored)?;
        Namesakes::of(&reading, &self.records).holders(id, &written).pop().cloned()
    }

    /// Gives the returning records what the app cannot read in their originals. `new` has their stubs.
    fn keep_unread(&mut self, state: &State, new: &Node) {
        let Some(reader) = self.reader.filter(|_| !self.returning.is_empty()) else { return };
        // The app can read only the whole value, so the originals take the places of the stubs in a copy of that.
        let mut with_originals = new.clone();
        let mut originals = Vec::new();
        for record in &mut self.returning {
            let Some(stored) = record.original.as_ref().and_then(|home| state.value_of(home)) else {
                continue;
            };
            if let Some(stub) = with_originals.below_mut(&record.keys) {
                *stub = Node::of_value(&stored);
            }
            originals.push((record, stored));
        }
        let Some(reading) = reader(&with_originals.to_value()) else { return };
        let read = Namesakes::of(&reading, &self.records);
        for (record, stored) in originals {
            let Some((_, id)) = self.records.id(&stored) else { continue };
            if let [read] = read.holders(id, &record.value)[..] {
                keep_unread(&mut record.value, read, &stored, &self.records.shape().below(&record.keys));
            }
        }
    }

    /// Whether a written record is the deleted one with its id. That takes the stub, because only it tells the new parent.
    ///
    /// An id names one record within its list or map. Under another parent it may be the id of the same question in
    /// another room, unless the app has said that such records move, or has written just what it had cut.
    fn is_same_record(&self, map: &MapMut<'_>, returning: &Returning, original: &Path) -> bool {
        let state = map.0.state();
        self.records.is_unique_in_document(&returning.value.to_value())
            || self.home(map, &returning.keys).is_some_and(|stub| was_beside(state, original, &stub))
            || is_cut(state, original, &returning.value, self.records.shape())
    }

    /// Returns the keys of the records that have come back. `old` is the value that the write has edited, and `replaced`
    /// is what was in its place in any case.
    fn finish(
        mut self,
        map: &mut MapMut<'_>,
        old: Option<&Value>,
        replaced: Option<&Value>,
    ) -> Result<Vec<Keys>, ValueError> {
        let mut returning = std::mem::take(&mut self.returning);
        for record in &mut returning {
            let original = record.original.take();
            record.original = original.filter(|original| self.is_same_record(map, record, original));
        }

        let mut homes = Vec::new();
        let mut outermost: Option<&Keys> = None;
        for NewRecord { keys, is_part, id } in &self.created {
            let Some(home) = self.home(map, keys) else { continue };
            // A record goes to the trash with all that is in it. One in place of a plain value has to give that back.
            let earlier = old.and_then(|old| old.pointer_by(keys.iter().map(Into::into)));
            if !outermost.is_some_and(|outer| keys.starts_with(outer))
                && earlier.and_then(Value::as_scalar).is_none()
            {
                // A stub is nothing that a user would want back.
                if returning.iter().all(|record| record.keys != *keys || record.original.is_none()) {
                    map.0.at(&home).trash_on_undo();
                }
                outermost = Some(keys);
            }
            // An app does not drag a record by making another one around it.
            if !is_part {
                homes.push((home, id.as_ref().map_or(0, |(_, id)| *id)));
            }
        }

        // A returning record may shift the indices of the other stubs.
        let stubs: Vec<_> = returning.iter().map(|record| self.home(map, &record.keys)).collect();
        let mut returned = Vec::new();
        for (Returning { keys: inner, original, written, mut value }, stub) in
            returning.into_iter().zip(stubs)
        {
            // If no record comes back, or it cannot go there, the stub gets the value.
            let Some(mut home) = stub else { continue };
            if let Some(original) = original {
                let state = map.0.state();
                keep_unseen(state, &original, &mut value, &unseen_by_cut(state, &original));
                if replace_copy(&mut map.0, &home, &original).is_some() {
                    home = original;
                }
            } else {
                value = written;
            }
            reconcile_record(map, &home, value, &self.records.shape().below(&inner))?;
            returned.push(self.keys_to(&inner));
        }

        let place = map.container_at(&self.place);
        for drag in drags_from_earlier_copies(map, &self.records, self.start, (place, replaced), self.reader)
        {
            if replace_copy(&mut map.0, &drag.copy, &drag.original).is_some() {
                reconcile_record(map, &drag.original, drag.value, &drag.shape)?;
            }
        }
        for (home, id) in homes {
            map.0.new_records_mut().add(home, id);
        }
        Ok(returned)
    }
}
