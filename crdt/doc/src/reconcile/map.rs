//! Writes and reconciles the entries of a map, which can be containers of every type.
//!
//! A document leaves out a container without content, unless one of the `create_` methods has marked it. A map or
//! list is marked when it is empty, and also when it loses an entry, because another replica may concurrently
//! delete the rest. Other maps and lists stay unmarked, which saves an event and keeps them readable by older
//! replicas.
//!
//! A value that takes the place of another one starts a generation of its key, so that it never merges with a
//! concurrent replacement. So does a tuple or enum under a new key, unless its map is new and belongs to this write
//! alone. Other values under a new key merge with those that are created there concurrently. A field's default is
//! written with the zero timestamp, so that it loses against whatever another replica writes there.

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use std::collections::BTreeMap;

use super::moved::id_of;
use super::{defaults, empty, initial_type, list, template, tree};
use crate::api::edit::{MapMut, SetMut};
use crate::changes::undo::inverse::Existence;
use crate::state::path::{ContainerType, Key, Name};
use crate::text::Text;
use crate::value::convert::node::{Absent, ListKind, Node, ScalarKind};
use crate::value::{Scalar, Value};

pub(super) type Entries = SortedMap<String, Node>;

/// The type of the container that is shown under a key.
pub(super) fn shown_type(map: &MapMut<'_>, key: &str) -> Option<ContainerType> {
    map.0.view().shown(&Name::from(key)).map(|key| key.ty)
}

/// Fills an empty map that no other replica can have created too.
pub(super) fn fill(map: &mut MapMut<'_>, entries: &Entries) {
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

/// Writes a value under a key that shows nothing, and at which other replicas may create a value too.
pub(super) fn create_shared(map: &mut MapMut<'_>, key: &str, new: &Node) {
    create_shared_part(map, key, new, Within::default());
}

/// What a new value is a part of.
#[derive(Clone, Copy, Default)]
struct Within {
    is_struct: bool,
    /// Whether other replicas may start with the same [content](template).
    is_template: bool,
}

fn create_shared_part(map: &mut MapMut<'_>, key: &str, new: &Node, within: Within) {
    // The texts, counters and lists of a record that two users move to one key would add up.
    let is_moved = matches!(new, Node::Map(_, Absent::Known(intent), _) if intent.moved.is_some());
    if new.is_indivisible() || is_moved {
        return replace(map, key, new);
    }
    // Tombstones may be left under the key.
    map.delete(key);
    match new {
        Node::Map(entries, absent, _) if !entries.is_empty() => {
            if let Some((_, id)) = id_of(new).filter(|_| map.0.state().nodes().has_moves()) {
                map.0.dedicate_key(key, id);
            }
            // Other apps may read a JSON object with an id as a struct.
            let is_struct = id_of(new).is_some() || matches!(absent, Absent::Keep { .. });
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
                    is_template: (within.is_template || has_templates) && !template::is_random(key),
                };
                let mut inner = writer(&mut inner, absent.is_default(key, new));
                match defaults::write(&mut inner, key, absent) {
                    Some(default) => reconcile_entry(&mut inner, key, Some(&default), new),
                    None => create_shared_part(&mut inner, key, new, within),
                }
            }
        }
        _ if within.is_template && template::write(map, key, new) => {}
        _ => create(map, key, new),
    }
}

/// The handle through which an entry is written.
fn writer<'a>(map: &'a mut MapMut<'_>, is_default: bool) -> MapMut<'a> {
    MapMut(if is_default { map.0.yielding() } else { map.0.here() })
}

/// Writes a value under a key that shows nothing.
pub(super) fn create(map: &mut MapMut<'_>, key: &str, new: &Node) {
    match new {
        Node::Scalar(Scalar::Str(text), ScalarKind::Text) => map.create_text(key).insert(0, text),
        Node::Scalar(Scalar::Int(0), ScalarKind::Counter) => {
            // A counter exists only after something was added to it.
            map.counter(key).add(1);
            map.counter(key).add(-1);
        }
        Node::Scalar(Scalar::Int(n), ScalarKind::Counter) => map.counter(key).add(*n),
        Node::Scalar(Scalar::Bool(true), ScalarKind::Flag) => map.flag(key).enable(),
        Node::Scalar(scalar, _) => map.put(key, scalar.clone()),
        Node::List(items, _) if items.is_empty() => _ = map.create_list(key),
        Node::List(items, ListKind::Set) => {
            let mut members: Vec<&Scalar> = items.iter().filter_map(Node::as_scalar).collect();
            members.lean_sort_unstable();
            members.dedup();
            let mut set = map.set(key);
            for member in members {
                set.insert(member.clone());
            }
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
pub(super) fn replace(map: &mut MapMut<'_>, key: &str, new: &Node) {
    use ScalarKind::{Counter, Flag, Text};
    if empty::is_empty(new) {
        return empty::put(map, key, new);
    }
    let is_plain = matches!(new, Node::Scalar(_, kind) if !matches!(kind, Text | Counter | Flag));
    let is_unused = map.0.is_unused(key);
    let shown = if is_unused { None } else { shown_type(map, key) };
    let mut new_name = None;
    match shown {
        Some(ContainerType::Register) if is_plain => {}
        None if is_plain => map.delete(key),
        _ if is_unused => new_name = Some(map.0.replace_unused_key(key)),
        _ => map.0.replace_key(key),
    }
    let is_whole = new.is_indivisible() || matches!(new, Node::Map(_, Absent::Keep { .. }, _));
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

/// The keys of `old` that have to be deleted.
pub(super) fn stale_keys<'a>(
    old: &'a BTreeMap<String, Value>,
    new: &'a Entries,
    absent: &'a Absent,
) -> impl Iterator<Item = &'a String> {
    old.keys().filter(|key| !new.contains_key(*key) && absent.deletes(key))
}

pub(super) fn reconcile(map: &mut MapMut<'_>, old: &BTreeMap<String, Value>, new: &Entries, absent: &Absent) {
    for key in stale_keys(old, new, absent) {
        if absent.empties(key, &old[key]) { empty(map, key, &old[key]) } else { map.delete(key) }
    }
    let has_templates = template::is_expected_in(map, old.len(), new, absent);
    for (key, new) in new {
        let old = old.get(key);
        let mut map = writer(map, old.is_none() && absent.is_default(key, new));
        let default = if old.is_none() { defaults::write(&mut map, key, absent) } else { None };
        let is_template = has_templates && !template::is_random(key);
        write_entry(&mut map, key, old.or(default.as_ref()), new, is_template);
    }
}

/// Deletes the content under a key, so that the key shows only what others add concurrently.
fn empty(map: &mut MapMut<'_>, key: &str, old: &Value) {
    let ty = shown_type(map, key);
    match (ty, old) {
        (Some(ContainerType::List), Value::List(items)) => {
            let mut list = map.list(key);
            (0..items.len()).rev().for_each(|index| _ = list.delete(index));
        }
        (Some(ContainerType::Map), Value::Map(entries)) => {
            let mut inner = map.map(key);
            entries.keys().for_each(|key| inner.delete(key));
        }
        _ => return map.remove(key),
    }
    // The container keeps the tombstones of its content. Its marker goes, and so does whatever it has hidden.
    let name = map.0.state().current_name(&map.0.path(), key);
    for other in map.0.view().keys_named(&name).filter(|other| Some(other.ty) != ty) {
        map.0.child(other).clear();
    }
}

/// Turns `old`, the value that a key shows, into `new`.
pub(super) fn reconcile_entry(map: &mut MapMut<'_>, key: &str, old: Option<&Value>, new: &Node) {
    write_entry(map, key, old, new, false);
}

fn write_entry(map: &mut MapMut<'_>, key: &str, old: Option<&Value>, new: &Node, is_template: bool) {
    if old.is_some_and(|old| new.matches(old)) {
        return;
    }
    let ty = emptied_type(map, key, old).or_else(|| shown_type(map, key));
    let ty = ty.filter(|_| old.is_none_or(|old| !new.replaces(old)));
    let is_updated = ty.is_some_and(|ty| match new {
        Node::Scalar(scalar, kind) => update_scalar(map, key, ty, old, scalar, *kind),
        Node::List(..) => update_list(map, key, ty, old, new),
        Node::Map(entries, absent, _) => match old {
            Some(Value::Map(old)) => {
                update_map(map, key, old, entries, absent);
                true
            }
            _ => false,
        },
    });
    match old {
        _ if is_updated => {}
        // Serde writes `None` as null, which stands for an absent key.
        Some(Value::Scalar(Scalar::Null)) if merges_with_others(new) => {
            create_shared_part(map, key, new, Within { is_struct: false, is_template: true });
        }
        Some(_) => replace(map, key, new),
        None => create_shared_part(map, key, new, Within { is_struct: false, is_template }),
    }
}

/// Whether a value can merge with what others start in its place. Two records with ids may be different ones.
fn merges_with_others(new: &Node) -> bool {
    match new {
        Node::Scalar(_, kind) => matches!(kind, ScalarKind::Text | ScalarKind::Counter | ScalarKind::Flag),
        _ => id_of(new).is_none(),
    }
}

/// The type of a container under a key that has no content now, but has left tombstones.
fn emptied_type(map: &mut MapMut<'_>, key: &str, shown: Option<&Value>) -> Option<ContainerType> {
    let types: &[ContainerType] = match shown {
        None => &[ContainerType::Text, ContainerType::DwFlag, ContainerType::Tree, ContainerType::RwSet],
        Some(Value::List(items)) if items.is_empty() => &[ContainerType::Tree, ContainerType::RwSet],
        Some(_) => &[],
    };
    types.iter().copied().find(|ty| {
        let place = map.0.child(Key::new(key, *ty));
        place.container().is_some() || place.state().texts().get(&place.path()).is_some_and(Text::is_written)
    })
}

fn update_map(
    map: &mut MapMut<'_>,
    key: &str,
    old: &BTreeMap<String, Value>,
    new: &Entries,
    absent: &Absent,
) {
    let loses_entries = stale_keys(old, new, absent).next().is_some();
    if loses_entries {
        map.0.keep_for_good(key, ContainerType::Map);
    }
    reconcile(&mut if loses_entries { map.create_map(key) } else { map.map(key) }, old, new, absent);
    // The last visible entry may have been a disable-wins flag that is disabled now.
    if shown_type(map, key).is_none() {
        map.create_map(key);
    }
}

/// Edits a container of type `ty` so that it shows a plain value. Returns `false` if it cannot.
fn update_scalar(
    map: &mut MapMut<'_>,
    key: &str,
    ty: ContainerType,
    old: Option<&Value>,
    new: &Scalar,
    kind: ScalarKind,
) -> bool {
    let old_number = old.and_then(Value::as_i64).unwrap_or_default();
    let kind = match (ty, kind) {
        (ContainerType::Register, ScalarKind::Register | ScalarKind::Byte) => {
            initial_type::noted_kind(map.0.state(), &map.0.path(), key).unwrap_or(kind)
        }
        _ => kind,
    };
    // A plain value continues as the text or counter that the shape names, and so merges with concurrent edits.
    let ty = match (ty, kind, old.and_then(Value::as_scalar)) {
        (ContainerType::Register, ScalarKind::Text, Some(Scalar::Str(_))) => ContainerType::Text,
        (ContainerType::Register, ScalarKind::Counter, Some(Scalar::Int(_))) => ContainerType::Counter,
        _ => ty,
    };
    match (ty, new) {
        (ContainerType::Text, Scalar::Str(text)) => map.create_text(key).set(text),
        (ContainerType::Counter, Scalar::Int(n)) => {
            if *n == 0 {
                // Two replicas that each subtracted the old number would end below zero.
                map.counter(key).reset();
            } else {
                map.counter(key).add(n.saturating_sub(old_number));
            }
            // The difference may not fit into an `i64`, and the totals of a counter saturate.
            return map.get(key) == Some(Value::from(*n));
        }
        (ContainerType::Flag, Scalar::Bool(false)) => {
            // A disabled flag is not shown, so a register shows the `false`. An enabled flag hides it again.
            map.flag(key).disable();
            if map.get(key) != Some(false.into()) {
                map.put(key, false);
            }
        }
        (ContainerType::Register, Scalar::Bool(true))
            if kind == ScalarKind::Flag && old == Some(&false.into()) =>
        {
            map.flag(key).enable();
        }
        (ContainerType::DwFlag, Scalar::Bool(true)) => map.dw_flag(key).enable(),
        (ContainerType::DwFlag, Scalar::Bool(false)) => {
            if old.is_some() {
                map.dw_flag(key).disable();
            }
        }
        (ContainerType::Max | ContainerType::Min, Scalar::Int(n)) => {
            let is_max = ty == ContainerType::Max;
            if is_max != (*n > old_number) {
                map.remove(key);
            }
            if is_max { map.max(key) } else { map.min(key) }.set(*n);
        }
        _ => return false,
    }
    true
}

/// Edits a container of type `ty` so that it shows a list. Returns `false` if it cannot.
fn update_list(map: &mut MapMut<'_>, key: &str, ty: ContainerType, old: Option<&Value>, new: &Node) -> bool {
    let Node::List(items, kind) = new else { return false };
    let old_items = old.and_then(Value::as_list).unwrap_or_default();
    let becomes_set =
        matches!(kind, ListKind::Set) && old_items.iter().all(|item| item.as_scalar().is_some());
    let ty = if ty == ContainerType::List && becomes_set { ContainerType::Set } else { ty };
    match (ty, new.as_scalars()) {
        (ContainerType::List, _) => {
            let (state, key_of_list) = (map.0.state(), Key::new(key, ContainerType::List));
            if !list::keeps_positions(state, &state.child_path(&map.0.path(), key_of_list), old_items, new) {
                return false;
            }
            let plan = list::Plan::new(&map.list(key), old_items, items, kind);
            if plan.deletes_elements() {
                map.0.keep_for_good(key, ContainerType::List);
            }
            let mut list = if plan.deletes_elements() { map.create_list(key) } else { map.list(key) };
            plan.apply(&mut list);
        }
        (ContainerType::Set | ContainerType::RwSet, Some(members)) => {
            let mut set = if ty == ContainerType::Set { map.set(key) } else { map.rw_set(key) };
            if update_set(&mut set, old_items, members) || items.is_empty() {
                show_as_list_when_empty(map, key);
            }
        }
        (ContainerType::Values, Some(values)) if values.len() == 1 => map.offer(key, values[0].clone()),
        (ContainerType::Log, Some(entries)) if !entries.is_empty() => {
            let only_grows = entries.len() > old_items.len()
                && items.iter().zip(old_items).all(|(new, old)| new.matches(old));
            if !only_grows {
                map.remove(key);
            }
            for entry in &entries[if only_grows { old_items.len() } else { 0 }..] {
                map.log(key).append((*entry).clone());
            }
        }
        (ContainerType::Tree, _) => {
            let Some(removed_nodes) = tree::reconcile(&mut map.tree(key), items) else { return false };
            if removed_nodes || items.is_empty() {
                show_as_list_when_empty(map, key);
            }
        }
        (ContainerType::Register, _) => match (old.and_then(Value::as_bytes), new.as_byte_vec()) {
            (Some(_), Some(bytes)) => map.put(key, bytes),
            _ => return false,
        },
        _ => return false,
    }
    true
}

/// Writes the marker of an empty list, which a set or tree hides while it has content.
fn show_as_list_when_empty(map: &mut MapMut<'_>, key: &str) {
    Existence::Keep.run(map.0.child(Key::new(key, ContainerType::EmptyList)));
}

/// Returns whether a member was removed.
fn update_set(set: &mut SetMut<'_>, old: &[Value], new: Vec<&Scalar>) -> bool {
    let old: SortedSet<&Scalar> = old.iter().filter_map(Value::as_scalar).collect();
    let new: SortedSet<_> = new.into_iter().collect();
    for member in old.difference(&new) {
        set.remove((*member).clone());
    }
    for member in new.difference(&old) {
        set.insert((*member).clone());
    }
    !old.is_subset(&new)
}
