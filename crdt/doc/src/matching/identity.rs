//! [`Identity`]: the id of a list element, and a hash of its content.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use crdt_core::internal::sorted::SortedSet;

use super::ids::{ID_FIELDS, WEAK_ID_FIELD};
use crate::value::convert::node::{ListKind, Node};
use crate::value::{Scalar, Value};

/// Hashes the elements of an old and a new list, so that those which stand for the same value are equal.
pub(crate) struct Identity<'a> {
    /// The keys that occur in the new elements. Fields that a struct does not know make no difference.
    known_keys: SortedSet<&'a str>,
    /// The field that holds the content, if the elements are enums with `#[serde(tag = "..", content = "..")]`.
    content_field: Option<&'a str>,
}

/// The hashed id of each element that has one.
pub(crate) type Ids = Vec<Option<u64>>;

impl<'a> Identity<'a> {
    pub(crate) fn new(new: &'a [Node]) -> Self {
        let (mut known_keys, mut pending) = (SortedSet::new(), Vec::from_iter(new));
        while let Some(node) = pending.pop() {
            match node {
                Node::Scalar(..) => {}
                Node::List(items, _) => pending.extend(items),
                Node::Map(entries, ..) => {
                    known_keys.extend(entries.keys().map(String::as_str));
                    pending.extend(entries.values());
                }
            }
        }
        Identity { known_keys, content_field: new.iter().find_map(Node::content_field) }
    }

    /// The ids of the old and of the new elements, from the field `key` or else from a usual id field.
    pub(crate) fn ids(&self, lists: [&[Value]; 2], key: Option<&str>) -> [Ids; 2] {
        let ids =
            |field: &str| lists.map(|list| list.iter().map(|item| self.id(item, field)).collect::<Ids>());
        let is_unique = |ids: &Ids| {
            ids.iter().flatten().copied().collect::<SortedSet<u64>>().len() == ids.iter().flatten().count()
        };
        let usual = |field: &str| {
            let found = ids(field);
            let identifies =
                |ids: &Ids| ids.iter().any(Option::is_some) && (field != WEAK_ID_FIELD || is_unique(ids));
            found.iter().all(identifies).then_some(found)
        };
        let found = key.map_or_else(|| ID_FIELDS.into_iter().find_map(usual), |key| Some(ids(key)));
        found.unwrap_or_else(|| lists.map(|list| vec![None; list.len()]))
    }

    /// The hash of a field of a record, or of the record inside an enum variant. Null is no id.
    pub(crate) fn id(&self, element: &Value, field: &str) -> Option<u64> {
        match element.as_map()?.get(field) {
            Some(Value::Scalar(Scalar::Null)) => None,
            Some(id) => Some(self.hash(id)),
            None => {
                let (variant, content) = self.variant(element)?;
                Some(hash((variant, self.id(content, field)?)))
            }
        }
    }

    /// The key and the record inside a map that has the form of an enum variant.
    pub(crate) fn variant<'v>(&self, element: &'v Value) -> Option<(&'v String, &'v Value)> {
        let map = element.as_map()?;
        let entry =
            if map.len() == 1 { map.first_key_value() } else { map.get_key_value(self.content_field?) };
        entry.filter(|(_, content)| content.as_map().is_some())
    }

    pub(crate) fn known_entries<'v>(
        &self,
        map: &'v BTreeMap<String, Value>,
    ) -> impl Iterator<Item = (&'v String, &'v Value)> {
        map.iter().filter(|(key, _)| self.known_keys.contains(key.as_str()))
    }

    /// Leaves out blank entries, because a struct adds them for the fields that a document lacks.
    pub(crate) fn hash(&self, value: &Value) -> u64 {
        match value {
            Value::Scalar(scalar) => hash_scalar(scalar),
            Value::List(items) => {
                // A `Vec<u8>` is a list here, and may be bytes in the document.
                let byte = |item: &Value| u8::try_from(item.as_i64()?).ok();
                match items.iter().map(byte).collect() {
                    Some(bytes) => hash_scalar(&Scalar::Bytes(bytes)),
                    None => hash(items.iter().map(|item| self.hash(item)).collect::<Vec<_>>()),
                }
            }
            Value::Map(map) => {
                let is_blank = |entry: &Value| entry.as_scalar().is_some_and(Scalar::is_blank);
                let entries = self.known_entries(map).filter(|(_, entry)| !is_blank(entry));
                hash(entries.map(|(key, entry)| (key, self.hash(entry))).collect::<Vec<_>>())
            }
        }
    }
}

/// Whether reading `stored` can have given `read`, with defaults added and unknown keys dropped.
pub(crate) fn is_read_from(read: &Node, stored: &Value) -> bool {
    match (read, stored) {
        (Node::Scalar(read, _), Value::Scalar(stored)) => {
            read == stored || hash_scalar(read) == hash_scalar(stored)
        }
        (Node::Map(read, ..), Value::Map(stored)) => {
            read.iter().all(|(key, read)| stored.get(key).is_none_or(|stored| is_read_from(read, stored)))
        }
        (Node::List(_, ListKind::Unordered(_) | ListKind::Set), Value::List(_)) => true,
        (Node::List(read, _), Value::List(stored)) => {
            read.len() == stored.len()
                && read.iter().zip(stored).all(|(read, stored)| is_read_from(read, stored))
        }
        _ => read.matches(stored),
    }
}

/// A number has the same hash after it was read as an `f32` or an `f64`.
pub(crate) fn hash_scalar(scalar: &Scalar) -> u64 {
    match scalar.as_whole().as_ref().unwrap_or(scalar) {
        Scalar::Null => hash(0_u8),
        Scalar::Bool(b) => hash((1_u8, b)),
        Scalar::Int(n) => hash((2_u8, n)),
        Scalar::Float(x) => hash((3_u8, (!x.is_nan()).then(|| (*x as f32).to_bits()))),
        Scalar::Str(s) => hash((4_u8, s)),
        Scalar::Bytes(bytes) => hash((5_u8, bytes)),
    }
}

pub(crate) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
