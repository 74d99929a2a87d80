//! [`Unpacker`]: reads a whole value that JavaScript has passed in one call. `js/src/packed.ts` describes the format.

use std::collections::BTreeMap;

use crdt::doc::{Scalar, Value};
use crdt::{Doc, VersionVector};
use wasm_bindgen::JsValue;

use crate::convert::{MAX_SAFE_INTEGER, number_to_scalar, parse_replica};
use crate::error::{Result, not_a_scalar, range_error, type_error};
use crate::pack::tag;

pub(crate) struct Unpacker<'a> {
    rest: &'a [u8],
    /// How many more arrays and objects may be opened inside the present one.
    levels: usize,
}

pub(crate) fn malformed() -> JsValue {
    type_error("the value is not packed correctly")
}

impl<'a> Unpacker<'a> {
    pub(crate) fn new(packed: &'a [u8]) -> Self {
        Unpacker { rest: packed, levels: Doc::MAX_DEPTH }
    }

    fn fixed<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or_else(malformed)?;
        self.rest = rest;
        Ok(*bytes)
    }

    pub(crate) fn byte(&mut self) -> Result<u8> {
        self.fixed().map(|[byte]| byte)
    }

    pub(crate) fn length(&mut self) -> Result<usize> {
        self.fixed().map(|bytes| u32::from_le_bytes(bytes) as usize)
    }

    fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = self.length()?;
        let (bytes, rest) = self.rest.split_at_checked(length).ok_or_else(malformed)?;
        self.rest = rest;
        Ok(bytes)
    }

    pub(crate) fn string(&mut self) -> Result<&'a str> {
        str::from_utf8(self.bytes()?).map_err(|_| malformed())
    }

    /// Reads a count, and then so many items, which are one level deeper.
    pub(crate) fn items<T>(&mut self, read: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.levels =
            self.levels.checked_sub(1).ok_or_else(|| range_error("the value is nested too deeply"))?;
        let count = self.length()?;
        let mut items = Vec::with_capacity(count.min(self.rest.len()));
        for _ in 0..count {
            items.push(read(self)?);
        }
        self.levels += 1;
        Ok(items)
    }

    /// Reads the scalar that follows this tag.
    pub(crate) fn scalar_after(&mut self, tag: u8) -> Result<Scalar> {
        Ok(match tag {
            tag::NULL => Scalar::Null,
            tag::FALSE | tag::TRUE => Scalar::Bool(tag == tag::TRUE),
            tag::NUMBER => number_to_scalar(f64::from_le_bytes(self.fixed()?)),
            tag::BIGINT => Scalar::Int(i64::from_le_bytes(self.fixed()?)),
            tag::STRING => Scalar::Str(self.string()?.to_owned()),
            tag::BYTES => Scalar::Bytes(self.bytes()?.to_vec()),
            _ => return Err(not_a_scalar()),
        })
    }

    pub(crate) fn scalar(&mut self) -> Result<Scalar> {
        self.byte().and_then(|tag| self.scalar_after(tag))
    }

    pub(crate) fn value(&mut self) -> Result<Value> {
        Ok(match self.byte()? {
            tag::ARRAY => Value::List(self.items(Self::value)?),
            tag::OBJECT => {
                let mut map = BTreeMap::new();
                map.extend(self.items(|entry| Ok((entry.string()?.to_owned(), entry.value()?)))?);
                Value::Map(map)
            }
            tag => self.scalar_after(tag)?.into(),
        })
    }

    /// Reads an array whose items are written one by one, so that it adds no level to them.
    pub(crate) fn each<T>(mut self, read: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.levels += 1;
        if self.byte()? == tag::ARRAY { self.items(read) } else { Err(malformed()) }
    }

    /// Reads an object of scalars.
    pub(crate) fn fields(mut self) -> Result<Vec<(&'a str, Scalar)>> {
        if self.byte()? != tag::OBJECT {
            return Err(malformed());
        }
        self.items(|field| Ok((field.string()?, field.scalar()?)))
    }

    pub(crate) fn version(self) -> Result<VersionVector> {
        let invalid = || type_error("a version maps replica ids to whole numbers");
        let mut version = VersionVector::new();
        for (replica, seq) in self.fields().map_err(|_| invalid())? {
            let seq = match seq {
                Scalar::Int(seq @ 0..=MAX_SAFE_INTEGER) => seq as u64,
                // A negative zero.
                Scalar::Float(0.0) => 0,
                _ => return Err(invalid()),
            };
            version.advance(parse_replica(replica)?, seq);
        }
        Ok(version)
    }
}
