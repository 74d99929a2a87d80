//! [`Element`]: a plain value of any built-in type, as a key, a member or the content of a register.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crdt::codec::{Decode, DecodeError, Encode, Ordered, Reader, Writer};
use crdt::doc::Scalar;
use crdt::{Dot, Hlc, ReplicaId};
use serde::Serialize;

use super::json;
use super::shape::Shape;

/// The most parts without bytes in an item of a collection. They take memory that the input does not bound.
const MAX_EMPTY_PARTS: usize = 2;

/// The value of the current shape's parameter number `AT`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
pub(super) struct Element<const AT: usize = 0>(Plain);

/// The key of a map, which is the current shape's first parameter.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(transparent)]
pub(super) struct Key(#[serde(serialize_with = "json::key")] Element);

/// Values of one type are ordered as that type orders them, which decoding checks.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(untagged)]
enum Plain {
    Unit,
    Bool(bool),
    Byte(u8),
    Unsigned(u64),
    Signed(i64),
    #[serde(serialize_with = "json::digits")]
    WideUnsigned(u128),
    #[serde(serialize_with = "json::digits")]
    WideSigned(i128),
    #[serde(serialize_with = "json::float")]
    Single(Ordered<f32>),
    #[serde(serialize_with = "json::float")]
    Double(Ordered<f64>),
    Char(char),
    Duration(Duration),
    #[serde(serialize_with = "json::uuid")]
    Uuid([u8; 16]),
    String(String),
    #[serde(serialize_with = "json::bytes")]
    Bytes(Vec<u8>),
    Scalar(Scalar),
    Replica(ReplicaId),
    Dot(Dot),
    Stamp(Hlc),
    Option(Option<Box<Plain>>),
    /// A tuple or an array.
    Fixed(Vec<Plain>),
    List(Vec<Element>),
    Set(BTreeSet<Element>),
    Map(BTreeMap<Key, Element<1>>),
}

/// Whether a shape is that of a plain value.
pub(super) fn is_element(shape: &Shape) -> bool {
    if let Some((item, _)) = shape.as_array() {
        // A peer chooses the length, so each item must use up input.
        return is_element(item) && empty_parts(item) == 0;
    }
    match (shape.name(), shape.parameters()) {
        ("u8" | "u16" | "u32" | "u64" | "u128" | "usize", [])
        | ("i8" | "i16" | "i32" | "i64" | "i128" | "isize", [])
        | ("f32" | "f64" | "bool" | "char" | "String" | "Duration" | "Uuid", [])
        | ("Scalar" | "ReplicaId" | "Dot" | "Hlc", []) => true,
        ("Option" | "NonZero", [value]) => is_element(value),
        ("Vec" | "BTreeSet", [_]) | ("BTreeMap", [_, _]) => {
            shape.parameters().iter().all(is_element) && empty_parts(shape) <= MAX_EMPTY_PARTS
        }
        ("", items) => items.iter().all(is_element),
        _ => false,
    }
}

/// Counts the units and empty arrays in a type.
fn empty_parts(shape: &Shape) -> usize {
    match (shape.name(), shape.parameters(), shape.as_array()) {
        ("", [], _) | (_, _, Some((_, 0))) => 1,
        (_, parameters, _) => parameters.iter().map(empty_parts).sum(),
    }
}

impl Element {
    /// Parses a member of a set as it is typed on the command line.
    pub(super) fn parse(shape: &Shape, text: &str) -> Result<Element, String> {
        let word = text.trim();
        let plain = match shape.name() {
            "String" => Some(Plain::String(text.to_owned())),
            "bool" => word.to_ascii_lowercase().parse().ok().map(Plain::Bool),
            "u8" => word.parse().ok().map(Plain::Byte),
            "u32" => word.parse::<u32>().ok().map(|n| Plain::Unsigned(n.into())),
            "u16" => word.parse::<u16>().ok().map(|n| Plain::Unsigned(n.into())),
            "i8" => word.parse::<i8>().ok().map(|n| Plain::Signed(n.into())),
            "i16" => word.parse::<i16>().ok().map(|n| Plain::Signed(n.into())),
            "i32" => word.parse::<i32>().ok().map(|n| Plain::Signed(n.into())),
            "u64" | "usize" => word.parse().ok().map(Plain::Unsigned),
            "i64" | "isize" => word.parse().ok().map(Plain::Signed),
            "ReplicaId" => word.parse().ok().map(Plain::Replica),
            _ => return Err(format!("members of type {shape} cannot be given on the command line")),
        };
        plain.map(Element).ok_or_else(|| format!("{text:?} is not a valid {shape}"))
    }
}

impl Plain {
    fn decode(shape: &Shape, r: &mut Reader<'_>) -> Result<Plain, DecodeError> {
        if let Some((item, length)) = shape.as_array() {
            let items = (0..length).map(|_| Plain::decode(item, r));
            return items.collect::<Result<_, _>>().map(Plain::Fixed);
        }
        Ok(match (shape.name(), shape.parameters()) {
            ("", []) => Plain::Unit,
            ("bool", _) => Plain::Bool(Decode::decode(r)?),
            ("u8", _) => Plain::Byte(Decode::decode(r)?),
            ("u32", _) => Plain::Unsigned(u32::decode(r)?.into()),
            ("u16", _) => Plain::Unsigned(u16::decode(r)?.into()),
            ("i8", _) => Plain::Signed(i8::decode(r)?.into()),
            ("i16", _) => Plain::Signed(i16::decode(r)?.into()),
            ("i32", _) => Plain::Signed(i32::decode(r)?.into()),
            ("u64" | "usize", _) => Plain::Unsigned(Decode::decode(r)?),
            ("i64" | "isize", _) => Plain::Signed(Decode::decode(r)?),
            ("u128", _) => Plain::WideUnsigned(Decode::decode(r)?),
            ("i128", _) => Plain::WideSigned(Decode::decode(r)?),
            ("f32", _) => Plain::Single(Decode::decode(r)?),
            ("f64", _) => Plain::Double(Decode::decode(r)?),
            ("char", _) => Plain::Char(Decode::decode(r)?),
            ("Duration", _) => Plain::Duration(Decode::decode(r)?),
            ("Uuid", _) => Plain::Uuid(Decode::decode(r)?),
            ("NonZero", [number]) => match Plain::decode(number, r)? {
                Plain::Byte(0)
                | Plain::Unsigned(0)
                | Plain::Signed(0)
                | Plain::WideUnsigned(0)
                | Plain::WideSigned(0) => return Err(r.invalid("number must not be zero")),
                number => number,
            },
            ("String", _) => Plain::String(Decode::decode(r)?),
            ("Vec", [item]) if item.name() == "u8" => Plain::Bytes(Decode::decode(r)?),
            ("Vec", _) => Plain::List(shape.enter(|| Decode::decode(r))?),
            ("BTreeSet", _) => Plain::Set(shape.enter(|| Decode::decode(r))?),
            ("BTreeMap", _) => Plain::Map(shape.enter(|| Decode::decode(r))?),
            ("Scalar", _) => Plain::Scalar(Decode::decode(r)?),
            ("ReplicaId", _) => Plain::Replica(Decode::decode(r)?),
            ("Dot", _) => Plain::Dot(Decode::decode(r)?),
            ("Hlc", _) => Plain::Stamp(Decode::decode(r)?),
            ("Option", [value]) => {
                Plain::Option(bool::decode(r)?.then(|| Plain::decode(value, r)).transpose()?.map(Box::new))
            }
            ("", items) => {
                let items = items.iter().map(|item| Plain::decode(item, r));
                Plain::Fixed(items.collect::<Result<_, _>>()?)
            }
            _ => return Err(r.invalid("unknown type of value")),
        })
    }

    fn encode(&self, w: &mut Writer) {
        match self {
            Plain::Unit => {}
            Plain::Bool(value) => value.encode(w),
            Plain::Byte(value) => value.encode(w),
            Plain::Unsigned(value) => value.encode(w),
            Plain::Signed(value) => value.encode(w),
            Plain::WideUnsigned(value) => value.encode(w),
            Plain::WideSigned(value) => value.encode(w),
            Plain::Single(value) => value.encode(w),
            Plain::Double(value) => value.encode(w),
            Plain::Char(value) => value.encode(w),
            Plain::Duration(value) => value.encode(w),
            Plain::Uuid(value) => value.encode(w),
            Plain::String(value) => value.encode(w),
            Plain::Bytes(value) => value.encode(w),
            Plain::Scalar(value) => value.encode(w),
            Plain::Replica(value) => value.encode(w),
            Plain::Dot(value) => value.encode(w),
            Plain::Stamp(value) => value.encode(w),
            Plain::Option(value) => {
                value.is_some().encode(w);
                if let Some(value) = value {
                    value.encode(w);
                }
            }
            Plain::Fixed(items) => {
                for item in items {
                    item.encode(w);
                }
            }
            Plain::List(value) => value.encode(w),
            Plain::Set(value) => value.encode(w),
            Plain::Map(value) => value.encode(w),
        }
    }
}

impl<const AT: usize> Encode for Element<AT> {
    fn encode(&self, w: &mut Writer) {
        self.0.encode(w);
    }
}

impl<const AT: usize> Decode for Element<AT> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let shape = Shape::current_parameter(AT).ok_or_else(|| r.invalid("unknown type of value"))?;
        Plain::decode(&shape, r).map(Element)
    }
}

impl Encode for Key {
    fn encode(&self, w: &mut Writer) {
        self.0.encode(w);
    }
}

impl Decode for Key {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Decode::decode(r).map(Key)
    }
}
