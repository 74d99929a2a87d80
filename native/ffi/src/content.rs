//! [`Content`]: a value of an app whose types Rust does not know. It crosses as the JSON of [`Value::to_json`].

use crdt::doc::Value;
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
