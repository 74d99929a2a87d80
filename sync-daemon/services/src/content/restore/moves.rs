//! Moves the containers of a `Doc` back to where an old version has them, so that restoring it need not copy them.

use crdt::Doc;
use crdt::doc::{Tx, Value};
use json_patch::jsonptr::{Pointer, PointerBuf};

/// Puts each container back into its old list or under its old key, if that list or map still exists.
pub(super) fn move_back(tx: &mut Tx<'_>, old: &Doc) {
    if tx.doc().has_moves() && tx.doc().damage().is_none() {
        move_children_back(tx, old, &old.value(), Pointer::root());
    }
}

/// Outer containers go first, so none has to move into itself.
fn move_children_back(tx: &mut Tx<'_>, old: &Doc, value: &Value, path: &Pointer) {
    let mut visit = |child: &Value, path: PointerBuf, is_element| {
        if let Some((from, to)) = way_back(tx.doc(), old, &path, is_element) {
            // What cannot move is restored as a copy.
            _ = tx.move_value(from.as_str(), to.as_str());
        }
        move_children_back(tx, old, child, &path);
    };
    match value {
        Value::Scalar(_) => {}
        Value::Map(entries) => {
            for (key, entry) in entries {
                visit(entry, path.with_trailing_token(key), false);
            }
        }
        Value::List(items) => {
            for (index, item) in items.iter().enumerate() {
                visit(item, path.with_trailing_token(index), true);
            }
        }
    }
}

/// The source and the destination of the move that the container at a path of `old` needs, if any.
fn way_back(doc: &Doc, old: &Doc, path: &Pointer, is_element: bool) -> Option<(PointerBuf, PointerBuf)> {
    let (old_parent, key) = path.split_back()?;
    let from = path_now(doc, old, path)?;
    let parent = path_now(doc, old, old_parent)?;
    if is_element {
        // The order of the list is restored afterwards.
        return (*from.parent()? != *parent).then(|| (from, parent.with_trailing_token("-")));
    }
    let to = parent.with_trailing_token(key);
    (from != to).then_some((from, to))
}

fn path_now(doc: &Doc, old: &Doc, path: &Pointer) -> Option<PointerBuf> {
    if path.is_root() {
        return Some(PointerBuf::new());
    }
    let id = old.container_id(path.as_str())?;
    PointerBuf::parse(doc.locate(&id)?).ok()
}
