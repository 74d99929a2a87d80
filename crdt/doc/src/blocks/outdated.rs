//! Finds the marks that still have a copy of an overwritten attribute, such as the address of a replaced image.
//!
//! A changed attribute is a mark of its own, which overrides the copies in descriptions and snapshots. So bringing those up
//! to date changes nothing that is shown. Nor does it affect an undo, which writes the old value into that mark.

use crdt_core::VersionVector;
use crdt_core::internal::sorted::SortedMap;
use serde_json::Value as Json;

use super::description::Description;
use super::format::{ATTRS, BLOCK, ID, NODE, PARENTS, WAS, split_field_key, split_time};
use super::inline_node::{ATTR, BASE, COPY};
use super::node::is_long;
use crate::state::marks::{Index, Mark, MarkEntry, Placed, winners};
use crate::text::Text;
use crate::value::Scalar;

/// The JSON of changed attributes, by their names. It is empty for one that was removed.
type Changed<'a> = SortedMap<&'a str, &'a str>;

/// Whether a mark changes an attribute of a block, a container or an inline node.
pub(crate) fn changes_attribute(mark: &Mark) -> bool {
    changed_attribute(&mark.key).is_some()
}

/// Whether a mark may have copies of attributes.
pub(crate) fn copies_attributes(mark: &Mark) -> bool {
    [BLOCK, WAS, BASE].contains(&mark.key.as_str())
        || split_field_key(&mark.key).is_some_and(|(_, field)| field == PARENTS)
}

/// Each mark with a copy that an event in `before` has outdated, and the mark to take its place.
pub(crate) fn outdated_copies(text: &Text, index: &Index, before: &VersionVector) -> Vec<(MarkEntry, Mark)> {
    if !index.iter().any(|(_, mark)| changes_attribute(mark)) {
        return Vec::new();
    }
    let copies = index.iter().filter(|(_, mark)| copies_attributes(mark));
    let copies = Vec::from_iter(copies.filter_map(|entry| Some((entry, Placed::new(entry, text)?))));
    let is_on_one_character = |placed: &Placed<'_>| placed.start.pos + 1 == placed.end.pos;

    let mut containers: SortedMap<&str, Changed<'_>> = SortedMap::new();
    let mut own: SortedMap<usize, Changed<'_>> = SortedMap::new();
    for (_, placed) in copies.iter().filter(|(_, placed)| is_on_one_character(placed)) {
        let marks = winners(index.at(placed.start.pos, text));
        let value_of = |key| marks.get(key).and_then(|placed| string_in(placed.mark)).unwrap_or_default();
        // Readers ignore the changes of a description without ids, and need the base of a node that was not copied.
        if !Description::parse(value_of(BLOCK)).has_ids && !value_of(NODE).contains(COPY) {
            continue;
        }
        for (key, change) in marks.iter().filter(|(_, change)| before.contains(change.dot)) {
            match changed_attribute(key).zip(string_in(change.mark)) {
                Some((("", name), json)) => own.entry(placed.start.pos).or_default().insert(name, json),
                Some(((id, name), value)) => {
                    containers.entry(id).or_default().insert(name, split_time(value).1)
                }
                None => None,
            };
        }
    }

    let updated = |placed: Placed<'_>| {
        let value = string_in(placed.mark)?;
        let json = split_time(value).1;
        let mut copy: Json = serde_json::from_str(json).ok()?;
        let own =
            own.get(&placed.start.pos).filter(|_| is_on_one_character(&placed) && placed.mark.key != WAS);
        // A base says what the node had at first, so it must not get a later value.
        let mut has_changed = own.is_some_and(|own| update(&mut copy, own, placed.mark.key != BASE));
        let parents = if copy.is_array() { Some(&mut copy) } else { copy.get_mut(PARENTS) };
        for parent in parents.and_then(Json::as_array_mut).into_iter().flatten() {
            let changed = parent.get(ID).and_then(Json::as_str).and_then(|id| containers.get(id));
            has_changed |= changed.is_some_and(|changed| update(parent, changed, true));
        }
        let time = &value[..value.len() - json.len()];
        has_changed.then(|| Mark { value: format!("{time}{copy}").into(), ..Mark::clone(placed.mark) })
    };
    copies.into_iter().filter_map(|(entry, placed)| Some((entry.clone(), updated(placed)?))).collect()
}

/// Takes the overwritten attributes out of a node, and with `refills` gives it the new values. Returns whether it had any.
fn update(node: &mut Json, changed: &Changed<'_>, refills: bool) -> bool {
    let Some(attrs) = node.get_mut(ATTRS).and_then(Json::as_object_mut) else { return false };
    let mut has_changed = false;
    for (name, json) in changed.iter() {
        let new: Option<Json> = serde_json::from_str(json).ok();
        let is_outdated = attrs.get(*name).is_some_and(|old| {
            // A number or a flag reveals nothing, and a long attribute of a container is only named by its mark's key.
            let is_key = old.as_str().and_then(changed_attribute).is_some();
            !is_key
                && !matches!(old, Json::Null | Json::Bool(_) | Json::Number(_))
                && Some(old) != new.as_ref()
        });
        if is_outdated {
            has_changed = true;
            match new.filter(|new| refills && !is_long(new)) {
                Some(new) => attrs.insert((*name).to_owned(), new),
                None => attrs.remove(*name),
            };
        }
    }
    has_changed
}

/// The id of a container, which is empty for anything else, and the name of the attribute that a mark with this key changes.
fn changed_attribute(key: &str) -> Option<(&str, &str)> {
    let of_block = || split_field_key(key).and_then(|(id, field)| Some((id, field.strip_prefix("attrs.")?)));
    key.strip_prefix(ATTR).map(|name| ("", name)).or_else(of_block)
}

fn string_in(mark: &Mark) -> Option<&str> {
    if let Scalar::Str(value) = &mark.value { Some(value) } else { None }
}
