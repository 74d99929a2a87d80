//! Moves the structs, lists, maps and texts of a schema to other lists and keys.

use std::fmt;
use std::marker::PhantomData;

use super::{Container, FieldMut, FieldRef, List, Map};
use crate::api::edit::MapMut;
use crate::api::edit::moves::calls::MoveError;
use crate::api::read::container_id::ContainerId;
use crate::state::path::Key;

/// A [`ContainerId`] with the type of its container, which can move only to a list or map of that type.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// use crdt::doc::schema::{List, Map, Text};
/// type Board = Map<List<Text>>;
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| {
///     let mut board = tx.edit_as::<Board>();
///     board.entry("todo").push().insert(0, "milk");
///     let card = board.entry("todo").read().id_at(0).unwrap();
///     board.entry("done").move_here(0, &card)
/// })?;
/// assert_eq!(doc.to_string(), r#"{"done":["milk"],"todo":[]}"#);
/// # Ok::<(), crdt::doc::MoveError>(())
/// ```
pub struct Id<T>(ContainerId, PhantomData<fn() -> T>);

impl<T> Id<T> {
    /// The id without its type, as [`Doc::locate`](crate::Doc::locate) takes it.
    pub fn untyped(&self) -> &ContainerId {
        &self.0
    }
}

/// The caller vouches for the type. A field of another type reads as empty.
impl<T: Container> From<ContainerId> for Id<T> {
    fn from(id: ContainerId) -> Self {
        Id(id, PhantomData)
    }
}

impl<T> Clone for Id<T> {
    fn clone(&self) -> Self {
        Id(self.0.clone(), PhantomData)
    }
}

impl<T> PartialEq for Id<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<T> Eq for Id<T> {}

impl<T> fmt::Debug for Id<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<F> FieldRef<'_, F> {
    fn id_of_child<T: Container>(&self, key: Key) -> Option<Id<T>> {
        let path = self.state.child_path(&self.path, key);
        self.state.shows(&path).then(|| ContainerId::of(path))?.map(Id::from)
    }
}

impl<T: Container> FieldRef<'_, List<T>> {
    /// The id of the element at `index`; `None` if there is no such element.
    pub fn id_at(&self, index: usize) -> Option<Id<T>> {
        let element = self.state.element(&self.path, index)?;
        self.id_of_child(Key::item(element, T::KIND.0))
    }
}

impl<T: Container> FieldRef<'_, Map<T>> {
    /// The id of the entry under a key; `None` if there is no such entry.
    pub fn id_at(&self, key: &str) -> Option<Id<T>> {
        self.id_of_child(Key::new(key, T::KIND.0))
    }
}

impl<T: Container> FieldMut<'_, List<T>> {
    /// [Moves](MapMut::move_value) an element or entry to an index of this list; past the end, to the end.
    ///
    /// # Errors
    /// See [`MoveError`].
    pub fn move_here(&mut self, index: usize, id: &Id<T>) -> Result<(), MoveError> {
        self.list().move_here(index, id.untyped())
    }

    /// Moves the element at an index to the [trash](crate::Doc::trash). An undo, or `move_here` with the returned id,
    /// brings it back with the edits that others have made meanwhile.
    ///
    /// # Errors
    /// See [`MoveError`].
    pub fn move_to_trash(&mut self, index: usize) -> Result<Id<T>, MoveError> {
        let id = self.read().id_at(index).ok_or(MoveError::NotFound)?;
        MapMut(self.place.here()).move_to_trash(id.untyped())?;
        Ok(id)
    }
}

impl<T: Container> FieldMut<'_, Map<T>> {
    /// [Moves](MapMut::move_value) an element or entry to a key of this map, in place of the key's value.
    ///
    /// # Errors
    /// See [`MoveError`].
    pub fn move_here(&mut self, key: &str, id: &Id<T>) -> Result<(), MoveError> {
        MapMut(self.place.here()).move_here(key, id.untyped())
    }

    /// Moves the entry under a key to the [trash](crate::Doc::trash). An undo, or `move_here` with the returned id,
    /// brings it back with the edits that others have made meanwhile.
    ///
    /// # Errors
    /// See [`MoveError`].
    pub fn move_to_trash(&mut self, key: &str) -> Result<Id<T>, MoveError> {
        let id = self.read().id_at(key).ok_or(MoveError::NotFound)?;
        MapMut(self.place.here()).move_to_trash(id.untyped())?;
        Ok(id)
    }
}
