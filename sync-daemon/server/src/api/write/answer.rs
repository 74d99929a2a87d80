//! [`Receipt`] and [`Answer`]: what a write has done, and the response that reports it.

use crdt::doc::AnyDoc;
use crdt::sync::{Document, Kind};
use crdt::{Replicated, VersionVector};
use hyper::StatusCode;
use hyper::header::HeaderValue;
use serde::{Deserialize, Serialize};
use sync_daemon_services::internal::command::{CommandOutcome, CommandReply, new_events};
use sync_daemon_services::internal::content::json::Conflict;
use sync_daemon_services::internal::content::native;
use sync_daemon_store::internal::version_token::MAX_LISTED;

use crate::api::etag::ETag;
use crate::api::response::{self, Response};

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
pub(super) struct Receipt {
    effect: Effect,
    /// The events that a replica must have to show the edit's result.
    #[serde(with = "as_token")]
    events: VersionVector,
    /// `None` if the document still does not exist.
    etag: Option<ETag>,
    /// The changes that a write with a base has left out.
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

    /// Replaces the tag of the document's version, if there is another.
    pub(super) fn tagged(self, etag: Option<ETag>) -> Self {
        Receipt { etag: etag.or(self.etag), ..self }
    }

    /// Names the changes that were left out.
    pub(super) fn without(self, conflicts: &[Conflict]) -> Self {
        Receipt { conflicts: conflicts.to_vec(), ..self }
    }

    /// The receipt of an empty edit of a missing document.
    pub(super) fn nothing() -> Self {
        Receipt { effect: Effect::Unchanged, events: VersionVector::new(), etag: None, conflicts: Vec::new() }
    }

    pub(super) fn events(&self) -> &VersionVector {
        &self.events
    }

    pub(super) fn is_changed(&self) -> bool {
        self.effect != Effect::Unchanged
    }
}

/// A write that was made, and how far it has been stored.
pub(in crate::api) struct Answer {
    receipt: Receipt,
    reply: CommandReply,
    /// Whether an earlier request with the same idempotency key has made the write.
    is_replay: bool,
}

impl Answer {
    pub(super) fn new(receipt: Receipt, mut reply: CommandReply, is_replay: bool) -> Self {
        if reply.outcome == CommandOutcome::Durable && !receipt.is_changed() {
            reply.outcome = CommandOutcome::Unchanged;
        }
        Answer { receipt, reply, is_replay }
    }

    pub(in crate::api) fn respond(&self) -> Response {
        self.respond_with(&())
    }

    /// The response, with the fields of `extra` added to its body.
    pub(in crate::api) fn respond_with(&self, extra: &impl Serialize) -> Response {
        #[derive(Serialize)]
        struct Body<'a, T> {
            #[serde(flatten)]
            reply: &'a CommandReply,
            #[serde(flatten)]
            extra: &'a T,
            #[serde(skip_serializing_if = "<[_]>::is_empty")]
            conflicts: &'a [Conflict],
        }
        let body = Body { reply: &self.reply, extra, conflicts: &self.receipt.conflicts };
        let body = serde_json::to_vec(&body).unwrap_or_default();
        let mut response = response::ok(response::JSON, body);
        *response.status_mut() = match super::concern::status(self.reply.outcome) {
            StatusCode::OK if self.receipt.effect == Effect::Created => StatusCode::CREATED,
            status => status,
        };
        if let Some(etag) = &self.receipt.etag {
            etag.add_to(response.headers_mut());
        }
        if self.is_replay {
            response.headers_mut().insert("idempotent-replayed", HeaderValue::from_static("true"));
        }
        response
    }
}

mod as_token {
    use crdt::VersionVector;
    use serde::{Deserialize, Deserializer, Serializer, de};

    use sync_daemon_store::internal::version_token::VersionToken;

    pub(super) fn serialize<S: Serializer>(events: &VersionVector, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&VersionToken::from(events))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<VersionVector, D::Error> {
        let token: VersionToken = String::deserialize(from)?.parse().map_err(de::Error::custom)?;
        Ok(token.version().clone())
    }
}
