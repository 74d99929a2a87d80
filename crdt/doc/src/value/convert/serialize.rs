//! Turns a `Serialize` type into a [`Node`]. Enums, options and map keys take the same form as in `serde_json`.

use std::fmt::Display;

use crdt_core::codec::Reader;
use crdt_core::internal::sorted::SortedMap;
use serde::ser::{self, Error as _, Serialize};

use super::node::{Absent, ListKind, MapKind, Node, ScalarKind};
use super::{MAX_DEPTH, ValueError, ValueErrorKind};
use crate::value::{Scalar, Value};

/// The most options and newtypes that may enclose a value. They add no level to it, but they use the stack.
const MAX_WRAPPERS: usize = 4 * MAX_DEPTH;

/// `serde_json` presents a number or raw JSON as a struct with a name like this, if the program enables its
/// feature `arbitrary_precision` or `raw_value`.
const JSON_PRIVATE: &str = "$serde_json::private::";

/// A struct with this name has plain fields, and is written as a whole whatever the shape says. The client's reference to an
/// attachment is one.
const ATOMIC_STRUCT: &str = "$crdt::atomic";

impl Value {
    /// What a document would show after `content` was written to it. [`hydrate`](Self::hydrate) reads it back.
    #[doc(hidden)]
    pub fn of<T: Serialize + ?Sized>(content: &T) -> Result<Value, ValueError> {
        Ok(to_node(content)?.to_value())
    }
}

pub(crate) fn to_node<T: Serialize + ?Sized>(value: &T) -> Result<Node, ValueError> {
    Serializer::default().node(value)
}

#[derive(Clone, Copy, Default)]
struct Serializer {
    depth: usize,
    wrappers: usize,
    /// Whether the value is a map key, which becomes a string and so may be an integer of any size.
    is_key: bool,
    /// Whether the value is part of a `serde_json` type, which would read the digits of a number as a string.
    is_json: bool,
    /// The name of the struct that the value is a field of.
    field_of: Option<&'static str>,
}

impl Serializer {
    fn node<T: Serialize + ?Sized>(self, value: &T) -> Result<Node, ValueError> {
        let is_json =
            self.is_json || std::any::type_name::<T>().trim_start_matches('&').starts_with("serde_json::");
        value.serialize(Serializer { is_json, ..self })
    }

    fn nested(self) -> Result<Self, ValueError> {
        if self.depth == MAX_DEPTH {
            return Err(too_deep());
        }
        Ok(Serializer { depth: self.depth + 1, field_of: None, ..self })
    }

    fn wrapped(self) -> Result<Self, ValueError> {
        if self.wrappers == MAX_WRAPPERS {
            return Err(too_deep());
        }
        Ok(Serializer { wrappers: self.wrappers + 1, ..self })
    }

    fn integer(self, n: impl TryInto<i64> + TryInto<u64> + Display + Copy) -> Result<Node, ValueError> {
        match TryInto::<i64>::try_into(n) {
            Ok(n) => Ok(Node::plain(n)),
            Err(_) if self.is_key => Ok(Node::plain(n.to_string())),
            Err(_) => match TryInto::<u64>::try_into(n) {
                Ok(n) if !self.is_json => Ok(Node::Scalar(n.into(), ScalarKind::Digits)),
                _ => Err(ValueErrorKind::IntegerOutOfRange(n.to_string()).into()),
            },
        }
    }

    fn list(self, kind: ListKind, variant: Option<&'static str>) -> Result<ListBuilder, ValueError> {
        Ok(ListBuilder { inner: self.nested()?, items: Vec::new(), kind, variant })
    }

    fn map(
        self,
        name: &'static str,
        variant: Option<&'static str>,
        len: usize,
    ) -> Result<MapBuilder, ValueError> {
        let (entries, skipped) = (SortedMap::expecting(len), Vec::new());
        let inner = Serializer { field_of: variant.is_none().then_some(name), ..self.nested()? };
        Ok(MapBuilder { inner, entries, skipped, key: String::new(), name, variant, is_flattened: false })
    }
}

/// Names the limit of documents, because that is the one that the caller has to meet.
fn too_deep() -> ValueError {
    ValueErrorKind::TooDeep { limit: Reader::MAX_DEPTH }.into()
}

/// Wraps the content of an enum variant in a map with the variant's name as its only key.
fn in_variant(variant: Option<&str>, content: Node) -> Node {
    match variant {
        Some(name) => Node::Map([(name.to_owned(), content)].into(), Absent::Delete, MapKind::Variant),
        None => content,
    }
}

fn collection(mut items: Vec<Node>, type_name: &str) -> Node {
    match type_name.split('<').next().and_then(|path| path.rsplit("::").next()) {
        Some("HashSet") => {
            // Equal sets give equal nodes, whatever their hashers.
            let sorted: SortedMap<String, Node> =
                items.into_iter().map(|item| (format!("{:?}", item.to_value()), item)).collect();
            items = sorted.into_values().collect();
        }
        Some("BTreeSet") => {}
        _ => return Node::List(items, ListKind::Sequence),
    }
    Node::List(items, ListKind::Unordered(None))
}

fn under_variant(variant: Option<&str>, error: ValueError) -> ValueError {
    match variant {
        Some(name) => error.under(name),
        None => error,
    }
}

/// Parses the text of a JSON number without rounding an integer.
pub(super) fn parse_number(text: &str) -> Result<Scalar, ValueError> {
    if text.contains(['.', 'e', 'E']) {
        let float = text.parse().ok().filter(|x: &f64| x.is_finite());
        float
            .map(Scalar::Float)
            .ok_or_else(|| ValueError::custom(format_args!("{text} does not fit into an f64")))
    } else {
        text.parse().map(Scalar::Int).map_err(|_| ValueErrorKind::IntegerOutOfRange(text.to_owned()).into())
    }
}

macro_rules! scalars {
    ($($method:ident: $type:ty),*) => {
        $(fn $method(self, value: $type) -> Result<Node, ValueError> {
            Ok(Node::plain(value))
        })*
    };
}

impl ser::Serializer for Serializer {
    type Ok = Node;
    type Error = ValueError;
    type SerializeSeq = ListBuilder;
    type SerializeTuple = ListBuilder;
    type SerializeTupleStruct = ListBuilder;
    type SerializeTupleVariant = ListBuilder;
    type SerializeMap = MapBuilder;
    type SerializeStruct = MapBuilder;
    type SerializeStructVariant = MapBuilder;

    scalars! {
        serialize_bool: bool, serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64,
        serialize_u16: u16, serialize_u32: u32, serialize_f32: f32, serialize_f64: f64,
        serialize_str: &str, serialize_bytes: &[u8]
    }

    fn serialize_u8(self, byte: u8) -> Result<Node, ValueError> {
        Ok(Node::Scalar(byte.into(), ScalarKind::Byte))
    }

    fn serialize_u64(self, n: u64) -> Result<Node, ValueError> {
        self.integer(n)
    }

    fn serialize_i128(self, n: i128) -> Result<Node, ValueError> {
        self.integer(n)
    }

    fn serialize_u128(self, n: u128) -> Result<Node, ValueError> {
        self.integer(n)
    }

    fn serialize_char(self, c: char) -> Result<Node, ValueError> {
        Ok(Node::plain(c.to_string()))
    }

    fn serialize_none(self) -> Result<Node, ValueError> {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Node, ValueError> {
        self.wrapped()?.node(value)
    }

    fn serialize_unit(self) -> Result<Node, ValueError> {
        Ok(Node::plain(Scalar::Null))
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<Node, ValueError> {
        self.serialize_unit()
    }

    fn serialize_unit_variant(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
    ) -> Result<Node, ValueError> {
        // Serde presents an adjacently tagged enum as a struct whose tag is an enum of the same name.
        let kind = if self.field_of == Some(name) { ScalarKind::Tag } else { ScalarKind::Register };
        Ok(Node::Scalar(variant.into(), kind))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<Node, ValueError> {
        self.wrapped()?.node(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<Node, ValueError> {
        let content = self.nested()?.node(value).map_err(|error| error.under(variant))?;
        Ok(in_variant(Some(variant), content))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<ListBuilder, ValueError> {
        self.list(ListKind::Sequence, None)
    }

    /// Serde presents a set as a list, so only the name of its type tells that the order means nothing.
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<Node, ValueError> {
        let mut list = self.list(ListKind::Sequence, None)?;
        items.into_iter().try_for_each(|item| list.push(list.inner.node(&item)))?;
        Ok(collection(list.items, std::any::type_name::<I>()))
    }

    fn serialize_tuple(self, _: usize) -> Result<ListBuilder, ValueError> {
        self.list(ListKind::Tuple, None)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<ListBuilder, ValueError> {
        self.list(ListKind::Tuple, None)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<ListBuilder, ValueError> {
        self.list(ListKind::Tuple, Some(variant))
    }

    fn serialize_map(self, len: Option<usize>) -> Result<MapBuilder, ValueError> {
        Ok(MapBuilder { is_flattened: len.is_none(), ..self.map("", None, len.unwrap_or(0))? })
    }

    fn serialize_struct(self, name: &'static str, len: usize) -> Result<MapBuilder, ValueError> {
        self.map(name, None, len)
    }

    fn serialize_struct_variant(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<MapBuilder, ValueError> {
        self.map(name, Some(variant), len)
    }
}

struct ListBuilder {
    inner: Serializer,
    items: Vec<Node>,
    kind: ListKind,
    variant: Option<&'static str>,
}

impl ListBuilder {
    fn push(&mut self, item: Result<Node, ValueError>) -> Result<(), ValueError> {
        self.items.push(item.map_err(|error| under_variant(self.variant, error.under(self.items.len())))?);
        Ok(())
    }
}

macro_rules! list_traits {
    ($($trait:ident: $method:ident),*) => {
        $(impl ser::$trait for ListBuilder {
            type Ok = Node;
            type Error = ValueError;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), ValueError> {
                self.push(self.inner.node(value))
            }

            fn end(self) -> Result<Node, ValueError> {
                Ok(in_variant(self.variant, Node::List(self.items, self.kind)))
            }
        })*
    };
}

list_traits! {
    SerializeSeq: serialize_element, SerializeTuple: serialize_element,
    SerializeTupleStruct: serialize_field, SerializeTupleVariant: serialize_field
}

struct MapBuilder {
    inner: Serializer,
    entries: SortedMap<String, Node>,
    skipped: Vec<&'static str>,
    /// The key of the next value of a map.
    key: String,
    /// The name of the struct, if this is one.
    name: &'static str,
    variant: Option<&'static str>,
    /// Whether the length is unknown, which is how serde presents a struct with `#[serde(flatten)]`.
    is_flattened: bool,
}

impl MapBuilder {
    fn insert(&mut self, key: String, value: Result<Node, ValueError>) -> Result<(), ValueError> {
        let value = value.map_err(|error| under_variant(self.variant, error.under(&key)))?;
        self.entries.insert(key, value);
        Ok(())
    }

    fn end_struct(self) -> Result<Node, ValueError> {
        if self.name == ATOMIC_STRUCT {
            return Ok(Node::Map(self.entries, Absent::Delete, MapKind::Atomic));
        }
        let Some(private) = self.name.strip_prefix(JSON_PRIVATE) else {
            let tag =
                self.entries.iter().find(|(_, field)| matches!(field, Node::Scalar(_, ScalarKind::Tag)));
            let Some(tag) = tag.map(|(tag, _)| tag.clone()) else {
                let absent = Absent::Keep { skipped: self.skipped };
                return Ok(in_variant(self.variant, Node::Map(self.entries, absent, MapKind::Record)));
            };
            let node = Node::Map(self.entries, Absent::Delete, MapKind::Tagged(tag));
            return node.refuse_digits().map(|()| node);
        };
        match (private, self.entries.get(self.name).and_then(Node::as_scalar)) {
            ("Number", Some(Scalar::Str(text))) => parse_number(text).map(Node::plain),
            _ => Err(ValueError::custom("raw JSON must be parsed before it is written")),
        }
    }
}

fn key_string(key: Node) -> Result<String, ValueError> {
    match key {
        Node::Scalar(Scalar::Str(key), _) => Ok(key),
        Node::Scalar(key @ (Scalar::Int(_) | Scalar::Bool(_)), _) => Ok(key.to_string()),
        _ => Err(ValueError::custom("a map key must be a string, an integer or a boolean")),
    }
}

impl ser::SerializeMap for MapBuilder {
    type Ok = Node;
    type Error = ValueError;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), ValueError> {
        self.key = key_string(key.serialize(Serializer { is_key: true, ..self.inner })?)?;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), ValueError> {
        let key = std::mem::take(&mut self.key);
        self.insert(key, self.inner.node(value))
    }

    fn end(self) -> Result<Node, ValueError> {
        let absent = if self.is_flattened { Absent::Flattened } else { Absent::Delete };
        let node = Node::Map(self.entries, absent, MapKind::Record);
        if self.is_flattened {
            node.refuse_digits()?;
        }
        Ok(node)
    }
}

macro_rules! struct_traits {
    ($($trait:ident),*) => {
        $(impl ser::$trait for MapBuilder {
            type Ok = Node;
            type Error = ValueError;

            fn serialize_field<T: Serialize + ?Sized>(
                &mut self,
                key: &'static str,
                value: &T,
            ) -> Result<(), ValueError> {
                self.insert(key.to_owned(), self.inner.node(value))
            }

            fn skip_field(&mut self, key: &'static str) -> Result<(), ValueError> {
                self.skipped.push(key);
                Ok(())
            }

            fn end(self) -> Result<Node, ValueError> {
                self.end_struct()
            }
        })*
    };
}

struct_traits!(SerializeStruct, SerializeStructVariant);
