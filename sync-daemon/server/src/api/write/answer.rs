//! [`Answer`]: the response that reports a write.

use hyper::StatusCode;
use hyper::header::HeaderValue;
use serde::Serialize;
use sync_daemon_services::command::{CommandOutcome, CommandReply};
use sync_daemon_services::content::json::Conflict;
use sync_daemon_services::decision::receipt::Receipt;

use crate::api::etag::add_etag;
use crate::api::response::{self, Response};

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
        let body = Body { reply: &self.reply, extra, conflicts: self.receipt.conflicts() };
        let body = serde_json::to_vec(&body).unwrap_or_default();
        let mut response = response::ok(response::JSON, body);
        *response.status_mut() = match super::concern::status(self.reply.outcome) {
            StatusCode::OK if self.receipt.is_created() => StatusCode::CREATED,
            status => status,
        };
        if let Some(etag) = self.receipt.etag() {
            add_etag(response.headers_mut(), etag);
        }
        if self.is_replay {
            response.headers_mut().insert("idempotent-replayed", HeaderValue::from_static("true"));
        }
        response
    }
}
