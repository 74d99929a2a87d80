//! Writes the first content of a text or list so that it counts once if several replicas start with the same.
//!
//! That happens with `entry(day).or_insert(template)`. Such content is written by [derived events](crate::graph::derived).
//! Each of these texts and lists adds a writer to the document, so this is done only where replicas are likely to meet.

use std::mem::discriminant;

use super::list;
use crate::api::edit::MapMut;
use crate::changes::undo::inverse::Inverse;
use crate::graph::derived::Purpose;
use crate::state::path::{ContainerType, Key};
use crate::text::Text;
use crate::value::Scalar;
use crate::value::convert::node::{Absent, Entries, ListKind, Node, ScalarKind};

/// A write that adds more entries to one map is an import.
const MAX_ADDED: usize = 32;

/// The most writers that guessed templates and defaults add to a document.
const MAX_WRITERS: usize = 2_000;

/// Whether the entries that a write adds to a map of `old_len` entries may be templates.
pub(super) fn is_expected_in(map: &MapMut<'_>, old_len: usize, new: &Entries, absent: &Absent) -> bool {
    let is_collection = match absent {
        Absent::Known(intent) => intent.is_collection,
        Absent::Delete => map.0.depth() > 0,
        _ => false,
    };
    // JSON does not tell a collection from a record, but the fields of a record seldom have one type.
    let mut kinds = new.values().map(discriminant);
    let first = kinds.next();
    is_collection && new.len() <= old_len + MAX_ADDED && kinds.all(|kind| Some(kind) == first)
}

/// Whether equal content may be taken for a template. A list of numbers holds amounts, and two equal ones both count.
pub(super) fn may_guess(map: &MapMut<'_>, new: &Node) -> bool {
    let is_number = |item: &&Scalar| matches!(item, Scalar::Int(_) | Scalar::Float(_));
    // A row of zeros has no amounts yet.
    let has_amounts = new
        .as_scalars()
        .is_some_and(|items| items.iter().all(is_number) && !items.iter().all(|item| item.is_blank()));
    let state = map.0.state();
    !has_amounts && !state.is_declared() && Purpose::Default.ids_in(state.version()).count() < MAX_WRITERS
}

/// Writes a text or list under a key that shows nothing. Returns `false` if the caller has to write the value.
pub(super) fn write(map: &mut MapMut<'_>, key: &str, new: &Node) -> bool {
    let ty = match new {
        Node::Scalar(Scalar::Str(text), ScalarKind::Text) if !text.is_empty() => ContainerType::Text,
        Node::List(items, kind) if !items.is_empty() && !matches!(kind, ListKind::Set) => ContainerType::List,
        _ => return false,
    };
    let path = map.0.child(Key::new(key, ty)).path();
    let state = map.0.state();
    // Derived events cannot name their place among deleted characters.
    let was_written = state.texts().get(&path).is_some_and(Text::is_written);
    if was_written {
        return false;
    }
    map.0.write_default(key, &|place| match new {
        Node::Scalar(Scalar::Str(text), _) => MapMut(place).text(key).insert(0, text),
        Node::List(items, _) => list::fill(&mut MapMut(place).list(key), items),
        _ => {}
    });
    let Some(written) = map.0.state().texts().get(&path) else { return false };
    let Some(first) = written.dot_at(0) else { return false };
    let len = written.len() as u64;

    // Unlike a default, the content is a part of the user's edit, so an undo takes it back.
    if ty == ContainerType::Text {
        map.0.undoable(|_| Some(Inverse::Delete { path, first, len }));
        map.create_text(key);
    } else {
        map.0.unkeep_on_undo(key, ty);
        for element in map.0.state().elements(&path) {
            map.0.undoable(|_| Some(Inverse::RemoveElement { list: path.clone(), element }));
        }
    }
    true
}
