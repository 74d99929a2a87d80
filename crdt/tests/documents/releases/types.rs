//! Generated types for two releases of an app. Serde reads and writes them as it does derived ones.

use std::cell::RefCell;

use crdt::doc::Shape;
use serde::de::{
    self, DeserializeSeed, EnumAccess, Error as _, IgnoredAny, MapAccess, SeqAccess, VariantAccess,
};
use serde::ser::{SerializeMap, SerializeStruct};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value as Json, json};

use crate::support::Dice;

/// A release knows the first few. The last variant has a field.
pub const CHOICES: [&str; 3] = ["Low", "High", "Poll"];
const UNKNOWN: &str = "Unknown";

#[derive(Clone, PartialEq, Debug)]
pub enum Type {
    Plain,
    Number,
    Text,
    Counter,
    Tags,
    /// With `has_other`, it has a variant with `#[serde(other)]`.
    Choice {
        known: usize,
        has_other: bool,
    },
    Struct(Vec<Field>),
    List(Box<Type>),
    /// Records under their ids.
    Keyed(Box<Type>),
}

#[derive(Clone, PartialEq, Debug)]
pub struct Field {
    pub name: &'static str,
    pub ty: Type,
    pub has_default: bool,
}

fn leaf(random: &mut Dice) -> Type {
    let choice = Type::Choice { known: 1 + random.below(3), has_other: random.below(2) == 0 };
    let types = [Type::Plain, Type::Number, Type::Text, Type::Counter, Type::Tags, choice.clone(), choice];
    types[random.below(types.len())].clone()
}

fn required(name: &'static str, ty: Type) -> Field {
    Field { name, ty, has_default: false }
}

/// The record types of two releases, in which each field has been kept, added, removed or given another type.
fn records(random: &mut Dice, fields: Vec<(&'static str, [Type; 2])>) -> [Type; 2] {
    let mut releases = [0, 1].map(|_| vec![required("id", Type::Plain)]);
    for (name, [first, second]) in fields {
        let versions = match random.below(8) {
            0 => [Some(first), None],
            1 => [None, Some(second)],
            2 | 3 => [Some(first), Some(leaf(random))],
            _ => [Some(first), Some(second)],
        };
        for (fields, ty) in releases.iter_mut().zip(versions) {
            fields.extend(ty.map(|ty| Field { name, ty, has_default: random.below(6) > 0 }));
        }
    }
    releases.map(Type::Struct)
}

/// Two boards, whose cards have lists of items.
pub fn draw_releases(random: &mut Dice) -> [Type; 2] {
    let mut leaves = |names: &[&'static str]| {
        let alike = |random: &mut Dice| match leaf(random) {
            Type::Choice { known, has_other } => [known, 3].map(|known| Type::Choice { known, has_other }),
            ty => [ty.clone(), ty],
        };
        Vec::from_iter(names.iter().map(|name| (*name, alike(random))))
    };
    let (item_fields, mut card_fields) = (leaves(&["p", "q", "r"]), leaves(&["a", "b", "c", "d"]));
    let items = records(random, item_fields);
    card_fields.push(("items", items.map(|item| Type::List(Box::new(item)))));
    records(random, card_fields).map(|card| {
        let [list, keyed] = [Type::List, Type::Keyed].map(|collection| collection(Box::new(card.clone())));
        let fields = [("todo", list.clone()), ("done", list), ("archive", keyed)];
        Type::Struct(fields.map(|(name, ty)| Field { name, ty, has_default: true }).to_vec())
    })
}

impl Type {
    pub fn fields(&self) -> &[Field] {
        if let Type::Struct(fields) = self { fields } else { &[] }
    }

    pub fn default_value(&self) -> Json {
        match self {
            Type::Plain | Type::Text => json!(""),
            Type::Number | Type::Counter => json!(0),
            Type::Tags | Type::List(_) => json!([]),
            Type::Choice { .. } => json!(CHOICES[0]),
            Type::Struct(_) | Type::Keyed(_) => json!({}),
        }
    }

    pub fn add_rules(&self, shape: Shape, pattern: &str) -> Shape {
        match self {
            Type::Text => shape.text(pattern),
            Type::Counter => shape.counter(pattern),
            Type::Tags => shape.set(pattern),
            Type::List(part) | Type::Keyed(part) => part.add_rules(shape, &format!("{pattern}/*")),
            _ => self
                .fields()
                .iter()
                .fold(shape, |shape, field| field.ty.add_rules(shape, &format!("{pattern}/{}", field.name))),
        }
    }
}

thread_local! {
    /// The type that [`Board`] stands for.
    pub static RELEASE: RefCell<Type> = const { RefCell::new(Type::Plain) };
}

pub struct Board(pub Json);

impl Serialize for Board {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        RELEASE.with_borrow(|ty| Typed(ty, &self.0).serialize(serializer))
    }
}

impl<'de> Deserialize<'de> for Board {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        RELEASE.with_borrow(|ty| DeserializeSeed::deserialize(ty, deserializer).map(Board))
    }
}

struct Typed<'a>(&'a Type, &'a Json);

impl Serialize for Typed<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match *self {
            Typed(Type::Struct(fields), value) => {
                let mut output = serializer.serialize_struct("Record", fields.len())?;
                for field in fields {
                    output.serialize_field(field.name, &Typed(&field.ty, &value[field.name]))?;
                }
                output.end()
            }
            Typed(Type::List(part), Json::Array(items)) => {
                serializer.collect_seq(items.iter().map(|item| Typed(part, item)))
            }
            Typed(Type::Keyed(part), Json::Object(entries)) => {
                let mut output = serializer.serialize_map(Some(entries.len()))?;
                for (key, entry) in entries {
                    output.serialize_entry(key, &Typed(part, entry))?;
                }
                output.end()
            }
            Typed(Type::Choice { .. }, Json::Object(poll)) => {
                serializer.serialize_newtype_variant("Choice", 2, CHOICES[2], &poll[CHOICES[2]])
            }
            Typed(_, value) => value.serialize(serializer),
        }
    }
}

impl<'de> DeserializeSeed<'de> for &Type {
    type Value = Json;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Json, D::Error> {
        match self {
            Type::Plain | Type::Text => String::deserialize(deserializer).map(Json::from),
            Type::Number | Type::Counter => i64::deserialize(deserializer).map(Json::from),
            Type::Tags => Vec::<String>::deserialize(deserializer).map(Json::from),
            Type::Choice { known, .. } => deserializer.deserialize_enum("Choice", &CHOICES[..*known], self),
            Type::List(_) => deserializer.deserialize_seq(self),
            Type::Struct(_) | Type::Keyed(_) => deserializer.deserialize_map(self),
        }
    }
}

impl<'de> de::Visitor<'de> for &Type {
    type Value = Json;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{self:?}")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Json, A::Error> {
        let Type::List(part) = self else { return Err(A::Error::custom("a list")) };
        std::iter::from_fn(|| elements.next_element_seed(&**part).transpose()).collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Json, A::Error> {
        if !matches!(self, Type::Struct(_) | Type::Keyed(_)) {
            return Err(A::Error::custom("a map"));
        }
        let mut read = Map::new();
        while let Some(key) = entries.next_key::<String>()? {
            let field = self.fields().iter().find(|field| field.name == key).map(|field| &field.ty);
            match if let Type::Keyed(part) = self { Some(&**part) } else { field } {
                Some(ty) => _ = read.insert(key, entries.next_value_seed(ty)?),
                None => _ = entries.next_value::<IgnoredAny>()?,
            }
        }
        for field in self.fields() {
            if !read.contains_key(field.name) && !field.has_default {
                return Err(A::Error::missing_field(field.name));
            }
            read.entry(field.name).or_insert_with(|| field.ty.default_value());
        }
        Ok(read.into())
    }

    fn visit_enum<A: EnumAccess<'de>>(self, choice: A) -> Result<Json, A::Error> {
        let Type::Choice { known, has_other } = self else { return Err(A::Error::custom("an enum")) };
        let (name, content) = choice.variant::<String>()?;
        match CHOICES[..*known].iter().position(|known| *known == name) {
            Some(2) => Ok(json!({name: content.newtype_variant::<Json>()?})),
            Some(_) => content.unit_variant().map(|()| name.into()),
            None if *has_other => content.unit_variant().map(|()| UNKNOWN.into()),
            None => Err(A::Error::unknown_variant(&name, &CHOICES)),
        }
    }
}
