//! Writes a value with a [declared](Shape::declared) shape.
//!
//! Say that card 7 is in the trash, and `[{id: 7, title: "Tea"}]` is written over `[{id: 8}]`:
//!
//! 1. Card 7 is set aside, and a stub with only its id takes its place in the new value. Templates are set aside too.
//! 2. The rest is written as usual, which moves card 8 to the trash.
//! 3. Card 7 moves from the trash to the place of the stub, and its new value is written to it in the same way.

use std::mem::replace;

use crdt_core::Dot;
use crdt_core::internal::sorted::SortedSet;

use super::records::Records;
use super::relocation;
use super::revival::{TrashIndex, deletion, keep_unseen, replace_copy};
use crate::api::edit::MapMut;
use crate::matching::relocated::{Found, Gone};
use crate::reconcile::pointer::{APPEND, Route, Slot, Target, follow};
use crate::reconcile::shape::Shape;
use crate::reconcile::write::{Mode, write_node};
use crate::reconcile::writer::create;
use crate::state::State;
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
) -> Result<SortedSet<Keys>, ValueError> {
    new.check_depth(map.0.depth() + keys.len()).map_err(|error| error.under_all(keys))?;
    let (place, is_element) = resolve(map, keys)?;
    if is_element {
        shape.check_element(&new).map_err(|error| error.under_all(keys))?;
    }
    let mut write = Write::begin(map, place, &mut new, shape);
    let mut old = old.filter(|_| mode != Mode::Insert || !is_element);
    if let Some(value) = old.filter(|_| mode != Mode::Reconcile) {
        let is_other = write.records.id(value) != write.records.id(&new.to_value());
        if is_other && !keys.is_empty() && write.records.is_record(&[], value) && write.trash(map, value) {
            mode = Mode::Insert;
            old = None;
        } else if write.records.has_record(value) {
            // Replacing the value would delete the records that it keeps.
            mode = Mode::Reconcile;
        } else {
            old = None;
        }
    }

    let created = write.records.created(old, &new);
    let mut templates = Vec::new();
    for keys in created.templates {
        templates.extend(take_template(&mut new, &keys, is_element).map(|template| (keys, template)));
    }
    write.set_aside(map.0.state(), &mut new, created.records);
    let mut arrived = SortedSet::new();
    if mode == Mode::Reconcile {
        arrived = relocation::reconcile(map, keys, (old, new), write.records.shape())?;
    } else {
        write_node(map, keys, new, shape, mode)?;
    }
    for (inner, template) in templates {
        write_template(map, &write.keys_to(&inner), &template)?;
    }
    arrived.extend(write.finish(map, old)?);
    Ok(arrived)
}

/// Treats the value at some keys, which has just been created by hand, as [`write`] treats a new one.
pub(crate) fn adopt(
    map: &mut MapMut<'_>,
    keys: Keys,
    value: &Value,
    shape: &Shape,
) -> Result<(), ValueError> {
    let mut new = Node::of_value(value);
    let mut write = Write::begin(map, keys, &mut new, shape);
    map.declare();
    let created = write.records.created(None, &new);
    write.set_aside(map.0.state(), &mut new, created.records);
    write.finish(map, None).map(drop)
}

/// Moves the value at some keys to the trash, if it holds records. Returns whether it did.
pub(crate) fn delete(
    map: &mut MapMut<'_>,
    keys: Keys,
    value: &Value,
    shape: &Shape,
) -> Result<bool, ValueError> {
    let write = Write::begin(map, keys, &mut Node::of_value(value), shape);
    map.declare();
    let is_trashed = write.trash(map, value);
    write.finish(map, None)?;
    Ok(is_trashed)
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

/// What is left to do for the records of one write.
struct Write {
    records: Records,
    /// The keys of the written value. All other keys start there.
    place: Keys,
    /// The last event before the write.
    start: Dot,
    /// The homes of the records that the previous write has created.
    earlier: Vec<Path>,
    /// The new records and stubs.
    created: Vec<Keys>,
    /// For each stub, the home of the record in the trash, and the value that it is to get.
    returning: Vec<(Keys, Path, Node)>,
}

impl Write {
    fn begin(map: &mut MapMut<'_>, place: Keys, value: &mut Node, shape: &Shape) -> Self {
        Write {
            records: Records::new(shape, value, &[&map.keys_to("")[..], &place].concat()),
            place,
            start: map.0.state().next_event(0),
            earlier: map.0.take_new_records(),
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
        map.0.at(&home).trash();
        true
    }

    fn set_aside(&mut self, state: &State, new: &mut Node, records: Vec<Keys>) {
        let mut trash = TrashIndex::default();
        for keys in records {
            // The records inside one that has been set aside are gone from the value.
            let Some(record) = new.below_mut(&keys) else { continue };
            let value = record.to_value();
            if let Some((field, id)) = self.records.id(&value)
                && let Some(home) = trash.take(state, (field, id), record)
            {
                let stub = Node::Map(
                    [(field.to_owned(), Node::of_value(id))].into(),
                    Absent::Delete,
                    MapKind::Record,
                );
                self.returning.push((keys.clone(), home, replace(record, stub)));
            }
            self.created.push(keys);
        }
    }

    /// Returns the keys of the records that have come back.
    fn finish(mut self, map: &mut MapMut<'_>, old: Option<&Value>) -> Result<Vec<Keys>, ValueError> {
        let mut homes = Vec::new();
        let mut outermost: Option<&Keys> = None;
        for keys in &self.created {
            let Some(home) = self.home(map, keys) else { continue };
            // A record goes to the trash with all that is in it. One in place of a plain value has to give that back.
            let replaced = old.and_then(|old| old.pointer_by(keys.iter().map(Into::into)));
            if !outermost.is_some_and(|outer| keys.starts_with(outer))
                && replaced.and_then(Value::as_scalar).is_none()
            {
                map.0.at(&home).trash_on_undo();
                outermost = Some(keys);
            }
            homes.push(home);
        }

        let mut returned = Vec::new();
        for (inner, original, mut value) in std::mem::take(&mut self.returning) {
            let keys = self.keys_to(&inner);
            keep_unseen(map.0.state(), &original, &mut value);
            // If the record cannot go there, the stub gets its value.
            if let Some(stub) = self.home(map, &inner) {
                replace_copy(&mut map.0, &stub, &original);
            }
            let stored = map.container_at(&keys).and_then(|home| map.0.state().value_of(&home));
            write(
                map,
                &keys,
                (stored.as_ref(), value),
                &self.records.shape().below(&inner),
                Mode::Reconcile,
            )?;
            returned.push(keys);
        }

        self.replace_earlier_copies(map)?;
        // Writes in one transaction may add to several lists before one removes the originals.
        let is_same_transaction = map.0.has_new_records_of_this_transaction();
        let mut recent = if is_same_transaction { self.earlier } else { Vec::new() };
        recent.append(&mut homes);
        map.0.set_new_records(recent);
        Ok(returned)
    }

    /// Puts each record that this write has deleted in place of the copy that the previous write has made of it.
    fn replace_earlier_copies(&self, map: &mut MapMut<'_>) -> Result<(), ValueError> {
        let is_of_this_write =
            |(event, _): (Dot, _)| event.replica == self.start.replica && event.seq > self.start.seq;
        let nodes = map.0.state().nodes();
        let has_deleted = || {
            nodes
                .trashed_records()
                .into_iter()
                .filter_map(|record| nodes.deletion_of(record))
                .any(is_of_this_write)
        };
        if self.earlier.is_empty() || !has_deleted() {
            return Ok(());
        }
        let mut trash = TrashIndex::default();
        for copy in &self.earlier {
            let state = map.0.state();
            let Some(value) = state.value_of(copy).filter(|_| state.shows(copy)) else { continue };
            let mut new = Node::of_value(&value);
            let Some(original) = self.records.id(&value).and_then(|id| trash.take(state, id, &new)) else {
                continue;
            };
            if state.is_shared(copy, &[state.author()])
                || !deletion(state, &original).is_some_and(is_of_this_write)
            {
                continue;
            }
            keep_unseen(state, &original, &mut new);
            if replace_copy(&mut map.0, copy, &original).is_some() {
                write_node(&mut MapMut(map.0.at(&original)), &[], new, &Shape::new(), Mode::Reconcile)?;
            }
        }
        Ok(())
    }
}
