//! [`Receipt`]: what a write has done.

use crdt::doc::AnyDoc;
use crdt::sync::{Document, Kind};
use crdt::{Replicated, VersionVector};
use serde::{Deserialize, Serialize};
use sync_daemon_store::version_token::MAX_LISTED;

use super::etag::ETag;
use crate::command::new_events;
use crate::content::json::Conflict;
use crate::content::native;

/// What a write has done to its document.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Effect {
    Created,
    Changed,
    Unchanged,
}

/// The result of an edit. For a request with an idempotency key, it is stored as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Receipt {
    effect: Effect,
    #[serde(with = "as_token")]
    events: VersionVector,
    /// `None` if the document still does not exist.
    etag: Option<ETag>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    conflicts: Vec<Conflict>,
}

impl Receipt {
    /// The receipt of an edit that has brought a document from the version `before` to its present one. `update`
    /// is the edit if it is a native update.
    pub(super) fn of(doc: &mut AnyDoc, before: &VersionVector, update: Option<&[u8]>) -> Self {
        let effect = match doc.version() {
            version if version.is_empty() => return Receipt::nothing(),
            version if version == before => Effect::Unchanged,
            _ if before.is_empty() => Effect::Created,
            _ => Effect::Changed,
        };
        let etag = ETag::of(doc.version());
        let etag = Some(if update.is_some() { etag.native() } else { etag });
        // A token must be short. Yjs has no heads, so there the new events stand for a change.
        let events = if doc.kind() == Kind::YJS && effect != Effect::Unchanged {
            new_events(before, doc.version())
        } else {
            native::version_with(doc, update.unwrap_or_default())
        };
        // The token of more events is a summary, which only the whole version can give.
        let events = if events.len() > MAX_LISTED { doc.version().clone() } else { events };
        Receipt { effect, events, etag, conflicts: Vec::new() }
    }

    /// For a write with a base: replaces the tag if there is another, and names the changes that were left out.
    pub(super) fn on_base(self, etag: Option<ETag>, conflicts: &[Conflict]) -> Self {
        Receipt { etag: etag.or(self.etag), conflicts: conflicts.to_vec(), ..self }
    }

    /// The receipt of an empty edit of a missing document.
    pub(super) fn nothing() -> Self {
        Receipt { effect: Effect::Unchanged, events: VersionVector::new(), etag: None, conflicts: Vec::new() }
    }

    /// The events that a replica must have to show the edit's result.
    pub fn events(&self) -> &VersionVector {
        &self.events
    }

    /// The tag that describes the result to the writer.
    pub fn etag(&self) -> Option<&ETag> {
        self.etag.as_ref()
    }

    /// The changes that a write with a base has left out.
    pub fn conflicts(&self) -> &[Conflict] {
        &self.conflicts
    }

    /// Whether the document had no edits before this one.
    pub fn is_created(&self) -> bool {
        self.effect == Effect::Created
    }

    /// Whether the edit has written anything.
    pub fn is_changed(&self) -> bool {
        self.effect != Effect::Unchanged
    }
}

mod as_token {
    use crdt::VersionVector;
    use serde::{Deserialize, Deserializer, Serializer, de};

    use sync_daemon_store::version_token::VersionToken;

    pub(super) fn serialize<S: Serializer>(events: &VersionVector, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&VersionToken::from(events))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<VersionVector, D::Error> {
        let token: VersionToken = String::deserialize(from)?.parse().map_err(de::Error::custom)?;
        Ok(token.version().clone())
    }
}
