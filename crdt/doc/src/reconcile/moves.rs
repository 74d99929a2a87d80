//! What a write does about records that have changed their places.

pub(super) mod arrangement;
pub(super) mod carried;
pub(super) mod declared;
mod drag;
mod namesakes;
mod records;
pub(super) mod relocation;
mod revival;
pub(super) mod unread;

use crate::api::edit::{Destination, MapMut, Place};
use crate::state::path::ContainerType;

/// The map or list that takes a record at some keys, and the place in it.
pub(super) fn destination<'a>(
    map: &'a mut MapMut<'_>,
    keys: &'a [String],
) -> Option<(Place<'a>, Destination<'a>)> {
    let (last, above) = keys.split_last()?;
    let parent = map.0.at(&map.container_at(above)?);
    match parent.view().ty() {
        ContainerType::List => Some((parent, Destination::Index(last.parse().ok()?))),
        ContainerType::Map => Some((parent, Destination::Key(last))),
        _ => None,
    }
}
