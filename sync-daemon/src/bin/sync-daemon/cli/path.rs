//! Paths to values in a document, such as `title` or `form/name`.

use anyhow::ensure;
use crdt::Doc;
use crdt::doc::MapMut;

/// Converts a path to a JSON Pointer.
pub(super) fn to_pointer(path: &str) -> String {
    format!("/{}", path.replace('~', "~0"))
}

/// Removes leading slashes, so that commands that write also accept paths in the form that `get` takes.
pub(super) fn normalize(path: &str) -> String {
    path.trim_start_matches('/').to_owned()
}

/// Fails if a path is deeper than a document can be.
pub(super) fn check_depth(paths: &[String]) -> anyhow::Result<()> {
    let fits = paths.iter().all(|path| path.split('/').count() <= Doc::MAX_DEPTH);
    ensure!(fits, "a path can have at most {} parts; nothing was written", Doc::MAX_DEPTH);
    Ok(())
}

/// Calls `edit` with the map that contains `path` and the last key of the path.
pub(super) fn with_parent(map: &mut MapMut<'_>, path: &str, edit: &mut dyn FnMut(&mut MapMut<'_>, &str)) {
    match path.split_once('/') {
        Some((first, rest)) => with_parent(&mut map.map(first), rest, edit),
        None => edit(map, path),
    }
}
