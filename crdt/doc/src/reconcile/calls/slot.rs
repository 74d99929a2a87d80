//! Deletes, moves or reads the value at a JSON pointer.

use serde::de::DeserializeOwned;

use crate::api::edit::MapMut;
use crate::api::read::aliases::hydrate_found;
use crate::reconcile::moves::declared;
use crate::reconcile::moves::unread::Reader;
use crate::reconcile::pointer::{Route, Slot, with_slot};
use crate::reconcile::shape::Shape;
use crate::reconcile::writer::map::shown_type;
use crate::value::Value;
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::pointer::keys_of;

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
        // The parent must not be marked if there is nothing to delete.
        with_slot(self, &keys, Route::MapsAndLists, &mut |slot| match slot {
            Slot::Entry(map, key) if shown_type(map, key).is_none() => Err(ValueErrorKind::NotFound),
            _ => Ok(()),
        })?;
        with_slot(self, &keys, Route::KeepParent, &mut |slot| {
            match slot {
                Slot::Entry(map, key) => map.delete(key),
                Slot::Element(list, index) => _ = list.delete(index),
            }
            Ok(())
        })
    }

    /// Like [`delete_value`](Self::delete_value), but with a [declared](Shape::declared) shape, a value that is or holds a
    /// record moves to the [trash](crate::Doc::trash).
    ///
    /// # Errors
    /// There is no value at the path.
    pub fn delete_value_with(&mut self, path: &str, shape: &Shape) -> Result<(), ValueError> {
        self.delete_as_read(path, shape, None)
    }

    /// Like [`delete_value_with`](Self::delete_value_with), for an app that may have read less than is stored.
    #[doc(hidden)]
    pub fn delete_as_read(
        &mut self,
        path: &str,
        shape: &Shape,
        reader: Option<Reader<'_>>,
    ) -> Result<(), ValueError> {
        self.0.state().check()?;
        if shape.is_declared()
            && !path.is_empty()
            && let Some(value) = self.find(path)
            && declared::delete(self, keys_of(path), &value, shape, reader)?
        {
            return Ok(());
        }
        self.delete_value(path)
    }

    /// Treats a value that has just been created by hand as if it had been written with a declared shape.
    #[doc(hidden)]
    pub fn adopt(&mut self, path: &str, shape: &Shape) -> Result<(), ValueError> {
        self.adopt_as_read(path, shape, None)
    }

    /// Like [`adopt`](Self::adopt), for an app that may have read less than is stored.
    #[doc(hidden)]
    pub fn adopt_as_read(
        &mut self,
        path: &str,
        shape: &Shape,
        reader: Option<Reader<'_>>,
    ) -> Result<(), ValueError> {
        match self.find(path).filter(|_| shape.is_declared()) {
            Some(value) => declared::adopt(self, keys_of(path), &value, shape, reader),
            None => Ok(()),
        }
    }

    /// [Moves](crate::ListMut::move_to) the list element at a path to the index `to` of its list.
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
        with_slot(self, &keys_of(path), Route::MapsAndLists, &mut |slot| {
            let Slot::Element(list, index) = slot else { return Err(ValueErrorKind::NotFound) };
            if list.move_to(index, to) { Ok(()) } else { Err(ValueErrorKind::NotFound) }
        })
    }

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
}
