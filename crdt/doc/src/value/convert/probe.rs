//! Finds out what a `Deserialize` type has at a path, without a value of it.
//!
//! For `/cards/0`, a probe offers the board only the field `cards`, and that list one element. The card then asks for a
//! struct and names its fields. The probe returns this request as its error, so no board is ever built.

use std::any::type_name;
use std::fmt;

use serde::de::value::BorrowedStrDeserializer;
use serde::de::{self, Deserialize, DeserializeSeed, Deserializer, Visitor};
use serde::forward_to_deserialize_any;

use super::MAX_DEPTH;

/// What is at the end of a route, which has the index of a field, variant or element for each level.
pub(crate) fn probe<'de, T: Deserialize<'de>>(route: &[usize]) -> Found {
    T::deserialize(Probe { route, depth: 0 }).err().unwrap_or(Found::Hidden)
}

#[derive(Debug)]
pub(crate) enum Found {
    /// Serde does not tell.
    Hidden,
    Plain,
    /// The name is that of the type's visitor. The content of a variant has none of its own.
    Nested(Layout, Option<&'static str>),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Layout {
    Struct(&'static [&'static str]),
    Enum(&'static [&'static str]),
    Tuple(usize),
    List,
    Map,
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the type is only being inspected")
    }
}

impl std::error::Error for Found {}

impl de::Error for Found {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Found::Hidden
    }
}

#[derive(Clone, Copy)]
struct Probe<'a> {
    route: &'a [usize],
    /// Counts options and newtypes too, because a type can recur through those alone.
    depth: usize,
}

impl Probe<'_> {
    fn deeper(self) -> Result<Self, Found> {
        if self.depth < MAX_DEPTH { Ok(Probe { depth: self.depth + 1, ..self }) } else { Err(Found::Hidden) }
    }

    fn enter<'de, V: Visitor<'de>>(
        self,
        layout: Layout,
        name: Option<&'static str>,
        visitor: V,
    ) -> Result<V::Value, Found> {
        let (&index, route) = self.route.split_first().ok_or(Found::Nested(layout, name))?;
        let probe = Probe { route, ..self.deeper()? };
        let step =
            |names: &[&'static str]| Step { key: names.get(index).copied(), index: Some(index), probe };
        match layout {
            Layout::Struct(fields) => visitor.visit_map(step(fields)),
            Layout::Enum(variants) => visitor.visit_enum(step(variants)),
            Layout::Tuple(_) | Layout::List => visitor.visit_seq(step(&[])),
            Layout::Map => visitor.visit_map(step(&[])),
        }
    }
}

macro_rules! plain {
    ($($method:ident)*) => {
        $(fn $method<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Found> {
            Err(Found::Plain)
        })*
    };
}

macro_rules! nested {
    ($($method:ident($($argument:tt: $type:ty),*) => $layout:expr;)*) => {
        $(fn $method<V: Visitor<'de>>(self, $($argument: $type,)* visitor: V) -> Result<V::Value, Found> {
            self.enter($layout, Some(type_name::<V>()), visitor)
        })*
    };
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Found;

    forward_to_deserialize_any!(bytes byte_buf unit_struct identifier ignored_any);

    plain! {
        deserialize_bool deserialize_char deserialize_str deserialize_string deserialize_unit
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 deserialize_f32
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 deserialize_f64
    }

    nested! {
        deserialize_struct(_: &'static str, fields: &'static [&'static str]) => Layout::Struct(fields);
        deserialize_enum(_: &'static str, variants: &'static [&'static str]) => Layout::Enum(variants);
        deserialize_tuple(len: usize) => Layout::Tuple(len);
        deserialize_tuple_struct(_: &'static str, len: usize) => Layout::Tuple(len);
        deserialize_seq() => Layout::List;
        deserialize_map() => Layout::Map;
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Found> {
        Err(Found::Hidden)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_some(self.deeper()?)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_newtype_struct(self.deeper()?)
    }
}

impl<'de> de::VariantAccess<'de> for Probe<'_> {
    type Error = Found;

    fn unit_variant(self) -> Result<(), Found> {
        Err(Found::Plain)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Found> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Found> {
        self.enter(Layout::Tuple(len), None, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Found> {
        self.enter(Layout::Struct(fields), None, visitor)
    }
}

/// Offers one part of a container. It does so once, because a visitor may ignore errors and ask for more.
struct Step<'a> {
    key: Option<&'static str>,
    /// How many elements still precede the part.
    index: Option<usize>,
    probe: Probe<'a>,
}

impl<'de> de::MapAccess<'de> for Step<'_> {
    type Error = Found;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Found> {
        self.key.take().map(|key| seed.deserialize(BorrowedStrDeserializer::new(key))).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Found> {
        seed.deserialize(self.probe)
    }

    /// Skips the key, because no one string would suit every type of key.
    fn next_entry_seed<K: DeserializeSeed<'de>, S: DeserializeSeed<'de>>(
        &mut self,
        _: K,
        seed: S,
    ) -> Result<Option<(K::Value, S::Value)>, Found> {
        if self.index.take().is_some() {
            seed.deserialize(self.probe)?;
        }
        Ok(None)
    }
}

impl<'de> de::SeqAccess<'de> for Step<'_> {
    type Error = Found;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Found> {
        let Some(index) = self.index else { return Ok(None) };
        self.index = index.checked_sub(1);
        if index == 0 { seed.deserialize(self.probe).map(Some) } else { seed.deserialize(Blank).map(Some) }
    }
}

impl<'de, 'a> de::EnumAccess<'de> for Step<'a> {
    type Error = Found;
    type Variant = Probe<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Result<(S::Value, Probe<'a>), Found> {
        let variant = de::MapAccess::next_key_seed(&mut self, seed)?.ok_or(Found::Hidden)?;
        Ok((variant, self.probe))
    }
}

/// A number or string for the earlier elements of a tuple. One of another type hides those after it.
struct Blank;

impl<'de> Deserializer<'de> for Blank {
    type Error = Found;

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str bytes byte_buf option unit unit_struct newtype_struct
        seq tuple tuple_struct map struct enum identifier ignored_any
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_u64(0)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_str("")
    }
}
