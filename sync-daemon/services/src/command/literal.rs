//! [`Literal`]: a value of `put` as JSON.

use std::fmt;

use crdt::doc::{Scalar, Value};
use serde::de::{self, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A null, a boolean, a number or a string. Arrays and objects are refused before they are parsed.
#[derive(Clone, PartialEq, Debug)]
pub struct Literal(pub Scalar);

impl Serialize for Literal {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        Value::from(self.0.clone()).serialize(out)
    }
}

impl<'de> Deserialize<'de> for Literal {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(ScalarVisitor).map(Literal)
    }
}

struct ScalarVisitor;

impl Visitor<'_> for ScalarVisitor {
    type Value = Scalar;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("null, a boolean, a string, a float, or a signed 64-bit integer")
    }

    fn visit_unit<E>(self) -> Result<Scalar, E> {
        Ok(Scalar::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Scalar, E> {
        Ok(Scalar::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Scalar, E> {
        Ok(Scalar::Int(value))
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Scalar, E> {
        i64::try_from(value)
            .map(Scalar::Int)
            .map_err(|_| E::invalid_value(Unexpected::Unsigned(value), &self))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Scalar, E> {
        Ok(Scalar::Float(value))
    }

    fn visit_str<E>(self, value: &str) -> Result<Scalar, E> {
        Ok(value.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_types_and_digits() {
        let floats = [1.0, -0.0, 1e300, 5e-324, 13.058_051_435_851_553].map(Scalar::Float);
        let others =
            [Scalar::Null, Scalar::Bool(true), Scalar::Int(i64::MIN), Scalar::Int(i64::MAX), "7".into()];
        for value in floats.into_iter().chain(others) {
            let json = serde_json::to_string(&Literal(value.clone())).unwrap();
            let Literal(parsed) = serde_json::from_str(&json).unwrap();
            assert_eq!(format!("{parsed:?}"), format!("{value:?}"), "{json}");
        }
    }
}
