//! [`Node`]: a value that is about to be written, with what its Rust type and its shape say about each part.

use crdt_core::codec::Reader;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::{ValueError, ValueErrorKind};
use crate::value::{Scalar, Value};

#[derive(Clone, Debug)]
pub(crate) enum Node {
    Scalar(Scalar, ScalarKind),
    List(Vec<Node>, ListKind),
    Map(Entries, Absent, MapKind),
}

pub(crate) type Entries = SortedMap<String, Node>;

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
    /// The zero of a counter that is [resettable](crate::Shape::resettable).
    Reset,
    Flag,
}

/// How the elements of a list are matched with those in the document.
#[derive(Clone, Debug)]
pub(crate) enum ListKind {
    /// By a usual id field, and otherwise by their content.
    Sequence,
    /// By this field.
    Keyed(String),
    /// By this field or a usual id field, or else by equality. Their order means nothing, as in a `HashSet`.
    Unordered(Option<String>),
    /// As `update` has found: each element continues the old one with this index.
    Matched(Vec<Option<usize>>),
    /// By position, because the length is fixed.
    Tuple,
    /// The elements are the members of a set.
    Set,
    /// Not at all, because any change replaces the list.
    Atomic,
}

/// When a map continues the one in the document. If it does not, it replaces that one as a whole.
#[derive(Clone, Debug)]
pub(crate) enum MapKind {
    /// Always, because it is a struct or a map.
    Record,
    /// If it has the same key, which is the name of an enum's variant.
    Variant,
    /// If it has the same value in this field, which is the tag of an enum.
    Tagged(String),
    /// If it has the same tag or the same id, so that a record can change its variant.
    Convertible { tag: String, id: &'static str },
    /// Only if it is equal.
    Atomic,
}

/// What happens to the keys that a map has in the document, but not in the new value.
#[derive(Clone, Debug)]
pub(crate) enum Absent {
    Delete,
    /// The value is a struct, which leaves unknown keys alone. The fields that it skipped are removed.
    Keep {
        skipped: Vec<&'static str>,
    },
    /// The value is a struct that deletes unknown keys.
    Exact {
        skipped: Vec<&'static str>,
    },
    /// The value is a struct with `#[serde(flatten)]`, which does not tell skipped fields from unknown keys.
    Flattened,
    /// All are removed, and `update` has found out what the user did.
    Known(Box<Intent>),
}

/// What comparing a map before and after the user's change says about its keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct Intent {
    /// Whether the map is no struct.
    pub(crate) is_collection: bool,
    /// The fields that held a collection, and are skipped now.
    pub(crate) emptied: SortedSet<String>,
    /// The untouched fields that are written only to keep the value readable.
    pub(crate) defaults: SortedSet<String>,
    /// The defaults that have to be written first, because they would add up with those of other replicas.
    pub(crate) starts: SortedMap<String, Node>,
    /// For a record that was moved, its index among the moved records.
    pub(crate) moved: Option<usize>,
    /// For a record that can change its variant, its fields before and after.
    pub(crate) variants: Option<[Fields; 2]>,
}

/// The names of the fields of a variant.
#[derive(Clone, Debug)]
pub(crate) struct Fields {
    pub(crate) names: Vec<String>,
    /// Whether they include the optional fields that the value lacks.
    pub(crate) is_complete: bool,
}

impl Fields {
    /// `None` unless the entries are those of a struct.
    pub(crate) fn of(entries: &Entries, absent: &Absent) -> Option<Fields> {
        let skipped = match absent {
            Absent::Keep { skipped } | Absent::Exact { skipped } => Some(skipped),
            Absent::Flattened => None,
            Absent::Delete | Absent::Known(_) => return None,
        };
        let mut names: SortedSet<String> = entries.keys().cloned().collect();
        names.extend(skipped.into_iter().flatten().map(|name| (*name).to_owned()));
        Some(Fields { names: names.into_iter().collect(), is_complete: skipped.is_some() })
    }
}

impl Absent {
    pub(crate) fn deletes(&self, key: &str) -> bool {
        match self {
            Absent::Keep { skipped } => skipped.contains(&key),
            _ => true,
        }
    }

    /// Whether a key that goes is a field whose collection was emptied, so that concurrent additions stay.
    /// A skipped map may have been an optional struct, of which a concurrent edit must not bring back a part.
    pub(crate) fn empties(&self, key: &str, old: &Value) -> bool {
        match self {
            Absent::Known(intent) => intent.emptied.contains(key),
            _ => self.skips(key) && old.as_map().is_none(),
        }
    }

    /// Whether a key that the value lacks may be a field with `skip_serializing_if`.
    pub(crate) fn skips(&self, key: &str) -> bool {
        match self {
            Absent::Keep { skipped } | Absent::Exact { skipped } => skipped.contains(&key),
            Absent::Flattened => true,
            Absent::Delete | Absent::Known(_) => false,
        }
    }

    /// Whether an entry that the document lacks is a default, which must not win over a concurrent write.
    pub(crate) fn is_default(&self, key: &str, new: &Node) -> bool {
        match self {
            Absent::Delete => false,
            Absent::Known(intent) => intent.defaults.contains(key),
            _ => new.is_blank(),
        }
    }
}

impl Scalar {
    /// Whether this is null, false, zero or empty.
    pub(crate) fn is_blank(&self) -> bool {
        match self {
            Scalar::Null => true,
            Scalar::Bool(b) => !b,
            Scalar::Int(n) => *n == 0,
            Scalar::Float(x) => *x == 0.0,
            Scalar::Str(string) => string.is_empty(),
            Scalar::Bytes(bytes) => bytes.is_empty(),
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

    pub(crate) fn below(&self, keys: &[String]) -> Option<&Node> {
        keys.iter().try_fold(self, |node, key| match node {
            Node::Scalar(..) => None,
            Node::List(items, _) => items.get(key.parse::<usize>().ok()?),
            Node::Map(entries, ..) => entries.get(key),
        })
    }

    pub(crate) fn below_mut(&mut self, keys: &[String]) -> Option<&mut Node> {
        keys.iter().try_fold(self, |node, key| match node {
            Node::Scalar(..) => None,
            Node::List(items, _) => items.get_mut(key.parse::<usize>().ok()?),
            Node::Map(entries, ..) => entries.get_mut(key),
        })
    }

    pub(crate) fn as_scalar(&self) -> Option<&Scalar> {
        if let Node::Scalar(scalar, _) = self { Some(scalar) } else { None }
    }

    pub(crate) fn to_value(&self) -> Value {
        match self {
            Node::Scalar(scalar, _) => Value::Scalar(scalar.clone()),
            Node::List(items, _) => Value::List(items.iter().map(Node::to_value).collect()),
            Node::Map(entries, ..) => {
                Value::map_of(entries.iter().map(|(key, entry)| (key.clone(), entry.to_value())))
            }
        }
    }

    /// Whether both hold the same data.
    pub(crate) fn equals(&self, other: &Node) -> bool {
        match (self, other) {
            (Node::Scalar(a, _), Node::Scalar(b, _)) => a == b,
            (Node::List(a, _), Node::List(b, _)) => {
                a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.equals(b))
            }
            (Node::Map(a, ..), Node::Map(b, ..)) => {
                a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.0 == b.0 && a.1.equals(b.1))
            }
            _ => false,
        }
    }

    /// Whether [`to_value`](Self::to_value) would give this value.
    pub(crate) fn equals_value(&self, value: &Value) -> bool {
        match (self, value) {
            (Node::Scalar(a, _), Value::Scalar(b)) => a == b,
            (Node::List(a, _), Value::List(b)) => {
                a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.equals_value(b))
            }
            (Node::Map(a, ..), Value::Map(b)) => {
                a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.0 == b.0 && a.1.equals_value(b.1))
            }
            _ => false,
        }
    }

    /// Whether this is null, false, zero or empty, or a tuple or struct of such values.
    fn is_blank(&self) -> bool {
        match self {
            Node::Scalar(scalar, _) => scalar.is_blank(),
            Node::List(items, ListKind::Tuple) => items.iter().all(Node::is_blank),
            Node::List(items, _) => items.is_empty(),
            Node::Map(entries, Absent::Delete | Absent::Known(_), _) => entries.is_empty(),
            Node::Map(entries, ..) => entries.values().all(Node::is_blank),
        }
    }

    /// The field that holds the content, if this is an enum with `#[serde(tag = "..", content = "..")]`.
    pub(crate) fn content_field(&self) -> Option<&str> {
        let Node::Map(entries, _, MapKind::Tagged(tag)) = self else { return None };
        let is_adjacent = matches!(entries.get(tag), Some(Node::Scalar(_, ScalarKind::Tag)));
        entries.keys().find(|key| is_adjacent && *key != tag).map(String::as_str)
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
            (Node::Map(new, _, MapKind::Convertible { tag, id }), Value::Map(old)) => {
                let differs = |field: &str| {
                    new.get(field).zip(old.get(field)).is_none_or(|(new, old)| !new.matches(old))
                };
                differs(tag) && differs(id)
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
