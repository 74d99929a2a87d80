//! What a request says: the [`Event`], its id and its body.

use std::time::Duration;

use crdt::sync::{DocId, Millis};
use data_encoding::HEXLOWER;
use ring::digest;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sync_daemon_store::feed::{Change, ChangeKind, Edited, PREFIX_KIND};
use x509_cert::der::DateTime;

/// The largest JSON of a document that a request contains. Serverless platforms accept little more.
const MAX_CONTENT_BYTES: usize = 4 << 20;
/// The most writers that a request names.
const MAX_WRITERS: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum EventType {
    #[serde(rename = "document.created")]
    Created,
    #[serde(rename = "document.changed")]
    Changed,
    #[serde(rename = "document.deleted")]
    Deleted,
    #[serde(rename = "prefix.deleted")]
    PrefixDeleted,
}

/// What has happened to a document. It is also saved in this form, as part of a failure.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Event {
    r#type: EventType,
    kind: String,
    version: String,
    /// When the change was read from the feed, in milliseconds since 1970.
    time: Millis,
    #[serde(default)]
    edited: Edited,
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
        Event { r#type, kind: kind.to_owned(), version, time, edited: Edited::default() }
    }

    pub(super) fn of(change: &Change, time: Millis) -> Self {
        let r#type = match change.change {
            ChangeKind::Created => EventType::Created,
            ChangeKind::Deleted if change.kind == PREFIX_KIND => EventType::PrefixDeleted,
            ChangeKind::Deleted => EventType::Deleted,
            _ => EventType::Changed,
        };
        Event {
            edited: change.edited.clone(),
            ..Event::new(r#type, &change.kind, change.version.to_string(), time)
        }
    }

    #[cfg(test)]
    pub(super) fn version(&self) -> &str {
        &self.version
    }

    pub(super) fn is_deletion(&self) -> bool {
        matches!(self.r#type, EventType::Deleted | EventType::PrefixDeleted)
    }

    /// One event for both. A document whose creation has not been delivered is still new to the endpoint.
    pub(super) fn followed_by(self, mut newer: Event) -> Event {
        // What follows a deletion is another document with the same name.
        let starts_afresh = newer.is_deletion() || self.is_deletion();
        let Edited { by, by_others, .. } = &mut newer.edited;
        let earlier = Vec::from_iter(self.edited.by.into_iter().filter(|subject| !by.contains(subject)));
        by.splice(..0, earlier);
        let dropped = by.drain(..by.len().saturating_sub(MAX_WRITERS)).count();
        *by_others |= self.edited.by_others || dropped > 0;
        Event { r#type: if starts_afresh { newer.r#type } else { self.r#type }, ..newer }
    }

    /// The same event for a later version of the document.
    pub(super) fn with_version(self, version: String) -> Event {
        Event { version, ..self }
    }

    /// The event for a document that has been deleted since. Only the next event says by whom.
    pub(super) fn into_deletion(mut self, version: String) -> Event {
        self.edited.by_others = true;
        Event { edited: self.edited, ..Event::new(EventType::Deleted, "deleted", version, self.time) }
    }

    /// The `webhook-id`. It depends only on the state of the document, so it is the same in every attempt, after a
    /// restart, and on other daemons.
    pub(super) fn id(&self, doc: &DocId) -> String {
        let state = if self.r#type == EventType::Deleted { "deleted" } else { &self.version };
        let hash = digest::digest(&digest::SHA256, format!("{state} {}", doc.as_str()).as_bytes());
        format!("msg_{}", HEXLOWER.encode(&hash.as_ref()[..16]))
    }

    pub(super) fn body(&self, doc: &DocId, content: Option<Content>) -> String {
        let r#type = serde_json::to_string(&self.r#type).unwrap_or_default();
        let time =
            DateTime::from_unix_duration(Duration::from_millis(self.time)).unwrap_or(DateTime::INFINITY);
        let [doc, kind, version] = [doc.as_str(), &self.kind, &self.version].map(Value::from);
        let edited = serde_json::to_string(&self.edited).unwrap_or_default();
        let edited = edited.trim_matches(['{', '}']);
        // The content is JSON already, and may be nested too deeply to be parsed again.
        let (key, value) = match &content {
            None => ("", ""),
            Some(Content::Json(json)) => (r#","content":"#, json.as_str()),
            Some(Content::TooLarge) => (r#","omitted":"#, r#""too_large""#),
            Some(Content::UnknownType) => (r#","omitted":"#, r#""unknown_type""#),
        };
        format!(
            r#"{{"type":{type},"timestamp":"{time}","data":{{"doc":{doc},"kind":{kind},"version":{version},{edited}{key}{value}}}}}"#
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
        let data = json!({"doc": "a\"b", "kind": "doc", "version": "v", "omitted": "too_large",
            "changed_ms": null, "changed_by": [], "changed_by_others": true});
        let expected = json!({"type": "document.created", "timestamp": "1970-01-02T00:00:00Z", "data": data});
        assert_eq!(body(MAX_CONTENT_BYTES + 1), expected);
    }

    #[test]
    fn joined_events_name_each_writer_once_and_say_when_there_are_too_many() {
        let by = |subject: String| {
            let mut event = Event::new(EventType::Changed, "doc", "v".into(), 0);
            (event.edited.by, event.edited.by_others) = (vec![subject], false);
            event
        };
        let few =
            ["ada", "bob", "ada"].map(String::from).map(by).into_iter().reduce(Event::followed_by).unwrap();
        assert_eq!((few.edited.by, few.edited.by_others), (vec!["bob".into(), "ada".into()], false));
        let many = (0..=MAX_WRITERS).map(|n| by(n.to_string())).reduce(Event::followed_by).unwrap().edited;
        assert_eq!((many.by.len(), &*many.by[0], many.by_others), (MAX_WRITERS, "1", true));
    }

    #[test]
    fn a_failure_that_an_earlier_version_has_saved_has_unknown_writers() {
        let saved = r#"{"type":"document.changed","kind":"doc","version":"v","time":5}"#;
        assert!(serde_json::from_str::<Event>(saved).unwrap().edited.by_others);
    }
}
