//! The two halves of a move, for the daemon's JSON patches, which may delete or reuse a record's old place in between.

use super::calls::MoveError;
use crate::api::edit::{Destination, MapMut};
use crate::api::read::container_id::ContainerId;
use crate::state::path::ContainerType;
use crate::value::pointer::keys_of;

impl MapMut<'_> {
    /// Takes a container out of its list or map. The transaction has to call [`put_lifted`](Self::put_lifted) or
    /// [`delete_lifted`](Self::delete_lifted), and must not write with a `movable` rule until then.
    #[doc(hidden)]
    pub fn lift(&mut self, container: &ContainerId) {
        let mut record = self.0.at(container.home());
        record.keep_parent();
        record.lift();
    }

    /// Inserts a lifted container into an existing list, or puts it under a key of an existing map.
    #[doc(hidden)]
    pub fn put_lifted(&mut self, container: &ContainerId, to: &str) -> Result<(), MoveError> {
        let keys = keys_of(to);
        let (last, above) = keys.split_last().ok_or(MoveError::NoDestination)?;
        let parent = self.container_at(above).ok_or(MoveError::NoDestination)?;
        let record = self.0.at(container.home()).number();
        let mut parent = self.0.at(&parent);
        let destination = match (parent.view().ty(), last.parse()) {
            (ContainerType::Map, _) => Destination::Key(last),
            (ContainerType::List, Ok(index)) => Destination::Index(index),
            _ => return Err(MoveError::NoDestination),
        };
        parent.put_record(record, destination);
        Ok(())
    }

    /// Deletes the containers that are still lifted.
    #[doc(hidden)]
    pub fn delete_lifted(&mut self) {
        for record in self.0.state().nodes().lifted_records() {
            self.0.at_node(record).delete_record();
        }
        self.release_lifted();
    }

    /// Lets the containers that are still lifted go back.
    #[doc(hidden)]
    pub fn release_lifted(&mut self) {
        self.0.release_all();
    }
}
