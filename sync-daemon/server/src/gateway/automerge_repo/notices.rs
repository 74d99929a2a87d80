//! [`Notices`]: tells an automerge-repo app that its changes are refused.
//!
//! The stock adapter only logs an `error` message. So the reason is also sent as an ephemeral message, which the
//! app gets from the document's handle.

use crdt::ReplicaId;
use crdt::automerge::repo::Ephemeral;
use crdt::sync::DocId;

use super::cbor;

/// The start of the session id of these messages.
const SESSION: &str = "sync-daemon-notices-";

/// The notices of one connection.
#[derive(Default)]
pub(super) struct Notices {
    /// Clients drop a message unless its count is the highest of its session, so each connection has its own.
    session: Option<String>,
    count: u64,
}

impl Notices {
    /// A message with the value `{type: "edits-refused", reason}`, or `{type: "edits-accepted"}` without a reason.
    pub(super) fn next(&mut self, daemon: ReplicaId, doc: &DocId, refusal: Option<&str>) -> Ephemeral {
        let data = match refusal {
            Some(reason) => cbor::map(&[["type", "edits-refused"], ["reason", reason]], None),
            None => cbor::map(&[["type", "edits-accepted"]], None),
        };
        let session = self.session.get_or_insert_with(|| format!("{SESSION}{:x}", fastrand::u64(..))).clone();
        self.count += 1;
        Ephemeral { doc: doc.clone(), author: daemon.to_string(), session, count: self.count, data }
    }
}

/// Whether a message is a notice. Clients pass on what they receive, and must not make up any for others.
pub(super) fn is_notice(message: &Ephemeral) -> bool {
    message.session.starts_with(SESSION)
}
