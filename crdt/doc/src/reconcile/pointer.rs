//! The edits of a map or list that is named by a JSON pointer: deleting an entry or element, and moving one.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

use super::{list, map};
use crate::api::edit::{ListMut, MapMut};
use crate::api::read::aliases::hydrate_found;
use crate::state::path::ContainerType;
use crate::value::Value;
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::pointer::{keys_of, point};

impl MapMut<'_> {
    /// [Deletes](Self::delete) the entry or element at a path. The map or list that held it stays, even if it is
    /// empty now. The path is as for [`put_value`](Self::put_value), but leads only through maps and lists.
    ///
    /// # Errors
    /// There is no value at the path.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.put_value("/trip/stops/-", "Lund"))?;
    /// doc.transact(1, |tx| tx.delete_value("/trip/stops/0"))?;
    /// assert_eq!(doc.to_string(), r#"{"trip":{"stops":[]}}"#);
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    pub fn delete_value(&mut self, path: &str) -> Result<(), ValueError> {
        let keys = keys_of(path);
        let mut exists = false;
        with_slot(self, &keys, Parent::AsItIs, &mut |slot| {
            exists = !matches!(slot, Slot::Entry(map, key) if map::shown_type(map, key).is_none());
        })?;
        if !exists {
            return Err(ValueError::from(ValueErrorKind::NotFound).under_all(&keys));
        }
        with_slot(self, &keys, Parent::Keep, &mut |slot| match slot {
            Slot::Entry(map, key) => map.delete(key),
            Slot::Element(list, index) => _ = list.delete(index),
        })
    }

    /// [Moves](ListMut::move_to) the list element at a path to the index `to` of its list.
    ///
    /// # Errors
    /// There is no list element at the path.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.put_value("/stops", &vec!["Lund", "Oslo"]))?;
    /// doc.transact(1, |tx| tx.move_element("/stops/1", 0))?;
    /// assert_eq!(doc.to_string(), r#"{"stops":["Oslo","Lund"]}"#);
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    pub fn move_element(&mut self, path: &str, to: usize) -> Result<(), ValueError> {
        let (keys, mut is_moved) = (keys_of(path), false);
        with_slot(self, &keys, Parent::AsItIs, &mut |slot| {
            if let Slot::Element(list, index) = slot {
                is_moved = list.move_to(index, to);
            }
        })?;
        if is_moved { Ok(()) } else { Err(ValueError::from(ValueErrorKind::NotFound).under_all(&keys)) }
    }
}

/// The place of a value: any key of a map, or an existing element of a list.
pub(super) enum Slot<'a, 'b> {
    Entry(&'a mut MapMut<'b>, &'a str),
    Element(&'a mut ListMut<'b>, usize),
}

/// What happens to the map or list that holds a slot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Parent {
    AsItIs,
    /// It is marked, so that it stays when it becomes empty.
    Keep,
}

/// Follows `keys` through existing maps and lists, and calls `edit` with the slot that they name.
pub(super) fn with_slot(
    map: &mut MapMut<'_>,
    keys: &[String],
    parent: Parent,
    edit: &mut dyn FnMut(Slot<'_, '_>),
) -> Result<(), ValueError> {
    let Some((key, rest)) = keys.split_first() else { return Err(ValueErrorKind::NotFound.into()) };
    map.0.state().check()?;
    if rest.is_empty() {
        edit(Slot::Entry(map, key));
        return Ok(map.0.state().check()?);
    }
    let keeps = parent == Parent::Keep && rest.len() == 1;
    let result = match map::shown_type(map, key) {
        Some(ContainerType::Map) if keeps => with_slot(&mut map.create_map(key), rest, parent, edit),
        Some(ContainerType::Map) => with_slot(&mut map.map(key), rest, parent, edit),
        Some(ContainerType::List) if keeps => in_list(&mut map.create_list(key), rest, parent, edit),
        Some(ContainerType::List) => in_list(&mut map.list(key), rest, parent, edit),
        Some(_) => Err(ValueErrorKind::NotAContainer.into()),
        None => Err(ValueErrorKind::NotFound.into()),
    };
    map.0.state().check()?;
    result.map_err(|error| error.under(key))
}

fn in_list(
    list: &mut ListMut<'_>,
    keys: &[String],
    parent: Parent,
    edit: &mut dyn FnMut(Slot<'_, '_>),
) -> Result<(), ValueError> {
    let Some((key, rest)) = keys.split_first() else { return Err(ValueErrorKind::NotFound.into()) };
    let Some((index, element)) = key.parse().ok().and_then(|index| Some((index, list.element(index)?)))
    else {
        return Err(ValueError::from(ValueErrorKind::NoSuchElement { len: list.len() }).under(key));
    };
    if rest.is_empty() {
        edit(Slot::Element(list, index));
        return Ok(());
    }
    let result = match list::element_type(list, element) {
        Some(ContainerType::Map) => list.map(index).map(|mut map| with_slot(&mut map, rest, parent, edit)),
        Some(ContainerType::List) => list.list(index).map(|mut list| in_list(&mut list, rest, parent, edit)),
        _ => None,
    };
    result.unwrap_or(Err(ValueErrorKind::NotAContainer.into())).map_err(|error| error.under(key))
}

impl MapMut<'_> {
    /// Like [`Doc::hydrate`](crate::Doc::hydrate), with a path that starts at this map. It sees the edits of the
    /// open transaction.
    ///
    /// # Errors
    /// Those of [`Doc::hydrate`](crate::Doc::hydrate).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut days: Vec<String> = tx.hydrate::<Option<_>>("/days")?.unwrap_or_default();
    ///     days.push("Monday".into());
    ///     tx.reconcile("/days", &days)
    /// })?;
    /// assert_eq!(doc.get("/days/0"), Some("Monday".into()));
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    pub fn hydrate<T: DeserializeOwned>(&self, path: &str) -> Result<T, ValueError> {
        self.hydrate_found(self.find(path).as_mut(), path).map(|(value, _)| value)
    }

    pub(super) fn hydrate_found<T: DeserializeOwned>(
        &self,
        found: Option<&mut Value>,
        path: &str,
    ) -> Result<(T, bool), ValueError> {
        hydrate_found((self.0.state(), &self.pointer_to(path).unwrap_or_default()), found, path)
    }

    pub(super) fn find(&self, path: &str) -> Option<Value> {
        self.0
            .state()
            .get(&self.pointer_to(path)?)
            .or_else(|| path.is_empty().then(|| Value::Map(BTreeMap::new())))
    }

    /// The keys that lead from the root of the document to a path.
    pub(super) fn keys_to(&self, path: &str) -> Vec<String> {
        keys_of(self.pointer_to(path).as_deref().unwrap_or(path))
    }

    fn pointer_to(&self, path: &str) -> Option<String> {
        let mut pointer = self.0.state().pointer(&self.0.path())?;
        keys_of(path).iter().for_each(|key| point(&mut pointer, key));
        Some(pointer)
    }
}
