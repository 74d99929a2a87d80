//! [`Node`]: a value that is about to be written, with what its Rust type and its shape say about each part.

use std::collections::BTreeMap;

use crdt_core::codec::Reader;

use super::{ValueError, ValueErrorKind};
use crate::value::{Scalar, Value};

#[derive(Debug)]
pub(crate) enum Node {
    Scalar(Scalar, ScalarKind),
    List(Vec<Node>, ListKind),
    Map(BTreeMap<String, Node>, Absent, MapKind),
}

/// The container that is created for a plain value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ScalarKind {
    Register,
    /// A register that holds the tag of an enum with `#[serde(tag = "..", content = "..")]`.
    Tag,
    /// A register that holds a `u8`. A list of them can stand for bytes.
    Byte,
    /// A register that holds the digits of a `u64` beyond `i64`.
    Digits,
    Text,
    Counter,
    Flag,
}

/// How the elements of a list are matched with those in the document.
#[derive(Debug)]
pub(crate) enum ListKind {
    /// By their field `id` if all have one, and otherwise by a diff.
    Sequence,
    /// By this field.
    Keyed(String),
    /// By position, because the length is fixed.
    Tuple,
    /// The elements are the members of a set.
    Set,
    /// Not at all, because any change replaces the list.
    Atomic,
}

/// When a map continues the one in the document. If it does not, it replaces that one as a whole.
#[derive(Debug)]
pub(crate) enum MapKind {
    /// Always, because it is a struct or a map.
    Record,
    /// If it has the same key, which is the name of an enum's variant.
    Variant,
    /// If it has the same value in this field, which is the tag of an enum.
    Tagged(String),
    /// Only if it is equal.
    Atomic,
}

/// What happens to the keys that a map has in the document, but not in the new value.
#[derive(Debug)]
pub(crate) enum Absent {
    Delete,
    /// The value is a struct, which leaves unknown keys alone. The fields that it skipped are deleted.
    Keep {
        skipped: Vec<&'static str>,
    },
}

impl Absent {
    pub(crate) fn deletes(&self, key: &str) -> bool {
        match self {
            Absent::Delete => true,
            Absent::Keep { skipped } => skipped.contains(&key),
        }
    }
}

impl Node {
    pub(crate) fn plain(scalar: impl Into<Scalar>) -> Node {
        Node::Scalar(scalar.into(), ScalarKind::Register)
    }

    pub(crate) fn of_value(value: &Value) -> Node {
        match value {
            Value::Scalar(scalar) => Node::plain(scalar.clone()),
            Value::List(items) => Node::List(items.iter().map(Node::of_value).collect(), ListKind::Sequence),
            Value::Map(entries) => {
                let entries = entries.iter().map(|(key, entry)| (key.clone(), Node::of_value(entry)));
                Node::Map(entries.collect(), Absent::Delete, MapKind::Record)
            }
        }
    }

    pub(crate) fn as_scalar(&self) -> Option<&Scalar> {
        if let Node::Scalar(scalar, _) = self { Some(scalar) } else { None }
    }

    pub(crate) fn field(&self, name: &str) -> Option<&Node> {
        if let Node::Map(entries, ..) = self { entries.get(name) } else { None }
    }

    /// The members, if this is a list of plain values.
    pub(crate) fn as_scalars(&self) -> Option<Vec<&Scalar>> {
        let Node::List(items, _) = self else { return None };
        items.iter().map(Node::as_scalar).collect()
    }

    /// The bytes, if this came from a `Vec<u8>` or the like. Serde does not tell the type of an empty list.
    pub(crate) fn as_byte_vec(&self) -> Option<Vec<u8>> {
        let Node::List(items, _) = self else { return None };
        let is_byte = |item: &Node| matches!(item, Node::Scalar(_, ScalarKind::Byte));
        if !items.is_empty() && items.iter().all(is_byte) { self.as_bytes() } else { None }
    }

    /// The bytes, if this is a list of integers from 0 to 255.
    pub(crate) fn as_bytes(&self) -> Option<Vec<u8>> {
        let Node::List(items, _) = self else { return None };
        let byte = |item: &Node| match item {
            Node::Scalar(Scalar::Int(n), _) => u8::try_from(*n).ok(),
            _ => None,
        };
        items.iter().map(byte).collect()
    }

    /// Whether a document that shows `value` needs no edit to hold this node.
    pub(crate) fn matches(&self, value: &Value) -> bool {
        match (self, value) {
            (Node::Scalar(new, _), Value::Scalar(old)) => new == old,
            (Node::List(..), Value::Scalar(Scalar::Bytes(old))) => self.as_byte_vec().as_ref() == Some(old),
            (Node::List(new, _), Value::List(old)) => {
                new.len() == old.len() && new.iter().zip(old).all(|(new, old)| new.matches(old))
            }
            (Node::Map(new, absent, _), Value::Map(old)) => {
                new.iter().all(|(key, new)| old.get(key).is_some_and(|old| new.matches(old)))
                    && old.keys().all(|key| new.contains_key(key) || !absent.deletes(key))
            }
            _ => false,
        }
    }

    /// Whether two such values would be unreadable if they were created in one container and merged.
    pub(crate) fn is_indivisible(&self) -> bool {
        match self {
            Node::Scalar(..) => false,
            Node::List(_, kind) => matches!(kind, ListKind::Tuple | ListKind::Atomic),
            Node::Map(_, _, kind) => !matches!(kind, MapKind::Record),
        }
    }

    /// Whether this is another variant than `old`, a tuple of another length, or atomic. It must not match `old`.
    pub(crate) fn replaces(&self, old: &Value) -> bool {
        match (self, old) {
            (Node::List(new, ListKind::Tuple), Value::List(old)) => new.len() != old.len(),
            (Node::Map(new, _, MapKind::Variant), Value::Map(old)) => !new.keys().eq(old.keys()),
            (Node::Map(new, _, MapKind::Tagged(tag)), Value::Map(old)) => {
                new.get(tag).zip(old.get(tag)).is_none_or(|(new, old)| !new.matches(old))
            }
            (Node::List(_, ListKind::Atomic) | Node::Map(_, _, MapKind::Atomic), _) => true,
            _ => false,
        }
    }

    /// Refuses a `u64` beyond `i64`. Serde reads some values without telling their types, so that the digits of
    /// such a number would come back as a string.
    pub(crate) fn refuse_digits(&self) -> Result<(), ValueError> {
        self.check(0, &|node, _| match node {
            Node::Scalar(Scalar::Str(n), ScalarKind::Digits) => {
                Err(ValueErrorKind::IntegerOutOfRange(n.to_string()))
            }
            _ => Ok(()),
        })
    }

    /// Checks that the node fits into a document when it is written at the level `depth`.
    pub(crate) fn check_depth(&self, depth: usize) -> Result<(), ValueError> {
        let too_deep = ValueErrorKind::TooDeep { limit: Reader::MAX_DEPTH };
        self.check(depth, &|_, depth| if depth > Reader::MAX_DEPTH { Err(too_deep.clone()) } else { Ok(()) })
    }

    /// Calls `check` with each part and its level, and returns the first error with the path of that part.
    fn check(
        &self,
        depth: usize,
        check: &dyn Fn(&Node, usize) -> Result<(), ValueErrorKind>,
    ) -> Result<(), ValueError> {
        check(self, depth)?;
        match self {
            Node::Scalar(..) => {}
            Node::List(items, _) => {
                for (index, item) in items.iter().enumerate() {
                    item.check(depth + 1, check).map_err(|error| error.under(index))?;
                }
            }
            Node::Map(entries, ..) => {
                for (key, entry) in entries {
                    entry.check(depth + 1, check).map_err(|error| error.under(key))?;
                }
            }
        }
        Ok(())
    }
}
