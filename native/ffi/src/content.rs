//! [`Content`]: a value of an app whose types Rust does not know. It crosses as the JSON of [`Value::to_json`].

use crdt::doc::{Scalar, Value};
use serde::{Deserialize, Serialize, Serializer};
use sync_daemon_client::AttachmentRef;

use crate::error::Result;

/// It is written like a [`Value`], except that a reference to an attachment is written as a whole, as in Rust and JavaScript.
#[derive(Clone, Debug, Deserialize)]
#[serde(transparent)]
pub(crate) struct Content(pub(crate) Value);

impl Content {
    pub(crate) fn parse(json: &str) -> Result<Self> {
        Ok(Content(Value::parse_json(json)?))
    }

    /// Initial content appears once only if all devices write the same, and JavaScript writes a whole float as an integer.
    pub(crate) fn parse_initial(json: &str) -> Result<Self> {
        let mut value = Value::parse_json(json)?;
        make_whole_floats_integers(&mut value);
        Ok(Content(value))
    }
}

/// JavaScript's `Number.MAX_SAFE_INTEGER`.
const MAX_SAFE_INTEGER: f64 = ((1_u64 << 53) - 1) as f64;

fn make_whole_floats_integers(value: &mut Value) {
    match value {
        Value::Scalar(Scalar::Float(number)) if number.fract() == 0.0 && number.abs() <= MAX_SAFE_INTEGER => {
            *value = Value::from(*number as i64);
        }
        Value::Scalar(_) => {}
        Value::List(elements) => {
            for element in elements {
                make_whole_floats_integers(element);
            }
        }
        Value::Map(entries) => {
            for entry in entries.values_mut() {
                make_whole_floats_integers(entry);
            }
        }
    }
}

pub(crate) fn to_json(value: &Value) -> Result<String> {
    Ok(serde_json::to_string(&value.to_json()?)?)
}

impl Serialize for Content {
    fn serialize<S: Serializer>(&self, out: S) -> std::result::Result<S::Ok, S::Error> {
        Below(&self.0).serialize(out)
    }
}

/// A borrowed part of some content.
struct Below<'a>(&'a Value);

impl Serialize for Below<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> std::result::Result<S::Ok, S::Error> {
        match self.0 {
            Value::Scalar(_) => self.0.serialize(out),
            Value::List(elements) => out.collect_seq(elements.iter().map(Below)),
            Value::Map(entries) => match as_attachment(self.0) {
                Some(reference) => reference.serialize(out),
                None => out.collect_map(entries.iter().map(|(key, entry)| (key, Below(entry)))),
            },
        }
    }
}

fn as_attachment(value: &Value) -> Option<AttachmentRef> {
    // A record of the app that merely has these keys among others must not lose the others.
    let is_known = |key: &String| matches!(key.as_str(), "hash" | "size" | "type" | "copy");
    let entries = value.as_map()?;
    if entries.len() < 3 || !entries.keys().all(is_known) {
        return None;
    }
    value.hydrate().ok()
}
