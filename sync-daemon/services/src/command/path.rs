//! Paths to values in a document, such as `title` or `form/name`.

use crdt::Doc;
use crdt::doc::{MapMut, Ref};
use json_patch::jsonptr::PointerBuf;

use super::CommandError;

/// Converts a path to a JSON Pointer.
pub fn to_pointer(path: &str) -> String {
    PointerBuf::from_tokens(path.split('/')).to_string()
}

/// Removes leading slashes, so that commands that write also accept paths in the form that `get` takes.
pub fn normalize(path: &str) -> &str {
    path.trim_start_matches('/')
}

/// The place in a document that a path refers to.
pub(super) fn locate<'a>(doc: &'a Doc, path: &str) -> Ref<'a> {
    let mut keys = path.split('/');
    let root = doc.root(keys.next().unwrap_or_default());
    keys.fold(root, |parent, key| parent.at(key))
}

/// Fails if a path is deeper than a document can be.
pub(super) fn check_depth(path: &str) -> Result<(), CommandError> {
    if path.split('/').count() <= Doc::MAX_DEPTH { Ok(()) } else { Err(CommandError::TooDeep) }
}

/// Fails if a path has a parent that exists and is not a map.
pub(super) fn check_parents(doc: &Doc, path: &str) -> Result<(), CommandError> {
    for parent in path.match_indices('/').filter_map(|(end, _)| path.get(..end)) {
        let place = locate(doc, parent);
        if !place.exists() {
            break;
        }
        if !place.is_map() {
            return Err(CommandError::NotAMap(parent.to_owned()));
        }
    }
    Ok(())
}

/// Calls `edit` with the map that contains `path` and the last key of the path.
pub(super) fn with_parent(map: &mut MapMut<'_>, path: &str, edit: &mut dyn FnMut(&mut MapMut<'_>, &str)) {
    match path.split_once('/') {
        Some((first, rest)) => with_parent(&mut map.map(first), rest, edit),
        None => edit(map, path),
    }
}
