//! Reads a `Deserialize` type from a [`Value`].

use std::any::type_name;
use std::collections::BTreeMap;
use std::marker::PhantomData;

use serde::de::value::{BorrowedStrDeserializer, SeqDeserializer};
use serde::de::{
    self, Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, Error as _, Unexpected, Visitor,
};
use serde::forward_to_deserialize_any;

use super::retry::{self, PassedOver, Reading};
use super::{MAX_DEPTH, ValueError, ValueErrorKind};
use crate::value::{Scalar, Value};

impl Value {
    /// Reads this value into a `Deserialize` type, which may borrow its strings and bytes.
    ///
    /// # Errors
    /// The value does not fit the type, or it is nested more than 100 levels deep.
    ///
    /// ```
    /// use crdt::doc::Value;
    /// let pair = Value::List(vec!["tea".into(), 2.into()]);
    /// assert_eq!(pair.hydrate::<(&str, u8)>(), Ok(("tea", 2)));
    /// ```
    pub fn hydrate<'de, T: Deserialize<'de>>(&'de self) -> Result<T, ValueError> {
        self.hydrate_with_aliases().map(|(read, _)| read)
    }

    /// Also returns the aliases that were passed over, because their fields are there under their names too.
    pub(crate) fn hydrate_with_aliases<'de, T: Deserialize<'de>>(
        &'de self,
    ) -> Result<(T, PassedOver), ValueError> {
        let mut read = None;
        let passed_over = retry::until_read(self, &mut |reading| {
            read = Some(Reader { value: self, depth: 0, reading, ty: "" }.read(PhantomData)?);
            Ok(())
        })?;
        Ok((read.ok_or(ValueErrorKind::NotFound)?, passed_over))
    }
}

/// Reads a path at which there is no value.
pub(crate) fn hydrate_nothing<T: DeserializeOwned>() -> Result<T, ValueError> {
    T::deserialize(Nothing)
}

/// Deserializes a value that does not exist.
struct Nothing;

impl<'de> Deserializer<'de> for Nothing {
    type Error = ValueError;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, ValueError> {
        Err(ValueErrorKind::NotFound.into())
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        visitor.visit_none()
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

#[derive(Clone, Copy)]
struct Reader<'de, 'a> {
    value: &'de Value,
    depth: usize,
    reading: &'a Reading,
    /// The name of the innermost type that is being read and is no buffer.
    ty: &'static str,
}

impl<'de> Reader<'de, '_> {
    fn read<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, ValueError> {
        let ty = if is_buffer::<S::Value>() { self.ty } else { type_name::<S::Value>() };
        seed.deserialize(Reader { ty, ..self }).inspect_err(|_| self.reading.fails_in(ty))
    }

    fn child(self, value: &'de Value) -> Result<Self, ValueError> {
        if self.depth == MAX_DEPTH {
            return Err(ValueErrorKind::TooDeep { limit: MAX_DEPTH }.into());
        }
        Ok(Reader { value, depth: self.depth + 1, ..self })
    }
}

/// Whether `T` is a `serde_json::Value`, which has no bytes and would silently turn NaN into null.
fn is_json<T>() -> bool {
    type_name::<T>().starts_with("serde_json::")
}

/// Whether `T` is the buffer into which serde reads a tagged, untagged or flattened value before it knows the type.
fn is_buffer<T>() -> bool {
    let path = type_name::<T>().split('<').next().unwrap_or_default();
    path.starts_with("serde") && path.ends_with("::Content")
}

fn not_json(what: &str) -> ValueError {
    ValueError::custom(format_args!("JSON cannot hold {what}; use `Value::to_json` for a lossless form"))
}

/// Implements methods that read the value exactly as another method does.
macro_rules! same_as {
    ($other:ident: $($method:ident($($unused:ty),*))*) => {
        $(fn $method<V: Visitor<'de>>(self, $(_: $unused,)* visitor: V) -> Result<V::Value, ValueError> {
            self.$other(visitor)
        })*
    };
}

impl<'de> Deserializer<'de> for Reader<'de, '_> {
    type Error = ValueError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self.value {
            Value::Scalar(Scalar::Null) => visitor.visit_unit(),
            Value::Scalar(Scalar::Bool(b)) => visitor.visit_bool(*b),
            Value::Scalar(Scalar::Int(n)) => visitor.visit_i64(*n),
            Value::Scalar(Scalar::Float(x)) if !x.is_finite() && is_json::<V::Value>() => {
                Err(not_json("NaN or an infinity"))
            }
            Value::Scalar(Scalar::Float(x)) => visitor.visit_f64(*x),
            Value::Scalar(Scalar::Str(s)) => visitor.visit_borrowed_str(s),
            Value::Scalar(Scalar::Bytes(_)) if is_json::<V::Value>() => Err(not_json("bytes")),
            Value::Scalar(Scalar::Bytes(_)) if is_buffer::<V::Value>() && self.reading.lists_bytes() => {
                self.deserialize_seq(visitor)
            }
            Value::Scalar(Scalar::Bytes(bytes)) => visitor.visit_borrowed_bytes(bytes),
            Value::List(items) => {
                let mut elements = Elements { parent: self, rest: items.iter().enumerate() };
                let read = visitor.visit_seq(&mut elements)?;
                match elements.rest.next() {
                    Some((len, _)) => {
                        Err(ValueError::invalid_length(items.len(), &format!("{len} elements").as_str()))
                    }
                    None => Ok(read),
                }
            }
            Value::Map(map) => {
                visitor.visit_map(Entries { parent: self, map, rest: map.iter(), current: None })
            }
        }
    }

    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self.value.as_scalar().and_then(Scalar::as_u64) {
            Some(n) => visitor.visit_u64(n),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self.value {
            Value::Scalar(Scalar::Int(n)) if *n as f32 as i128 != i128::from(*n) => {
                Err(ValueError::invalid_value(Unexpected::Signed(*n), &"a number that an f32 holds exactly"))
            }
            Value::Scalar(float @ Scalar::Float(x)) if float.as_f32().is_none() => {
                Err(ValueError::invalid_value(Unexpected::Float(*x), &visitor))
            }
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self.value.as_i64() {
            Some(n) if n as f64 as i128 != i128::from(n) => {
                Err(ValueError::invalid_value(Unexpected::Signed(n), &"a number that an f64 holds exactly"))
            }
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self.value {
            Value::Scalar(Scalar::Null) => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        match self.value.as_bytes() {
            Some(bytes) => SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        let map = match self.value {
            Value::Scalar(Scalar::Str(name)) => {
                return visitor.visit_enum(BorrowedStrDeserializer::new(name));
            }
            Value::Map(map) => map,
            _ => return self.deserialize_any(visitor),
        };
        // An enum that is the whole document cannot be replaced as one value, so it may have several keys.
        let known = map.iter().find(|(name, _)| variants.contains(&name.as_str()));
        match known.or(map.first_key_value()) {
            Some((name, content)) => {
                visitor.visit_enum(Variant { name, content: self.child(content)?, is_known: known.is_some() })
            }
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        visitor.visit_unit()
    }

    same_as!(deserialize_u64: deserialize_u128() deserialize_i128());
    same_as!(deserialize_seq: deserialize_tuple(usize) deserialize_tuple_struct(&'static str, usize));

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 char str string bytes byte_buf unit unit_struct map struct identifier
    }
}

struct Elements<'de, 'a> {
    parent: Reader<'de, 'a>,
    rest: std::iter::Enumerate<std::slice::Iter<'de, Value>>,
}

impl<'de> de::SeqAccess<'de> for Elements<'de, '_> {
    type Error = ValueError;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, ValueError> {
        let Some((index, value)) = self.rest.next() else { return Ok(None) };
        self.parent.child(value)?.read(seed).map(Some).map_err(|error| error.under(index))
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.rest.len())
    }
}

struct Entries<'de, 'a> {
    parent: Reader<'de, 'a>,
    map: &'de BTreeMap<String, Value>,
    rest: std::collections::btree_map::Iter<'de, String, Value>,
    current: Option<(&'de String, &'de Value)>,
}

impl<'de> de::MapAccess<'de> for Entries<'de, '_> {
    type Error = ValueError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, ValueError> {
        self.current = self.rest.find(|(key, _)| !self.parent.reading.hides(self.parent.ty, self.map, key));
        let Some((key, _)) = self.current else { return Ok(None) };
        seed.deserialize(KeyReader(key)).map(Some).map_err(|error| error.under(key))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, ValueError> {
        let (key, value) = self.current.take().ok_or(ValueErrorKind::NotFound)?;
        self.parent.child(value)?.read(seed).map_err(|error| error.under(key))
    }
}

/// Deserializes a map key, which is a string even if its Rust type is an integer or a boolean.
struct KeyReader<'de>(&'de str);

macro_rules! parsed_keys {
    ($($method:ident: $visit:ident),*) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
            match self.0.parse() {
                Ok(key) => visitor.$visit(key),
                Err(_) => self.deserialize_any(visitor),
            }
        })*
    };
}

impl<'de> Deserializer<'de> for KeyReader<'de> {
    type Error = ValueError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        visitor.visit_borrowed_str(self.0)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ValueError> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        visitor.visit_enum(BorrowedStrDeserializer::new(self.0))
    }

    parsed_keys! {
        deserialize_bool: visit_bool, deserialize_i64: visit_i64, deserialize_u64: visit_u64,
        deserialize_i128: visit_i128, deserialize_u128: visit_u128
    }

    same_as!(deserialize_i64: deserialize_i8() deserialize_i16() deserialize_i32());
    same_as!(deserialize_u64: deserialize_u8() deserialize_u16() deserialize_u32());

    forward_to_deserialize_any! {
        f32 f64 char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct identifier
        ignored_any
    }
}

struct Variant<'de, 'a> {
    name: &'de str,
    content: Reader<'de, 'a>,
    is_known: bool,
}

impl<'de> de::EnumAccess<'de> for Variant<'de, '_> {
    type Error = ValueError;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), ValueError> {
        Ok((seed.deserialize(KeyReader(self.name))?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'de, '_> {
    type Error = ValueError;

    fn unit_variant(self) -> Result<(), ValueError> {
        // `#[serde(other)]` stands for the variants that the type does not know, whatever they hold.
        if self.is_known { self.newtype_variant() } else { Ok(()) }
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, ValueError> {
        self.content.read(seed).map_err(|error| error.under(self.name))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, ValueError> {
        self.content.deserialize_seq(visitor).map_err(|error| error.under(self.name))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ValueError> {
        self.content.deserialize_any(visitor).map_err(|error| error.under(self.name))
    }
}
