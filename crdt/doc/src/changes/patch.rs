//! [`Value::apply_patch`]: keeps plain data equal to a document by applying its patches.

mod rows;

use std::collections::BTreeMap;
use std::ops::Range;

use crdt_core::codec::Reader;
use crdt_core::messages;
use crdt_core::tree::NodeId;

use crate::changes::change::Patch;
use crate::text::{Extent, TextPatch};
use crate::value::pointer::segments;
use crate::value::{Scalar, Value};

/// Why a patch does not fit a value. The value is unchanged.
///
/// This means that the value was not equal to the document before the patch: it missed a patch, got one
/// twice, or was edited. Start again from [`Doc::value`](crate::Doc::value).
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum PatchError {
    /// The path is not a JSON pointer, or leads through a scalar or a list element that does not exist.
    NoSuchPath {
        /// The path of the patch.
        path: String,
    },
    /// The value at the path has another type than the patch changes.
    WrongType {
        /// The path of the patch.
        path: String,
        /// What the patch changes: `"text"`, `"list"` or `"tree"`.
        expected: &'static str,
    },
    /// The patch reaches past the end of a text, a list or the children of a tree node.
    OutOfRange {
        /// The path of the patch.
        path: String,
        /// The length that the patch needs; for a text, in UTF-8 bytes.
        needed: usize,
        /// The actual length.
        len: usize,
    },
    /// A position of the patch lies inside a character of the text.
    SplitsCharacter {
        /// The path of the patch.
        path: String,
    },
    /// The patch refers to a tree node that does not exist, or moves a node below itself.
    NoSuchNode {
        /// The path of the patch.
        path: String,
        /// The missing node, or the impossible parent.
        node: NodeId,
    },
    /// The patch creates a tree node that already exists.
    DuplicateNode {
        /// The path of the patch.
        path: String,
        /// The node.
        node: NodeId,
    },
}

messages! { PatchError {
    Self::NoSuchPath { path } => "the path {path:?} of the patch does not exist; the value is unchanged",
    Self::WrongType { path, expected } => "the patch expects a {expected} at {path:?}; the value is unchanged",
    Self::OutOfRange { path, needed, len } => "the patch for {path:?} is out of range: it needs a length of \
        {needed}, but found {len}; the value is unchanged",
    Self::SplitsCharacter { path } => "the patch for {path:?} has a position inside a character; the value is \
        unchanged",
    Self::NoSuchNode { path, node } => "the tree at {path:?} has no node {node:?} that the patch can use; the \
        value is unchanged",
    Self::DuplicateNode { path, node } => "the tree at {path:?} already has the node {node:?}; the value is \
        unchanged",
} }

impl Value {
    /// Applies a patch. A value that starts as [`Doc::value`](crate::Doc::value) and gets every patch of the
    /// document in order is equal to the document's value after each [`Change`](crate::Change).
    ///
    /// As in a document, missing maps on the path are created, and a container that the patch leaves empty is
    /// removed from its map. Plain data has no formatting, so a [`Patch::Mark`] is only checked.
    ///
    /// The cost is that of splicing the `String` or `Vec` at the path. For a tree, it is `O(rows)`.
    ///
    /// # Errors
    /// See [`PatchError`]; the value is then unchanged.
    ///
    /// ```
    /// use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let mut mirror = doc.value();
    /// let (sender, changes) = std::sync::mpsc::channel();
    /// let _subscription = doc.subscribe(move |change| sender.send(change.patches.clone()).unwrap());
    /// doc.transact(0, |tx| {
    ///     tx.map("page").text("title").insert(0, "Shopping");
    ///     tx.list("items").push("milk");
    /// });
    /// for patch in changes.try_iter().flatten() {
    ///     mirror.apply_patch(&patch)?;
    /// }
    /// assert_eq!(mirror, doc.value());
    /// # Ok::<(), crdt::doc::PatchError>(())
    /// ```
    pub fn apply_patch(&mut self, patch: &Patch) -> Result<(), PatchError> {
        // No document is nested this deeply, even though each tree adds a level for its rows.
        const MAX_SEGMENTS: usize = 2 * Reader::MAX_DEPTH;
        let keys = segments(patch.path()).map(Vec::from_iter).filter(|keys| keys.len() <= MAX_SEGMENTS);
        apply_below(self, &keys.ok_or_else(|| no_such_path(patch))?, patch).map(drop)
    }
}

/// Whether a value stays in its map after a patch.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Keep,
    Remove,
}

impl Outcome {
    fn remove_if(is_empty: bool) -> Outcome {
        if is_empty { Outcome::Remove } else { Outcome::Keep }
    }
}

/// Applies a patch to the part of `value` that `keys` lead to. Nothing changes before the last check.
fn apply_below(value: &mut Value, keys: &[String], patch: &Patch) -> Result<Outcome, PatchError> {
    let Some((key, rest)) = keys.split_first() else { return apply_at(value, patch) };
    match value {
        Value::Map(map) => {
            if let Some(child) = map.get_mut(key) {
                if apply_below(child, rest, patch)? == Outcome::Remove {
                    map.remove(key);
                    return Ok(Outcome::remove_if(map.is_empty()));
                }
            } else {
                let mut child = if rest.is_empty() { empty_for(patch) } else { Value::Map(BTreeMap::new()) };
                if apply_below(&mut child, rest, patch)? == Outcome::Keep && !is_noop(&child, rest, patch) {
                    map.insert(key.clone(), child);
                }
            }
            Ok(Outcome::Keep)
        }
        Value::List(list) => {
            let element = key.parse().ok().and_then(|index: usize| list.get_mut(index));
            apply_below(element.ok_or_else(|| no_such_path(patch))?, rest, patch)?;
            Ok(Outcome::Keep) // an element stays in its list even if it is empty
        }
        Value::Scalar(_) => Err(no_such_path(patch)),
    }
}

/// Whether a patch put nothing into a container that was created for it.
fn is_noop(created: &Value, rest: &[String], patch: &Patch) -> bool {
    if rest.is_empty() {
        matches!(patch, Patch::Mark { .. })
    } else {
        created.as_map().is_some_and(BTreeMap::is_empty)
    }
}

/// The value that a patch starts from if there is none at its path.
fn empty_for(patch: &Patch) -> Value {
    match patch {
        Patch::Text { .. } | Patch::Mark { .. } => "".into(),
        Patch::List { .. } | Patch::Tree { .. } | Patch::Value { .. } => Value::List(Vec::new()),
    }
}

/// Applies a patch to the value at its path.
fn apply_at(target: &mut Value, patch: &Patch) -> Result<Outcome, PatchError> {
    let wrong_type = |expected| PatchError::WrongType { path: patch.path().to_owned(), expected };
    match (patch, target) {
        (Patch::Value { value, .. }, target) => {
            *target = value.clone().unwrap_or(Value::Scalar(Scalar::Null));
            Ok(Outcome::remove_if(value.is_none()))
        }
        (Patch::Text { path, patch }, Value::Scalar(Scalar::Str(text))) => {
            let (range, inserted) = match patch {
                TextPatch::Insert { pos, text } => (*pos..*pos, text.as_str()),
                TextPatch::Delete { pos, len } => (*pos..*pos + *len, ""),
            };
            text.replace_range(byte_range(text, &range, path)?, inserted);
            Ok(Outcome::remove_if(text.is_empty()))
        }
        (Patch::Mark { path, range, .. }, Value::Scalar(Scalar::Str(text))) => {
            byte_range(text, range, path).map(|_| Outcome::Keep)
        }
        (Patch::List { path, index, removed, inserted }, Value::List(list)) => {
            let end = index.saturating_add(*removed);
            check_length(end, list.len(), path)?;
            list.splice(*index..end, inserted.iter().cloned());
            Ok(Outcome::remove_if(list.is_empty()))
        }
        (Patch::Tree { path, patch }, Value::List(rows)) => {
            rows::apply(rows, patch, path)?;
            Ok(Outcome::remove_if(rows.is_empty()))
        }
        (Patch::Text { .. } | Patch::Mark { .. }, _) => Err(wrong_type("text")),
        (Patch::List { .. }, _) => Err(wrong_type("list")),
        (Patch::Tree { .. }, _) => Err(wrong_type("tree")),
    }
}

/// The bytes of a range, if it lies within the text and between characters.
fn byte_range(text: &str, range: &Range<Extent>, path: &str) -> Result<Range<usize>, PatchError> {
    let (start, end) = (range.start.utf8(), range.end.utf8());
    check_length(start.max(end), text.len(), path)?;
    if text.is_char_boundary(start) && text.is_char_boundary(end) {
        Ok(start..end)
    } else {
        Err(PatchError::SplitsCharacter { path: path.to_owned() })
    }
}

fn check_length(needed: usize, len: usize, path: &str) -> Result<(), PatchError> {
    if needed <= len { Ok(()) } else { Err(PatchError::OutOfRange { path: path.to_owned(), needed, len }) }
}

fn no_such_path(patch: &Patch) -> PatchError {
    PatchError::NoSuchPath { path: patch.path().to_owned() }
}
