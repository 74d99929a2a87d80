//! Edits the entries of a map, which can be containers of every type.
//!
//! A document leaves out a container without content, unless one of the `create_` methods has marked it. A map or
//! list is marked when it is empty, and also when it loses an entry, because another replica may concurrently
//! delete the rest. Other maps and lists stay unmarked, which saves an event and keeps them readable by older
//! replicas.

use super::{create, leaf, list, template, text, tree, variant};
use crate::api::edit::{ListMut, MapMut, Place};
use crate::matching::ids::is_random;
use crate::reconcile::part::Part;
use crate::reconcile::plan::{ListPlan, MapPlan, Pair, TreePlan};
use crate::state::path::{ContainerType, Key, Name};
use crate::value::Value;
use crate::value::convert::node::Node;

/// The type of the container that is shown under a key.
pub(crate) fn shown_type(map: &MapMut<'_>, key: &str) -> Option<ContainerType> {
    map.0.view().shown(&Name::from(key)).map(|key| key.ty)
}

/// Edits a map that needs no marker, such as a list element.
pub(crate) fn edit(map: &mut MapMut<'_>, pair: Pair<'_>) {
    if let Some(plan) = MapPlan::new(pair) {
        apply(map, plan);
    }
}

/// Like [`edit`], but reads the old side of the pair from the map.
pub(crate) fn edit_shown(map: &mut MapMut<'_>, pair: Pair<'_>) {
    match pair {
        Pair::Guessed(_, new) => edit(map, Pair::Guessed(Some(&map.value()), new)),
        Pair::Known(_, new) => edit(map, Pair::Known(Some(&Part::at(map.0.state(), &map.0.path())), new)),
    }
}

fn apply(map: &mut MapMut<'_>, plan: MapPlan<'_>) {
    for noted in plan.variants.into_iter().flatten() {
        variant::note(map, noted);
    }
    for (key, emptied) in plan.removed {
        match emptied {
            Some(old) => empty(map, key, old),
            None => map.delete(key),
        }
    }
    let has_templates = plan
        .context
        .is_some_and(|(old_len, new, absent)| template::is_expected_in(map, old_len, new, absent));
    for (key, pair) in plan.changed {
        let (Pair::Guessed(None, new), Some((.., absent))) = (pair, plan.context) else {
            write_changed(map, key, pair, false);
            continue;
        };
        let mut map = create::handle(map, absent.is_default(key, new));
        match create::write_default(&mut map, key, absent) {
            Some(default) => write_entry(&mut map, key, Pair::Guessed(Some(&default), new)),
            None => write_changed(&mut map, key, pair, has_templates && !is_random(key)),
        }
    }
}

/// Deletes the content under a key, so that the key shows only what others add concurrently.
fn empty(map: &mut MapMut<'_>, key: &str, old: &Value) {
    let ty = shown_type(map, key);
    match (ty, old) {
        (Some(ContainerType::List), Value::List(items)) => {
            let mut list = map.list(key);
            for index in (0..items.len()).rev() {
                list.delete(index);
            }
        }
        (Some(ContainerType::Map), Value::Map(entries)) => {
            let mut inner = map.map(key);
            for key in entries.keys() {
                inner.delete(key);
            }
        }
        _ => return map.remove(key),
    }
    // The container keeps the tombstones of its content. Its marker goes, and so does whatever it has hidden.
    let name = map.0.state().current_name(&map.0.path(), key);
    for other in map.0.view().keys_named(&name).filter(|other| Some(other.ty) != ty) {
        map.0.child(other).clear();
    }
}

/// Turns whatever a key shows into `new`.
pub(crate) fn reconcile_entry(map: &mut MapMut<'_>, key: &str, new: &Node) {
    write_entry(map, key, Pair::Guessed(map.get(key).as_ref(), new));
}

pub(crate) fn write_entry(map: &mut MapMut<'_>, key: &str, pair: Pair<'_>) {
    if !pair.is_unchanged() {
        write_changed(map, key, pair, false);
    }
}

/// Chooses the container under a key that takes the new content, and edits it.
fn write_changed(map: &mut MapMut<'_>, key: &str, pair: Pair<'_>, is_template: bool) {
    match pair {
        Pair::Guessed(old, new) => {
            let ty = leaf::continued_type(map, key, old, new);
            if !ty.is_some_and(|ty| edit_container(map, key, ty, pair)) {
                create::instead_of(map, key, old, new, is_template);
            }
        }
        Pair::Known(Some(old), new) if leaf::is_emptied(old.ty(), new) => {
            reconcile_entry(map, key, &Node::of_value(&new.value()));
        }
        Pair::Known(Some(old), new) if old.ty() != new.ty() => {
            if !leaf::gives_way(old, new.ty()) {
                map.0.replace_key(key);
            }
            edit_container(map, key, new.ty(), Pair::Known(None, new));
        }
        Pair::Known(_, new) => _ = edit_container(map, key, new.ty(), pair),
    }
}

/// Returns `false` if a container of type `ty` cannot show the new content.
fn edit_container(map: &mut MapMut<'_>, key: &str, ty: ContainerType, pair: Pair<'_>) -> bool {
    let is_guessed = matches!(pair, Pair::Guessed(..));
    match ty {
        ContainerType::Map => {
            let Some(plan) = MapPlan::new(pair) else { return false };
            apply(&mut MapMut(open(map, key, ty, pair, !plan.removed.is_empty())), plan);
            // The last visible entry may have been a disable-wins flag that is disabled now.
            if is_guessed && shown_type(map, key).is_none() {
                map.create_map(key);
            }
        }
        ContainerType::List => {
            let Some(plan) = ListPlan::new(|| map.list(key), pair) else { return false };
            list::apply(&mut ListMut(open(map, key, ty, pair, plan.deletes_elements())), pair, &plan);
        }
        ContainerType::Tree => {
            let mut tree = map.tree(key);
            let Some(plan) = TreePlan::new(&tree, pair) else { return false };
            let has_removed = tree::apply(&mut tree, &plan);
            if is_guessed && (has_removed || plan.slots.is_empty()) {
                leaf::show_as_list_when_empty(map, key);
            }
        }
        ContainerType::Text => text::edit(&mut map.create_text(key), pair),
        _ => return leaf::edit(map, key, ty, pair),
    }
    true
}

/// The map or list under a key, which is marked first if it may end up without content.
fn open<'a>(
    map: &'a mut MapMut<'_>,
    key: &str,
    ty: ContainerType,
    pair: Pair<'_>,
    shrinks: bool,
) -> Place<'a> {
    if shrinks && matches!(pair, Pair::Guessed(..)) {
        map.0.keep_for_good(key, ty);
    }
    let is_empty = match pair {
        Pair::Known(_, Part::Map(entries)) => entries.is_empty(),
        Pair::Known(_, Part::List(elements)) => elements.is_empty(),
        _ => false,
    };
    if shrinks || is_empty { map.0.create_key(key, ty) } else { map.0.child(Key::new(key, ty)) }
}
