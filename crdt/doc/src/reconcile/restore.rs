//! [`MapMut::restore`]: the edits that give a document the content of an [`Excerpt`].
//!
//! In this file, `now` is what the document shows and `then` is the excerpt.

use std::collections::VecDeque;

use crdt_core::Dot;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::arrangement::Waiting;
use super::excerpt::{self, Entries, Excerpt, Part, RichText, Row};
use super::pointer::{Parent, Slot, with_slot};
use super::{list, map, tree};
use crate::api::doc::Doc;
use crate::api::edit::{Destination, ListMut, MapMut, TextMut, TreeMut};
use crate::matching::elements;
use crate::state::container::Container;
use crate::state::nodes::NodeIdx;
use crate::state::path::{ContainerType, Key, Name};
use crate::value::convert::node::{Node, ScalarKind};
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::pointer::keys_of;
use crate::value::{Scalar, Value};

impl MapMut<'_> {
    /// Makes the edits that turn the content at a path into an excerpt, including its container types and marks.
    /// With the excerpt of an earlier state, this rolls a document back by new edits, which sync like any others.
    ///
    /// Only the differences are written, as by [`reconcile`](Self::reconcile), so concurrent edits of the rest
    /// survive. List elements and tree nodes are matched by their ids, and removed nodes come back from the trash.
    /// A node that was purged, or deleted with its tree, gets a new id. A multi-value register gets only the first of
    /// its concurrent values.
    ///
    /// The path leads through existing maps and lists, to any key of a map or to an element of a list. A list
    /// holds only plain values, texts, maps and lists, so another container becomes plain data there.
    ///
    /// # Errors
    /// Nothing is written if the path leads nowhere, if it is empty and the excerpt is not a map, or if the
    /// document would be nested more than [`Doc::MAX_DEPTH`] levels deep.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// alice.transact(0, |tx| tx.text("note").insert(0, "Bring a tent."));
    /// let monday = alice.excerpt("").unwrap();
    /// alice.transact(1, |tx| tx.text("note").set("Bring a caravan."));
    /// let mut bob = alice.fork(ReplicaId::from_u128(2));
    ///
    /// alice.transact(2, |tx| tx.restore("", &monday))?;
    /// bob.transact(2, |tx| tx.text("note").insert(0, "Ada: "));
    /// alice.merge(&bob)?;
    /// assert_eq!(alice.get("/note"), Some("Ada: Bring a tent.".into()));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn restore(&mut self, path: &str, excerpt: &Excerpt) -> Result<(), ValueError> {
        self.0.state().check()?;
        let (mut keys, then) = (keys_of(path), &excerpt.0);
        let mut waiting = Vec::new();
        if self.0.state().nodes().has_moves()
            && self.0.depth() + keys.len() + then.height(true) <= Doc::MAX_DEPTH
            && let Some(top) = self.container_at(&keys)
        {
            waiting = excerpt.1.restore(&mut self.0, &top);
            // A record may have left a list on the way there.
            if let Some(pointer) = self.0.state().pointer(&top) {
                let all = keys_of(&pointer);
                keys = all[all.len().saturating_sub(keys.len())..].to_vec();
            }
        }
        let mut result = self.restore_part(&keys, then);
        for Waiting { record, keys: inner } in waiting {
            let keys = [&keys[..], &inner].concat();
            match then.below(&inner) {
                Some(part) if result.is_ok() && self.replace_copy(&keys, record) => {
                    result = self.restore_part(&keys, part);
                }
                _ => self.0.at_node(record).release(),
            }
        }
        result
    }

    /// Puts a lifted record in place of the copy that has been written at some keys. Returns whether it could.
    fn replace_copy(&mut self, keys: &[String], record: NodeIdx) -> bool {
        let Some((last, above)) = keys.split_last() else { return false };
        let Some(parent) = self.container_at(above) else { return false };
        let mut parent = self.0.at(&parent);
        let destination = match (parent.view().ty(), last.parse()) {
            (ContainerType::List, Ok(index)) => {
                ListMut(parent.here()).delete(index);
                Destination::Index(index)
            }
            (ContainerType::Map, _) => Destination::Key(last),
            _ => return false,
        };
        parent.put_record(record, destination);
        true
    }

    fn restore_part(&mut self, keys: &[String], then: &Part) -> Result<(), ValueError> {
        let depth = self.0.depth() + keys.len();
        let fits = |is_element| depth + then.height(is_element) <= Doc::MAX_DEPTH;
        let mut is_written = false;
        match then {
            Part::Map(_) if keys.is_empty() && !fits(false) => {}
            Part::Map(then) if keys.is_empty() => {
                restore_map(self, &excerpt::entries(self.0.state(), &self.0.path()), then);
                is_written = true;
            }
            _ if keys.is_empty() => return Err(ValueErrorKind::NotAMap.into()),
            _ => with_slot(self, keys, Parent::AsItIs, &mut |slot| {
                is_written = fits(matches!(slot, Slot::Element(..)));
                if is_written {
                    restore_slot(slot, then);
                }
            })?,
        }
        let too_deep = ValueError::from(ValueErrorKind::TooDeep { limit: Doc::MAX_DEPTH });
        if is_written { Ok(()) } else { Err(too_deep.under_all(keys)) }
    }
}

fn restore_slot(slot: Slot<'_, '_>, then: &Part) {
    match slot {
        Slot::Entry(map, key) => {
            let now = Part::named(map.0.state(), &map.0.path(), &Name::from(key));
            restore_entry(map, key, now.as_ref(), then);
        }
        Slot::Element(list, index) => {
            let name = list.element(index).map(Name::Item);
            match name.and_then(|name| Part::named(list.0.state(), &list.0.path(), &name)) {
                Some(now) if continues(&now, then) => restore_element(list, index, &now, then),
                _ => {
                    list.delete(index);
                    insert_element(list, index, then);
                }
            }
        }
    }
}

fn restore_map(map: &mut MapMut<'_>, now: &Entries, then: &Entries) {
    for key in now.keys().filter(|key| !then.contains_key(*key)) {
        map.delete(key);
    }
    for (key, then) in then {
        restore_entry(map, key, now.get(key), then);
    }
}

pub(super) fn restore_entry(map: &mut MapMut<'_>, key: &str, now: Option<&Part>, then: &Part) {
    use ContainerType::{Flag, Register, RwSet, Set, Tree};
    let is_empty_list = |part: &Part| matches!(part, Part::List(elements) if elements.is_empty());
    let now = match now.map(|now| (now, now.ty(), then.ty())) {
        None => None,
        Some((now, ..)) if now == then => return,
        Some((now, was, will_be)) if was == will_be => Some(now),
        // An emptied set or tree shows as an empty list, and a disabled flag as a register with `false`.
        Some((now, _, Set | RwSet | Tree)) if is_empty_list(now) => None,
        Some((_, Set | RwSet | Tree, _)) if is_empty_list(then) => return reconcile(map, key, &then.value()),
        Some((now, Register, Flag)) if now.value() == false.into() => None,
        Some((_, Flag, Register)) => None,
        Some(_) => {
            map.0.replace_key(key);
            None
        }
    };
    match (now, then) {
        (Some(_), Part::Leaf(ty, then)) => restore_leaf(map, key, *ty, then),
        (None, Part::Leaf(ty, then)) => create_leaf(map, key, *ty, then),
        (_, Part::Text(then)) => restore_text(&mut map.create_text(key), then),
        (_, Part::Tree(then)) => restore_tree(&mut map.tree(key), then),
        // A map or list that loses content is marked; `map.rs` says why.
        (now, Part::Map(then)) => {
            let now = if let Some(Part::Map(now)) = now { now } else { &Entries::new() };
            let is_marked = then.is_empty() || now.keys().any(|key| !then.contains_key(key));
            restore_map(&mut if is_marked { map.create_map(key) } else { map.map(key) }, now, then);
        }
        (now, Part::List(then)) => {
            let now = if let Some(Part::List(now)) = now { &now[..] } else { &[] };
            let sources = element_sources(now, then);
            let is_marked = then.is_empty() || sources.iter().flatten().count() < now.len();
            let mut list = if is_marked { map.create_list(key) } else { map.list(key) };
            restore_list(&mut list, now, then, &sources);
        }
    }
}

fn reconcile(map: &mut MapMut<'_>, key: &str, then: &Value) {
    map::reconcile_entry(map, key, map.get(key).as_ref(), &Node::of_value(then));
}

/// Edits a container that has the type `ty` already.
fn restore_leaf(map: &mut MapMut<'_>, key: &str, ty: ContainerType, then: &Value) {
    let items = then.as_list().unwrap_or_default();
    match (ty, then) {
        (ContainerType::Values, _) => {
            reconcile(map, key, &Value::List(items.iter().take(1).cloned().collect()))
        }
        (ContainerType::Counter, Value::Scalar(n)) => {
            map::reconcile_entry(
                map,
                key,
                map.get(key).as_ref(),
                &Node::Scalar(n.clone(), ScalarKind::Counter),
            );
        }
        (ContainerType::Log, _) => {
            // The entries that both logs start with keep their timestamps.
            let mut place = map.0.child(Key::new(key, ty));
            let entries =
                || place.container().and_then(Container::log).into_iter().flat_map(|log| log.stamped());
            let kept =
                entries().zip(items).take_while(|((.., now), then)| then.as_scalar() == Some(now)).count();
            let later: Vec<Dot> = entries().skip(kept).map(|(_, event, _)| event).collect();
            later.into_iter().for_each(|event| place.retract(event));
            create_leaf(map, key, ty, &Value::List(items[kept..].to_vec()));
        }
        _ => reconcile(map, key, then),
    }
}

fn create_leaf(map: &mut MapMut<'_>, key: &str, ty: ContainerType, then: &Value) {
    let mut items = then.as_list().unwrap_or_default().iter().filter_map(Value::as_scalar).cloned();
    let (scalar, number) = (then.as_scalar().cloned().unwrap_or_default(), then.as_i64().unwrap_or_default());
    match ty {
        ContainerType::Set => items.for_each(|member| map.set(key).insert(member)),
        ContainerType::RwSet => items.for_each(|member| map.rw_set(key).insert(member)),
        ContainerType::Log => items.for_each(|entry| map.log(key).append(entry)),
        ContainerType::Values => map.offer(key, items.next()),
        ContainerType::Counter => map::create(map, key, &Node::Scalar(scalar, ScalarKind::Counter)),
        ContainerType::Flag => map.flag(key).enable(),
        ContainerType::DwFlag => map.dw_flag(key).enable(),
        ContainerType::Max => map.max(key).set(number),
        ContainerType::Min => map.min(key).set(number),
        _ => map.put(key, scalar),
    }
}

pub(super) fn restore_text(text: &mut TextMut<'_>, then: &RichText) {
    text.set(&then.string);
    let (now, len) = (excerpt::formats(text, text.marks()), text.len());
    for key in now.keys().chain(then.formats.keys()).collect::<SortedSet<_>>() {
        let sides = [now.get(key), then.formats.get(key)];
        let edges: SortedSet<usize> =
            sides.iter().flatten().flat_map(|changes| changes.keys().copied()).chain([len]).collect();
        for (&start, &end) in edges.iter().zip(edges.iter().skip(1)) {
            match sides.map(|changes| changes?.range(..=start).next_back()?.1.as_ref()) {
                [Some((now, _)), Some((then, _))] if now == then => {}
                [_, Some((value, expand))] => text.mark(start..end, key, value.clone(), *expand),
                [Some((_, expand)), None] => text.mark(start..end, key, Scalar::Null, *expand),
                [None, None] => {}
            }
        }
    }
}

/// Whether a list element that holds `now` can be edited to hold `then`.
fn continues(now: &Part, then: &Part) -> bool {
    use ContainerType::{List, Map, Register, Text};
    now.ty() == then.ty() && matches!(then.ty(), Register | Text | Map | List)
}

/// Matches list elements by their ids. An element that was deleted and restored has a new id, so the others are
/// matched if they are equal.
fn element_sources(now: &[(Dot, Part)], then: &[(Dot, Part)]) -> elements::Sources {
    let mut unmatched: SortedMap<Dot, usize> = now.iter().map(|(id, _)| *id).zip(0..).collect();
    let mut sources: elements::Sources = then.iter().map(|(id, _)| unmatched.remove(id)).collect();
    let rest: SortedSet<_> = unmatched.into_values().collect();
    let mut equal = ByValue::new(rest.into_iter().map(|index| (now[index].1.value(), index)));
    for (source, (_, then)) in sources.iter_mut().zip(then) {
        *source = source.or_else(|| equal.take(&then.value())).filter(|from| continues(&now[*from].1, then));
    }
    sources
}

fn restore_list(
    list: &mut ListMut<'_>,
    now: &[(Dot, Part)],
    then: &[(Dot, Part)],
    sources: &[Option<usize>],
) {
    let elements: Vec<Dot> = now.iter().map(|(id, _)| *id).collect();
    list::arrange(list, &elements, sources, &mut |list, index, nth| match sources[nth] {
        Some(from) => restore_element(list, index, &now[from].1, &then[nth].1),
        None => insert_element(list, index, &then[nth].1),
    });
}

fn insert_element(list: &mut ListMut<'_>, index: usize, then: &Part) {
    match then {
        Part::Text(then) => restore_text(&mut list.insert_text(index), then),
        Part::Map(then) => restore_map(&mut list.insert_map(index), &Entries::new(), then),
        Part::List(then) => restore_list(&mut list.insert_list(index), &[], then, &vec![None; then.len()]),
        Part::Leaf(..) | Part::Tree(_) => list::insert(list, index, &Node::of_value(&then.value())),
    }
}

/// Edits an element that [`continues`] as `then`.
fn restore_element(list: &mut ListMut<'_>, index: usize, now: &Part, then: &Part) {
    match (now, then) {
        _ if now == then => {}
        (_, Part::Leaf(_, Value::Scalar(then))) => _ = list.put(index, then.clone()),
        (_, Part::Text(then)) => _ = list.text(index).map(|mut text| restore_text(&mut text, then)),
        (Part::Map(now), Part::Map(then)) => {
            _ = list.map(index).map(|mut map| restore_map(&mut map, now, then))
        }
        (Part::List(now), Part::List(then)) => {
            if let Some(mut inner) = list.list(index) {
                restore_list(&mut inner, now, then, &element_sources(now, then));
            }
        }
        _ => {}
    }
}

fn restore_tree(tree: &mut TreeMut<'_>, then: &[Row]) {
    let (state, path) = (tree.0.state(), tree.0.path());
    let nodes = tree.0.container().and_then(Container::tree);
    let exists = |node: &Dot| nodes.is_some_and(|nodes| nodes.parent_of(*node).is_some());
    // A node that was purged and restored has a new id.
    let listed: SortedSet<Dot> = then.iter().map(|row| row.node).collect();
    let others = tree::shown_nodes(tree).into_iter().filter(|node| !listed.contains(node));
    let mut equal =
        ByValue::new(others.map(|node| (excerpt::value_of(&excerpt::node_data(state, &path, node)), node)));

    let (mut slots, mut ancestors) = (Vec::new(), Vec::new());
    for (index, row) in then.iter().enumerate() {
        ancestors.truncate(row.depth);
        let node = Some(row.node).filter(exists).or_else(|| equal.take(&excerpt::value_of(&row.data)));
        slots.push(tree::Slot { node, parent: ancestors.last().copied() });
        ancestors.push(index);
    }
    tree::arrange(tree, &slots, &mut |data, index| {
        restore_map(data, &excerpt::entries(data.0.state(), &data.0.path()), &then[index].data);
    });
}

/// Finds list elements or tree nodes by their content. Equal ones are handed out in order.
struct ByValue<T>(SortedMap<String, VecDeque<T>>);

impl<T> ByValue<T> {
    fn new(items: impl Iterator<Item = (Value, T)>) -> Self {
        let mut by_json: SortedMap<String, VecDeque<T>> = SortedMap::new();
        for (value, item) in items {
            by_json.entry(value.to_string()).or_default().push_back(item);
        }
        ByValue(by_json)
    }

    fn take(&mut self, value: &Value) -> Option<T> {
        self.0.get_mut(&value.to_string())?.pop_front()
    }
}
