//! Writes a new value under a key.
//!
//! A value that takes the place of another one starts a generation of its key, so that it never merges with a
//! concurrent replacement. So does a tuple or enum under a new key, unless its map is new and belongs to this write
//! alone. Other values under a new key merge with those that are created there concurrently. A field's default is
//! written with the zero timestamp, so that it loses against whatever another replica writes there.

use super::map::{shown_type, write_entry};
use super::{empty, leaf, list, template};
use crate::api::edit::MapMut;
use crate::matching::ids::is_random;
use crate::matching::ids::{first_id_field, id_of};
use crate::reconcile::defaults::{adds_up, as_plain, is_struct};
use crate::reconcile::plan::Pair;
use crate::state::path::{ContainerType, Key};
use crate::value::convert::node::{Absent, Entries, ListKind, Node, ScalarKind};
use crate::value::{Scalar, Value};

/// Fills an empty map that no other replica can have created too.
pub(crate) fn fill(map: &mut MapMut<'_>, entries: &Entries) {
    for (key, new) in entries {
        match new {
            // The map has no string that would have to be converted first.
            Node::Scalar(Scalar::Str(text), ScalarKind::Text) => {
                map.0.create_key(key, ContainerType::Text).into_text().insert(0, text);
            }
            _ => create(map, key, new),
        }
    }
}

/// Writes a value that cannot continue what a key shows.
pub(crate) fn instead_of(
    map: &mut MapMut<'_>,
    key: &str,
    old: Option<&Value>,
    new: &Node,
    is_template: bool,
) {
    match old {
        // Serde writes `None` as null, which stands for an absent key.
        Some(Value::Scalar(Scalar::Null)) if merges_with_others(new) => {
            create_shared(map, key, new, Within { is_struct: false, is_template: true, is_named: false });
        }
        Some(_) => replace(map, key, new),
        None => create_shared(map, key, new, Within { is_struct: false, is_template, is_named: false }),
    }
}

/// Whether a value can merge with what others start in its place. Two records with ids may be different ones.
fn merges_with_others(new: &Node) -> bool {
    match new {
        Node::Scalar(_, kind) => leaf::merges(*kind),
        _ => first_id_field(new).is_none(),
    }
}

/// What a new value is a part of.
#[derive(Clone, Copy, Default)]
struct Within {
    is_struct: bool,
    /// Whether other replicas may start with the same [content](template).
    is_template: bool,
    /// Whether the shape says so.
    is_named: bool,
}

/// Writes a value that the shape calls a template, under a key that shows nothing or null.
pub(crate) fn named_template(map: &mut MapMut<'_>, key: &str, new: &Node) {
    create_shared(map, key, new, Within { is_named: true, ..Within::default() });
}

/// Writes a value under a key that shows nothing, and at which other replicas may create a value too.
fn create_shared(map: &mut MapMut<'_>, key: &str, new: &Node, within: Within) {
    // The texts, counters and lists of a record that two users move to one key would add up.
    let is_moved = matches!(new, Node::Map(_, Absent::Known(intent), _) if intent.moved.is_some());
    if new.is_indivisible() || is_moved {
        return replace(map, key, new);
    }
    // Tombstones may be left under the key.
    map.delete(key);
    match new {
        Node::Map(entries, absent, _) if !entries.is_empty() => {
            let id = id_of(new).or_else(|| first_id_field(new));
            if let Some((_, id)) = id.filter(|_| map.0.state().nodes().has_moves()) {
                map.0.dedicate_key(key, id);
            }
            // Other apps may read a JSON object with an id as a struct.
            let is_struct = first_id_field(new).is_some() || matches!(absent, Absent::Keep { .. });
            if is_struct && !within.is_struct {
                map.0.delete_key_on_undo(key);
            } else if entries.values().any(|field| field.as_scalar().is_some()) {
                map.0.keep_whole_on_undo(key);
            }
            map.0.unkeep_on_undo(key, ContainerType::Map);
            let mut inner = map.map(key);
            // `update` has read this map as empty, so its entries are additions.
            let has_templates =
                matches!(absent, Absent::Known(_)) && template::is_expected_in(&inner, 0, entries, absent);
            for (key, new) in entries {
                let within = Within {
                    is_struct: within.is_struct || is_struct,
                    is_template: (within.is_template || has_templates) && !is_random(key),
                    ..within
                };
                let mut inner = handle(&mut inner, absent.is_default(key, new));
                match write_default(&mut inner, key, absent) {
                    Some(default) => write_entry(&mut inner, key, Pair::Guessed(Some(&default), new)),
                    None => create_shared(&mut inner, key, new, within),
                }
            }
        }
        _ if (within.is_named || within.is_template && template::may_guess(map, new))
            && template::write(map, key, new) => {}
        _ => create(map, key, new),
    }
}

/// The handle through which an entry is written.
pub(super) fn handle<'a>(map: &'a mut MapMut<'_>, is_default: bool) -> MapMut<'a> {
    MapMut(if is_default { map.0.yielding() } else { map.0.here() })
}

/// Writes a value under a key that shows nothing.
pub(crate) fn create(map: &mut MapMut<'_>, key: &str, new: &Node) {
    match new {
        Node::Scalar(Scalar::Str(text), ScalarKind::Text) => map.create_text(key).insert(0, text),
        Node::Scalar(scalar, kind) => leaf::create_scalar(map, key, scalar, *kind),
        Node::List(items, _) if items.is_empty() => _ = map.create_list(key),
        Node::List(items, ListKind::Set) => {
            map.0.unkeep_on_undo(key, ContainerType::List);
            leaf::create_set(map, key, items);
        }
        Node::List(items, _) => {
            map.0.unkeep_on_undo(key, ContainerType::List);
            list::fill(&mut map.list(key), items);
        }
        Node::Map(entries, ..) if entries.is_empty() => _ = map.create_map(key),
        Node::Map(entries, ..) => {
            map.0.unkeep_on_undo(key, ContainerType::Map);
            fill(&mut map.map(key), entries);
        }
    }
}

/// Writes a value in place of what is under a key. Of concurrent replacements, the latest wins as a whole.
pub(crate) fn replace(map: &mut MapMut<'_>, key: &str, new: &Node) {
    if empty::is_empty(new) {
        return empty::put(map, key, new);
    }
    let is_plain = matches!(new, Node::Scalar(_, kind) if !leaf::merges(*kind));
    let is_unused = map.0.is_unused(key);
    let shown = if is_unused { None } else { shown_type(map, key) };
    let mut new_name = None;
    match shown {
        Some(ContainerType::Register) if is_plain => {}
        None if is_plain => map.delete(key),
        _ if is_unused => new_name = Some(map.0.replace_unused_key(key)),
        _ => map.0.replace_key(key),
    }
    let is_whole = match new {
        Node::Map(_, Absent::Keep { .. }, _) => true,
        Node::Map(_, Absent::Known(intent), _) if !intent.is_collection => true,
        // Other apps may read a JSON object with an id as a struct.
        _ => new.is_indivisible() || first_id_field(new).is_some() && map.0.state().is_declared(),
    };
    if shown.is_none() && !is_plain && is_whole {
        map.0.delete_key_on_undo(key);
    }
    match (new_name, new) {
        // A record is the usual value, and its name need not be looked up again.
        (Some(name), Node::Map(entries, ..)) if !entries.is_empty() => {
            map.0.unkeep_on_undo(key, ContainerType::Map);
            fill(&mut MapMut(map.0.child(Key::new(name, ContainerType::Map))), entries);
        }
        _ => create(map, key, new),
    }
}

/// Writes the default that the update has read for a key that shows nothing. Returns what the key shows then.
pub(super) fn write_default(map: &mut MapMut<'_>, key: &str, absent: &Absent) -> Option<Value> {
    let Absent::Known(intent) = absent else { return None };
    write_default_parts(map, key, intent.starts.get(key)?);
    map.get(key)
}

fn write_default_parts(map: &mut MapMut<'_>, key: &str, default: &Node) {
    match default {
        Node::Map(fields, ..) if is_struct(default) => {
            let mut inner = map.map(key);
            for (key, field) in fields.iter().filter(|(_, field)| adds_up(field)) {
                write_default_parts(&mut inner, key, field);
            }
        }
        _ => map.0.write_default(key, &|place| create(&mut MapMut(place), key, &as_plain(default))),
    }
}
