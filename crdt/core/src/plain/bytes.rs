//! Serde for the types that travel in this crate's own encoding, so that its decoder checks them.

use std::fmt;

use serde::de::{self, Deserialize, Deserializer, SeqAccess, Visitor};
use serde::ser::{Serialize, Serializer};

use super::base64;
use crate::clock::lease::Leases;
use crate::codec::{self, Decode, Encode};
use crate::delta::Delta;
use crate::dots::DotStore;
use crate::replica::Change;

/// Writes base64 in a human-readable format, and bytes in any other.
pub(super) fn write<Out: Serializer>(bytes: &[u8], out: Out) -> Result<Out::Ok, Out::Error> {
    if out.is_human_readable() {
        out.serialize_str(&base64::encode(bytes))
    } else {
        out.serialize_bytes(bytes)
    }
}

/// Reads what [`write`] wrote.
pub(super) fn read<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    if from.is_human_readable() { from.deserialize_str(Bytes) } else { from.deserialize_byte_buf(Bytes) }
}

/// Accepts both forms. Serde buffers the content of tagged enums and flattened fields, and the buffer claims to
/// be human-readable whatever the format was.
struct Bytes;

impl<'de> Visitor<'de> for Bytes {
    type Value = Vec<u8>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes, or a string of base64")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Vec<u8>, E> {
        base64::decode(text).ok_or_else(|| E::custom("invalid base64"))
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
        Ok(bytes.to_vec())
    }

    fn visit_byte_buf<E>(self, bytes: Vec<u8>) -> Result<Vec<u8>, E> {
        Ok(bytes)
    }

    /// A format without a type for bytes lists them.
    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<u8>, A::Error> {
        let mut bytes = Vec::new();
        while let Some(byte) = list.next_element()? {
            bytes.push(byte);
        }
        Ok(bytes)
    }
}

/// Writes the bytes of [`Change::to_bytes`], as base64 in a human-readable format.
impl<T: DotStore + Encode> Serialize for Change<T> {
    fn serialize<Out: Serializer>(&self, out: Out) -> Result<Out::Ok, Out::Error> {
        write(&self.to_bytes(), out)
    }
}

impl<'de, T: DotStore + Encode + Decode> Deserialize<'de> for Change<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Change::from_bytes(&read(from)?).map_err(de::Error::custom)
    }
}

/// Writes the bytes of [`Delta::to_bytes`], as base64 in a human-readable format.
impl Serialize for Delta {
    fn serialize<Out: Serializer>(&self, out: Out) -> Result<Out::Ok, Out::Error> {
        write(&self.to_bytes(), out)
    }
}

impl<'de> Deserialize<'de> for Delta {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Delta::from_bytes(&read(from)?).map_err(de::Error::custom)
    }
}

/// Writes the bytes of [`codec::to_bytes`], as base64 in a human-readable format.
impl Serialize for Leases {
    fn serialize<Out: Serializer>(&self, out: Out) -> Result<Out::Ok, Out::Error> {
        write(&codec::to_bytes(self), out)
    }
}

impl<'de> Deserialize<'de> for Leases {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        codec::from_bytes(&read(from)?).map_err(de::Error::custom)
    }
}
