//! [`Node`]: a value that is about to be written, with what its Rust type and its shape say about each part.

use std::collections::BTreeMap;

use super::{ValueError, ValueErrorKind};
use crate::doc::{Doc, Scalar, Value};

#[derive(Debug)]
pub(in crate::doc) enum Node {
    Scalar(Scalar, ScalarKind),
    List(Vec<Node>, ListKind),
    Map(BTreeMap<String, Node>, Absent),
}

/// The container that is created for a plain value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::doc) enum ScalarKind {
    Register,
    /// A register that holds the tag of an enum with `#[serde(tag = "..", content = "..")]`.
    Tag,
    /// A register that holds a `u8`. A list of them can stand for bytes.
    Byte,
    Text,
    Counter,
    Flag,
}

/// How the elements of a list are matched with those in the document.
#[derive(Debug)]
pub(in crate::doc) enum ListKind {
    /// By their field `id` if all have one, and otherwise by a diff.
    Sequence,
    /// By this field.
    Keyed(String),
    /// By position, because the length is fixed.
    Tuple,
    /// The elements are the members of a set.
    Set,
}

/// What happens to the keys that a map has in the document, but not in the new value.
#[derive(Debug)]
pub(in crate::doc) enum Absent {
    Delete,
    /// The value is a struct, which leaves unknown keys alone. The fields that it skipped are deleted.
    Keep {
        skipped: Vec<&'static str>,
    },
}

impl Absent {
    pub(in crate::doc) fn deletes(&self, key: &str) -> bool {
        match self {
            Absent::Delete => true,
            Absent::Keep { skipped } => skipped.contains(&key),
        }
    }
}

impl Node {
    pub(in crate::doc) fn plain(scalar: impl Into<Scalar>) -> Node {
        Node::Scalar(scalar.into(), ScalarKind::Register)
    }

    pub(in crate::doc) fn as_scalar(&self) -> Option<&Scalar> {
        if let Node::Scalar(scalar, _) = self { Some(scalar) } else { None }
    }

    pub(in crate::doc) fn field(&self, name: &str) -> Option<&Node> {
        if let Node::Map(entries, _) = self { entries.get(name) } else { None }
    }

    /// The members, if this is a list of plain values.
    pub(in crate::doc) fn as_scalars(&self) -> Option<Vec<&Scalar>> {
        let Node::List(items, _) = self else { return None };
        items.iter().map(Node::as_scalar).collect()
    }

    /// The bytes, if this came from a `Vec<u8>` or the like. Serde does not tell the type of an empty list.
    pub(in crate::doc) fn as_byte_vec(&self) -> Option<Vec<u8>> {
        let Node::List(items, _) = self else { return None };
        let is_byte = |item: &Node| matches!(item, Node::Scalar(_, ScalarKind::Byte));
        if !items.is_empty() && items.iter().all(is_byte) { self.as_bytes() } else { None }
    }

    /// The bytes, if this is a list of integers from 0 to 255.
    pub(in crate::doc) fn as_bytes(&self) -> Option<Vec<u8>> {
        let Node::List(items, _) = self else { return None };
        let byte = |item: &Node| match item {
            Node::Scalar(Scalar::Int(n), _) => u8::try_from(*n).ok(),
            _ => None,
        };
        items.iter().map(byte).collect()
    }

    /// Whether a document that shows `value` needs no edit to hold this node.
    pub(in crate::doc) fn matches(&self, value: &Value) -> bool {
        match (self, value) {
            (Node::Scalar(new, _), Value::Scalar(old)) => new == old,
            (Node::List(..), Value::Scalar(Scalar::Bytes(old))) => self.as_byte_vec().as_ref() == Some(old),
            (Node::List(new, _), Value::List(old)) => {
                new.len() == old.len() && new.iter().zip(old).all(|(new, old)| new.matches(old))
            }
            (Node::Map(new, absent), Value::Map(old)) => {
                new.iter().all(|(key, new)| old.get(key).is_some_and(|old| new.matches(old)))
                    && old.keys().all(|key| new.contains_key(key) || !absent.deletes(key))
            }
            _ => false,
        }
    }

    /// Checks that the node fits into a document when it is written at the level `depth`.
    pub(in crate::doc) fn check_depth(&self, depth: usize) -> Result<(), ValueError> {
        if depth > Doc::MAX_DEPTH {
            return Err(ValueErrorKind::TooDeep { limit: Doc::MAX_DEPTH }.into());
        }
        match self {
            Node::Scalar(..) => {}
            Node::List(items, _) => {
                for (index, item) in items.iter().enumerate() {
                    item.check_depth(depth + 1).map_err(|error| error.under(index))?;
                }
            }
            Node::Map(entries, _) => {
                for (key, entry) in entries {
                    entry.check_depth(depth + 1).map_err(|error| error.under(key))?;
                }
            }
        }
        Ok(())
    }
}
