//! Follows a JSON pointer from a map to the place that it names. That edits nothing, except for [`Route::KeepParent`].

use std::collections::BTreeMap;

use super::plan::element_type;
use super::writer::map::shown_type;
use crate::api::doc::Doc;
use crate::api::edit::{ListMut, MapMut, TreeMut};
use crate::api::read::tree::TreeView;
use crate::state::path::ContainerType;
use crate::value::Value;
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::pointer::{keys_of, point};

/// The last key of a JSON pointer that appends to a list.
pub(super) const APPEND: &str = "-";

/// The place of a value: any key of a map, or an existing element of a list.
pub(super) enum Slot<'a, 'b> {
    Entry(&'a mut MapMut<'b>, &'a str),
    Element(&'a mut ListMut<'b>, usize),
}

/// Where a pointer ends.
pub(super) enum Target<'a, 'b> {
    Slot(Slot<'a, 'b>),
    /// The map at which the pointer starts, or the data of a tree node.
    Whole(&'a mut MapMut<'b>),
    /// A key that shows nothing, and the keys that were to follow it.
    Missing(&'a mut MapMut<'b>, &'a str, &'a [String]),
    /// The end of a list of this length.
    End(&'a mut ListMut<'b>, usize),
}

/// What a pointer leads through.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    MapsAndLists,
    /// Maps and lists, of which the last is marked, so that it stays when it becomes empty.
    KeepParent,
    /// Maps, lists and trees.
    All,
    /// Like `All`, for a caller that cannot report a damaged document.
    Unchecked,
}

/// Like [`follow`], but any other target than a slot is an error.
pub(super) fn with_slot(
    map: &mut MapMut<'_>,
    keys: &[String],
    route: Route,
    edit: &mut dyn FnMut(Slot<'_, '_>) -> Result<(), ValueErrorKind>,
) -> Result<(), ValueError> {
    if keys.is_empty() {
        return Err(ValueErrorKind::NotFound.into());
    }
    follow(map, keys, route, |target| match target {
        Target::Slot(slot) => Ok(edit(slot)?),
        Target::End(_, len) => Err(ValueErrorKind::NoSuchElement { len }.into()),
        Target::Whole(_) | Target::Missing(..) => Err(ValueErrorKind::NotFound.into()),
    })
}

/// Calls `edit` with the target of `keys`. An error gets the keys that have led to it.
pub(super) fn follow<R, F>(
    map: &mut MapMut<'_>,
    keys: &[String],
    route: Route,
    edit: F,
) -> Result<R, ValueError>
where
    F: FnOnce(Target<'_, '_>) -> Result<R, ValueError>,
{
    let check = |map: &MapMut<'_>| if route == Route::Unchecked { Ok(()) } else { map.0.state().check() };
    check(map)?;
    let result = match keys {
        [] => edit(Target::Whole(map)),
        [key] => edit(Target::Slot(Slot::Entry(map, key))),
        [key, rest @ ..] => {
            let keeps = route == Route::KeepParent && rest.len() == 1;
            let enters_trees = matches!(route, Route::All | Route::Unchecked);
            match shown_type(map, key) {
                Some(ContainerType::Map) if keeps => follow(&mut map.create_map(key), rest, route, edit),
                Some(ContainerType::Map) => follow(&mut map.map(key), rest, route, edit),
                Some(ContainerType::List) if keeps => in_list(&mut map.create_list(key), rest, route, edit),
                Some(ContainerType::List) => in_list(&mut map.list(key), rest, route, edit),
                Some(ContainerType::Tree) if enters_trees => in_tree(&mut map.tree(key), rest, route, edit),
                Some(_) => Err(ValueErrorKind::NotAContainer.into()),
                None => edit(Target::Missing(map, key, rest)),
            }
        }
    };
    // Damage shows only when a part is read.
    check(map)?;
    result.map_err(|error| error.under_all(keys.get(..1).unwrap_or_default()))
}

fn in_list<R, F>(list: &mut ListMut<'_>, keys: &[String], route: Route, edit: F) -> Result<R, ValueError>
where
    F: FnOnce(Target<'_, '_>) -> Result<R, ValueError>,
{
    let Some((key, rest)) = keys.split_first() else { return Err(ValueErrorKind::NotAContainer.into()) };
    let len = list.len();
    let index = if key == APPEND { Some(len) } else { key.parse().ok() };
    let result = match index {
        Some(index) if rest.is_empty() && index == len => edit(Target::End(list, len)),
        Some(index) if rest.is_empty() && index < len => edit(Target::Slot(Slot::Element(list, index))),
        Some(index) if index < len => {
            let result = match list.element(index).and_then(|element| element_type(list, element)) {
                Some(ContainerType::Map) => {
                    list.map(index).map(|mut map| follow(&mut map, rest, route, edit))
                }
                Some(ContainerType::List) => {
                    list.list(index).map(|mut list| in_list(&mut list, rest, route, edit))
                }
                _ => None,
            };
            result.unwrap_or_else(|| Err(ValueErrorKind::NotAContainer.into()))
        }
        _ => Err(ValueErrorKind::NoSuchElement { len }.into()),
    };
    result.map_err(|error| error.under(key))
}

/// Follows a path of the form `/<row>/data/..` into the data of a node.
fn in_tree<R, F>(tree: &mut TreeMut<'_>, keys: &[String], route: Route, edit: F) -> Result<R, ValueError>
where
    F: FnOnce(Target<'_, '_>) -> Result<R, ValueError>,
{
    let (row, rest) = match keys {
        [row, data, rest @ ..] if data == "data" => (row, rest),
        _ => return Err(ValueErrorKind::NotAContainer.into()),
    };
    // A tree at the deepest level has no room for the data of its nodes.
    let node = tree.0.state().row(&tree.0.path(), row).filter(|_| tree.0.depth() < Doc::MAX_DEPTH);
    let Some(mut data) = node.and_then(|node| tree.data(node)) else {
        let len = TreeView::new(tree.0.state(), tree.0.path()).map_or(0, |view| view.walk().count());
        return Err(ValueError::from(ValueErrorKind::NoSuchElement { len }).under(row));
    };
    follow(&mut data, rest, route, edit).map_err(|error| error.under_all(&keys[..2]))
}

impl MapMut<'_> {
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

    pub(super) fn pointer_to(&self, path: &str) -> Option<String> {
        let mut pointer = self.0.state().pointer(&self.0.path())?;
        for key in keys_of(path) {
            point(&mut pointer, &key);
        }
        Some(pointer)
    }
}
