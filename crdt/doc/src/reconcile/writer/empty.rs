//! Writes a value that consists only of empty containers in place of another one.
//!
//! Apps write such values as defaults, or to clear a collection. Neither is meant to discard what others add, so the
//! write deletes the entries that it has seen, and starts no generation of its key.

use super::leaf;
use super::map::shown_type;
use crate::api::edit::MapMut;
use crate::state::path::ContainerType;
use crate::value::Scalar;
use crate::value::convert::node::{Node, ScalarKind};

/// Whether a value has no content other than empty maps, lists, sets and texts.
pub(super) fn is_empty(node: &Node) -> bool {
    match node {
        _ if node.is_indivisible() => false,
        Node::Scalar(Scalar::Str(text), ScalarKind::Text) => text.is_empty(),
        Node::Scalar(..) => false,
        Node::List(items, _) => items.is_empty(),
        Node::Map(entries, ..) => entries.values().all(is_empty),
    }
}

/// Writes a value that [is empty](is_empty) under a key.
pub(super) fn put(map: &mut MapMut<'_>, key: &str, new: &Node) {
    match new {
        Node::Scalar(..) => {
            if shown_type(map, key) == Some(ContainerType::Register) {
                map.remove(key);
            }
            map.create_text(key).clear();
        }
        Node::List(..) => {
            if shown_type(map, key).is_some_and(leaf::shows_as_list) {
                map.remove(key);
            }
            let mut list = map.create_list(key);
            (0..list.len()).rev().for_each(|index| _ = list.delete(index));
        }
        Node::Map(entries, ..) => {
            let mut inner = map.create_map(key);
            inner.keys().filter(|key| !entries.contains_key(key)).for_each(|key| inner.delete(&key));
            entries.iter().for_each(|(key, new)| put(&mut inner, key, new));
        }
    }
}
