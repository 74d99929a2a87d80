//! [`Rules`]: under which ids and with which timestamps an update may write.

use std::sync::Arc;

use crdt::Span;
use crdt::sync::{Attribution, Authors, DocId, Kind, Sender};

use super::NativeError;
use crate::authors::Identity;
use crate::lane::driver::Driver;
use crate::platform;

/// The checks that an update passes on a socket, for one that arrives some other way.
///
/// Unlike an edit on a socket, such an update never makes its sender the owner of an id. It may be a document from
/// another server, whose writers will return with more edits under their old ids.
#[derive(Clone, Debug)]
pub struct Rules {
    /// `None` if ids are neither checked nor attributed.
    sender: Option<Sender>,
    /// The latest timestamp that is accepted, in milliseconds since 1970.
    latest_ms: u64,
}

impl Rules {
    /// Accepts every id and timestamp, and attributes nothing.
    pub fn trusted() -> Self {
        Rules { sender: None, latest_ms: u64::MAX }
    }

    /// The rules for what a client sends now. Call this in the lane, just before the edit that applies the update.
    pub(crate) fn of(driver: &Driver, doc: &DocId, kind: Kind, identity: &Identity) -> Self {
        let sender = identity.sender(driver, doc).map(|sender| match kind {
            // Apps write these kinds under the ids that they have connected with.
            Kind::DOC | Kind::TYPED => driver.node.reserve_linked_ids(sender),
            _ => sender,
        });
        Rules { sender, latest_ms: platform::wall_clock_ms().saturating_add(driver.node.config().max_drift) }
    }

    pub(super) fn latest_ms(&self) -> u64 {
        self.latest_ms
    }

    pub(super) fn subject(&self) -> Option<&Arc<str>> {
        self.sender.as_ref()?.subject()
    }

    /// Whether the sender may pass on the edits of other subjects.
    pub(super) fn may_relay(&self) -> bool {
        self.sender.as_ref().is_none_or(Sender::may_relay)
    }

    /// Checks the ids of new events, and returns the attributions to record once they are applied.
    pub(super) fn admit(
        &self,
        authors: &mut Authors,
        events: &[Span],
    ) -> Result<Vec<(Span, Attribution)>, NativeError> {
        let Some(sender) = &self.sender else { return Ok(Vec::new()) };
        sender.admit(authors, events, |_| false).map_err(|foreign| {
            NativeError::ForeignAuthor(foreign.first().map_or(crdt::ReplicaId::MIN, |span| span.replica))
        })
    }
}
