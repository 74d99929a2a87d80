//! All that the writer knows about leaves, the containers that hold only plain values.

use crdt_core::Dot;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedSet;

use super::initial_type;
use super::map::{reconcile_entry, shown_type};
use crate::api::edit::{MapMut, SetMut};
use crate::reconcile::part::Part;
use crate::reconcile::plan::{Pair, keeps_positions};
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key};
use crate::text::Text;
use crate::value::convert::node::{ListKind, Node, ScalarKind};
use crate::value::{Scalar, Value};

/// The type of the container under a key that may be edited to show `new`.
pub(super) fn continued_type(
    map: &mut MapMut<'_>,
    key: &str,
    old: Option<&Value>,
    new: &Node,
) -> Option<ContainerType> {
    let ty = emptied_type(map, key, old).or_else(|| shown_type(map, key))?;
    match (ty, new) {
        _ if old.is_some_and(|old| new.replaces(old)) => None,
        (_, Node::Map(..)) => Some(ContainerType::Map),
        // A plain value continues as the text or counter that the shape names, and so merges with concurrent edits.
        (ContainerType::Register, Node::Scalar(new, kind)) => {
            let noted = match kind {
                ScalarKind::Register | ScalarKind::Byte => {
                    initial_type::noted_kind(map.0.state(), &map.0.path(), key)
                }
                _ => None,
            };
            match (noted.unwrap_or(*kind), old.and_then(Value::as_scalar), new) {
                (ScalarKind::Text, Some(Scalar::Str(_)), Scalar::Str(_)) => Some(ContainerType::Text),
                (ScalarKind::Counter | ScalarKind::Reset, Some(Scalar::Int(_)), _) => {
                    Some(ContainerType::Counter)
                }
                _ => Some(ty),
            }
        }
        (ContainerType::List, Node::List(_, kind)) => {
            let old = old.and_then(Value::as_list).unwrap_or_default();
            if matches!(kind, ListKind::Set) && old.iter().all(|item| item.as_scalar().is_some()) {
                return Some(ContainerType::Set);
            }
            let list = map.0.state().child_path(&map.0.path(), Key::new(key, ty));
            keeps_positions(map.0.state(), &list, old, new).then_some(ty)
        }
        (ContainerType::Text, Node::Scalar(Scalar::Str(_), _)) => Some(ty),
        (ContainerType::Text | ContainerType::List, _) => None,
        _ => Some(ty),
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

/// Whether a part is the empty list that a set or tree shows once it has been emptied.
pub(super) fn is_emptied(ty: ContainerType, part: &Part) -> bool {
    matches!(ty, ContainerType::Set | ContainerType::RwSet | ContainerType::Tree)
        && matches!(part, Part::List(elements) if elements.is_empty())
}

/// Whether a container of type `ty` can follow `old` without a new generation of their key.
pub(super) fn gives_way(old: &Part, ty: ContainerType) -> bool {
    match (old.ty(), ty) {
        // A disabled flag shows as a register with `false`.
        (ContainerType::Register, ContainerType::Flag) => old.value() == false.into(),
        (ContainerType::Flag, ContainerType::Register) => true,
        _ => is_emptied(ty, old),
    }
}

/// Whether a container is no list, but shows as one.
pub(super) fn shows_as_list(ty: ContainerType) -> bool {
    use ContainerType::{Log, RwSet, Set, Tree, Values};
    matches!(ty, Set | RwSet | Log | Tree | Values)
}

/// Whether concurrent writes of a plain value of this kind merge.
pub(super) fn merges(kind: ScalarKind) -> bool {
    matches!(kind, ScalarKind::Text | ScalarKind::Counter | ScalarKind::Reset | ScalarKind::Flag)
}

#[inline]
pub(super) fn create_scalar(map: &mut MapMut<'_>, key: &str, new: &Scalar, kind: ScalarKind) {
    match (kind, new) {
        (ScalarKind::Counter | ScalarKind::Reset, Scalar::Int(n)) => {
            map.create_leaf(key, ContainerType::Counter, &(*n).into())
        }
        (ScalarKind::Flag, Scalar::Bool(true)) => map.flag(key).enable(),
        _ => map.put(key, new.clone()),
    }
}

pub(super) fn create_set(map: &mut MapMut<'_>, key: &str, items: &[Node]) {
    let mut members: Vec<&Scalar> = items.iter().filter_map(Node::as_scalar).collect();
    members.lean_sort_unstable();
    members.dedup();
    let mut set = map.set(key);
    for member in members {
        set.insert(member.clone());
    }
}

/// Edits a leaf of type `ty` so that it shows the new content. Returns `false` if it cannot.
pub(super) fn edit(map: &mut MapMut<'_>, key: &str, ty: ContainerType, pair: Pair<'_>) -> bool {
    match pair {
        Pair::Guessed(old, Node::Scalar(new, kind)) => return update_scalar(map, key, ty, old, new, *kind),
        Pair::Guessed(old, new) => return update_list(map, key, ty, old, new),
        Pair::Known(Some(_), Part::Leaf(_, new)) => restore(map, key, ty, new),
        Pair::Known(None, Part::Leaf(_, new)) => map.create_leaf(key, ty, new),
        Pair::Known(..) => return false,
    }
    true
}

fn update_scalar(
    map: &mut MapMut<'_>,
    key: &str,
    ty: ContainerType,
    old: Option<&Value>,
    new: &Scalar,
    kind: ScalarKind,
) -> bool {
    let old_number = old.and_then(Value::as_i64).unwrap_or_default();
    match (ty, new) {
        (ContainerType::Counter, Scalar::Int(n)) => {
            if *n == 0 && (kind == ScalarKind::Reset || !map.0.state().is_declared()) {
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

fn update_list(map: &mut MapMut<'_>, key: &str, ty: ContainerType, old: Option<&Value>, new: &Node) -> bool {
    let Node::List(items, _) = new else { return false };
    let old_items = old.and_then(Value::as_list).unwrap_or_default();
    match (ty, new.as_scalars()) {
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
        (ContainerType::Register, _) => match (old.and_then(Value::as_bytes), new.as_byte_vec()) {
            (Some(_), Some(bytes)) => map.put(key, bytes),
            _ => return false,
        },
        _ => return false,
    }
    true
}

/// Writes the marker of an empty list, which a set or tree hides while it has content.
pub(crate) fn show_as_list_when_empty(map: &mut MapMut<'_>, key: &str) {
    map.0.child(Key::new(key, ContainerType::EmptyList)).set_marker();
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

/// Gives a leaf the value that it has in an excerpt.
fn restore(map: &mut MapMut<'_>, key: &str, ty: ContainerType, new: &Value) {
    let items = new.as_list().unwrap_or_default();
    let new = match (ty, new) {
        (ContainerType::Values, _) => Node::of_value(&Value::List(items.iter().take(1).cloned().collect())),
        (ContainerType::Counter, Value::Scalar(n)) => Node::Scalar(n.clone(), ScalarKind::Counter),
        (ContainerType::Log, _) => {
            // The entries that both logs start with keep their timestamps.
            let mut place = map.0.child(Key::new(key, ty));
            let entries =
                || place.container().and_then(Container::log).into_iter().flat_map(|log| log.stamped());
            let kept =
                entries().zip(items).take_while(|((.., old), new)| new.as_scalar() == Some(old)).count();
            let later: Vec<Dot> = entries().skip(kept).map(|(_, event, _)| event).collect();
            for event in later {
                place.retract(event);
            }
            return map.create_leaf(key, ty, &Value::List(items[kept..].to_vec()));
        }
        _ => Node::of_value(new),
    };
    reconcile_entry(map, key, &new);
}
