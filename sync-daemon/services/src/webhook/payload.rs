//! What a request says: the [`Event`], its id and its body.

use std::time::Duration;

use crdt::sync::{DocId, Millis};
use data_encoding::HEXLOWER;
use ring::digest;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sync_daemon_store::feed::{Change, ChangeKind};
use x509_cert::der::DateTime;

/// The largest JSON of a document that a request contains. Serverless platforms accept little more.
const MAX_CONTENT_BYTES: usize = 4 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum EventType {
    #[serde(rename = "document.created")]
    Created,
    #[serde(rename = "document.changed")]
    Changed,
    #[serde(rename = "document.deleted")]
    Deleted,
}

/// What has happened to a document. It is also saved in this form, as part of a failure.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Event {
    r#type: EventType,
    kind: String,
    version: String,
    /// When the change was read from the feed, in milliseconds since 1970.
    time: Millis,
}

/// The content of a document, or the reason why a request does not have it.
#[derive(Debug)]
pub(super) enum Content {
    Json(String),
    TooLarge,
    /// Only an app knows the document's type.
    UnknownType,
}

impl Content {
    pub(super) fn new(json: String) -> Self {
        if json.len() > MAX_CONTENT_BYTES { Content::TooLarge } else { Content::Json(json) }
    }
}

impl Event {
    pub(super) fn new(r#type: EventType, kind: &str, version: String, time: Millis) -> Self {
        Event { r#type, kind: kind.to_owned(), version, time }
    }

    pub(super) fn of(change: &Change, time: Millis) -> Self {
        let r#type = match change.change {
            ChangeKind::Created => EventType::Created,
            ChangeKind::Deleted => EventType::Deleted,
            _ => EventType::Changed,
        };
        Event::new(r#type, &change.kind, change.version.to_string(), time)
    }

    #[cfg(test)]
    pub(super) fn version(&self) -> &str {
        &self.version
    }

    pub(super) fn is_deletion(&self) -> bool {
        self.r#type == EventType::Deleted
    }

    /// One event for both. A document whose creation has not been delivered is still new to the endpoint.
    pub(super) fn followed_by(self, newer: Event) -> Event {
        Event { r#type: if newer.is_deletion() { newer.r#type } else { self.r#type }, ..newer }
    }

    /// The same event for a later version of the document.
    pub(super) fn with_version(self, version: String) -> Event {
        Event { version, ..self }
    }

    /// The event for a document that has been deleted since.
    pub(super) fn into_deletion(self, version: String) -> Event {
        Event::new(EventType::Deleted, "deleted", version, self.time)
    }

    /// The `webhook-id`. It depends only on the state of the document, so it is the same in every attempt, after a
    /// restart, and on other daemons.
    pub(super) fn id(&self, doc: &DocId) -> String {
        let state = if self.is_deletion() { "deleted" } else { &self.version };
        let hash = digest::digest(&digest::SHA256, format!("{state} {}", doc.as_str()).as_bytes());
        format!("msg_{}", HEXLOWER.encode(&hash.as_ref()[..16]))
    }

    pub(super) fn body(&self, doc: &DocId, content: Option<Content>) -> String {
        let r#type = serde_json::to_string(&self.r#type).unwrap_or_default();
        let time =
            DateTime::from_unix_duration(Duration::from_millis(self.time)).unwrap_or(DateTime::INFINITY);
        let [doc, kind, version] = [doc.as_str(), &self.kind, &self.version].map(Value::from);
        // The content is JSON already, and may be nested too deeply to be parsed again.
        let (key, value) = match &content {
            None => ("", ""),
            Some(Content::Json(json)) => (r#","content":"#, json.as_str()),
            Some(Content::TooLarge) => (r#","omitted":"#, r#""too_large""#),
            Some(Content::UnknownType) => (r#","omitted":"#, r#""unknown_type""#),
        };
        format!(
            r#"{{"type":{type},"timestamp":"{time}","data":{{"doc":{doc},"kind":{kind},"version":{version}{key}{value}}}}}"#
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn content_is_left_out_only_above_the_limit() {
        let (doc, event) =
            ("a\"b".parse().unwrap(), Event::new(EventType::Created, "doc", "v".into(), 86_400_999));
        let body = |len: usize| -> Value {
            let content = Content::new(format!("1{}", " ".repeat(len - 1)));
            serde_json::from_str(&event.body(&doc, Some(content))).unwrap()
        };
        assert_eq!(body(MAX_CONTENT_BYTES)["data"]["content"], 1);
        let data = json!({"doc": "a\"b", "kind": "doc", "version": "v", "omitted": "too_large"});
        let expected = json!({"type": "document.created", "timestamp": "1970-01-02T00:00:00Z", "data": data});
        assert_eq!(body(MAX_CONTENT_BYTES + 1), expected);
    }
}
