//! [`Element`]: a plain value of any built-in type, as a key, a member or the content of a register.

use crdt::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt::doc::{Scalar, Value};
use crdt::{Dot, Hlc, ReplicaId};
use serde::{Serialize, Serializer};

use super::shape::Shape;

/// The value of the current shape's parameter number `AT`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
pub(super) struct Element<const AT: usize = 0>(Plain);

/// Values of one type are ordered as that type orders them, which decoding checks.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(untagged)]
enum Plain {
    Unit,
    Bool(bool),
    Byte(u8),
    Unsigned(u64),
    Signed(i64),
    String(String),
    #[serde(serialize_with = "bytes")]
    Bytes(Vec<u8>),
    Scalar(Scalar),
    Replica(ReplicaId),
    Dot(Dot),
    Stamp(Hlc),
    Option(Option<Box<Plain>>),
    Pair(Box<(Plain, Plain)>),
}

/// Shows bytes as a `Doc` does.
fn bytes<S: Serializer>(bytes: &[u8], out: S) -> Result<S::Ok, S::Error> {
    Value::from(Scalar::Bytes(bytes.to_vec())).serialize(out)
}

/// Whether a shape is that of a plain value.
pub(super) fn is_element(shape: &Shape) -> bool {
    match (shape.name(), shape.parameters()) {
        (
            "" | "bool" | "u8" | "u32" | "u64" | "i64" | "String" | "Scalar" | "ReplicaId" | "Dot" | "Hlc",
            [],
        ) => true,
        ("Vec", [item]) => item.name() == "u8",
        ("Option", [value]) => is_element(value),
        ("", [first, second]) => is_element(first) && is_element(second),
        _ => false,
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
            "u64" => word.parse().ok().map(Plain::Unsigned),
            "i64" => word.parse().ok().map(Plain::Signed),
            "ReplicaId" => word.parse().ok().map(Plain::Replica),
            _ => return Err(format!("members of type {shape} cannot be given on the command line")),
        };
        plain.map(Element).ok_or_else(|| format!("{text:?} is not a valid {shape}"))
    }
}

impl Plain {
    fn decode(shape: &Shape, r: &mut Reader<'_>) -> Result<Plain, DecodeError> {
        Ok(match (shape.name(), shape.parameters()) {
            ("", []) => Plain::Unit,
            ("bool", _) => Plain::Bool(Decode::decode(r)?),
            ("u8", _) => Plain::Byte(Decode::decode(r)?),
            ("u32", _) => Plain::Unsigned(u32::decode(r)?.into()),
            ("u64", _) => Plain::Unsigned(Decode::decode(r)?),
            ("i64", _) => Plain::Signed(Decode::decode(r)?),
            ("String", _) => Plain::String(Decode::decode(r)?),
            ("Vec", _) => Plain::Bytes(Decode::decode(r)?),
            ("Scalar", _) => Plain::Scalar(Decode::decode(r)?),
            ("ReplicaId", _) => Plain::Replica(Decode::decode(r)?),
            ("Dot", _) => Plain::Dot(Decode::decode(r)?),
            ("Hlc", _) => Plain::Stamp(Decode::decode(r)?),
            ("Option", [value]) => {
                Plain::Option(bool::decode(r)?.then(|| Plain::decode(value, r)).transpose()?.map(Box::new))
            }
            ("", [first, second]) => {
                Plain::Pair(Box::new((Plain::decode(first, r)?, Plain::decode(second, r)?)))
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
            Plain::Pair(pair) => {
                pair.0.encode(w);
                pair.1.encode(w);
            }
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
