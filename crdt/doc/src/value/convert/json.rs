//! The lossless JSON form of a [`Value`].
//!
//! A value that JSON lacks is written as an object with one key, its tag: `$bytes` or `$float`. A map that
//! happens to look like such an object gets one more `$` in front of its key. Every value therefore has exactly
//! one JSON form, and every JSON value stands for exactly one value.

use serde::de::Error as _;
use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::serialize::parse_number;
use super::{MAX_DEPTH, ValueError, ValueErrorKind};
use crate::value::hex::{hex, unhex};
use crate::value::{Scalar, Value};

const NON_FINITE: [(&str, f64); 3] =
    [("NaN", f64::NAN), ("Infinity", f64::INFINITY), ("-Infinity", f64::NEG_INFINITY)];

impl Value {
    /// Converts to JSON without loss: [`from_json`](Self::from_json) gives the same value back.
    ///
    /// | value | JSON |
    /// |---|---|
    /// | bytes | `{"$bytes":"01ff"}`, in lowercase hexadecimal |
    /// | NaN and the infinities | `{"$float":"NaN"}`, `{"$float":"Infinity"}`, `{"$float":"-Infinity"}` |
    /// | a map that looks like one of these | the same map with one more `$` in front of its key |
    ///
    /// # Errors
    /// The value is nested more than 100 levels deep. The value of a [`Doc`](crate::Doc) never is.
    ///
    /// ```
    /// use crdt::doc::Value;
    /// let value = Value::List(vec![b"\x01\xff".into(), f64::NAN.into()]);
    /// let json = value.to_json()?;
    /// assert_eq!(json.to_string(), r#"[{"$bytes":"01ff"},{"$float":"NaN"}]"#);
    /// assert_eq!(Value::from_json(&json)?, value);
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    pub fn to_json(&self) -> Result<Json, ValueError> {
        to_json(self, 0)
    }

    /// Converts from JSON, and decodes the tagged objects that [`to_json`](Self::to_json) writes.
    ///
    /// # Errors
    /// An integer does not fit into an `i64`, or the JSON is nested more than 100 levels deep.
    pub fn from_json(json: &Json) -> Result<Value, ValueError> {
        from_json(json, 0)
    }

    /// Parses JSON text, and converts it like [`from_json`](Self::from_json). Unlike `serde_json::from_str`,
    /// it never rounds a long integer to a float.
    ///
    /// # Errors
    /// The text is not JSON, an integer does not fit into an `i64`, or the JSON is nested more than 100 levels
    /// deep.
    ///
    /// ```
    /// use crdt::doc::Value;
    /// assert_eq!(Value::parse_json("[1e20]")?, Value::List(vec![1e20.into()]));
    /// assert_eq!(Value::parse_json("[100000000000000000000]").unwrap_err().path(), "/0");
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    pub fn parse_json(text: &str) -> Result<Value, ValueError> {
        let json = serde_json::from_str(text)
            .map_err(|error| ValueError::custom(format_args!("invalid JSON: {error}")))?;
        check_integers(text)?;
        Value::from_json(&json)
    }
}

fn deeper(depth: usize) -> Result<usize, ValueError> {
    if depth == MAX_DEPTH { Err(ValueErrorKind::TooDeep { limit: MAX_DEPTH }.into()) } else { Ok(depth + 1) }
}

/// The scalar that an object with this one entry stands for, however many `$` its key starts with.
fn tagged(key: &str, content: &str) -> Option<Scalar> {
    match key.strip_prefix('$')?.trim_start_matches('$') {
        "bytes" if !content.contains(char::is_uppercase) => unhex(content).map(Scalar::Bytes),
        "float" => NON_FINITE.iter().find(|(name, _)| *name == content).map(|(_, x)| Scalar::Float(*x)),
        _ => None,
    }
}

fn object(key: &str, content: &str) -> Json {
    let mut object = serde_json::Map::new();
    object.insert(key.to_owned(), content.into());
    Json::Object(object)
}

fn to_json(value: &Value, depth: usize) -> Result<Json, ValueError> {
    Ok(match value {
        Value::Scalar(Scalar::Null) => Json::Null,
        Value::Scalar(Scalar::Bool(b)) => Json::from(*b),
        Value::Scalar(Scalar::Int(n)) => Json::from(*n),
        Value::Scalar(float @ Scalar::Float(x)) => {
            match NON_FINITE.iter().find(|(_, other)| Scalar::Float(*other) == *float) {
                Some((name, _)) => object("$float", name),
                None => Json::from(*x),
            }
        }
        Value::Scalar(Scalar::Str(s)) => Json::from(s.as_str()),
        Value::Scalar(Scalar::Bytes(bytes)) => object("$bytes", &hex(bytes)),
        Value::List(items) => {
            let depth = deeper(depth)?;
            let convert = |(index, item)| to_json(item, depth).map_err(|error| error.under(index));
            Json::Array(items.iter().enumerate().map(convert).collect::<Result<_, _>>()?)
        }
        Value::Map(entries) => {
            if let (1, Some((key, Value::Scalar(Scalar::Str(content))))) =
                (entries.len(), entries.iter().next())
                && tagged(key, content).is_some()
            {
                return Ok(object(&format!("${key}"), content));
            }
            let (mut object, depth) = (serde_json::Map::new(), deeper(depth)?);
            for (key, entry) in entries {
                object.insert(key.clone(), to_json(entry, depth).map_err(|error| error.under(key))?);
            }
            Json::Object(object)
        }
    })
}

fn from_json(json: &Json, depth: usize) -> Result<Value, ValueError> {
    Ok(match json {
        Json::Null => Scalar::Null.into(),
        Json::Bool(b) => (*b).into(),
        Json::Number(n) => match n.as_i64() {
            Some(n) => n.into(),
            None => parse_number(&n.to_string())?.into(),
        },
        Json::String(s) => s.into(),
        Json::Array(items) => {
            let depth = deeper(depth)?;
            let convert = |(index, item)| from_json(item, depth).map_err(|error| error.under(index));
            Value::List(items.iter().enumerate().map(convert).collect::<Result<_, _>>()?)
        }
        Json::Object(entries) => {
            if let (1, Some((key, Json::String(content)))) = (entries.len(), entries.iter().next())
                && let Some(scalar) = tagged(key, content)
            {
                return Ok(match key.strip_prefix('$').filter(|key| key.starts_with('$')) {
                    Some(unescaped) => Value::map_of([(unescaped.to_owned(), content.into())]),
                    None => scalar.into(),
                });
            }
            let (mut map, depth) = (BTreeMap::new(), deeper(depth)?);
            for (key, entry) in entries {
                map.insert(key.clone(), from_json(entry, depth).map_err(|error| error.under(key))?);
            }
            Value::Map(map)
        }
    })
}

/// The position of a scan in one enclosing array or object.
enum Position<'a> {
    Index(usize),
    /// The last string at this level, with its quotes. When a value begins, that is its key.
    Key(&'a str),
}

/// Checks the integers in valid JSON text. `serde_json` parses one of more than 64 bits as a float, so only the
/// text can tell the two apart.
fn check_integers(text: &str) -> Result<(), ValueError> {
    let (mut rest, mut path) = (text, Vec::new());
    while let Some(first) = rest.chars().next() {
        let len = match first {
            '"' => string_len(rest),
            '-' | '0'..='9' => {
                rest.find(|c| !matches!(c, '0'..='9' | '+' | '-' | '.' | 'e' | 'E')).unwrap_or(rest.len())
            }
            _ => first.len_utf8(),
        };
        let (token, after) = rest.split_at(len);
        match (first, path.last_mut()) {
            ('[', _) => path.push(Position::Index(0)),
            ('{', _) => path.push(Position::Key("")),
            (']' | '}', _) => _ = path.pop(),
            (',', Some(Position::Index(index))) => *index += 1,
            ('"', Some(Position::Key(key))) => *key = token,
            ('-' | '0'..='9', _) => _ = parse_number(token).map_err(|error| locate(error, &path))?,
            _ => {}
        }
        rest = after;
    }
    Ok(())
}

/// The length in bytes of the JSON string at the start of `text`, with its quotes.
fn string_len(text: &str) -> usize {
    let mut escaped = false;
    for (at, byte) in text.bytes().enumerate().skip(1) {
        if byte == b'"' && !escaped {
            return at + 1;
        }
        escaped = byte == b'\\' && !escaped;
    }
    text.len()
}

fn locate(error: ValueError, path: &[Position<'_>]) -> ValueError {
    path.iter().rev().fold(error, |error, position| match position {
        Position::Index(index) => error.under(index),
        Position::Key(quoted) => error.under(serde_json::from_str::<String>(quoted).unwrap_or_default()),
    })
}
